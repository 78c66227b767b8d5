package server

import (
	"context"
	"fmt"
	"sync"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/segment/journal"
)

// floor is up to where queries may have seen a partition before rows of it had
// to be read again: after a crash, or when another end of a segment was fixed
// than the one that its consumer had gone beyond. No query sees the partition
// until it is there again, so that no count goes back.
type floor struct {
	// seq is the sequence number behind the last row that may have been seen. It
	// may be too high, since it is written ahead.
	seq uint64
	// end is where the stream ended when the consumer came back, "" unknown: what
	// was seen lies before it.
	end ingest.Offset
}

// floors holds the floors of a table's partitions while no segment of them
// consumes.
type floors struct {
	mu sync.Mutex
	m  map[uint32]*floor
}

// put leaves a floor for the next segment of a partition.
func (f *floors) put(partition uint32, x *floor) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.m == nil {
		f.m = map[uint32]*floor{}
	}
	f.m[partition] = x
}

// take returns the floor that was left for a partition, nil without one.
func (f *floors) take(partition uint32) *floor {
	f.mu.Lock()
	defer f.mu.Unlock()
	x := f.m[partition]
	delete(f.m, partition)
	return x
}

// findFloor sets the floor of a consumer that begins, by what its files tell and
// what the segment before it left.
func (c *consumer) findFloor(rows journal.Restored) {
	c.floor = c.rt.floors.take(c.seg.Partition)
	shown := uint64(rows.Shown)
	if shown == 0 {
		shown = c.seg.ShownRows // by a server that was lost
	}
	c.atLeast(c.seg.FirstSeq + shown)
	if before := c.srv.predecessor(c.seg); before != nil && rows.Shown == 0 && c.srv.set.get(before.Name) == nil {
		// A crash may have come before the first row here, and after rows behind
		// the end of the segment before.
		c.atLeast(before.FirstSeq + uint64(journal.ReadShown(c.srv.cfg.FS, c.srv.journalDir(before.TableId, before.Name))))
	}
	if c.floor != nil && c.floor.seq != unknownFloor && c.floor.seq > c.seg.FirstSeq+uint64(rows.Shown) {
		c.show(uint32(c.floor.seq - c.seg.FirstSeq)) // for the next start
	}
	if c.floor != nil && c.floor.seq <= c.seg.FirstSeq+uint64(c.live.Rows()) {
		c.floor = nil // all is here
	}
	c.h.behind.Store(c.floor != nil)
}

// atLeast raises the floor to a row that is not here.
func (c *consumer) atLeast(seq uint64) {
	if seq > c.seg.FirstSeq+uint64(c.live.Rows()) && (c.floor == nil || seq > c.floor.seq) {
		c.floor = &floor{seq: seq}
	}
}

// findEnd asks the stream where it ends, once after a start. Sources that do not
// count records cannot tell; their batches do.
func (c *consumer) findEnd(ctx context.Context) error {
	if c.floor == nil {
		return nil
	}
	if c.floor.end != "" {
		c.checkFloor(nil)
		return nil
	}
	_, end, err := c.src.Bounds(ctx, c.seg.Partition)
	if err != nil {
		return err
	}
	if left := c.src.Distance(c.next, end); left >= 0 {
		c.floor.end = end
	}
	c.checkFloor(nil)
	return nil
}

// checkFloor shows the partition to queries as soon as it is where it was, or at
// the end of the stream. b is the batch that was taken, nil for none.
func (c *consumer) checkFloor(b *ingest.RawBatch) {
	f := c.floor
	if f == nil {
		return
	}
	atEnd := b != nil && (b.Lag == 0 || b.Lag < 0 && b.LagMillis == 0)
	if atEnd || f.end != "" && c.next >= f.end || c.seg.FirstSeq+uint64(c.live.Rows()) >= f.seq {
		c.release()
	}
}

// release lets queries see the partition.
func (c *consumer) release() {
	if c.floor == nil {
		return
	}
	c.floor = nil
	c.h.behind.Store(false)
	c.srv.set.announce()
}

// leaveFloor hands the floor on to the next segment of the partition, with the
// rows that were seen here and lie behind the end that was fixed.
func (c *consumer) leaveFloor(ended *pb.Segment) {
	seen, f := c.seg.FirstSeq+uint64(c.live.Rows()), c.floor
	if seen > ended.FirstSeq+ended.Rows && (f == nil || seen > f.seq) {
		f = &floor{seq: seen}
	}
	if f != nil {
		c.rt.floors.put(c.seg.Partition, f)
	}
	c.floor = nil
}

// show notes in the data folder that queries are about to see the segment up to a
// row, now and then.
func (c *consumer) show(rows uint32) {
	if c.kept.journal == nil {
		return // nobody sees them yet
	}
	if err := c.kept.journal.Show(rows); err != nil {
		c.srv.keptFailed(c.name(), err)
	}
}

// behindText explains why a partition cannot be asked.
func (h *holder) behindText() string {
	return fmt.Sprintf("partition %d of table %q is still catching up after replaying its rows", h.partition, h.table)
}
