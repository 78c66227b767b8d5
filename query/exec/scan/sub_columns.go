package scan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/query/subcolumn"
	"github.com/alluviumdb/alluvium/segment"
)

// PlanSubColumns rewrites the leaf for each segment that has JSON sub-columns. It must be called
// after FindTruncs, when all expressions are registered, and before any segment is opened. For computed,
// see subcolumn.Planner.Computed.
func (t *Task) PlanSubColumns(segs []segment.Segment, computed map[plan.Expr]string) error {
	if len(computed) == 0 && !slices.ContainsFunc(t.Leaf.Cols, func(c plan.LeafCol) bool { return c.Type == schema.JSON || c.Type == schema.JSONB }) {
		return nil
	}
	planner := subcolumn.Planner{Ctx: t.Ctx, Leaf: t.Leaf, FirstInput: len(t.Leaf.Cols) + len(t.Truncs), Computed: computed}
	planner.UTC = t.Ctx.Zone == "" || strings.EqualFold(t.Ctx.Zone, "UTC")
	for _, x := range t.Exprs {
		planner.Exprs = append(planner.Exprs, x.Expr)
	}
	// For a segment that is still ingesting, planning extracts the JSON paths from the new rows,
	// which can be slow. Plan such segments in parallel.
	consuming := 0
	for _, seg := range segs {
		if m := seg.Metadata(); m.Consuming && m.NumDocs >= ChunkRows {
			consuming++
		}
	}
	plans := make([]*subcolumn.Plan, len(segs))
	err := t.Helpers.Parallel(len(segs), max(consuming, 1), func(_, i int) (err error) {
		if pruning.CanMatch(t.Ctx, t.Leaf, pruning.MetadataRanges(segs[i].Metadata())) {
			plans[i], err = planner.Plan(segs[i])
		}
		return cmp.Or(t.Ctx.Canceled(), err)
	})
	t.subColumns = map[segment.Segment]*subcolumn.Plan{}
	for i, p := range plans {
		if p != nil {
			t.subColumns[segs[i]], t.subColumnSlots = p, max(t.subColumnSlots, len(p.Inputs))
		}
	}
	return err
}

// MetadataFor returns the metadata of a segment, including that of the JSON sub-columns which the
// leaf reads in it.
func (t *Task) MetadataFor(seg segment.Segment) *segment.Metadata {
	if p := t.SubColumns(seg); p != nil {
		return p.Meta
	}
	return seg.Metadata()
}

// SubColumns returns the rewrite of the leaf for a segment, or nil.
func (t *Task) SubColumns(seg segment.Segment) *subcolumn.Plan {
	if len(t.subColumns) == 0 {
		return nil
	}
	return t.subColumns[seg]
}

// LeafFor returns the leaf plan as rewritten for the JSON sub-columns of seg, or t.Leaf if no
// rewrite applies. Only the columns and the filter of the result are valid.
func (t *Task) LeafFor(seg segment.Segment) *plan.Leaf {
	if p := t.SubColumns(seg); p != nil {
		return p.Leaf
	}
	return t.Leaf
}

// openHidden appends the columns of timestamp indexes and then the JSON sub-columns to Cols.
func (seg *Segment) openHidden() error {
	if err := seg.openTruncs(); err != nil {
		return err
	}
	for i := range seg.Task.subColumnSlots {
		c := &Column{} // padding, never read, if the segment needs fewer sub-columns
		if seg.SubColumns != nil && i < len(seg.SubColumns.Inputs) {
			if err := seg.openInput(c, &seg.SubColumns.Inputs[i]); err != nil {
				return err
			}
		}
		seg.Cols = append(seg.Cols, c)
	}
	return nil
}

func (seg *Segment) openInput(c *Column, in *subcolumn.Input) error {
	c.Path = in
	if in.ID != 0 || seg.records { // records have no documents, so a path that is not a dimension is never read
		return c.open(seg.Task, seg.Source, &in.LeafCol)
	}
	reader := seg.Meta.Column(seg.Task.Leaf.Cols[in.Parent].ID).JSON.Open(seg.Source, in.Keys)
	c.Type, c.StoredType, c.assembled = in.Type, in.Type, reader
	c.Meta = &segment.ColumnMeta{Name: in.Name, Type: in.Type}
	for _, id := range in.Reads {
		if m := seg.Meta.Column(id); m != nil {
			c.Meta.Bytes += m.Bytes
		}
	}
	return nil
}

// chooseRewritten plans expression i of the task in its form that reads JSON sub-columns. It
// returns false if the expression reads no sub-column in this segment.
func (ep *ExprPlan) chooseRewritten(seg *Segment, i int, rows float64) bool {
	if seg.SubColumns == nil || seg.SubColumns.Exprs[i] == seg.Task.Exprs[i].Expr {
		return false
	}
	ep.x, ep.rewritten = NewExpr(seg.SubColumns.Exprs[i]), true
	ep.choose(seg, ep.x, rows)
	return true
}
