package consume

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/peer"
)

// A replica of a consuming segment that starts without the segment's rows, because it is new or has
// lost its disk, must recover those rows ("refill") before it counts as a replica.
//
// Rows written with SQL are in the cluster state or the deep store, so only availability is at stake.
// A replica of the write partition is not ready, and does not report itself as serving, until it has
// read every block that was committed when it started. Otherwise a rolling update could stop the last
// replica that can answer queries without a wait.
//
// Rows from a stream can be reread, but a query must not see fewer of them than an earlier query
// did. A server that has lost its disk does not know how many rows it had served, so it hides the
// partition until it reaches the end of the stream. The journal records this state, in case the
// server restarts before then.

// unknownWatermark is the value of watermark.seq if it is unknown how many rows queries have seen.
// The partition then stays hidden until the consumer reaches the end of the stream.
const unknownWatermark = math.MaxUint64

// beginRefill decides whether a consumer that is about to start must first refill, that is, catch
// up on rows that it lacks because the replica is new or has lost its disk. It is not called if the
// partition's previous segment was complete on this server.
func (c *Consumer) beginRefill(t *clusterview.Table, restored journal.Restored) {
	s := c.svc
	if schema.IsWritePartition(c.seg.Partition) {
		c.refillTo = t.BucketOf(c.seg.Partition).NextSeq()
		c.h.Refilling.Store(!c.refilled())
	} else if s.env.EmptyAtStart && s.env.Starting.Load() && s.env.Serves(c.seg) && restored.ReadWatermark == 0 {
		c.watermark = &watermark{seq: unknownWatermark}
		c.h.Behind.Store(true)
	}
}

// restoreUnknownWatermark keeps the partition hidden if the journal of seg shows that, before the
// restart, the replica was still rereading the stream after a disk loss.
func (c *Consumer) restoreUnknownWatermark(seg *pb.Segment) {
	if journal.WatermarkUnknown(c.env.FS, c.env.JournalDir(seg.TableId, seg.Name)) {
		c.raiseWatermark(unknownWatermark)
	}
}

func (c *Consumer) persistWatermarkUnknown(unknown bool) {
	if err := c.journal.file.SetWatermarkUnknown(unknown); err != nil {
		c.svc.journalFailed(c.Name(), err)
	}
}

// clearUnknownWatermark makes the partition visible although the consumer has not reached the end of
// the stream. It is for a consumer that cannot get there: the table is paused, or the stream no
// longer has the partition.
func (c *Consumer) clearUnknownWatermark() {
	if c.watermark.unknown() {
		c.clearWatermark()
	}
}

// confirmGap returns an error if this replica is new or has lost its disk, and a serving replica may
// have rows that have expired from the stream. The consumer must then retry the copy. If it stopped
// at the gap, it would count as a replica without those rows. If it skipped the gap, it would make
// the other replica discard them.
func (c *Consumer) confirmGap(ctx context.Context) error {
	s, st := c.svc, c.env.View.State()
	seg := st.Segment(c.table.ID, c.Name())
	lostDisk := c.watermark.unknown()
	if seg == nil || s.env.Serves(seg) && !lostDisk {
		return nil
	}
	for _, id := range seg.Serving {
		replica := st.Instances[id]
		if id == s.env.Instance.Id || replica.GetGrpcAddr() == "" {
			continue
		}
		err := c.probeRows(ctx, replica, c.live.Rows()+1)
		if !errors.Is(err, peer.ErrFewerRows) && !errors.Is(api.FromStatus(err), api.ErrNotFound) {
			return fmt.Errorf("the next records are no longer in the stream; waiting to copy the missing rows from server %s", id)
		}
	}
	return nil
}

// compareWithServing asks the other serving replicas for their row counts. behind is true if one has more rows than this
// replica. level is true if all have answered and none has more. Both are false if no other replica serves the segment.
func (c *Consumer) compareWithServing(ctx context.Context) (behind, level bool) {
	ctx, cancel := context.WithTimeout(ctx, instance.ProposeTimeout)
	defer cancel()
	st, asked, fewer := c.env.View.State(), 0, 0
	for _, id := range st.Segment(c.table.ID, c.Name()).GetServing() {
		if id == c.env.Instance.Id || st.Instances[id].GetGrpcAddr() == "" {
			continue
		}
		asked++
		if err := c.probeRows(ctx, st.Instances[id], c.live.Rows()+1); err == nil {
			return true, false
		} else if errors.Is(err, peer.ErrFewerRows) {
			fewer++
		}
	}
	return false, asked > 0 && fewer == asked
}

// compareRetryInterval is the pause after compareWithServing has had no result, because a silent server delays the consumer.
const compareRetryInterval = time.Minute

// followServing lets a cold replica catch up with the serving replicas instead of the stream, whose end a rate limit can
// keep out of reach. The limit does not apply meanwhile, or this replica would never gain on them.
func (c *Consumer) followServing(ctx context.Context) {
	if !c.h.Cold.Load() || c.streamConfig().RowsPerSecond <= 0 || time.Now().Before(c.nextComparison) {
		return
	}
	var level bool
	if c.trailing, level = c.compareWithServing(ctx); level {
		c.markCaughtUp()
	} else if !c.trailing {
		c.nextComparison = time.Now().Add(compareRetryInterval)
	}
}

// copyFromServing gives a cold replica the rows of the serving replicas, if err says that the stream no longer has its partition.
// A move of the segment could not finish otherwise. If it returns true, the consumer must exit; see copyJournalFromPeer.
func (c *Consumer) copyFromServing(ctx context.Context, err error) bool {
	gone := errors.Is(err, ingest.ErrNoStream) || errors.Is(err, ingest.ErrUnknownPartition)
	if !gone || !c.h.Cold.Load() || time.Now().Before(c.nextComparison) {
		return false
	}
	switch behind, level := c.compareWithServing(ctx); {
	case behind:
		return c.copyJournalFromPeer(ctx)
	case level:
		c.clearWatermark() // a copied journal has a watermark beyond its rows
		c.markCaughtUp()
	default:
		c.nextComparison = time.Now().Add(compareRetryInterval)
	}
	return false
}

// probeRows returns nil if a server has at least the given number of rows of the segment. It copies no data.
func (c *Consumer) probeRows(ctx context.Context, server *pb.Instance, rows uint32) error {
	probe := &pb.CopySegmentRequest{ProtocolVersion: api.ProtocolVersion, TableId: c.table.ID, Segment: c.Name(), Probe: true}
	return c.svc.peers.CopyFrom(ctx, server, probe, func(r *peer.CopyReader) error { return r.RequireRows(rows) })
}

func (c *Consumer) refilled() bool { return c.nextSeq() >= c.refillTo }

// endRefill records that this new or restored replica has caught up on the segment's rows, so that
// it counts as ready.
func (c *Consumer) endRefill() {
	if c.h.Refilling.Swap(false) {
		c.env.RequestReconcile()
	}
}

// journalCopyInterval is the minimum time between attempts to copy a segment's journal.
const journalCopyInterval = time.Minute

// copyJournalFromPeer replaces the journal with another replica's when the next records are
// unavailable. If it returns true, the consumer must exit, and the reconcile loop starts a new one
// from the copied journal.
func (c *Consumer) copyJournalFromPeer(ctx context.Context) bool {
	s := c.svc
	last, asked := s.copied.Load(c.Name())
	if asked && time.Since(last.(time.Time)) < journalCopyInterval {
		return false
	}
	s.copied.Store(c.Name(), time.Now())
	dir := s.env.JournalDir(c.seg.TableId, c.seg.Name)
	tmp := dir + ".peer"
	fetch := func() error {
		return s.peers.FetchJournal(ctx, c.seg, s.peers.Candidates(s.env.View.State(), c.seg), tmp, func() error { return c.checkJournalAhead(tmp) })
	}
	err := fetch()
	// Retry once, because the peer may have rotated a journal file during the transfer.
	if err != nil && !errors.Is(err, peer.ErrNoPeer) && retry.Sleep(ctx, peer.ReplicaLag) {
		err = fetch()
	}
	if err == nil {
		err = c.journal.file.Remove()
	}
	if err == nil {
		err = s.env.FS.Rename(tmp, dir)
	}
	if err != nil {
		s.env.Log.Warn("records are no longer in the stream, and their rows could not be copied from another replica",
			"table", c.table.Name, "segment", c.seg.Name, "err", err)
		s.env.FS.RemoveAll(tmp)
		return false
	}
	c.markHealthy(ctx) // the next consumer would withdraw a reported stop only once a new record arrives
	c.live.Seal()
	if c.watermark != nil {
		// Pass the watermark on to the next consumer, because queries may have seen more rows than
		// the copied journal has.
		c.rt.watermarks.Store(c.seg.Partition, c.watermark)
		c.watermark = nil
	}
	s.segments.Remove(c.Name())
	return true
}

// checkJournalAhead returns an error unless the journal in dir is ahead of this consumer.
func (c *Consumer) checkJournalAhead(dir string) error {
	t := c.env.View.State().Tables[c.seg.TableId]
	if t == nil {
		return instance.ErrNoTable
	}
	_, cfg, _, err := SegmentConfig(t, c.seg)
	if err != nil {
		return err
	}
	j, live, _, err := journal.Open(c.env.FS, dir, cfg, "")
	if err != nil {
		return err
	}
	j.Close()
	if at := live.Snapshot().Position(); ingest.Offset(at.NextOffset) <= c.next {
		return fmt.Errorf("%w: %d, and the local copy has %d", peer.ErrFewerRows, at.Rows, c.live.Rows())
	}
	return nil
}
