package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// A segment without a file is rebuilt by replaying its offset range, from the stream or from the log
// of SQL writes. The rows are the same as before, but the bytes need not be: the table may have
// another name or other indexes by now, and the server another version. The row checksum therefore
// decides whether a rebuilt file replaces a lost one.

// canRebuild reports whether a committed segment may be rebuilt by replaying its offset range. These
// segments may not:
//
//   - A segment from which a purge, a merge or a rollup has removed rows. A replay would bring them back.
//   - A segment that shares another segment's file (FileOf), which is not this table's to replace.
//   - The not yet visible (staged) output of a background task. Serving a rebuilt copy would let the
//     controller replace intact segments with one that has no good copy in the deep store, so the task
//     is retried instead.
func canRebuild(t *clusterview.Table, seg *pb.Segment) bool {
	hasSource := schema.IsWritePartition(seg.Partition) || t.Def.Source().HasStream() && seg.Partition != clusterstate.LoadPartition
	return hasSource && seg.Purged == 0 && seg.RolledUp == 0 && seg.FileOf == "" && (!seg.Staged || seg.Rereads != "")
}

// rebuild replays a segment's offset range, and builds and commits its file. The rows of an ended
// segment become queryable when the replay ends, and those of a committed one once they are verified.
func (s *Service) rebuild(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	h, err := s.replay(ctx, t, seg)
	// A new task for a committed segment would search the deep store and the peers again.
	for errors.Is(err, errReplayDeferred) && seg.Status != pb.SegmentStatus_SEGMENT_ENDED && retry.Sleep(ctx, time.Second) {
		h, err = s.replay(ctx, t, seg)
	}
	if errors.Is(err, errReplayDeferred) {
		return nil
	}
	if err != nil {
		return instance.StepFailed(metrics.StepRebuild, err)
	}
	if seg.Status == pb.SegmentStatus_SEGMENT_ENDED {
		s.segments.Add(h)
		return s.buildAndPublish(ctx, t, seg, h)
	}
	if err := s.replaceLostFile(ctx, t, seg, h); err != nil {
		h.Drop()
		return err
	}
	s.segments.Add(h)
	return nil
}

// errReplayDeferred is not a failure. A later reconcile pass starts the replay again.
var errReplayDeferred = errors.New("the replay waits for memory")

// awaitsMemory reports whether a replay waits for pending builds, as a consumer would. The parts of a split
// segment, or the segments of a lost disk, would otherwise all be in memory at once.
func (s *Service) awaitsMemory(seg *pb.Segment) bool {
	m, owner := &s.segments.Memory, s.env.OwnerOf(seg.TableId)
	return m.Pending.Load() > 0 && m.MustPause(owner)
}

// awaitsEarlierRows reports whether seg belongs to a table with partial upserts, and follows an ended segment that this
// server has yet to read. A replay of seg would fail, because it merges each row with the previous row of its key.
func (s *Service) awaitsEarlierRows(t *clusterview.Table, seg *pb.Segment) bool {
	if !t.Def.MergesRows() {
		return false
	}
	for _, earlier := range t.EndedSegments(seg.Partition) {
		if earlier.Sequence < seg.Sequence && !earlier.Staged && s.env.Assigned(earlier) {
			if h := s.segments.Get(earlier.Name); h == nil || !h.IsSealed() {
				return true
			}
		}
	}
	return false
}

// replay returns a new handle with the rows of a segment. Only one replay runs at a time, because
// each holds a whole segment in memory.
func (s *Service) replay(ctx context.Context, t *clusterview.Table, seg *pb.Segment) (*segstore.Handle, error) {
	replay := s.consumers.Replayer(t)
	if replay == nil {
		return nil, fmt.Errorf("table %q has no stream source, so segment %s cannot be rebuilt", t.Name, seg.Name)
	}
	var (
		start time.Time
		live  *mutable.Segment
		j     *journal.Journal
	)
	owner := s.env.OwnerOf(seg.TableId)
	err := s.replays.run(ctx, owner, func() (err error) {
		if s.awaitsMemory(seg) {
			return errReplayDeferred
		}
		start = time.Now()
		live, j, err = replay(ctx, seg)
		return err
	})
	if err != nil {
		return nil, err
	}
	h := s.newHandle(t, seg, segstore.StateBuilding)
	h.Durable.Store(false) // the deep store does not have the file that will be built
	h.Journal = j
	h.AccountTo(owner, live.Bytes()+live.OverheadBytes())
	h.Seal(live.Snapshot(), "")
	s.env.Metrics.Steps.WithLabelValues(metrics.StepRebuild).Observe(time.Since(start).Seconds())
	s.env.Log.Info("segment re-ingested from stream", "segment", seg.Name, "rows", live.Rows(), "took", time.Since(start))
	return h, nil
}

// replaceLostFile builds a file from the replayed rows of a committed segment, and commits it in place
// of the lost file. If the rows are not the committed ones, the controller records a conflict instead.
func (s *Service) replaceLostFile(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *segstore.Handle) error {
	if err := s.build(ctx, t, seg, h); err != nil {
		return instance.StepFailed(metrics.StepBuild, err)
	}
	file, ok := h.Acquire()
	if !ok {
		return instance.StepFailed(metrics.StepBuild, segstore.ErrNoRows)
	}
	defer file.Release()
	var lostCRC *uint32
	if file.Metadata().RowSum == seg.RowSum {
		lostCRC = &seg.Crc
	} else if inheritedFromDeletedRows(t, seg) {
		s.env.Log.Warn("rebuilt rows lack the values that they had inherited from rows that have been deleted", "segment", seg.Name)
		lostCRC = &seg.Crc
	}
	return s.publish(ctx, t, seg, h, lostCRC)
}

// inheritedFromDeletedRows reports whether a segment that is not in the deep store may have merged its
// rows with earlier rows that no longer exist. The controllers keep expired segments for it from the
// time it ends, but not while it is consuming. A replay then gives the rows that the records would have
// produced had they arrived after the deletion, as it does for a consuming segment.
func inheritedFromDeletedRows(t *clusterview.Table, seg *pb.Segment) bool {
	if !t.Def.MergesRows() || seg.Status == pb.SegmentStatus_SEGMENT_DURABLE {
		return false
	}
	next := schema.BucketOfPartition(seg.Partition).FirstSeq()
	for earlier := range t.From(seg.Partition, 0) {
		if !earlier.Staged && earlier.FirstSeq <= next && earlier.FirstSeq < seg.FirstSeq {
			next = max(next, earlier.FirstSeq+clusterstate.SeqCount(earlier))
		}
	}
	return next < seg.FirstSeq || t.Partitions[seg.Partition].GetPurgedIndex() > seg.VisibleIndex
}

// isReplaced reports whether another server has rebuilt a segment that is open here, because it could
// not reach any copy, and has committed different bytes. seg may be nil.
func isReplaced(h *segstore.Handle, seg *pb.Segment) bool {
	crc := h.CRC.Load()
	return crc != 0 && seg.GetStatus() >= pb.SegmentStatus_SEGMENT_COMMITTED && crc != seg.Crc
}

// closeReplaced closes a segment whose file has been replaced. The reconcile loop then loads the new file.
func (s *Service) closeReplaced(h *segstore.Handle) {
	if !isReplaced(h, s.env.View.State().Segment(h.TableID, h.Name)) {
		return // the task was scheduled from an older state
	}
	s.suspects.Store(h.Name, errors.New("another server has rebuilt the file"))
	s.segments.Remove(h.Name)
	s.env.RequestReconcile()
}
