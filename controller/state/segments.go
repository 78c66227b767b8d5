package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// createdLayout formats the time in segment names. Milliseconds keep names unique if a table is
// dropped and re-created.
const createdLayout = "20060102T150405.000Z"

// openSegment names and initializes a new consuming segment, and adds it to the state.
func (t *tx) openSegment(tab *pb.Table, seg *pb.Segment) *pb.Segment {
	seg.Name = t.freeName(tab, seg)
	seg.TableId = tab.Id
	seg.Status = pb.SegmentStatus_SEGMENT_CONSUMING
	seg.SchemaVersion = tab.SchemaVersion
	seg.CreatedMicros, seg.VisibleIndex = t.cmd.TimeMicros, t.Index
	t.setSegment(seg)
	return seg
}

func isStreamPartition(id uint32) bool {
	return !schema.IsWritePartition(id) && id != clusterstate.LoadPartition
}

// assignSegments sets the replicas of segments. Each assignment is a compare-and-swap that applies
// only if the segment still has the expected replicas. An assignment of a whole partition includes the
// segments that were created after the leader's decision.
func (t *tx) assignSegments(c *pb.AssignSegments) (proto.Message, error) {
	for _, a := range c.Assignments {
		seg := t.Segment(a.Segment)
		if seg == nil || !slices.Equal(seg.Replicas, a.Expected) {
			continue
		}
		segs := []*pb.Segment{seg}
		if a.WholePartition {
			segs = slices.Collect(t.PartitionSegments(seg.TableId, seg.Partition))
		}
		for _, old := range segs {
			t.assignSegment(old, a)
		}
	}
	return nil, nil
}

func (t *tx) assignSegment(old *pb.Segment, a *pb.Assignment) {
	if slices.Equal(old.Replicas, a.Replicas) && slices.Equal(old.Leaving, a.Leaving) {
		return
	}
	seg := clone(old)
	seg.Replicas, seg.Leaving = slices.Clone(a.Replicas), slices.Clone(a.Leaving)
	pruneServing(seg)
	recordFormerReplicas(old, seg)
	if seg.Name == a.Segment {
		seg.ReadWatermark = max(seg.ReadWatermark, a.ReadWatermark)
	}
	t.setSegment(seg)
}

// recordFormerReplicas updates seg.FormerReplicas after a reassignment. old is the segment before it.
func recordFormerReplicas(old, seg *pb.Segment) {
	if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING || !isStreamPartition(seg.Partition) {
		return
	}
	for _, id := range old.Replicas {
		if handedOver := slices.Contains(old.Leaving, id) && len(seg.Serving) > 0; !handedOver {
			seg.FormerReplicas = append(seg.FormerReplicas, id)
		}
	}
	seg.FormerReplicas = slices.DeleteFunc(seg.FormerReplicas, func(id string) bool { return slices.Contains(seg.Replicas, id) })
}

// deleteSegments retires or drops sealed segments, for retention or at an operator's request.
func (t *tx) deleteSegments(c *pb.DeleteSegments) (proto.Message, error) {
	if c.Reason == clusterstate.ReasonRetention {
		if err := t.acceptFreeze(c); err != nil {
			return nil, err
		}
	} else if c.Retain && !c.Lost {
		if err := t.checkNotRewritten(c); err != nil {
			return nil, err
		}
	}
	isVisible := func(name string) bool {
		seg := t.Segment(name)
		return seg != nil && seg.TableId == c.TableId && clusterstate.Visible(seg)
	}
	if !c.Lost && slices.ContainsFunc(c.Segments, isVisible) {
		if err := t.checkUnreferenced(t.Table(c.TableId)); err != nil {
			return nil, err
		}
	}
	// After an operator's deletion, the segment's keys must stop hiding new rows. The key index remembers them
	// for as long as a snapshot can read the segment, so those snapshots expire.
	byOperator := c.Lost || c.Retain && c.Reason != clusterstate.ReasonRetention
	forgetsKeys := byOperator && t.HasKeyIndex(c.TableId)
	var gone []*pb.Segment
	for _, name := range c.Segments {
		seg := t.Segment(name)
		if seg == nil || seg.TableId != c.TableId || c.Reason == clusterstate.ReasonRetired && seg.RetiredMicros == 0 {
			continue
		}
		if c.Retain && !c.Lost && seg.RetiredMicros != 0 {
			if forgetsKeys {
				t.expireSnapshotsOf(seg)
			}
			continue // it is already retired, and snapshots or the rebuild of a key index may still need it
		}
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || seg.Status == pb.SegmentStatus_SEGMENT_ENDED && !c.Lost && seg.RetiredMicros == 0 {
			return nil, apierr.Conflict("segment %s is not committed yet and cannot be deleted", name)
		}
		if seg.Staged {
			return nil, apierr.Conflict("segment %s belongs to the open load %d; abort the load instead", name, seg.Load)
		}
		if seg.RetiredMicros == 0 && !c.Lost && t.Table(c.TableId).GetTemporal() {
			return nil, apierr.Conflict("cannot delete segment %s because it holds history of temporal table %q: "+
				"use DELETE to end the validity of rows, DROP TABLE to remove all history, or lost=true to abandon a segment whose files are lost",
				name, t.Table(c.TableId).GetName())
		}
		if c.Lost {
			t.recordLoss(seg, c.Reason)
			// The lost rows must stop hiding other rows of their keys, as they do in an index that is built from now on.
			if forgetsKeys && clusterstate.Visible(seg) {
				t.notePurged([]*pb.Segment{seg})
			}
		}
		// Allow the batch loads that produced this segment to run again, since their rows are being
		// deleted. For a retired segment (one kept only for snapshot reads), that was handled at
		// retirement. Frozen rows remain in their views.
		if seg.RetiredMicros == 0 && len(c.FrozenInto) == 0 {
			t.supersede(seg)
		}
		if c.Reason == clusterstate.ReasonRetention {
			t.dropRejectedWhile(c.TableId, func(r *pb.RejectedRecords) bool { return r.TimeMicros <= max(seg.CreatedMicros, seg.EndedMicros) })
		}
		gone = append(gone, seg)
		if c.Retain && !c.Lost && seg.RetiredMicros == 0 {
			t.retire(seg)
			if forgetsKeys {
				t.expireSnapshots(c.TableId)
			}
			continue
		}
		t.noteMovedRows(seg)
		t.dropSegment(seg)
	}
	t.clampBoundary(c.TableId, gone)
	return nil, nil
}

// recordLoss records the gap that a lost segment leaves.
func (t *tx) recordLoss(seg *pb.Segment, reason string) {
	g := &pb.Gap{
		TableId: seg.TableId, Partition: seg.Partition, Generation: seg.Generation, FromOffset: seg.StartOffset, ToOffset: seg.EndOffset,
		FromText: seg.StartOffsetText, ToText: seg.EndOffsetText, Missing: int64(seg.Records), Reason: reason,
	}
	switch {
	case len(seg.EndOffset) == 0: // loaded segments have neither records nor offsets, so they share one gap
		earlier, _ := t.gaps.Get(gapKey(g))
		g.Missing = earlier.GetMissing() + int64(seg.Rows)
	case schema.IsWritePartition(seg.Partition): // its records are blocks of rows
		g.Missing = int64(seg.Rows)
	}
	t.putGap(g)
}

// HasKeyIndex reports whether a table exists and is an upsert or dedup table. It decodes the table's definition.
func (s *State) HasKeyIndex(tableID uint32) bool {
	tab := s.Table(tableID)
	if tab == nil {
		return false
	}
	def, err := clusterstate.DecodeTable(tab)
	return err == nil && def.Model().HasKeyIndex()
}

// checkNotRewritten rejects the deletion of a segment that a task, such as a merge, has replaced since the operator
// listed it. The deletion would succeed without removing any row.
func (s *State) checkNotRewritten(c *pb.DeleteSegments) error {
	retiredAt := map[uint64]string{}
	for _, name := range c.Segments {
		if seg := s.Segment(name); seg.GetRetiredIndex() != 0 {
			retiredAt[seg.RetiredIndex] = name
		}
	}
	if len(retiredAt) == 0 {
		return nil
	}
	for seg := range s.TableSegments(c.TableId) {
		if name := retiredAt[seg.VisibleIndex]; name != "" && seg.EndReason == "task" {
			return apierr.Conflict("cannot delete segment %s because a task has moved its rows to another segment: list the segments again", name)
		}
	}
	return nil
}

// purgeSegments removes segments from the deletion queue once their servers have deleted the files.
func (t *tx) purgeSegments(c *pb.PurgeSegmentsRequest) (proto.Message, error) {
	for _, name := range c.Segments {
		t.deleted.Delete(name)
	}
	return nil, nil
}
