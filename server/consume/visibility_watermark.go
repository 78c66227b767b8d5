package consume

import (
	"context"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/segment/journal"
)

// watermark is the highest position of a partition that queries may already have seen. It provides
// monotonic reads when a consumer rewinds, after a crash or because the segment ended at an earlier
// offset than this replica had reached.
//
// For example, a replica serves 1000 rows, crashes, and recovers 900 from its journal. To keep
// COUNT(*) from dropping, the partition is unavailable on this replica until the consumer reaches
// the watermark or the end of the stream.
type watermark struct {
	// seq is the sequence number after the last row that queries may have seen. It can be too high,
	// because the journal advances it in large steps before the rows become visible.
	seq uint64
	// end is the stream's end offset when the consumer reconnected, or "" if unknown. Queries
	// cannot have seen records past it, so reaching it also satisfies the watermark.
	end ingest.Offset
}

// unknown reports whether the number of rows that queries have seen is unknown, so that the
// consumer must read to the end of the stream. w may be nil.
func (w *watermark) unknown() bool { return w != nil && w.seq == unknownWatermark }

// initWatermark derives a new consumer's watermark from its journal and the previous segment.
func (c *Consumer) initWatermark(rows journal.Restored) {
	if passed, ok := c.rt.watermarks.LoadAndDelete(c.seg.Partition); ok {
		c.watermark = passed.(*watermark)
	}
	watermark := uint64(rows.ReadWatermark)
	if watermark == 0 {
		// The journal does not record how many rows queries have seen. Use the count in the cluster
		// state, which an earlier replica reported before it was lost.
		watermark = c.seg.ReadWatermark
	}
	c.raiseWatermark(c.seg.FirstSeq + watermark)
	c.restoreUnknownWatermark(c.seg)
	if before := c.svc.predecessor(c.seg); before != nil && rows.ReadWatermark == 0 && c.svc.segments.Get(before.Name) == nil {
		// Before a crash, the previous segment may have served rows past its end that never reached
		// this journal.
		c.raiseWatermark(before.FirstSeq + uint64(journal.ReadWatermark(c.env.FS, c.env.JournalDir(before.TableId, before.Name))))
		c.restoreUnknownWatermark(before)
	}
	if c.watermark != nil && c.watermark.seq != unknownWatermark && c.watermark.seq > c.seg.FirstSeq+uint64(rows.ReadWatermark) {
		c.persistWatermark(uint32(c.watermark.seq - c.seg.FirstSeq)) // persist it for the next restart
	}
	if c.watermark != nil && c.watermark.seq <= c.nextSeq() {
		c.watermark = nil // already reached
	}
	c.h.Behind.Store(c.watermark != nil)
}

// raiseWatermark raises the watermark to seq, unless the segment already has those rows.
func (c *Consumer) raiseWatermark(seq uint64) {
	if seq > c.nextSeq() && (c.watermark == nil || seq > c.watermark.seq) {
		c.watermark = &watermark{seq: seq}
	}
}

// boundWatermark records the stream's current end offset in the watermark. Queries cannot have seen
// later records, so the segment becomes queryable once the consumer gets there. If the source
// cannot count the records between two offsets, checkWatermark detects the end from each batch's
// lag instead.
func (c *Consumer) boundWatermark(ctx context.Context) error {
	if c.watermark == nil || c.watermark.end != "" {
		c.checkWatermark(nil)
		return nil
	}
	_, end, err := c.src.Bounds(ctx, c.seg.Partition)
	if err != nil {
		return err
	}
	if left := c.src.Distance(c.next, end); left >= 0 {
		c.watermark.end = end
	}
	c.checkWatermark(nil)
	return nil
}

// checkWatermark clears the watermark once the consumer reaches it or the end of the stream. b is
// the latest batch, or nil.
func (c *Consumer) checkWatermark(b *ingest.RawBatch) {
	f := c.watermark
	if f == nil {
		return
	}
	atEnd := b != nil && clusterstate.AtStreamEnd(b.Lag, b.LagMillis)
	if atEnd || f.end != "" && c.next >= f.end || c.nextSeq() >= f.seq {
		c.clearWatermark()
	}
}

// clearWatermark makes the partition queryable.
func (c *Consumer) clearWatermark() {
	if c.watermark == nil {
		return
	}
	if c.watermark.unknown() {
		c.persistWatermarkUnknown(false)
	}
	c.watermark = nil
	c.h.Behind.Store(false)
	c.svc.segments.Notify()
}

// passWatermark saves, for the consumer of the partition's next segment, the position up to which
// queries may have seen rows (see watermark). That includes any rows that this replica had made
// visible past the segment's agreed end.
func (c *Consumer) passWatermark(ended *pb.Segment) {
	seen, f := c.nextSeq(), c.watermark
	if seen > ended.FirstSeq+ended.Rows && (f == nil || seen > f.seq) {
		f = &watermark{seq: seen}
	}
	if f != nil {
		c.rt.watermarks.Store(c.seg.Partition, f)
	}
	c.watermark = nil
}

// seenRows returns an upper bound on how many rows of this segment queries have seen, including
// rows that the consumer has yet to reread. If that number is unknown (see unknownWatermark), it
// returns the current row count, and the journal records the unknown state separately.
func (c *Consumer) seenRows() uint32 {
	if w := c.watermark; w != nil && !w.unknown() {
		return max(c.live.Rows(), uint32(w.seq-c.seg.FirstSeq))
	}
	return c.live.Rows()
}

// persistWatermark records in the journal that queries are about to see the given number of rows.
func (c *Consumer) persistWatermark(rows uint32) {
	if err := c.journal.file.AdvanceWatermark(rows); err != nil {
		c.svc.journalFailed(c.Name(), err)
	}
}
