package feed

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// batcher groups the decoded rows from partition readers (feedParts) into micro-batches, which
// close after a time or a row count. If the stream has commit markers, each partition has its own
// micro-batches, which close at a marker.
type batcher struct {
	f      *feeder
	limits schema.StreamCommits
	open   map[uint32]*microBatch // micro-batches that still accept rows, keyed by batchKey
	ready  []*microBatch          // micro-batches that accept no more rows, in commit order
}

// commitLimits returns the table's commit limits with their defaults.
func (f *feeder) commitLimits() schema.StreamCommits {
	limits := f.table.Config.Stream.Commits
	if limits.Marker == "" {
		limits.Rows, limits.Time = cmp.Or(limits.Rows, schema.DefaultCommitRows), cmp.Or(limits.Time, schema.DefaultCommitTime)
	}
	return limits
}

// gather groups decoded rows into micro-batches and sends them to runCommits until the session
// ends.
func (f *feeder) gather() error {
	b := batcher{f: f, limits: f.commitLimits(), open: map[uint32]*microBatch{}}
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		next, wait := b.next()
		timer.Reset(wait)
		in, out := f.parts, f.batches
		if next == nil {
			out = nil
		}
		if len(b.ready) > 1 {
			in = nil // backpressure: commits are slower than the stream
		}
		select {
		case p := <-in:
			if err := b.add(p); err != nil {
				return err
			}
		case r := <-f.stopped:
			b.flush(r)
		case out <- next:
			b.ready = slices.DeleteFunc(b.ready, func(mb *microBatch) bool { return mb == next })
			maps.DeleteFunc(b.open, func(_ uint32, mb *microBatch) bool { return mb == next })
		case <-timer.C:
		case <-f.ctx.Done():
			return nil
		}
	}
}

// next returns the micro-batch to commit next, or nil, and how long that result is valid.
//
// A micro-batch that is due keeps growing for one more interval while the previous commit is in
// progress. Slow commits then become larger instead of stalling the readers.
func (b *batcher) next() (next *microBatch, wait time.Duration) {
	wait = time.Hour
	for key, mb := range b.open {
		left := b.timeLeft(mb)
		if mb.periodic = left <= 0; mb.periodic {
			next, left = mb, left+b.limits.Time
		}
		if left <= 0 {
			b.close(key)
		} else {
			wait = min(wait, left)
		}
	}
	if len(b.ready) > 0 {
		next = b.ready[0]
	}
	return next, wait
}

// timeLeft returns the time until a micro-batch is due.
func (b *batcher) timeLeft(mb *microBatch) time.Duration {
	begun, interval := mb.begun, b.limits.Time
	switch {
	case interval == 0:
		return time.Hour
	case len(mb.stopped) > 0: // commit soon, because another server is waiting to take over a partition
		interval = min(interval, schema.DefaultCommitTime)
	case mb.rows == 0 && !mb.truncates():
		interval = max(interval, emptyBatchDelay)
	}
	// Feeders align their commit intervals to the wall clock. The servers that read one stream then
	// send their proposals to the Raft leader together, and the tables of one server share an upload
	// instead of waiting for each other's. Add keeps the monotonic clock reading, which Truncate would drop.
	if (b.f.feed.sharesStream() || b.f.svc.Sessions.Load() > 1) && b.limits.Marker == "" {
		begun = begun.Add(-time.Duration(begun.UnixNano()) % min(interval, b.limits.Time))
	}
	return time.Until(begun.Add(interval))
}

func (b *batcher) batchKey(partition uint32) uint32 {
	if b.limits.Marker == "" {
		return 0
	}
	return partition
}

func (b *batcher) close(key uint32) {
	b.ready = append(b.ready, b.open[key])
	delete(b.open, key)
}

func (b *batcher) add(p *feedPart) error {
	key := b.batchKey(p.advances[0].to.Partition)
	if b.open[key] != nil && p.startsCommit {
		b.close(key)
	}
	if b.open[key] == nil {
		b.open[key] = &microBatch{}
	}
	mb := b.open[key]
	mb.add(p)
	full := mb.bytes >= b.f.svc.MaxBufferedBytes/int64(len(b.open))
	switch {
	case p.ends, b.limits.Rows > 0 && mb.rows >= b.limits.Rows,
		slices.ContainsFunc(p.advances, func(a *advance) bool { return a.to.Done }), // the partition has ended, and its child partitions wait for this commit
		// Commit change events instead of spilling them. They may omit unchanged values, which are
		// filled in only at commit time, so the rows cannot be staged early.
		full && b.f.changes != nil:
		mb.message, mb.periodic = p.message, false
		b.close(key)
	case full:
		return b.f.spill(mb)
	}
	return nil
}

// flush arranges for r.flushed to be set once the stopped reader's last rows are committed. Records
// that are still waiting for a commit marker are discarded, and the server that takes over the
// partition rereads them.
func (b *batcher) flush(r *blockSink) {
	key := b.batchKey(r.part.ID)
	if b.limits.Marker != "" {
		delete(b.open, key)
	}
	mb := b.open[key]
	if mb == nil {
		if len(b.ready) == 0 {
			b.ready = append(b.ready, &microBatch{})
		}
		mb = b.ready[len(b.ready)-1]
	}
	mb.stopped = append(mb.stopped, r)
}
