// Package expiry selects the rows of temporal tables to delete permanently, for retention or for
// ERASE. It translates retention horizons, tags and legal holds into retained ranges for
// segment/temporal. The minion then rewrites the segments.
package expiry

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/match"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// Expired returns, per segment, the documents that no query within retention horizon h can observe.
// For each bucket that they cover, segs must hold all rows from the start up to some sequence
// number. Large arrays are allocated from offHeap unless it is nil. reserve is called for all other memory.
func Expired(
	ctx context.Context, st *clusterview.State, t *clusterview.Table, h *pb.Horizon, segs []segment.Segment,
	offHeap *offheap.Memory, reserve func(bytes int64) error,
) ([]*roaring.Bitmap, error) {
	if h == nil {
		return emptyBitmaps(len(segs)), nil
	}
	gone := emptyBitmaps(len(segs))
	for b := range t.Buckets() {
		var own []segment.Segment
		var at []int
		for i, seg := range segs {
			if schema.BucketOfPartition(seg.Metadata().Partition) == b.ID {
				own, at = append(own, seg), append(at, i)
			}
		}
		if len(own) == 0 {
			continue
		}
		found, err := expiredInBucket(ctx, st, t, b, h, own, offHeap, reserve)
		if err != nil {
			return nil, err
		}
		for i, docs := range found {
			gone[at[i]] = docs
		}
	}
	return gone, nil
}

func expiredInBucket(
	ctx context.Context, st *clusterview.State, t *clusterview.Table, b clusterview.Bucket, h *pb.Horizon,
	segs []segment.Segment, offHeap *offheap.Memory, reserve func(bytes int64) error,
) ([]*roaring.Bitmap, error) {
	var kept []temporal.RetainedRange
	recent := &pb.Pin{From: h.Commit, To: math.MaxUint64, HasValid: h.HasValid, Valid: h.Valid}
	for _, p := range append([]*pb.Pin{recent}, h.Pins...) {
		r, err := retainedRange(ctx, b, p, reserve)
		if err != nil {
			return nil, err
		}
		if p.Hold != 0 {
			_, hold := clusterstate.ParseTagOrHold(st.Objects[p.Hold])
			if hold == nil {
				continue // the legal hold has been dropped, so it no longer retains rows
			}
			if err = restrictToHold(ctx, &r, t, hold, segs); err != nil {
				return nil, err
			}
		}
		kept = append(kept, r)
	}
	index := temporal.NewTable(offHeap, "", temporal.ColumnsOf(t.Def))
	defer index.Release()
	return index.Expired(ctx, segs, kept, reserve)
}

func emptyBitmaps(n int) []*roaring.Bitmap {
	out := make([]*roaring.Bitmap, n)
	for i := range out {
		out[i] = roaring.New()
	}
	return out
}

// retainedRange describes the rows that expiry must keep so that bucket b can be queried as of any
// commit in [p.From, p.To]. If p.HasValid is true, only valid times from p.Valid onward must stay
// queryable.
func retainedRange(ctx context.Context, b clusterview.Bucket, p *pb.Pin, reserve func(bytes int64) error) (temporal.RetainedRange, error) {
	rr := temporal.RetainedRange{Written: temporal.Rows{From: b.RowsAt(p.From), To: b.RowsAt(p.To)}, Valid: temporal.Always}
	if p.To == math.MaxUint64 {
		rr.Written.To = math.MaxInt64
	}
	if p.HasValid {
		rr.Valid.From = p.Valid
	}
	commits := []uint64{p.From}
	for _, r := range b.Rollbacks() {
		if p.From < r.Commit && r.Commit <= p.To {
			commits = append(commits, r.To)
		}
	}
	for _, commit := range commits {
		state, err := temporal.RowsOf(b.VisibleAt(commit), reserve)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return rr, err
		}
		rr.States = append(rr.States, state)
	}
	return rr, nil
}

// restrictToHold narrows r to the keys and valid time of a legal hold.
func restrictToHold(ctx context.Context, r *temporal.RetainedRange, t *clusterview.Table, h *clusterstate.Hold, segs []segment.Segment) (err error) {
	r.Whole = true
	// In a FORWARD table, an event stays valid until the key's next event. An earlier event can
	// therefore extend into the held period, so the lower bound does not apply.
	if h.ValidFrom != nil && !t.Def.Temporal().Forward {
		r.Valid.From = max(r.Valid.From, *h.ValidFrom)
	}
	if h.ValidTo != nil {
		r.Valid.To = *h.ValidTo
	}
	if h.Where != "" {
		r.Of, err = HeldRows(ctx, t, h, segs)
	}
	return err
}

// HeldRows returns, per segment, the documents that match a legal hold's predicate.
func HeldRows(ctx context.Context, t *clusterview.Table, h *clusterstate.Hold, segs []segment.Segment) ([]*roaring.Bitmap, error) {
	def, err := t.DefAtCommit(h.CreatedCommit) // the predicate uses the column names at the hold's creation
	if err != nil {
		return nil, err
	}
	where := h.Where
	if where == "" {
		where = "_seq >= 0"
	}
	cond, err := match.Compile(ctx, def, where, 0)
	if err != nil {
		return nil, fmt.Errorf("could not compile the WHERE condition of a legal hold: %w", err)
	}
	return docs(ctx, cond, segs)
}

func docs(ctx context.Context, cond *match.Condition, segs []segment.Segment) ([]*roaring.Bitmap, error) {
	out := make([]*roaring.Bitmap, len(segs))
	for i, seg := range segs {
		var err error
		if out[i], err = cond.Docs(ctx, seg); err != nil {
			return nil, fmt.Errorf("segment %s: %w", seg.Metadata().Name, err)
		}
	}
	return out, nil
}

// Erased returns, per segment, the documents that match cond and whose sequence number is below
// their bucket's entry in ends. It returns an error if a legal hold protects any of them.
func Erased(
	ctx context.Context, st *clusterview.State, t *clusterview.Table, cond *match.Condition,
	ends clusterstate.BucketEnds, segs []segment.Segment,
) ([]*roaring.Bitmap, error) {
	gone, err := docs(ctx, cond, segs)
	if err != nil {
		return nil, err
	}
	for i, seg := range segs {
		if err := dropLater(seg, gone[i], ends.Of(schema.BucketOfSeq(seg.Metadata().FirstSeq))); err != nil {
			return nil, err
		}
	}
	for _, id := range Holds(st, t) {
		o := st.Objects[id]
		_, hold := clusterstate.ParseTagOrHold(o)
		held, err := HeldRows(ctx, t, hold, segs)
		if err != nil {
			return nil, err
		}
		for i := range segs {
			if held[i].Intersects(gone[i]) {
				return nil, fmt.Errorf("legal hold %q protects some of the rows: %s", o.Name, hold.Reason)
			}
		}
	}
	return gone, nil
}

// Holds returns the sorted IDs of a table's legal holds.
func Holds(st *clusterview.State, t *clusterview.Table) (ids []uint32) {
	for id, o := range st.Objects {
		if _, hold := clusterstate.ParseTagOrHold(o); hold.Covers(t.Def.ID) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// dropLater keeps in docs only the documents of seg with a sequence number < written.
func dropLater(seg segment.Segment, docs *roaring.Bitmap, written uint64) error {
	if docs.IsEmpty() {
		return nil
	}
	seqs, err := seqLookup(seg)
	if err != nil {
		return err
	}
	for _, d := range docs.ToArray() {
		if seqs(d) >= written {
			docs.Remove(d)
		}
	}
	return nil
}
