package visibility

import (
	"context"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// deletedFilter applies delete bitmaps.
type deletedFilter struct {
	env      *instance.Env
	segments *segstore.Set
	decoding resource.KeyedSlots // by user; see union
}

func (df *deletedFilter) Apply(ctx context.Context, in Scan) (_ Scan, err error) {
	in.Segments, err = df.maskDeleted(ctx, in.Memory, in.Fragment, in.Segments)
	return in, err
}

// maskDeleted hides the rows that were deleted as of the Raft log index at which the fragment was
// planned, and the rows that the fragment's own transaction has deleted. A query therefore sees an
// UPDATE in all segments or in none.
func (df *deletedFilter) maskDeleted(ctx context.Context, memory *resource.Account, f *plan.Fragment, segs []segment.Segment) ([]segment.Segment, error) {
	if f.Fence.DeleteIndex == 0 && len(f.UncommittedDeletes) == 0 {
		return segs, nil
	}
	st, out := df.env.View.State(), slices.Clone(segs)
	t, uncommitted := st.Tables[f.Leaf.Table.ID], map[string][]plan.DeletedRows{}
	for _, d := range f.UncommittedDeletes {
		uncommitted[d.Segment] = append(uncommitted[d.Segment], d)
	}
	for i, seg := range segs {
		name := seg.Metadata().Name
		recorded := st.Segment(f.Leaf.Table.ID, name)
		sets, err := deleteSetsAt(recorded, f.Fence.Index)
		if err != nil {
			return nil, err
		}
		extra := uncommitted[name]
		if f.Fence.DeleteIndex > 0 && crossesBoundary(seg, recorded) {
			rows, err := deletedInNeighbors(t, seg, f.Fence.Index)
			if err != nil {
				return nil, err
			}
			extra = append(extra, plan.DeletedRows{Segment: name, Rows: rows})
		}
		if seg, err = df.maskCommitted(ctx, memory, f.User, seg, sets); err == nil {
			out[i], err = maskExtra(seg, extra)
		}
		if err != nil {
			return nil, fmt.Errorf("could not apply the delete bitmaps of segment %s: %w", name, err)
		}
	}
	return out, nil
}

// deleteSetsAt returns the delete bitmaps of a segment as of a log index.
func deleteSetsAt(seg *pb.Segment, index uint64) ([]*pb.DeleteBitmap, error) {
	sets := seg.GetDeleteBitmaps()
	for len(sets) > 0 && sets[len(sets)-1].Index > index {
		if sets[len(sets)-1].Merged {
			return nil, sqlerr.New(sqlerr.SnapshotTooOld, "snapshot too old: the delete bitmap of segment %s at that snapshot is no longer available", seg.Name)
		}
		sets = sets[:len(sets)-1]
	}
	return sets, nil
}

// crossesBoundary reports whether seg has rows that the cluster state assigns to a different
// segment. recorded is seg's entry in the cluster state, or nil.
//
// A segment's agreed end can precede the last row that its consumer has appended. The cluster state
// then reassigns the deletes of the surplus rows to the next segment, and the consumer moves the
// rows themselves. Either can happen first: the state may show a segment as ended while it still
// holds the surplus rows, or the next segment may hold them before it appears in this server's
// view.
func crossesBoundary(seg segment.Segment, recorded *pb.Segment) bool {
	if recorded == nil {
		return !isUncommitted(seg)
	}
	return schema.IsWritePartition(recorded.Partition) && recorded.Status != pb.SegmentStatus_SEGMENT_CONSUMING &&
		uint64(seg.NumDocs()) > clusterstate.SeqCount(recorded)
}

// deletedInNeighbors returns the deleted rows of seg, taken from the delete bitmaps of whichever
// segments the cluster state assigns those rows to (see crossesBoundary). The result is encoded
// like plan.DeletedRows. It returns a *segstore.MissingError unless the state accounts for every
// row of seg.
func deletedInNeighbors(t *clusterview.Table, seg segment.Segment, index uint64) ([]byte, error) {
	m, deleted := seg.Metadata(), roaring.New()
	missing := &segstore.MissingError{Segments: []string{m.Name}}
	if t == nil || !schema.IsWritePartition(m.Partition) || !m.Consuming && t.Segment(m.Name) == nil {
		return nil, missing
	}
	next, end := m.FirstSeq, m.FirstSeq+uint64(seg.NumDocs())
	for other := range t.From(m.Partition, 0) {
		otherEnd := other.FirstSeq + clusterstate.SeqCount(other)
		if other.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			otherEnd = end
		}
		// Find the visible segment that contains row next. Skip a segment from which a merge has
		// removed rows (Purged > 0), because its delete bitmaps no longer list those rows.
		if other.Staged || other.Purged > 0 || other.FirstSeq > next || otherEnd <= next {
			continue
		}
		sets, err := deleteSetsAt(other, index)
		if err != nil {
			return nil, err
		}
		rows, err := clusterstate.UnionDeleteBitmaps(sets)
		if err != nil {
			return nil, fmt.Errorf("could not read the delete bitmap of segment %s: %w", other.Name, err)
		}
		deleted.Or(roaring.AddOffset64(rows, int64(other.FirstSeq)-int64(m.FirstSeq)))
		next = otherEnd
	}
	if next < end {
		return nil, missing
	}
	return clusterstate.EncodeDeleteBitmap(deleted), nil
}

// union decodes and unites delete bitmaps. This work precedes the scan, so the CPU scheduler does not cover it. Without
// the slots, dozens of fragments that find no mask to extend, such as at old snapshots, would starve the goroutines that follow the controllers.
func (df *deletedFilter) union(ctx context.Context, user string, sets []*pb.DeleteBitmap) (rows *roaring.Bitmap, err error) {
	const fewSets = 16
	if len(sets) <= fewSets {
		return clusterstate.UnionDeleteBitmaps(sets)
	}
	if df.decoding.Run(ctx, user, func() { rows, err = clusterstate.UnionDeleteBitmaps(sets) }) != nil {
		return nil, sqlerr.Canceled(ctx)
	}
	return rows, err
}

// maskCommitted hides the rows in the given delete bitmaps of seg.
func (df *deletedFilter) maskCommitted(
	ctx context.Context, memory *resource.Account, user string, seg segment.Segment, sets []*pb.DeleteBitmap,
) (segment.Segment, error) {
	if len(sets) == 0 {
		return seg, nil
	}
	m, err := df.deleteMask(ctx, memory, user, seg, sets)
	switch {
	case err != nil:
		return nil, err
	case m.Visible == nil:
		return segment.MaskDeleted(seg, m.Deleted, nil), nil
	}
	return segment.Mask(seg, m.Visible, m.Identity), nil
}

// deleteMask returns the mask of seg for the given delete bitmaps. It extends an earlier mask from the
// segment's handle, so that a query after a DELETE decodes only the bitmap of that DELETE. A new mask is
// charged to memory unless the cache has room for it, because fragments keep the masks that the cache does not.
func (df *deletedFilter) deleteMask(
	ctx context.Context, memory *resource.Account, user string, seg segment.Segment, sets []*pb.DeleteBitmap,
) (*segstore.DeleteMask, error) {
	h, file, index := df.segments.Get(seg.Metadata().Name), fileOf(seg), sets[len(sets)-1].Index
	earlier := h.CachedMask(file, index)
	if earlier != nil {
		if earlier.Index == index {
			return earlier, nil
		}
		// A merged bitmap may repeat rows of the earlier mask, which is harmless.
		sets = sets[slices.IndexFunc(sets, func(s *pb.DeleteBitmap) bool { return s.Index > earlier.Index }):]
	}
	rows, err := df.union(ctx, user, sets)
	if err != nil {
		return nil, err
	}
	m := &segstore.DeleteMask{File: file, Index: index}
	if m.Deleted, err = segment.DocsOfRows(seg, rows); err != nil {
		return nil, err
	}
	if earlier != nil {
		m.Deleted.Or(earlier.Deleted)
	}
	m.Deleted.RunOptimize()
	if file != nil {
		m.Visible, m.Identity = segment.OtherDocs(seg, m.Deleted), new(segment.Identity)
	}
	if h.CacheMask(m) {
		return m, nil
	}
	return m, memory.Reserve(m.Bytes())
}

// fileOf returns the value of segstore.DeleteMask.File for seg.
func fileOf(seg segment.Segment) segment.Segment {
	if seg.Metadata().Consuming {
		return nil
	}
	if v, ok := seg.(*immutable.View); ok {
		if file := v.File(); file != nil {
			return file
		}
		return v.Remote // each query has its own View
	}
	return seg
}

// maskExtra hides further rows of seg, which may be masked already. These deletes apply only to one
// query, such as those of its own transaction, so the result is not cached.
func maskExtra(seg segment.Segment, deletes []plan.DeletedRows) (segment.Segment, error) {
	if len(deletes) == 0 {
		return seg, nil
	}
	deleted := roaring.New()
	for _, d := range deletes {
		rows, err := clusterstate.ParseDeleteBitmap(d.Rows)
		if err != nil {
			return nil, err
		}
		deleted.Or(rows)
	}
	docs, err := segment.DocsOfRows(seg, deleted)
	if err != nil {
		return nil, err
	}
	if m, ok := seg.(*segment.Masked); ok {
		return segment.Mask(m.Segment, roaring.AndNot(segment.VisibleDocs(m), docs), nil), nil
	}
	return segment.MaskDeleted(seg, docs, nil), nil
}
