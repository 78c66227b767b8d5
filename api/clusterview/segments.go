package clusterview

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// segments indexes a table's segments by name and position, in persistent maps.
type segments struct {
	byName     treemap.Map[name, *pb.Segment]
	byPosition treemap.Map[position, *pb.Segment]
}

type name string

// Compare implements treemap.Key.
func (n name) Compare(o name) int { return strings.Compare(string(n), string(o)) }

// position orders segments. The name breaks ties.
type position struct {
	partition uint32
	sequence  uint64
	name      string
}

// Compare implements treemap.Key.
func (p position) Compare(o position) int {
	return cmp.Or(cmp.Compare(p.partition, o.partition), cmp.Compare(p.sequence, o.sequence), strings.Compare(p.name, o.name))
}

func positionOf(s *pb.Segment) position { return position{s.Partition, s.Sequence, s.Name} }

func (s *segments) put(seg *pb.Segment, deleted bool) {
	if old, ok := treemap.Get(s.byName, name(seg.Name)); ok && (deleted || positionOf(old) != positionOf(seg)) {
		s.byPosition = treemap.Delete(s.byPosition, positionOf(old))
	}
	if deleted {
		s.byName = treemap.Delete(s.byName, name(seg.Name))
		return
	}
	s.byName = treemap.Set(s.byName, name(seg.Name), seg)
	s.byPosition = treemap.Set(s.byPosition, positionOf(seg), seg)
}

// withKeptDeletes returns ev with the delete bitmaps that its changes omit (pb.Change.KeptDeleteBitmaps).
// It does not modify ev, which may share memory with a controller's state.
func (s *State) withKeptDeletes(ev *pb.WatchEvent) (*pb.WatchEvent, error) {
	if !slices.ContainsFunc(ev.Changes, func(c *pb.Change) bool { return c.KeptDeleteBitmaps > 0 }) {
		return ev, nil
	}
	changes, changed := slices.Clone(ev.Changes), map[string]*pb.Segment{}
	for i, c := range changes {
		seg := c.GetSegment()
		if seg == nil {
			continue
		}
		if c.KeptDeleteBitmaps > 0 {
			kept := cmp.Or(changed[seg.Name], s.Segment(seg.TableId, seg.Name)).GetDeleteBitmaps()
			if len(kept) != int(c.KeptDeleteBitmaps) {
				return nil, fmt.Errorf("%w: segment %s has %d delete bitmaps instead of %d", errOutOfSync, seg.Name, len(kept), c.KeptDeleteBitmaps)
			}
			seg = clusterstate.ShallowCopy(seg)
			seg.DeleteBitmaps = slices.Concat(kept, seg.DeleteBitmaps)
			changes[i] = &pb.Change{Entity: &pb.Change_Segment{Segment: seg}}
		}
		changed[seg.Name] = seg
	}
	ev = clusterstate.ShallowCopy(ev)
	ev.Changes = changes
	return ev, nil
}

// withSharedDeletes returns a copy of a snapshot's event that refers to the delete bitmaps that s already has.
func (s *State) withSharedDeletes(ev *pb.WatchEvent) *pb.WatchEvent {
	ev = clusterstate.ShallowCopy(ev)
	ev.Changes = slices.Clone(ev.Changes)
	for i, c := range ev.Changes {
		if seg := c.GetSegment(); len(seg.GetDeleteBitmaps()) > 0 {
			ev.Changes[i] = clusterstate.ShallowCopy(c)
			ev.Changes[i].Entity = &pb.Change_Segment{Segment: clusterstate.ShareDeleteBitmaps(seg, s.Segment(seg.TableId, seg.Name))}
		}
	}
	return ev
}

// Segments iterates over the segments by name: for name, seg := range t.Segments.
func (t *Table) Segments(yield func(string, *pb.Segment) bool) {
	for n, seg := range treemap.All(t.segments.byName) {
		if !yield(string(n), seg) {
			return
		}
	}
}

// Segment returns the named segment, or nil if it does not exist or t is nil.
func (t *Table) Segment(segment string) *pb.Segment {
	if t == nil {
		return nil
	}
	seg, _ := treemap.Get(t.segments.byName, name(segment))
	return seg
}

// NumSegments returns the number of segments.
func (t *Table) NumSegments() int { return t.segments.byName.Len() }

// Sorted returns the segments by partition and sequence.
func (t *Table) Sorted() []*pb.Segment {
	out := make([]*pb.Segment, 0, t.NumSegments())
	for _, seg := range treemap.All(t.segments.byPosition) {
		out = append(out, seg)
	}
	return out
}

// With returns a copy of t with segs added or replaced.
func (t *Table) With(segs ...*pb.Segment) *Table {
	out := *t
	for _, seg := range segs {
		out.segments.put(seg, false)
	}
	return &out
}

// From iterates over the segments of a partition, starting at the given segment sequence number.
func (t *Table) From(partition uint32, sequence uint64) iter.Seq[*pb.Segment] {
	return func(yield func(*pb.Segment) bool) {
		for p, seg := range treemap.From(t.segments.byPosition, position{partition: partition, sequence: sequence}) {
			if p.partition != partition || !yield(seg) {
				return
			}
		}
	}
}

// HasPartition reports whether the table has a record or a segment of a partition.
func (t *Table) HasPartition(id uint32) bool {
	for range t.From(id, 0) {
		return true
	}
	return t.Partitions[id] != nil
}

// Changed yields the old and new version, nil if absent, of each segment that differs from before.
// Its cost depends on the size of the change. Either table may be nil.
func (t *Table) Changed(before *Table) iter.Seq2[*pb.Segment, *pb.Segment] {
	return func(yield func(was, is *pb.Segment) bool) {
		for _, c := range treemap.Diff(before.names(), t.names()) {
			if !yield(c.Old, c.New) {
				return
			}
		}
	}
}

func (t *Table) names() (m treemap.Map[name, *pb.Segment]) {
	if t != nil {
		m = t.segments.byName
	}
	return m
}

// Changed yields the old and new version of each segment, in any table, that differs from an
// earlier state. See Table.Changed.
func (s *State) Changed(before *State) iter.Seq2[*pb.Segment, *pb.Segment] {
	return func(yield func(was, is *pb.Segment) bool) {
		for _, id := range s.changedTables(before) {
			for was, is := range s.Tables[id].Changed(before.Tables[id]) {
				if !yield(was, is) {
					return
				}
			}
		}
	}
}

// changedTables returns the ids of the tables that are not the same in two states.
func (s *State) changedTables(before *State) (ids []uint32) {
	for id, t := range s.Tables {
		if before.Tables[id] != t {
			ids = append(ids, id)
		}
	}
	for id := range before.Tables {
		if s.Tables[id] == nil {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}
