package scan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Truncating a time to a day gives the same whether it was truncated to the day,
// or to the hour, before. So in segments that hold a column's times truncated
// already, the column inside of date_trunc is replaced by that hidden column,
// which has a small dictionary: what is computed from it is computed once per
// day instead of once per row. Segments without it, such as consuming ones,
// compute from the column itself.

// truncSlot is a column of the leaf that is truncated to a unit. It has a place
// behind the leaf's columns in every segment.
type truncSlot struct {
	col  int
	unit schema.Granularity
}

// FindTruncs collects the slots of the leaf's expressions.
func (q *Task) FindTruncs() {
	find := func(e plan.Expr) {
		walk(e, func(e plan.Expr) {
			if s, ok := q.truncSlotOf(e); ok && q.slotIndex(s) < 0 {
				q.Truncs = append(q.Truncs, s)
			}
		})
	}
	find(q.Leaf.Filter)
	for _, x := range q.Exprs {
		find(x.Expr)
	}
}

// truncSlotOf recognises date_trunc(unit, column) in UTC.
func (q *Task) truncSlotOf(e plan.Expr) (truncSlot, bool) {
	ref, unit, ok := plan.TruncatedTime(q.Ctx, e)
	if !ok || ref.Index >= len(q.Leaf.Cols) || q.Leaf.Cols[ref.Index].ID == 0 {
		return truncSlot{}, false
	}
	return truncSlot{ref.Index, unit}, true
}

func (q *Task) slotIndex(s truncSlot) int {
	for i, t := range q.Truncs {
		if t == s {
			return i
		}
	}
	return -1
}

// openTruncs opens the hidden columns of the slots, behind the leaf's columns.
func (sp *Segment) openTruncs() error {
	q := sp.Task
	for _, s := range q.Truncs {
		lc := &q.Leaf.Cols[s.col]
		c := &Column{Type: lc.Type, Const: column.NewConst(column.NullValue(lc.Type), 1)}
		if g, ok := storedGranularity(sp.Meta, lc, s.unit); ok {
			id, _ := segment.TruncatedColumnID(lc.ID, g)
			hidden := plan.LeafCol{ID: id, Name: segment.TruncatedColumnName(lc.Name, g), Type: lc.Type}
			c = &Column{}
			if err := c.open(q.Ctx, sp.Source, &hidden); err != nil {
				return err
			}
			sp.hasTruncs = true
		}
		sp.Cols = append(sp.Cols, c)
	}
	return nil
}

// TruncatedIDs returns the hidden columns of a segment that the leaf opens.
func (q *Task) TruncatedIDs(m *segment.Metadata) (ids []uint32) {
	for _, s := range q.Truncs {
		lc := &q.Leaf.Cols[s.col]
		if g, ok := storedGranularity(m, lc, s.unit); ok {
			id, _ := segment.TruncatedColumnID(lc.ID, g)
			ids = append(ids, id)
		}
	}
	return ids
}

// storedGranularity returns the coarsest granularity that the segment holds of a
// column and that nests in unit.
func storedGranularity(m *segment.Metadata, lc *plan.LeafCol, unit schema.Granularity) (schema.Granularity, bool) {
	return coarsest(lc.ID, unit, func(id uint32) bool {
		c := m.Column(id)
		return c != nil && c.Type == lc.Type
	})
}

// coarsest returns the coarsest granularity that nests in unit and of which has knows the
// hidden column.
func coarsest(column uint32, unit schema.Granularity, has func(id uint32) bool) (schema.Granularity, bool) {
	for g := unit; g >= schema.GranularityMillisecond; g-- {
		if id, ok := segment.TruncatedColumnID(column, g); ok && g.Nests(unit) && has(id) {
			return g, true
		}
	}
	return 0, false
}

// TruncatedIn returns the place among ids of the hidden column from which column c, which
// stands behind the leaf's columns, can be told; -1 if there is none.
func (q *Task) TruncatedIn(c int, ids []uint32) int {
	s := q.Truncs[c-len(q.Leaf.Cols)]
	lc := &q.Leaf.Cols[s.col]
	g, ok := coarsest(lc.ID, s.unit, func(id uint32) bool { return slices.Contains(ids, id) })
	if !ok {
		return -1
	}
	id, _ := segment.TruncatedColumnID(lc.ID, g)
	return slices.Index(ids, id)
}

// Reads lists the columns that an expression of the leaf reads in the segment.
func (sp *Segment) Reads(x *Expr) []int {
	if e := sp.truncated(x.Expr); e != x.Expr {
		return ColumnsOf(e)
	}
	return x.Cols
}

// truncated returns e with hidden columns in place of those that it truncates,
// e itself when the segment has none for it.
func (sp *Segment) truncated(e plan.Expr) plan.Expr {
	if !sp.hasTruncs || e == nil {
		return e
	}
	return mapCalls(e, func(c *plan.Call) *plan.Call {
		s, ok := sp.Task.truncSlotOf(c)
		if !ok {
			return c
		}
		at := len(sp.Task.Leaf.Cols) + sp.Task.slotIndex(s)
		lc := &sp.Task.Leaf.Cols[s.col]
		g, ok := storedGranularity(sp.Meta, lc, s.unit)
		if !ok {
			return c
		}
		out := *c
		out.Args = append([]plan.Expr(nil), c.Args...)
		out.Args[1] = &plan.ColRef{Index: at, Name: segment.TruncatedColumnName(lc.Name, g), Typ: lc.Type}
		return &out
	})
}

// chooseTruncated plans an expression over hidden columns; false when the segment has
// none for it or they do not make it cheaper. Records have nothing else to compute it from.
func (s *ExprPlan) chooseTruncated(sp *Segment, x *Expr, rows float64) bool {
	e := sp.truncated(x.Expr)
	if e == x.Expr {
		return false
	}
	y := NewExpr(e)
	if s.choose(sp, y, rows); s.Mode != ModeDict && s.Mode != ModeConst && !sp.records {
		return false
	}
	s.x = y
	return true
}

// mapCalls applies f bottom-up to the calls in e. It skips CASE and ARRAY, which are computed from the
// original columns.
func mapCalls(e plan.Expr, f func(*plan.Call) *plan.Call) plan.Expr {
	switch e.(type) {
	case *plan.Case, *plan.Array:
		return e
	}
	e = plan.RewriteChildren(e, func(child plan.Expr) plan.Expr { return mapCalls(child, f) })
	if c, ok := e.(*plan.Call); ok {
		return f(c)
	}
	return e
}
