package streams

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// Progress holds the state, offset and lag of a partition for heartbeats, system tables and queries. It
// is safe for concurrent use.
type Progress struct {
	Partition uint32
	stream    *Stream
	reader    atomic.Pointer[Reader]      // the partition's latest reader, or nil
	stall     stall                       // owned by Stream.Poll
	stuck     atomic.Bool                 // reopening the stream did not help
	measured  atomic.Pointer[measuredLag] // set by Stream.probeLag; nil while the partition is being read

	mu        sync.Mutex // guards the fields below
	table     string     // the table's name in the partition's gauges
	lastState string     // the state in the last report
	report    pb.ConsumerReport
	err       error // see Err
	rate      RateMeter
	newest    int64     // stream timestamp of the newest visible record, µs
	asOf      time.Time // when the stream last reported the lag; zero if never
	// waiting is true while the reader is throttled or blocked by its sink, and so expects no response.
	// resumedAt is when it started or last stopped waiting.
	waiting   bool
	resumedAt time.Time
	readTo    ingest.Offset // the sink has all records before this offset; "" if unknown
	goal      purgeGoal
}

// Track returns the progress of a partition that is about to be read from the given offset. segment is
// the consuming segment that receives the rows, or "". The caller must call Untrack.
func (s *Stream) Track(partition uint32, segment, offset string) *Progress {
	def := s.table.Def()
	p := &Progress{
		Partition: partition, stream: s, table: metrics.TableLabel(def.Name), resumedAt: time.Now(),
		report: pb.ConsumerReport{TableId: def.ID, Segment: segment, State: ConsumerCatchingUp, OffsetText: offset, LagRecords: -1, LagMillis: -1},
	}
	s.statusMu.Lock()
	defer s.statusMu.Unlock()
	s.tracked = append(s.tracked, p)
	if s.purge.Load() > 0 {
		s.RequestDiscovery() // the reader needs a purgeGoal
	}
	return p
}

// Tracked returns the progress of the partitions that this server reads.
func (s *Stream) Tracked() []*Progress {
	s.statusMu.Lock()
	defer s.statusMu.Unlock()
	return slices.Clone(s.tracked)
}

// Untrack ends the reports. Unless the partition has another reader, it also removes the partition's
// gauges, which would keep a lag alert firing.
func (p *Progress) Untrack() {
	s := p.stream
	s.statusMu.Lock()
	s.tracked = slices.DeleteFunc(s.tracked, func(other *Progress) bool { return other == p })
	succeeded := slices.ContainsFunc(s.tracked, func(other *Progress) bool { return other.Partition == p.Partition })
	s.statusMu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !succeeded {
		s.env.Metrics.DeletePartition(p.table, p.Partition)
	}
}

// BatchSummary is what reports and metrics need to know about a batch; see Reader.Summarize.
type BatchSummary struct {
	Offset        string // the offset after the batch
	Records, Rows int
	Rejected      writelog.RejectedRecords

	end            string        // the end offset of the partition, or "" if unknown
	readTo         ingest.Offset // the next offset that can have a record
	lag, lagMillis int64
	backlog        bool
	tombstones     int
	arrival        int64 // stream timestamp of the newest record, µs
	fetchedAt      time.Time
}

// CaughtUpAt returns a time at which the partition had no records after the batch, or zero.
func (b *BatchSummary) CaughtUpAt() time.Time {
	if clusterstate.AtStreamEnd(b.lag, b.lagMillis) {
		return b.fetchedAt
	}
	return time.Time{}
}

// RecordRejected counts and logs rejected records.
func (p *Progress) RecordRejected(x writelog.RejectedRecords) {
	if env, name := p.stream.env, metrics.TableLabel(p.stream.table.Def().Name); x.Count > 0 {
		env.Metrics.Rejected.WithLabelValues(name, strconv.Itoa(int(p.Partition))).Add(float64(x.Count))
		env.Log.Warn("records rejected", "table", name, "partition", p.Partition, "count", x.Count, "offset", x.List[0].Offset, "reason", x.List[0].Reason)
	}
}

// Record updates the report and the metrics after the sink has stored a batch.
func (p *Progress) Record(b *BatchSummary) {
	env, name, now := p.stream.env, metrics.TableLabel(p.stream.table.Def().Name), time.Now()
	env.Metrics.Records.WithLabelValues(name).Add(float64(b.Records))
	if b.tombstones > 0 {
		env.Metrics.Tombstones.WithLabelValues(name).Add(float64(b.tombstones))
	}
	p.RecordRejected(b.Rejected)
	if b.arrival > 0 && !b.backlog { // a backlog would distort the freshness metric
		env.Metrics.Freshness.WithLabelValues(name).Observe(max(now.Sub(time.UnixMicro(b.arrival)).Seconds(), 0))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &p.report
	r.State, p.err = ConsumerConsuming, nil
	if b.backlog {
		r.State = ConsumerCatchingUp
	}
	r.OffsetText, r.HighWatermarkText = b.Offset, cmp.Or(b.end, r.HighWatermarkText)
	r.LagRecords, r.LagMillis, p.readTo = b.lag, b.lagMillis, b.readTo
	r.Rows += uint64(b.Rows)
	p.newest, p.asOf = max(p.newest, b.arrival), latest(p.asOf, b.fetchedAt)
	p.rate.Add(now, int64(b.Rows))
}

// recordStart records where the reader has opened the partition. If that is its end, no batch follows.
func (p *Progress) recordStart(at ingest.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readTo = at
}

// recordIdleFetch records a fetch that returned no records. heard is when the stream last responded. The
// caller must obtain it before the fetch, because a later response may carry unprocessed records.
// The reader returns to CONSUMING if it was catching up, or was retrying and has had no recent
// error. caughtUp is called, with p.mu held, if the stream is healthy and has no more records.
func (p *Progress) recordIdleFetch(heard time.Time, caughtUp func(asOf time.Time)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.asOf = latest(p.asOf, heard); p.asOf.IsZero() {
		return // the stream has never responded
	}
	faulty := p.stream.sinceFetchError() < errorWindow
	if !faulty {
		caughtUp(p.asOf)
	}
	responsive := time.Since(p.asOf) < errorWindow
	if p.report.State == ConsumerCatchingUp || p.report.State == ConsumerRetrying && !faulty ||
		p.report.State == ConsumerNoPartition && responsive {
		p.report.State, p.err = ConsumerConsuming, nil
	}
}

// SetWaiting records whether the reader is waiting for something other than the stream. That time does
// not count as silence of the stream.
func (p *Progress) SetWaiting(waiting bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting, p.resumedAt = waiting, time.Now()
}

// silence returns how long the reader has been expecting a response. The caller holds p.mu.
func (p *Progress) silence(now time.Time) time.Duration {
	if p.waiting {
		return 0
	}
	return now.Sub(latest(p.asOf, p.resumedAt))
}

// Silence returns how long the reader has been expecting a response, and whether it should be reading.
func (p *Progress) Silence() (d time.Duration, reads bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	state := p.report.State
	return p.silence(time.Now()), state == ConsumerConsuming || state == ConsumerCatchingUp || state == ConsumerRetrying
}

// adjustForSilence marks the lag in r as unknown if the stream has not responded recently. The
// caller holds p.mu.
func (p *Progress) adjustForSilence(r *pb.ConsumerReport, now time.Time) {
	if p.asOf.IsZero() {
		r.LagRecords, r.LagMillis = -1, -1
	} else {
		r.LastResponseMicros = p.asOf.UnixMicro()
	}
	since := p.silence(now)
	if since < SilenceTimeout {
		return
	}
	r.LagRecords, r.LagMillis = -1, -1
	if r.State == ConsumerConsuming || r.State == ConsumerCatchingUp {
		r.State, r.Error = ConsumerRetrying, fmt.Sprintf("the stream has not responded for %v", since.Round(time.Second))
	}
}

// SetState sets the state, and the error that explains it, which may be nil.
func (p *Progress) SetState(state string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.report.State, p.err = state, err
}

// Report returns the current report and updates the partition's gauges. It never contacts the stream, so
// an outage cannot block heartbeats. sample, if not nil, adds the statistics of a consuming segment. It
// runs with p.mu held, so the row count covers at least the reported offset.
func (p *Progress) Report(sample func(*pb.ConsumerReport)) *pb.ConsumerReport {
	r, m, name := p.describe(sample), p.stream.env.Metrics, metrics.TableLabel(p.stream.table.Def().Name)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.table != name { // the table was renamed
		m.DeleteTable(p.table)
		p.table = name
	}
	if m.PublishLag(name, r); sample != nil {
		m.Memory.WithLabelValues(name, strconv.Itoa(int(p.Partition))).Set(float64(r.MemoryBytes))
	}
	return r
}

func (p *Progress) describe(sample func(*pb.ConsumerReport)) *pb.ConsumerReport {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &pb.ConsumerReport{
		TableId: p.report.TableId, Partition: p.Partition, Segment: p.report.Segment, State: p.report.State,
		OffsetText: p.report.OffsetText, HighWatermarkText: p.report.HighWatermarkText, LagRecords: p.report.LagRecords,
		LagMillis: p.report.LagMillis, FreshnessMillis: -1, LossHorizonMillis: -1,
		Rows: p.report.Rows, RowsPerSecond: p.rate.PerSecond(now),
	}
	if p.err != nil {
		r.Error = p.err.Error()
	}
	if sample != nil {
		sample(r)
	}
	if p.hasReachedGoal() {
		p.report.ReadForPurge = p.goal.job
	}
	r.ReadForPurge = p.report.ReadForPurge
	if sawNoRecords(r) {
		r.LagRecords, r.LagMillis = 0, 0
	}
	p.adjustForSilence(r, now)
	if sinkError := p.stream.SinkError; sinkError != nil && r.State != ConsumerEnded {
		if err := sinkError(); err != nil { // the lag dates from the last batch, and the lag probe measures the current one
			if r.LagRecords, r.LagMillis = -1, -1; r.Error == "" { // the partition's own error may be what the sink waits for
				r.State, r.Error = ConsumerRetrying, err.Error()
			}
		}
	}
	if p.stuck.Load() {
		r.State, r.Error = ConsumerStuck, "the stream has new records, but this server is not receiving them, even after reconnecting"
	}
	if p.lastState != r.State {
		p.lastState, p.report.SinceMicros = r.State, now.UnixMicro()
	}
	r.SinceMicros = p.report.SinceMicros
	if p.newest > 0 {
		r.FreshnessMillis = max(now.Sub(time.UnixMicro(p.newest)).Milliseconds(), 0)
	}
	lagAge := now.Sub(p.asOf)
	if p.measured.Load().apply(r, now) {
		lagAge = 0
	}
	r.LossHorizonMillis = LossHorizon(p.stream.retention.Load(), r, lagAge)
	return r
}

// sawNoRecords reports whether the reader has had no batch yet, but the stream has responded without records.
func sawNoRecords(r *pb.ConsumerReport) bool {
	return r.State == ConsumerConsuming && r.LagRecords < 0 && r.LagMillis < 0
}

// Err returns the error that keeps the partition from being read, or nil. That includes the errors which
// the source retries itself, and therefore never returns.
func (p *Progress) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// Offset returns the offset up to which the sink has stored the partition.
func (p *Progress) Offset() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.report.OffsetText
}

// AtEnd reports whether the reader was at the end of the stream after the given time, and whether
// it is paused, is stopped or has no partition to read.
func (p *Progress) AtEnd(after time.Time) (end, halted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &p.report
	end = clusterstate.AtStreamEnd(r.LagRecords, r.LagMillis) && p.asOf.After(after)
	halted = r.State == ConsumerStoppedGap || r.State == ConsumerPaused || r.State == ConsumerNoPartition
	return end, halted
}

// NewestMicros returns the stream timestamp of the newest visible record, or 0.
func (p *Progress) NewestMicros() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.newest
}

// LagRecords returns the lag as of the last batch, or -1 if it is unknown.
func (p *Progress) LagRecords() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.report.LagRecords
}

// ForgetLag marks the lag as unknown until the next batch.
func (p *Progress) ForgetLag() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.report.LagRecords, p.report.LagMillis = -1, -1
}

// SetOffset sets the offset without a batch, for example after recovery from a journal.
func (p *Progress) SetOffset(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.report.OffsetText = text
}
