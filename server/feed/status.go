package feed

import (
	"cmp"
	"strconv"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// feedStatus is the status that a table's stream ingestion reports. It outlives ingestion sessions.
type feedStatus struct {
	mu        sync.Mutex // guards the fields below and those of the partitions
	parts     map[uint32]*partitionStatus
	retention int64 // stream retention in ms, or -1 if unknown
	// rejected holds the rejected records that have not been persisted yet. They are stored with
	// the next committed block of rows.
	rejected writelog.RejectedRecords
	// lastError is why the stream cannot be read, or "". since is when the errors began.
	lastError string
	since     int64 // Unix µs
	// lost is when the stream stopped responding, or zero. tried is the time of the last recheck.
	lost, tried time.Time
	// The first and the last failed attempt to commit since the last successful one.
	firstFailure, lastFailure time.Time
}

// partitionStatus is the reported status of one partition.
type partitionStatus struct {
	s      *feedStatus
	report pb.ConsumerReport
	newest int64 // stream timestamp of the newest committed record, µs
	asOf   time.Time
	busy   bool // the reader is processing a batch or is throttled, so it expects no response
	rate   streams.RateMeter
}

// partition returns the report of a partition that is about to be read.
func (s *feedStatus) partition(fd *Feed, id uint32, at *pb.StreamPosition) *partitionStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.ensure(fd, id)
	s.lastError = ""
	p.report.OffsetText, p.asOf = at.OffsetText, time.Now()
	p.setLocked(streams.ConsumerCatchingUp, "")
	return p
}

// ensure returns the state of a partition, creating it if necessary. s.mu must be held.
func (s *feedStatus) ensure(fd *Feed, id uint32) *partitionStatus {
	p := s.parts[id]
	if p == nil {
		p = &partitionStatus{s: s}
		p.report = pb.ConsumerReport{TableId: fd.Def().ID, Partition: id, LagRecords: -1, LagMillis: -1}
		if s.parts == nil {
			s.parts = map[uint32]*partitionStatus{}
		}
		s.parts[id] = p
	}
	return p
}

// setLocked sets the state. The caller holds p.s.mu.
func (p *partitionStatus) setLocked(state, why string) {
	if p.report.State != state {
		p.report.State, p.report.SinceMicros = state, time.Now().UnixMicro()
	}
	p.report.Error = why
}

func (p *partitionStatus) set(state string, err error) {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	why := ""
	if err != nil {
		why = err.Error()
	}
	p.setLocked(state, why)
}

// retain drops the reports of the partitions that this server no longer reads.
func (s *feedStatus) retain(fd *Feed, keep func(partition uint32) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.parts {
		if !keep(id) {
			fd.env.Metrics.DeletePartition(fd.Def().Name, id)
			delete(s.parts, id)
		}
	}
	if len(s.parts) == 0 {
		// This server holds no partition leases, which is normal. Clear the error, because
		// startError would otherwise report it as a failure to start.
		s.lastError = ""
	}
}

// stuckCommitTime is how long one commit may take before the feeder reports that it is not ingesting.
const stuckCommitTime = 5 * time.Second

// heldUp returns how long the commit in progress has taken, or 0.
func (fd *Feed) heldUp() time.Duration {
	if since := fd.committingSince.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}

// recordCommitFailure records a failed attempt to stage or commit rows. The attempt continues a
// series of failures if it began within timeout of the last one, however long it took.
func (s *feedStatus) recordCommitFailure(begun time.Time, timeout time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if begun.Sub(s.lastFailure) >= timeout {
		s.firstFailure = time.Now()
	}
	s.lastFailure = time.Now()
}

// cannotCommit reports whether commits have been failing continuously for at least a third of
// timeout. Failures expire after timeout, because a server that has handed the stream to a peer
// makes no further attempts that could clear them.
func (s *feedStatus) cannotCommit(timeout time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.lastFailure) < timeout && s.lastFailure.Sub(s.firstFailure) >= timeout/3
}

// recordContact records whether a request to the stream succeeded.
func (s *feedStatus) recordContact(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
		s.lost = time.Time{}
	case s.lost.IsZero():
		s.lost = time.Now()
	}
}

// unreachable reports whether the stream, or all of its active partitions, has been unresponsive
// for the given time.
func (s *feedStatus) unreachable(timeout time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.lost.IsZero() && time.Since(s.lost) >= timeout || s.allSilent(timeout)
}

// allSilent reports whether there are active partitions and none has responded within the given
// time. The caller holds s.mu.
func (s *feedStatus) allSilent(timeout time.Duration) bool {
	read := false
	for _, p := range s.parts {
		switch {
		case p.report.State != streams.ConsumerConsuming && p.report.State != streams.ConsumerCatchingUp && p.report.State != streams.ConsumerRetrying:
		case p.busy || time.Since(p.asOf) < timeout:
			return false
		default:
			read = true
		}
	}
	return read
}

// recheckDue reports whether an unreachable stream should be retried now, and records the attempt.
func (s *feedStatus) recheckDue(every time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lost.IsZero() || time.Since(streams.Latest(s.lost, s.tried)) < every {
		return false
	}
	s.tried = time.Now()
	return true
}

// setInactive records that this server does not read the stream. If paused is true, the server is
// still the table's feeder and keeps reporting its partitions, at their committed offsets.
func (s *feedStatus) setInactive(fd *Feed, paused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !paused {
		timeout := fd.svc.FailoverAfter
		if s.allSilent(timeout) && s.lost.IsZero() {
			s.lost = time.Now().Add(-timeout)
		}
		s.lastError = ""
		for id := range s.parts { // stale gauges would keep a lag alert firing
			fd.env.Metrics.DeletePartition(fd.Def().Name, id)
		}
		s.parts = nil
		return
	}
	if t := fd.env.View.State().Tables[fd.Def().ID]; t != nil {
		for _, at := range t.Partitions[clusterstate.WritePartition].GetStreamPositions() {
			if !at.Done {
				s.ensure(fd, at.Partition).report.OffsetText = at.OffsetText
			}
		}
	}
	for _, p := range s.parts {
		if p.report.State != streams.ConsumerEnded {
			p.setLocked(streams.ConsumerPaused, "")
		}
	}
}

// recordError records the error that ended a session.
func (s *feedStatus) recordError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		return
	}
	if s.lastError == "" {
		s.since = time.Now().UnixMicro()
	}
	s.lastError = err.Error()
	for _, p := range s.parts {
		if p.report.State != streams.ConsumerEnded {
			p.setLocked(streams.ConsumerRetrying, s.lastError)
			p.report.LagRecords, p.report.LagMillis = -1, -1
		}
	}
}

// recordIdleFetch records a fetch that returned no records.
func (p *partitionStatus) recordIdleFetch(heard time.Time) {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	p.asOf = streams.Latest(p.asOf, heard)
	if time.Since(p.asOf) < streams.SilenceTimeout {
		p.setLocked(streams.ConsumerConsuming, "")
	}
}

// recordFetch copies a batch's lag into part and counts its records.
func (f *feeder) recordFetch(part *feedPart, b *ingest.RawBatch) {
	part.lag, part.lagMillis = b.Lag, b.LagMillis
	if b.HighWatermark != "" {
		part.high = f.src.FormatOffset(b.HighWatermark)
	}
	f.env.Metrics.Records.WithLabelValues(f.table.Name).Add(float64(part.records))
}

func (p *partitionStatus) setBusy(busy bool) {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	p.busy, p.asOf = busy, time.Now()
}

// recordCommit updates the reports and metrics after a commit.
func (s *feedStatus) recordCommit(f *feeder, mb *microBatch) {
	now, m := time.Now(), f.env.Metrics
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastFailure = time.Time{}
	for _, part := range mb.all {
		p := s.parts[part.to.Partition]
		if p == nil {
			continue
		}
		r := &p.report
		r.OffsetText, r.LagRecords, r.LagMillis = part.to.OffsetText, part.lag, part.lagMillis
		if part.high != "" {
			r.HighWatermarkText = part.high
		}
		r.Rows += uint64(part.n)
		p.newest = max(p.newest, part.arrival)
		p.rate.Add(now, int64(part.n))
		switch {
		case part.to.Done:
			p.setLocked(streams.ConsumerEnded, "")
		case part.behind:
			p.setLocked(streams.ConsumerCatchingUp, "")
		default:
			p.setLocked(streams.ConsumerConsuming, "")
			if part.arrival > 0 {
				m.Freshness.WithLabelValues(f.table.Name).Observe(max(now.Sub(time.UnixMicro(part.arrival)).Seconds(), 0))
			}
		}
		if x := part.rejected; x.Count > 0 {
			m.Rejected.WithLabelValues(f.table.Name, strconv.Itoa(int(part.to.Partition))).Add(float64(x.Count))
			f.env.Log.Warn("records rejected", "table", f.table.Name, "partition", part.to.Partition, "count", x.Count,
				"offset", x.List[0].Offset, "reason", x.List[0].Reason)
		}
	}
}

// pendingRejected returns the rejected records that have not been persisted yet, with the records
// in more appended.
func (s *feedStatus) pendingRejected(more writelog.RejectedRecords) writelog.RejectedRecords {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := writelog.RejectedRecords{Count: s.rejected.Count, List: s.rejected.List[:len(s.rejected.List):len(s.rejected.List)]}
	out.Add(more)
	return out
}

// setRejected replaces the list of rejected records that have not been persisted yet.
func (s *feedStatus) setRejected(r writelog.RejectedRecords) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rejected = r
}

// startError returns the error that has prevented reading from starting, and the time of the first
// failure in Unix µs. It returns "" once any partition is being read.
func (s *feedStatus) startError() (why string, since int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.parts) > 0 {
		return "", 0
	}
	return s.lastError, s.since
}

// setRetention records the stream's retention.
func (s *feedStatus) setRetention(ms int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.retention = ms; err != nil {
		s.retention = -1
	}
}

// Reports returns the current report of each partition and updates the lag gauges.
func (fd *Feed) Reports() (out []*pb.ConsumerReport) {
	s, now := &fd.status, time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.parts {
		r := &pb.ConsumerReport{
			TableId: p.report.TableId, Partition: p.report.Partition, State: p.report.State, Error: p.report.Error, SinceMicros: p.report.SinceMicros,
			OffsetText: p.report.OffsetText, HighWatermarkText: p.report.HighWatermarkText, LagRecords: p.report.LagRecords, LagMillis: p.report.LagMillis,
			Rows: p.report.Rows, RowsPerSecond: p.rate.PerSecond(now), FreshnessMillis: -1,
		}
		if !p.asOf.IsZero() {
			r.LastResponseMicros = p.asOf.UnixMicro()
		}
		streams.AssumeCaughtUp(r)
		if silent := time.Since(p.asOf); !p.busy && silent > streams.SilenceTimeout &&
			(r.State == streams.ConsumerConsuming || r.State == streams.ConsumerCatchingUp) {
			r.State, r.Error = streams.ConsumerRetrying, "the stream has not responded for "+silent.Round(time.Second).String()
			r.LagRecords, r.LagMillis = -1, -1
		}
		if stuck := fd.heldUp(); stuck > stuckCommitTime && r.State != streams.ConsumerEnded {
			// The lag dates from the last commit. The lag probe measures the current one.
			r.State, r.Error = streams.ConsumerRetrying, cmp.Or(s.lastError, "no commit has completed for "+stuck.Round(time.Second).String())
			r.LagRecords, r.LagMillis = -1, -1
		}
		if p.newest > 0 {
			r.FreshnessMillis = max(now.Sub(time.UnixMicro(p.newest)).Milliseconds(), 0)
		}
		lagAge := time.Since(p.asOf)
		if fd.Lag.Apply(r, now) {
			lagAge = 0
		} else if r.State == streams.ConsumerPaused && lagAge > streams.SilenceTimeout {
			r.LagRecords, r.LagMillis = -1, -1
		}
		r.LossHorizonMillis = streams.LossHorizon(s.retention, r, lagAge)
		fd.env.Metrics.PublishLag(fd.Def().Name, r)
		out = append(out, r)
	}
	return out
}
