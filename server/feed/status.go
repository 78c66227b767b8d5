package feed

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// feedStatus is what a table's feeder remembers between ingestion sessions, besides the progress of its
// partitions.
type feedStatus struct {
	mu        sync.Mutex // guards the fields below
	lastError error      // why the rows have not been committed; nil after a commit
	// yieldedAt is when this server stopped reading because all of its partitions were silent.
	yieldedAt time.Time
	// The first and the last failed attempt to commit since the last successful one.
	firstFailure, lastFailure time.Time
}

// progressOf returns the progress of a partition, which outlives sessions, and moves it to a committed position.
func (fd *Feed) progressOf(at *pb.StreamPosition) *streams.Progress {
	for _, p := range fd.Stream.Tracked() {
		if p.Partition == at.Partition {
			p.SetOffset(at.OffsetText)
			return p
		}
	}
	return fd.Stream.Track(at.Partition, "", at.OffsetText)
}

// retainReports drops the reports of the partitions that this server no longer reads.
func (fd *Feed) retainReports(keep func(partition uint32) bool) {
	for _, p := range fd.Stream.Tracked() {
		if !keep(p.Partition) {
			p.Untrack()
		}
	}
}

// stuckCommitTime is how long one commit may take before the feeder reports that it is not ingesting.
const stuckCommitTime = 5 * time.Second

// waitKind is something that a unit can wait for.
type waitKind int

const (
	waitForTable waitKind = iota
	waitForOtherHalf
	waitForMarker
	waitForTransaction
	waitKinds
)

// waitSet holds what a feeder is waiting for, by kind. Only one goroutine writes each kind.
type waitSet [waitKinds]atomic.Pointer[wait]

type wait struct {
	since  time.Time
	reason error
}

// begin records a wait, unless it has already begun.
func (s *waitSet) begin(kind waitKind, reason func() error) {
	if s[kind].Load() == nil {
		s.update(kind, reason())
	}
}

// update begins a wait or changes its reason.
func (s *waitSet) update(kind waitKind, reason error) {
	s[kind].Store(&wait{cmp.Or(s[kind].Load(), &wait{since: time.Now()}).since, reason})
}

func (s *waitSet) end(kind waitKind) { s[kind].Store(nil) }

// rejection describes a problem with a record that the decoder has accepted, and counts it in progress.
func rejection(progress *streams.Progress, offset string, sent time.Time, reason string) writelog.RejectedRecords {
	x := writelog.RejectedRecords{Count: 1, List: []segment.RowError{{Partition: progress.Partition, Offset: offset, Time: sent.UnixMicro(), Reason: reason}}}
	progress.RecordRejected(x)
	return x
}

// heldUp returns how long the commit in progress has taken, or 0.
func (fd *Feed) heldUp() time.Duration {
	if f := fd.feeder.Load(); f != nil {
		if since := f.committingSince.Load(); since != nil {
			return time.Since(*since)
		}
	}
	return 0
}

// stuckCommit returns an error if the commit in progress has taken longer than stuckCommitTime, or if
// the next one has waited that long for records.
func (fd *Feed) stuckCommit() error {
	if f := fd.feeder.Load(); f != nil {
		for i := range f.waits {
			if w := f.waits[i].Load(); w != nil && time.Since(w.since) > stuckCommitTime {
				return w.reason
			}
		}
	}
	stuck := fd.heldUp()
	if stuck <= stuckCommitTime {
		return nil
	}
	fd.status.mu.Lock()
	defer fd.status.mu.Unlock()
	return cmp.Or(fd.status.lastError, fmt.Errorf("no commit has completed for %v", stuck.Round(time.Second)))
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

// unreachable reports whether the stream, or all of its active partitions, has been unresponsive for long
// enough to fail over.
func (fd *Feed) unreachable() bool {
	fd.status.mu.Lock()
	yielded := time.Since(fd.status.yieldedAt) < fd.svc.RecheckInterval
	fd.status.mu.Unlock()
	return yielded || fd.listingFails() || fd.allSilent()
}

// listingFails reports whether the partition listing has been failing for FailoverAfter.
func (fd *Feed) listingFails() bool {
	since := fd.Stream.UnreachableSince()
	return !since.IsZero() && time.Since(since) >= fd.svc.FailoverAfter
}

// allSilent reports whether there are active partitions and none has responded within FailoverAfter.
func (fd *Feed) allSilent() (all bool) {
	for _, p := range fd.Stream.Tracked() {
		silence, reads := p.Silence()
		if reads && silence < fd.svc.FailoverAfter {
			return false
		}
		all = all || reads
	}
	return all
}

// setInactive records that this server does not read the stream. If paused is true, the server is
// still the table's feeder and keeps reporting its partitions, at their committed offsets.
func (fd *Feed) setInactive(paused bool) {
	if t := fd.state(); paused && t != nil {
		var why error // set if the pause requires a decision by an operator
		if t.Pause().GetCode() == clusterstate.TableValuesMissing {
			why = errors.New(t.Pause().Reason)
		}
		for _, at := range streamPositions(t) {
			if !at.Done {
				fd.progressOf(at).SetState(streams.ConsumerPaused, why)
			}
		}
		return
	}
	if fd.allSilent() {
		fd.status.mu.Lock()
		fd.status.yieldedAt = time.Now()
		fd.status.mu.Unlock()
	}
	fd.retainReports(func(uint32) bool { return false })
}

// reportError reports an error that keeps the records of all partitions from being committed.
func (fd *Feed) reportError(err error) {
	fd.status.mu.Lock()
	fd.status.lastError = err
	fd.status.mu.Unlock()
	for _, p := range fd.Stream.Tracked() {
		if _, reads := p.Silence(); reads {
			p.SetState(streams.ConsumerRetrying, err)
			p.ForgetLag()
		}
	}
}

// recordCommit updates the status after a commit.
func (s *feedStatus) recordCommit() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastFailure, s.lastError = time.Time{}, nil
}

// Reports returns the current report of each partition and updates the lag gauges.
func (fd *Feed) Reports() (out []*pb.ConsumerReport) {
	for _, p := range fd.Stream.Tracked() {
		out = append(out, p.Report(nil))
	}
	return out
}
