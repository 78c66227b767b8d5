package consume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// memoryPause is how long a consumer waits before it checks the memory again.
const memoryPause = 50 * time.Millisecond

var errMemory = errors.New("ingestion is paused because the memory limit for consuming segments has been reached; " +
	"it resumes when segments have been written to disk")

// blockRecordBytes estimates the memory of a write block's record in the cluster state.
const blockRecordBytes = 512

// heldBytes returns the memory that sealing the segment would free. That includes the records of its write blocks,
// which take far more than the rows of small writes. maxWriteBlocks limits them only for each table.
func (c *Consumer) heldBytes() int64 {
	if !schema.IsWritePartition(c.seg.Partition) {
		return c.live.Bytes()
	}
	return c.live.Bytes() + blockRecordBytes*int64(c.live.Records())
}

// mustWaitForMemory reports whether consuming segments exceed the hard memory limit. The consumer of an empty
// segment, or one that is catching up to its segment's end, waits only if canWaitForMemory allows it.
func (c *Consumer) mustWaitForMemory() bool {
	return c.svc.segments.Memory.MustPause(c.owner) && (!c.isEmpty() && !c.completion.catchingUp() || c.canWaitForMemory())
}

// waitForMemory pauses the consumer briefly if it must wait, and reports whether it did.
func (c *Consumer) waitForMemory(ctx context.Context) bool {
	if !c.mustWaitForMemory() || !c.blockRefused && c.overdraftLeft() > 0 {
		return false
	}
	c.pauseForMemory(ctx)
	return true
}

// waitToComplete pauses the consumer briefly if its segment has ended without rows while builds are behind, and reports
// whether it did. Each change of a table's columns ends a segment in every bucket, and no append holds back the empty
// ones. Administrators' tables do not wait, for the reason given at tableOverdraft.
func (c *Consumer) waitToComplete(ctx context.Context) bool {
	end, m := c.endedSeg.Load(), &c.svc.segments.Memory
	if end == nil || end.Rows > 0 || c.owner == "" || m.Pending.Load() == 0 || !m.MustPause(c.owner) {
		return false
	}
	retry.Sleep(ctx, memoryPause) // the segment's end would interrupt the reader's Sleep
	return true
}

// waitToRefetch pauses the consumer briefly if its next block would be refused again, and reports whether it did.
// Otherwise the consumer would download that block over and over.
func (c *Consumer) waitToRefetch(ctx context.Context) bool {
	if !c.blockRefused || !c.svc.segments.Memory.MustPause(c.owner) || !c.canWaitForMemory() {
		return false
	}
	c.pauseForMemory(ctx)
	return true
}

// appendWithinLimit calls appendPrefix and accounts for the rows. It fails with errMemory if the batch must wait.
// waitForMemory is not enough: any number of idle consumers can have passed it before each of them gets a batch.
func (c *Consumer) appendWithinLimit(ctx context.Context, b *ingest.RawBatch) (*ingest.RawBatch, error) {
	var admit func() error
	if schema.IsWritePartition(c.seg.Partition) && len(b.Records) > 0 {
		if writelog.MayBeLarge(b) || c.merger != nil { // merged rows can inherit values of any size
			release, err := c.acquireBlockSlot(ctx)
			if err != nil {
				return nil, err
			}
			defer release()
		}
		if c.blockRefused = !c.admitBlock(b); c.blockRefused {
			return b, errMemory
		}
	} else if len(b.Records) > 0 {
		admit = c.admitRecords
	}
	defer func() { c.h.Account(c.heldBytes()) }()
	return c.appendPrefix(ctx, b, admit)
}

// acquireBlockSlot waits until c may append a block that can be large.
func (c *Consumer) acquireBlockSlot(ctx context.Context) (release func(), err error) {
	if c.merger == nil {
		return instance.AcquireSlot(ctx, c.svc.blockSlots)
	}
	key := "owner " + c.owner
	if c.owner == "" {
		key = "table " + c.table.Name
	}
	releaseTurn, err := c.svc.mergeTurns.Acquire(ctx, key, 1)
	if err != nil {
		return nil, err
	}
	releaseSlot, err := instance.AcquireSlot(ctx, c.svc.mergeSlots)
	if err != nil {
		releaseTurn()
		return nil, err
	}
	return func() {
		releaseSlot()
		releaseTurn()
	}, nil
}

// admitRecords fails with errMemory if a batch of a stream must wait. The reader calls it with the memory for the
// rows in hand, and keeps that memory until the rows are accounted for. All partitions together can therefore
// exceed the limit only by what they may decode at once.
func (c *Consumer) admitRecords() error {
	if c.blockRefused = c.mustWaitForMemory(); c.blockRefused {
		return errMemory
	}
	return nil
}

// tableOverdraft is the size of the SQL writes that an administrator's table can take during a pause. All such tables
// have the same owner, so a user who fills one would otherwise stall the queries of everyone who writes to another.
// Other owners get no overdraft, because they can create any number of tables.
const tableOverdraft = 2 << 20

// overdraftLeft returns the bytes that c may still append during the current pause.
func (c *Consumer) overdraftLeft() int {
	if c.owner != "" || c.merger != nil || !schema.IsWritePartition(c.seg.Partition) {
		return 0
	}
	return tableOverdraft/int(c.table.Buckets()) - c.overdrawn
}

// admitBlock reports whether a block can be appended now, and counts it toward the overdraft if it needs that.
func (c *Consumer) admitBlock(b *ingest.RawBatch) bool {
	if !c.svc.segments.Memory.MustPause(c.owner) {
		c.overdrawn = 0
		return true
	}
	if size := writelog.MaxDecodedBytes(b); size <= c.overdraftLeft() {
		c.overdrawn += size
		return true
	}
	return !c.canWaitForMemory()
}

// canWaitForMemory reports whether a build or a seal can free memory while c waits. A segment that the controller
// has ended ahead of its consumer is built only once it has all its rows, so one such consumer at a time continues.
func (c *Consumer) canWaitForMemory() bool {
	s := c.svc
	if s.segments.Memory.Pending.Load() > 0 {
		return true
	}
	if !c.completion.catchingUp() {
		return slices.ContainsFunc(s.All(), func(other *Consumer) bool { return other.live.Rows() > 0 })
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	holder := s.consumers[s.finishing.segment]
	if holder != nil && int64(holder.live.Rows()) != s.finishing.rows {
		s.finishing.rows, s.finishing.grew = int64(holder.live.Rows()), time.Now()
	}
	if holder == nil || holder != c && time.Since(s.finishing.grew) > maxFinisherStall {
		s.finishing = finisher{c.Name(), int64(c.live.Rows()), time.Now()}
	}
	return s.finishing.segment != c.Name()
}

// finisher is the segment that may exceed the memory limit; see canWaitForMemory.
type finisher struct {
	segment string
	rows    int64
	grew    time.Time // when rows was last seen to change
}

// maxFinisherStall is how long a finisher may get no rows before another segment takes its place. Its stream
// may be unreachable, which must not stop other tables.
const maxFinisherStall = 30 * time.Second

var errTooLarge = errors.New("the segment is too large for this server")

// isTooLarge reports whether an ended segment, of which live lacks some rows, must not grow any further. The
// controller ends a segment at the last committed row, however far behind its consumers are.
func (s *Service) isTooLarge(ended *pb.Segment, live *mutable.Segment) bool {
	// Repeated values take almost no memory here, but a build has a checksum and other arrays for all rows.
	maxRows := max(s.env.Memory.Size()/2/build.RowBytes, schema.DefaultFlushRows)
	return ended.SpareSequences > 0 && live.Rows() > 0 &&
		(s.exceedsMemory(live, 1) || live.Bytes() > s.segments.Memory.Limit.Load()/2 || int64(live.Rows()) > maxRows)
}

// checkFits returns errTooLarge if live, the rows of seg that have been replayed so far, takes too much of this server's
// memory. It is for segments that cannot be split. A larger server or a merge can produce a segment of that size.
func (s *Service) checkFits(seg *pb.Segment, live *mutable.Segment) error {
	pool := s.env.Memory.Size()
	if pool == 0 || live.LargestColumnBytes() <= pool/4 && live.Bytes() <= max(pool/2, 2*s.segments.Memory.Limit.Load()) {
		return nil
	}
	return fmt.Errorf("cannot re-ingest segment %s: %w: %d of its %d rows already take %s; give the server more memory",
		seg.Name, errTooLarge, live.Rows(), seg.Rows, resource.Bytes(max(live.Bytes(), live.LargestColumnBytes())))
}

// pauseForMemory sleeps without a lease of the decoding budget, because the consumer that can free memory may need one.
func (c *Consumer) pauseForMemory(ctx context.Context) {
	c.reader.ReleaseRows()
	c.reader.ReleaseMemory()
	c.progress.SetState(streams.ConsumerRetrying, errMemory)
	c.env.Metrics.MemoryWaits.Inc()
	c.env.RequestReconcile()
	c.reader.Sleep(ctx, memoryPause)
}

// SealLargest seals the largest consuming segment early if the total memory of consuming segments
// exceeds the limit. If pending builds hold most of that memory, it applies the same rule to each paused owner,
// who would otherwise wait for the builds of other owners.
func (s *Service) SealLargest() {
	m := &s.segments.Memory
	if m.ShouldSeal() {
		s.sealLargestOf(s.All())
		return
	}
	if !m.OverHardLimit() {
		return
	}
	consumers, bytes := map[string][]*Consumer{}, map[string]int64{}
	for _, c := range s.All() {
		consumers[c.owner] = append(consumers[c.owner], c)
		bytes[c.owner] += c.heldBytes()
	}
	for owner, consuming := range bytes {
		if m.MustPause(owner) && consuming > m.HeldBy(owner)/2 {
			s.sealLargestOf(consumers[owner])
		}
	}
}

func (s *Service) sealLargestOf(consumers []*Consumer) {
	var largest *Consumer
	for _, c := range consumers {
		if c.live.Rows() > 0 && (largest == nil || c.heldBytes() > largest.heldBytes()) {
			largest = c
		}
	}
	if largest != nil && !largest.forced.Swap(true) {
		s.env.Log.Warn("consuming segments exceed their memory limit; sealing early", "bytes", s.segments.Memory.Held.Load(),
			"keys", s.segments.Memory.Keys.Load(), "limit", s.segments.Memory.Limit.Load(), "segment", largest.Name())
	}
}
