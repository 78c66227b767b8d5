package consume

import (
	"math/bits"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// maxWriteBlocks is the number of SQL write blocks at which a consuming segment is sealed. It
// bounds the size of the cluster state, which lists every block. The limit is divided among a
// table's buckets, but each bucket gets at least minWriteBlocks.
const (
	maxWriteBlocks = 20_000
	minWriteBlocks = 2_000
)

// maxThresholdMultiple is the multiple of its flush thresholds to which a segment may grow while the
// controller is unavailable.
const maxThresholdMultiple = 2

// flushDeadline returns when the segment reaches its time threshold, measured from its creation or
// its first record, whichever is later.
func (c *Consumer) flushDeadline() time.Time {
	d := c.streamConfig().FlushTime
	if d == 0 {
		d = schema.DefaultFlushTime
	}
	return time.UnixMicro(max(c.seg.CreatedMicros, c.firstRecordMicros.Load())).Add(d)
}

// flushReason returns why the segment should end now, or "". It returns "" while an EndSegment
// request is pending or was sent very recently, unless the segment has grown to
// maxThresholdMultiple times its row or size threshold.
func (c *Consumer) flushReason() string {
	if !c.completion.mayPropose(time.Now()) && !c.exceedsThreshold(maxThresholdMultiple) {
		return ""
	}
	cfg := c.streamConfig()
	switch {
	case c.full:
		return "full"
	case c.rt.Def().Schema.Version > c.seg.SchemaVersion && !c.defersToReplicas():
		return "schema"
	case c.commitRequested() && c.hasRowsBeforeRequest():
		return "force"
	case c.isEmpty():
		return ""
	case c.paused():
		return "pause"
	case c.forced.Load() || c.svc.exceedsMemory(c.live, 1):
		return "memory"
	case c.live.Rows() >= uint32(flushRows(cfg)):
		return "rows"
	case c.live.PackedBytes() >= flushBytes(cfg, c.seg.Partition):
		return "bytes"
	case schema.IsWritePartition(c.seg.Partition) && int(c.records) >= max(maxWriteBlocks/int(c.table.Buckets()), minWriteBlocks):
		return "blocks"
	case !time.Now().Before(c.flushDeadline()) && !c.defersToReplicas():
		return "time"
	}
	return ""
}

func flushRows(cfg *schema.StreamConfig) int {
	if cfg.FlushRows > 0 {
		return cfg.FlushRows
	}
	return schema.DefaultFlushRows
}

// flushBytes returns the size threshold. The default is staggered by partition, because partitions
// fill at the same rate and would otherwise all be built at once.
func flushBytes(cfg *schema.StreamConfig, partition uint32) int64 {
	if cfg.FlushBytes > 0 {
		return cfg.FlushBytes
	}
	if schema.IsWritePartition(partition) {
		partition = uint32(schema.BucketOfPartition(partition))
	}
	// Lower the threshold by up to half. Reversing the bits of the partition number gives
	// partitions 0, 1, 2, 3, ... the reductions 0, 1/4, 1/8, 3/8, ..., which are well spread for
	// any partition count.
	return schema.DefaultFlushBytes - schema.DefaultFlushBytes*int64(bits.Reverse8(uint8(partition)))/512
}

// exceedsThreshold reports whether the segment has reached the given multiple of its row or size threshold.
func (c *Consumer) exceedsThreshold(times int) bool {
	cfg := c.streamConfig()
	return c.full || c.svc.exceedsMemory(c.live, times) ||
		int64(c.live.Rows()) >= int64(times)*int64(flushRows(cfg)) || c.live.PackedBytes() >= int64(times)*flushBytes(cfg, c.seg.Partition)
}

// exceedsMemory reports whether a segment is too large to take more rows on this server, for one of two reasons:
//
//   - The next append could exceed the whole limit on consuming segments; see mutable.Segment.GrowingBytes.
//   - Its build would need that many times half of the memory pool. A build holds up to five copies of a column (see
//     build.Footprint). The limit on consuming segments does not bound that, because they keep JSON compressed.
func (s *Service) exceedsMemory(live *mutable.Segment, times int) bool {
	return 3*live.GrowingBytes() > s.segments.Memory.Limit.Load() ||
		s.env.Memory != nil && live.LargestColumnBytes() > int64(times)*s.env.Memory.Size()/10
}
