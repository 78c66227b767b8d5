package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// A LOAD_REPLACE_SEGMENTS load names its old and new segments in advance. Unlike other loads, it
// can be reverted while the old segments are retained.

// checkAnnounced validates the segment names of a new replacement load. The new names must not
// exist yet, and no other open load may be adding or replacing any of the named segments.
func (s *State) checkAnnounced(c *pb.BeginLoad) error {
	if c.Mode != pb.LoadMode_LOAD_REPLACE_SEGMENTS {
		return nil
	}
	taken := map[string]uint64{}
	for l := range s.TableLoads(c.TableId) {
		if l.Status == pb.LoadStatus_LOAD_OPEN && l.Key != c.Key {
			for _, name := range l.Announced {
				taken[name] = l.Id
			}
			for _, name := range l.Replaces {
				taken[name] = l.Id
			}
		}
	}
	for _, name := range c.Announced {
		if s.Segment(name) != nil {
			return apierr.Conflict("segment %s already exists: new segments must have new names", name)
		}
	}
	for _, names := range [][]string{c.Announced, c.Replaces} {
		for _, name := range names {
			if id := taken[name]; id != 0 {
				return apierr.Conflict("load %d is already adding or replacing segment %s", id, name)
			}
		}
	}
	return nil
}

// revertLoad undoes a committed replacement: it makes the old segments visible again and retires
// the new ones. If the load is still open, it aborts it. It is idempotent.
func (t *tx) revertLoad(c *pb.RevertLoad) (proto.Message, error) {
	l := t.Load(c.Load)
	switch {
	case l == nil:
		return nil, apierr.NotFound("load %d does not exist", c.Load)
	case l.Status == pb.LoadStatus_LOAD_ABORTED:
		return l, nil
	case l.Status == pb.LoadStatus_LOAD_OPEN:
		return t.abortLoad(&pb.AbortLoad{Load: c.Load, Reason: c.Reason})
	case l.Mode != pb.LoadMode_LOAD_REPLACE_SEGMENTS:
		return nil, apierr.Conflict("load %d did not record the segments that it replaced and cannot be reverted", l.Id)
	}
	// ALTER TABLE checks and computes only the visible rows, so the replaced rows fit the current schema only if
	// it has merely gained columns since. WritableOldVersions counts such changes.
	tab, then := t.Table(l.TableId), t.TableVersion(l.TableId, l.TableVersion)
	if len(l.Replaces) > 0 && then.GetSchemaVersion()+tab.GetWritableOldVersions() < tab.GetSchemaVersion() {
		return nil, apierr.Conflict("cannot revert the replacement because the columns or constraints of the table have since changed")
	}
	var old, brought []*pb.Segment
	for _, name := range l.Replaces {
		seg := t.Segment(name)
		if seg == nil || seg.RetiredMicros != l.FinishedMicros {
			return nil, apierr.Conflict("cannot revert the replacement because segment %s is no longer retained: "+
				"see cluster setting alluvium.snapshot.retention", name)
		}
		old = append(old, seg)
	}
	if l.Segments == 0 && l.Superseded || t.rangeReplacedSince(l, old) {
		return nil, apierr.Conflict("cannot revert the replacement because the rows of the table have since been truncated or replaced")
	}
	for seg := range t.LoadSegments(l) {
		if !clusterstate.Visible(seg) {
			return nil, apierr.Conflict("segment %s has since been replaced: revert that replacement first", seg.Name)
		}
		if len(seg.DeleteBitmaps) > 0 { // the old segments would bring back a deleted row, and duplicate an updated one
			return nil, apierr.Conflict("cannot revert the replacement because rows of segment %s have since been updated or deleted", seg.Name)
		}
		brought = append(brought, seg)
	}
	if uint64(len(brought)) != l.Segments {
		return nil, apierr.Conflict("cannot revert the replacement: %d segments were added by load %d, but only %d of them still exist",
			l.Segments, l.Id, len(brought))
	}
	for _, seg := range brought {
		t.retire(seg)
	}
	for _, seg := range old {
		t.makeVisible(seg)
	}
	// Invalidate older snapshots. The restored segments were invisible for a while, which their
	// metadata cannot represent: it holds only one visibility interval.
	t.expireSnapshots(l.TableId)
	t.unsupersede(l.TableId, old)
	t.clampBoundary(l.TableId, brought)
	l = clone(l)
	l.Status, l.Reason, l.TouchedMicros, l.FinishedMicros = pb.LoadStatus_LOAD_ABORTED, c.Reason, t.cmd.TimeMicros, t.cmd.TimeMicros
	t.work.SetLoad(l)
	return l, nil
}

// rangeReplacedSince reports whether a load that committed after l has replaced a time range in which the
// segments that l retired (old) may have rows.
func (s *State) rangeReplacedSince(l *pb.Load, old []*pb.Segment) bool {
	for later := range s.TableLoads(l.TableId) {
		overlaps := func(seg *pb.Segment) bool {
			return !seg.HasTime || seg.MaxTime >= later.FromTime && seg.MinTime < later.ToTime
		}
		if later.Mode == pb.LoadMode_LOAD_REPLACE_RANGE && later.Status == pb.LoadStatus_LOAD_COMMITTED &&
			later.FinishedMicros >= l.FinishedMicros && slices.ContainsFunc(old, overlaps) {
			return true
		}
	}
	return false
}

// unsupersede undoes supersede after the segments in back have become visible again. If all rows of
// a batch load are visible, it clears the load's Superseded flag, so that submitting the same load
// again is a no-op. Rows in segments merged from several loads are not counted.
func (t *tx) unsupersede(tableID uint32, back []*pb.Segment) {
	rows := map[uint64]uint64{} // number of visible rows per load ID
	for seg := range t.TableSegments(tableID) {
		if from := originsOf(seg); len(from) == 1 && clusterstate.Visible(seg) {
			rows[from[0]] += clusterstate.SeqCount(seg)
		}
	}
	for _, seg := range back {
		for _, id := range originsOf(seg) {
			if l := t.Load(id); l != nil && l.Superseded && rows[id] == l.Rows {
				l = clone(l)
				l.Superseded = false
				t.work.SetLoad(l)
			}
		}
	}
}

// AnnouncedBy returns the open load that has reserved a segment name, or nil.
func (s *State) AnnouncedBy(tableID uint32, name string) *pb.Load {
	for l := range s.TableLoads(tableID) {
		if l.Status == pb.LoadStatus_LOAD_OPEN && slices.Contains(l.Announced, name) {
			return l
		}
	}
	return nil
}
