package scan

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// A build-side column is read like a dictionary column: the build rows are the values, and a row's
// ID is the index of its matching build row. All segments share the column, so per-value
// expressions are evaluated once per query.

// OpenBuildSides opens the build-side columns. It must be called before any segment is opened.
func (t *Task) OpenBuildSides() {
	if !t.HasJoins() {
		return
	}
	t.sides = make([]*Column, len(t.Leaf.Cols))
	for i := range t.Leaf.Cols {
		if lc := &t.Leaf.Cols[i]; lc.Join > 0 {
			j := &t.Leaf.Joins[lc.Join-1]
			v := *j.Table.Rows().Cols[lc.BuildCol].Flatten()
			v.Type = lc.Type
			if !v.HasNulls() {
				v.Nulls = nil // spares later HasNulls calls a scan of the bitmap
			}
			t.sides[i] = &Column{Type: lc.Type, Side: int(lc.Join), outer: j.Kind == plan.JoinLeft, Values: segment.ValuesOf(&v)}
		}
	}
}

// IsBuildSide reports whether the column belongs to a join's build side.
func (c *Column) IsBuildSide() bool { return c.Side > 0 }

// readSide gathers a build-side column for the chunk.
func (r *ColumnReader) readSide(c *Chunk) {
	rows := c.BuildRows(r.c.Side - 1)
	missing := r.missing(c)
	switch {
	case r.c.Values.N == 0:
		r.buf.Reset(r.c.Type)
		r.buf.AppendNull()
		r.buf.N, r.buf.Const = c.N, true
		return
	case missing == nil:
		Gather(r.c.Values, rows, &r.buf)
		return
	}
	if r.nullIDs == nil {
		r.nullIDs = r.reader.borrowIDs()
	}
	ids := r.nullIDs[:c.N]
	copy(ids, rows)
	for i := kernel.FirstSet(missing, 0); i >= 0; i = kernel.FirstSet(missing, i+1) {
		ids[i] = 0
	}
	Gather(r.c.Values, ids, &r.buf)
	for len(r.buf.Nulls) < len(missing) {
		r.buf.Nulls = append(r.buf.Nulls, 0)
	}
	kernel.Or(r.buf.Nulls, missing)
}

// missing returns the unmatched rows of an outer join, or nil.
func (r *ColumnReader) missing(c *Chunk) column.Bitmap {
	if !r.c.outer {
		return nil
	}
	if r.nullBuf == nil {
		r.nullBuf = r.mem.Bitmap(ChunkRows)
	}
	out, none := r.nullBuf[:column.Words(c.N)], uint32(r.c.Values.N)
	clear(out)
	for i, row := range c.BuildRows(r.c.Side - 1) {
		if row == none {
			out.Set(i)
		}
	}
	if !out.Any() {
		return nil
	}
	return out
}

// sidePlan returns a plan shared by all segments if x is evaluated once per row of a join's build
// side, because those results do not depend on the segment. Otherwise it returns the per-segment
// plan ep.
func (x *Expr) sidePlan(seg *Segment, ep *ExprPlan) *ExprPlan {
	if ep.Mode != ModeDict || !seg.Cols[ep.Col].IsBuildSide() {
		return ep
	}
	shared := &ExprPlan{Mode: ep.Mode, Col: ep.Col}
	if !x.side.CompareAndSwap(nil, shared) {
		return x.side.Load()
	}
	return shared
}

// HasJoins reports whether the leaf has joins.
func (t *Task) HasJoins() bool { return len(t.Leaf.Joins) > 0 }

// Multiplies reports whether a join can duplicate table rows.
func (t *Task) Multiplies() bool {
	for i := range t.Leaf.Joins {
		if j := &t.Leaf.Joins[i]; (j.Kind == plan.JoinInner || j.Kind == plan.JoinLeft) && !j.Table.Unique() {
			return true
		}
	}
	return false
}
