package server

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/segment/journal"
)

// A replica of a consuming segment that starts without the segment's rows, because it is new or
// has lost its disk, must refill before it counts as a replica.
//
// Rows written with SQL exist only on the replicas. An operator who saw "ready" too early would
// stop the last server that has them. A replica of the write partition therefore is not ready,
// and does not report itself as serving, until it has stored every block that was committed when
// it started. Queries need no such protection: each names the committed rows that it must see.
//
// Rows of a stream can be read again, but a query must not see fewer of them than an earlier query
// did. A server that has lost its disk does not know how many rows it had shown, so it hides the
// partition until it has reached the end of the stream.

// unknownWatermark is the watermark.seq of a partition that stays hidden until the end of its
// stream.
const unknownWatermark = math.MaxUint64

// beginRefill decides whether a consumer that is about to start has rows to refill. It is not
// called for the successor of a segment that was complete on this server.
func (c *consumer) beginRefill(t *clusterview.Table, restored journal.Restored) {
	s := c.svc
	if c.seg.Partition == api.WritePartition {
		c.refillTo = t.Written()
		c.h.refilling.Store(!c.refilled())
	} else if s.env.emptyAtStart && s.env.starting.Load() && s.env.serves(c.seg) && restored.Shown == 0 {
		c.watermark = &watermark{seq: unknownWatermark}
		c.h.behind.Store(true)
	}
}

// clearUnknownWatermark makes the partition visible although the consumer has not reached the end of
// the stream. It is for a consumer that cannot get there: the table is paused, or the stream no
// longer has the partition.
func (c *consumer) clearUnknownWatermark() {
	if c.watermark != nil && c.watermark.seq == unknownWatermark {
		c.clearWatermark()
	}
}

// confirmGap returns an error if this replica is new or has lost its disk, and a serving replica may
// have rows that have expired from the stream. The consumer must then retry the copy. If it stopped
// at the gap, it would count as a replica without those rows. If it skipped the gap, it would make
// the other replica discard them.
func (c *consumer) confirmGap(ctx context.Context) error {
	s, st := c.svc, c.env.view.State()
	seg := st.Segment(c.table.ID, c.name())
	lostDisk := c.watermark != nil && c.watermark.seq == unknownWatermark
	if seg == nil || s.env.serves(seg) && !lostDisk {
		return nil
	}
	probe := &pb.CopySegmentRequest{ProtocolVersion: api.ProtocolVersion, TableId: seg.TableId, Segment: seg.Name, Probe: true}
	for _, id := range seg.Serving {
		replica := st.Instances[id]
		if id == s.env.Instance.Id || replica.GetGrpcAddr() == "" {
			continue
		}
		err := s.peers.fromPeer(ctx, replica, probe, func(r *copyReader) error { return r.requireRows(c.live.Rows() + 1) })
		if !errors.Is(err, errFewerRows) && !errors.Is(api.FromStatus(err), api.ErrNotFound) {
			return fmt.Errorf("records have expired from the stream; waiting to copy their rows from server %s", id)
		}
	}
	return nil
}

func (c *consumer) refilled() bool { return c.seg.FirstSeq+uint64(c.live.Rows()) >= c.refillTo }

// endRefill lets the replica count as ready.
func (c *consumer) endRefill() {
	if c.h.refilling.Swap(false) {
		c.env.requestReconcile()
	}
}
