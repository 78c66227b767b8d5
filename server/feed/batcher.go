package feed

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// maxGroupLag is by how many records of a partition a table may be behind for its commit group to wait for it.
const maxGroupLag = 100_000

// batcher groups units into commits, which close after a time or a row count. A unit is a micro-batch that
// must not be divided: a delivery, a transaction of the source, or else the records of one fetch.
//
// INVARIANT: the batcher takes a unit only if every table of the commit group has then reached its end, or is
// backfilling.
type batcher struct {
	s       *session
	offered map[*feeder]*microBatch                   // the units that wait for other tables
	taken   map[*feeder]map[uint32]*pb.StreamPosition // the positions after the units taken so far, by partition
	open    *pendingCommit                            // still accepts units; may be nil
	ready   []*pendingCommit                          // accept no more units; in commit order
}

// submit passes a unit to the batcher. If taken is false, another table of the commit group cannot end a commit
// at the same record. The caller must then add its next unit to this one, and submit it again.
func (f *feeder) submit(ctx context.Context, unit *microBatch) (taken bool, err error) {
	if err := send(ctx, f.units, unit); err != nil || boundaryTopic(f.table) == "" {
		return err == nil, err
	}
	return receive(ctx, f.verdicts)
}

func (f *feeder) commitRows() int {
	return cmp.Or(f.table.Config.Stream.Commits.Rows, schema.DefaultCommitRows)
}

func (f *feeder) commitTime() time.Duration {
	return cmp.Or(f.table.Config.Stream.Commits.Time, schema.DefaultCommitTime)
}

// gather groups units into commits and sends them to runCommits until the session ends.
func (s *session) gather() error {
	b := batcher{s: s, offered: map[*feeder]*microBatch{}, taken: map[*feeder]map[uint32]*pb.StreamPosition{}}
	for _, f := range s.feeders {
		b.taken[f] = map[uint32]*pb.StreamPosition{}
	}
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		for slices.ContainsFunc(s.feeders, b.tryTake) { // each unit that is taken may unblock others
		}
		next, wait := b.next()
		if len(b.offered) > 0 { // another table may yet register a start position after the unit
			wait = min(wait, s.svc.ElectionInterval)
		}
		timer.Reset(wait)
		in, out := s.units, s.commits
		if next == nil {
			out = nil
		}
		if b.open == nil && len(b.ready) == 0 && len(b.offered) == 0 {
			s.leaveBuffers()
		}
		if len(b.ready) > 1 {
			in = nil // backpressure: commits are slower than the stream
		}
		select {
		case unit := <-in:
			b.offered[unit.f] = unit
		case r := <-s.stopped:
			b.flush(r)
		case out <- next:
			if next == b.open {
				b.open = nil
			} else {
				b.ready = slices.Delete(b.ready, 0, 1)
			}
		case <-timer.C:
		case <-s.ctx.Done():
			return nil
		}
	}
}

func (s *session) leaveBuffers() {
	for _, f := range s.feeders {
		f.leaveBuffer()
	}
}

// tryTake takes the unit that f offers, if any, with the units that the other tables need to reach its end.
// It reports whether it did.
func (b *batcher) tryTake(f *feeder) bool {
	if b.offered[f] == nil {
		return false
	}
	units := []*microBatch{b.offered[f]}
	for i := 0; i < len(units); i++ {
		unit := units[i]
		for _, other := range b.s.feeders {
			switch offer := b.offered[other]; {
			case other == unit.f || b.hasReached(other, unit.end) || b.isBackfilling(other, unit.f, unit.end.Partition):
			case offer != nil && reaches(offer.rangeOf(unit.end.Partition).GetTo(), unit.end):
				if !slices.Contains(units, offer) {
					units = append(units, offer)
				}
			case offer != nil && !b.hasReached(unit.f, offer.end): // the offer ends within unit
				b.answer(other, false)
				return false
			default:
				f.waits.update(waitForTable, slowTableError{other.table})
				return false
			}
		}
	}
	b.take(units)
	return true
}

// slowTableError names the table that a commit is waiting for.
type slowTableError struct{ table *schema.Table }

func (e slowTableError) Error() string {
	return fmt.Sprintf("the commit is waiting for table %q, which is fed from the same stream; pause that table to continue without it", e.table.Name)
}

// position returns the position of f in a partition after the units taken so far, or nil.
func (b *batcher) position(f *feeder, partition uint32) *pb.StreamPosition {
	if at := b.taken[f][partition]; at != nil {
		return at
	}
	return committedPositions(f.state())[partition]
}

// hasReached reports whether the units taken from f include the record at end, which may be nil.
func (b *batcher) hasReached(f *feeder, end *pb.StreamPosition) bool {
	return end == nil || reaches(b.position(f, end.Partition), end)
}

// isBackfilling reports whether f is far behind what another table has already taken from a partition. The two
// tables disagree until f has caught up, so waiting for f would only make the other table stale.
func (b *batcher) isBackfilling(f, ahead *feeder, partition uint32) bool {
	from, fromErr := strconv.ParseInt(b.position(f, partition).GetOffsetText(), 10, 64)
	to, toErr := strconv.ParseInt(b.position(ahead, partition).GetOffsetText(), 10, 64)
	return f.table.Config.Stream.Kind == "kafka" && fromErr == nil && toErr == nil && to-from > f.svc.MaxGroupLag
}

// reaches reports whether at, which may be nil, is after the record at end. Positions from before and after a
// stream was recreated have no order, and do not wait for each other.
func reaches(at, end *pb.StreamPosition) bool {
	return at != nil && (at.Done || at.Stream != end.Stream || bytes.Compare(at.Offset, end.Offset) > 0)
}

// answer ends the call of submit by f.
func (b *batcher) answer(f *feeder, taken bool) {
	if delete(b.offered, f); boundaryTopic(f.table) != "" {
		f.waits.end(waitForTable)
		f.verdicts <- taken
	}
}

// take adds units of different tables to one commit.
func (b *batcher) take(units []*microBatch) {
	// A commit truncates first, and stores its staged rows before all others.
	if slices.ContainsFunc(units, func(u *microBatch) bool { return u.truncates || len(u.staged) > 0 }) {
		b.close()
	}
	if b.open == nil {
		b.open = &pendingCommit{begun: time.Now()}
	}
	closes := false
	for _, unit := range units {
		f := unit.f
		for _, r := range unit.ranges {
			b.taken[f][r.To.Partition] = r.To
			closes = closes || r.To.Done // other servers wait for this commit to read the child partitions
		}
		mb := b.open.add(unit)
		closes = closes || f.deliveries != nil || mb.rows >= f.commitRows() || f.fillsBuffer(mb.bytes)
		b.answer(f, true)
	}
	if closes {
		b.open.periodic = false
		b.close()
	}
}

func (b *batcher) close() {
	if b.open != nil {
		b.ready, b.open = append(b.ready, b.open), nil
	}
}

// next returns the commit to propose next, or nil, and how long that result is valid.
//
// A commit that is due keeps growing for one more interval while the previous commit is in
// progress. Slow commits then become larger instead of stalling the readers.
func (b *batcher) next() (next *pendingCommit, wait time.Duration) {
	wait = time.Hour
	if c := b.open; c != nil {
		for _, mb := range c.tables {
			wait = min(wait, c.timeLeft(mb))
		}
		if c.periodic = wait <= 0; c.periodic {
			next, wait = c, wait+c.tables[0].f.commitTime()
		}
		if wait <= 0 {
			b.close()
		}
	}
	if len(b.ready) > 0 {
		next = b.ready[0]
	}
	return next, wait
}

// timeLeft returns the time until one of the micro-batches of c is due.
func (c *pendingCommit) timeLeft(mb *microBatch) time.Duration {
	f, begun, interval := mb.f, c.begun, mb.f.commitTime()
	switch {
	case len(c.stopped) > 0: // commit soon, because another server is waiting to take over a partition
		interval = min(interval, schema.DefaultCommitTime)
	case mb.rows == 0 && !mb.truncates:
		interval = max(interval, emptyBatchDelay)
	}
	// Feeders align their commit intervals to the wall clock. The servers that read one stream then
	// send their proposals to the Raft leader together, and the tables of one server share an upload
	// instead of waiting for each other's. Add keeps the monotonic clock reading, which Truncate would drop.
	if f.feed.sharesStream() || f.svc.Sessions.Load() > 1 {
		begun = begun.Add(-time.Duration(begun.UnixNano()) % min(interval, f.commitTime()))
	}
	return time.Until(begun.Add(interval))
}

// flush arranges for r.flushed to be set once the units taken so far are committed.
func (b *batcher) flush(r *blockSink) {
	c := b.open
	if c == nil {
		if len(b.ready) == 0 {
			b.ready = append(b.ready, &pendingCommit{})
		}
		c = b.ready[len(b.ready)-1]
	}
	c.stopped = append(c.stopped, r)
}
