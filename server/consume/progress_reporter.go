package consume

import (
	"fmt"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/streams"
)

// progressReporter holds a consumer's state, offset and lag for heartbeats, system tables and
// queries. It is safe for concurrent use.
type progressReporter struct {
	rt *tableRuntime

	mu        sync.Mutex // guards the fields below
	lastState string     // the state in the last report
	report    pb.ConsumerReport
	rate      streams.RateMeter
	newest    int64     // stream timestamp of the newest visible record, µs
	startedAt time.Time // when the consumer was started
	asOf      time.Time // when the stream last reported the lag; zero if never
}

func newProgressReporter(rt *tableRuntime, seg *pb.Segment) *progressReporter {
	return &progressReporter{
		rt: rt, startedAt: time.Now(),
		report: pb.ConsumerReport{TableId: seg.TableId, Partition: seg.Partition, Segment: seg.Name, State: streams.ConsumerCatchingUp,
			OffsetText: seg.StartOffsetText, LagRecords: -1, LagMillis: -1, FreshnessMillis: -1, LossHorizonMillis: -1},
	}
}

// recordBatch records that b, which was fetched from src no earlier than fetchedAt, has been
// published as the given number of rows. arrival is the stream timestamp of its newest record, in
// µs.
func (p *progressReporter) recordBatch(src *tableStream, b *ingest.RawBatch, rows int, arrival int64, fetchedAt, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &p.report
	r.Error = ""
	r.OffsetText = src.FormatOffset(b.Next)
	if b.HighWatermark != "" {
		r.HighWatermarkText = src.FormatOffset(b.HighWatermark)
	}
	r.LagRecords, r.LagMillis = b.Lag, b.LagMillis
	r.State = streams.ConsumerConsuming
	if streams.IsBacklog(b) {
		r.State = streams.ConsumerCatchingUp
	}
	p.newest, p.asOf = max(p.newest, arrival), streams.Latest(p.asOf, fetchedAt)
	p.rate.Add(now, int64(rows))
}

// errorWindow is how long an idle stream counts as unhealthy after a failed fetch. It exceeds the
// maximum backoff.
const errorWindow = 6 * time.Second

// recordIdleFetch records a fetch that returned no records. heard is when the stream last responded. The
// caller must obtain it before the fetch, because a later response may carry unprocessed records.
// The consumer returns to CONSUMING if it was catching up, or was retrying and has had no recent
// error. caughtUp is called, with p.mu held, if the stream is healthy and has no more records.
func (p *progressReporter) recordIdleFetch(heard time.Time, tracked bool, caughtUp func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	faulty := time.Since(time.UnixMilli(p.rt.lastFetchError.Load())) < errorWindow
	if tracked || !faulty {
		p.asOf = streams.Latest(p.asOf, heard)
	}
	if p.asOf.IsZero() {
		return // the stream has never responded
	}
	if !faulty {
		caughtUp()
	}
	responsive := time.Since(p.asOf) < errorWindow
	if p.report.State == streams.ConsumerCatchingUp || p.report.State == streams.ConsumerRetrying && !faulty ||
		p.report.State == streams.ConsumerNoPartition && responsive {
		p.report.State, p.report.Error = streams.ConsumerConsuming, ""
	}
}

// adjustForSilence marks the lag in r as unknown if the stream has not responded recently. The
// caller holds p.mu.
func (p *progressReporter) adjustForSilence(r *pb.ConsumerReport, now time.Time) {
	from := p.startedAt
	if p.asOf.IsZero() {
		r.LagRecords, r.LagMillis = -1, -1
	} else {
		from, r.LastResponseMicros = p.asOf, p.asOf.UnixMicro()
	}
	since := now.Sub(from)
	if since < streams.SilenceTimeout {
		return
	}
	r.LagRecords, r.LagMillis = -1, -1
	if r.State == streams.ConsumerConsuming || r.State == streams.ConsumerCatchingUp {
		r.State, r.Error = streams.ConsumerRetrying, fmt.Sprintf("the stream has not responded for %v", since.Round(time.Second))
	}
}

func (p *progressReporter) setState(state string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.report.State = state
	p.report.Error = ""
	if err != nil {
		p.report.Error = err.Error()
	}
}

// describe returns the current report. sample adds the statistics of the segment and reports
// whether the consumer is stuck. It runs with p.mu held, so the row count covers at least the
// reported offset.
func (p *progressReporter) describe(sample func(*pb.ConsumerReport) (stuck bool)) *pb.ConsumerReport {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &pb.ConsumerReport{
		TableId: p.report.TableId, Partition: p.report.Partition, Segment: p.report.Segment, State: p.report.State,
		OffsetText: p.report.OffsetText, HighWatermarkText: p.report.HighWatermarkText, LagRecords: p.report.LagRecords,
		LagMillis: p.report.LagMillis, Error: p.report.Error, FreshnessMillis: -1, LossHorizonMillis: -1,
		RowsPerSecond: p.rate.PerSecond(now),
	}
	stuck := sample(r)
	streams.AssumeCaughtUp(r)
	p.adjustForSilence(r, now)
	if stuck {
		r.State, r.Error = streams.ConsumerStuck, "the stream has new records, but this server is not receiving them, even after reconnecting"
	}
	if p.lastState != r.State {
		p.lastState, p.report.SinceMicros = r.State, now.UnixMicro()
	}
	r.SinceMicros = p.report.SinceMicros
	if p.newest > 0 {
		r.FreshnessMillis = max(now.Sub(time.UnixMicro(p.newest)).Milliseconds(), 0)
	}
	lagAge := now.Sub(p.asOf)
	if !schema.IsWritePartition(r.Partition) && p.rt.Lag.Apply(r, now) {
		lagAge = 0
	}
	r.LossHorizonMillis = streams.LossHorizon(p.rt.retention.Load(), r, lagAge)
	return r
}

// failing reports whether the consumer's last attempt to read ended with an error.
func (p *progressReporter) failing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.report.Error != ""
}

// silence returns the time since the stream last responded, or since the consumer started.
func (p *progressReporter) silence() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(streams.Latest(p.startedAt, p.asOf))
}

// progress returns the consumer's offset, when the stream last responded, and whether the consumer
// should be reading.
func (p *progressReporter) progress() (offset string, heard time.Time, reads bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch p.report.State {
	case streams.ConsumerConsuming, streams.ConsumerCatchingUp, streams.ConsumerRetrying:
		reads = true
	}
	return p.report.OffsetText, p.asOf, reads
}

// atEnd reports whether the consumer was at the end of the stream after the given time, and whether
// it is paused or stopped.
func (p *progressReporter) atEnd(after time.Time) (end, halted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &p.report
	end = (r.LagRecords == 0 || r.LagRecords < 0 && r.LagMillis == 0) && p.asOf.After(after)
	halted = r.State == streams.ConsumerStoppedGap || r.State == streams.ConsumerPaused
	return end, halted
}

// newestMicros returns the stream timestamp of the newest visible record, or 0.
func (p *progressReporter) newestMicros() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.newest
}

// lagRecords returns the lag as of the last batch, or -1 if it is unknown.
func (p *progressReporter) lagRecords() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.report.LagRecords
}

// restoreOffset sets the offset that was recovered from the journal.
func (p *progressReporter) restoreOffset(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.report.OffsetText = text
}
