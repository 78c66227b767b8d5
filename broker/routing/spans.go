package routing

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Span is the inclusive range of an integer column in one segment, with the server that reads the
// segment.
type Span struct {
	Instance string
	Min, Max int64
	Rows     int64
	Nulls    bool // the column has NULLs as well
}

// Spans returns the value range of a column in each of the assigned segments for which the range is
// known. It returns nothing for a column that a row policy protects.
func (r *Router) Spans(ctx *fn.Context, st *clusterview.State, leaf *plan.Leaf, col *plan.LeafCol, parts []Assignment) (out []Span) {
	if col.Protected {
		return nil
	}
	r.eachSealed(ctx, st, leaf, parts, func(instance string, seg *pb.Segment, p *pruner) {
		b := p.currentRange(col)
		if k := b.Type.Kind(); b.HasRange && (k == schema.KindInt32 || k == schema.KindInt64) {
			out = append(out, Span{instance, b.Min.I, b.Max.I, int64(seg.Rows), b.HasNulls})
		}
	})
	return out
}

// Partitioned reports whether the segments' partition metadata proves that no value of col occurs
// in more than one of the assignments.
func (r *Router) Partitioned(ctx *fn.Context, st *clusterview.State, leaf *plan.Leaf, col *plan.LeafCol, parts []Assignment) bool {
	known, segments := map[string][]*segment.Partitions{}, 0
	r.eachSealed(ctx, st, leaf, parts, func(instance string, _ *pb.Segment, p *pruner) {
		if c := p.segmentColumn(col.ID); c.partitions != nil && !c.hasNulls {
			known[instance] = append(known[instance], c.partitions)
			segments++
		}
	})
	var how schema.Partitioning
	var others []uint32
	for i := range parts {
		segments -= len(parts[i].Segments)
		own := segment.UnionPartitions(known[parts[i].Instance])
		if own == nil || i > 0 && own.Partitioning != how || slices.ContainsFunc(own.Has, func(p uint32) bool { return slices.Contains(others, p) }) {
			return false
		}
		how, others = own.Partitioning, append(others, own.Has...)
	}
	return segments == 0
}

// eachSealed calls f for each segment of parts that has statistics, with a pruner that is at the
// segment. parts must have been routed for the leaf. It visits nothing if ctx is canceled.
func (r *Router) eachSealed(ctx *fn.Context, st *clusterview.State, leaf *plan.Leaf, parts []Assignment, f func(instance string, seg *pb.Segment, p *pruner)) {
	if ctx.Canceled() != nil { // callers try each of thousands of keys
		return
	}
	at := map[string]string{}
	for i := range parts {
		for _, name := range parts[i].Segments {
			at[name] = parts[i].Instance
		}
	}
	var p pruner
	lst, leaf := r.listings.of(st, leaf.Table.ID), leaf.ForPruning()
	p.matches(ctx, lst, leaf, lst.key.prune(leaf), func(seg *pb.Segment, sealed bool) {
		if instance := at[seg.Name]; instance != "" && sealed {
			f(instance, seg, &p)
		}
	})
}
