package scan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// A timestamp index stores truncated copies of a column as hidden columns. Truncating to a day
// gives the same result if the input was already truncated to a day or an hour, so the argument of
// date_trunc can be replaced by a hidden column. Its dictionary is small, and the expression is
// then evaluated per value instead of per row. Segments without the index, such as consuming ones,
// use the original column.

// truncSlot is a (column, unit) pair used in date_trunc. Slots follow the leaf's columns in
// Segment.Cols.
type truncSlot struct {
	col  int
	unit schema.Granularity
}

// FindTruncs fills Truncs from the leaf's filter and registered expressions.
func (task *Task) FindTruncs() {
	find := func(e plan.Expr) {
		walk(e, func(e plan.Expr) {
			if s, ok := task.truncSlotOf(e); ok && task.slotIndex(s) < 0 {
				task.Truncs = append(task.Truncs, s)
			}
		})
	}
	find(task.Leaf.Filter)
	for _, x := range task.Exprs {
		find(x.Expr)
	}
}

// truncSlotOf recognises date_trunc(unit, column) in UTC.
func (task *Task) truncSlotOf(e plan.Expr) (truncSlot, bool) {
	ref, unit, ok := plan.TruncatedTime(task.Ctx, e)
	if !ok || ref.Index >= len(task.Leaf.Cols) || task.Leaf.Cols[ref.Index].ID == 0 {
		return truncSlot{}, false
	}
	return truncSlot{ref.Index, unit}, true
}

func (task *Task) slotIndex(s truncSlot) int {
	for i, t := range task.Truncs {
		if t == s {
			return i
		}
	}
	return -1
}

// openTruncs appends one column to Cols for each entry of Task.Truncs: the pre-truncated column of
// the timestamp index, or a NULL placeholder if the segment has none.
func (seg *Segment) openTruncs() error {
	task := seg.Task
	for _, s := range task.Truncs {
		lc := &task.Leaf.Cols[s.col]
		c := &Column{Type: lc.Type}
		if g, ok := storedGranularity(seg.Meta, lc, s.unit); ok {
			id, _ := segment.TruncatedColumnID(lc.ID, g)
			hidden := plan.LeafCol{ID: id, Name: segment.TruncatedColumnName(lc.Name, g), Type: lc.Type}
			if err := c.open(task, seg.Source, &hidden); err != nil {
				return err
			}
			seg.hasTruncs = true
		} else {
			c.Const = column.NewConst(column.NullValue(lc.Type), 1)
		}
		seg.Cols = append(seg.Cols, c)
	}
	return nil
}

// TruncatedIDs returns the IDs of the hidden timestamp index columns that the leaf opens in a
// segment.
func (task *Task) TruncatedIDs(m *segment.Metadata) (ids []uint32) {
	for _, s := range task.Truncs {
		lc := &task.Leaf.Cols[s.col]
		if g, ok := storedGranularity(m, lc, s.unit); ok {
			id, _ := segment.TruncatedColumnID(lc.ID, g)
			ids = append(ids, id)
		}
	}
	return ids
}

// storedGranularity returns the coarsest granularity in a column's timestamp index from which
// date_trunc to unit can be computed. For example, days can serve months, but weeks cannot.
func storedGranularity(m *segment.Metadata, lc *plan.LeafCol, unit schema.Granularity) (schema.Granularity, bool) {
	return coarsest(lc.ID, unit, func(id uint32) bool {
		c := m.Column(id)
		return c != nil && c.Type == lc.Type
	})
}

// coarsest returns the coarsest granularity from which date_trunc to unit can be computed, among
// those whose hidden column the callback accepts.
func coarsest(column uint32, unit schema.Granularity, has func(id uint32) bool) (schema.Granularity, bool) {
	for g := unit; g >= schema.GranularityMillisecond; g-- {
		if id, ok := segment.TruncatedColumnID(column, g); ok && g.Nests(unit) && has(id) {
			return g, true
		}
	}
	return 0, false
}

// TruncatedIn returns the position in ids, a list of column IDs, of a pre-truncated timestamp
// column that can serve a date_trunc call, or -1. c identifies the call by the index of its hidden
// column in Segment.Cols.
func (task *Task) TruncatedIn(c int, ids []uint32) int {
	s := task.Truncs[c-len(task.Leaf.Cols)]
	lc := &task.Leaf.Cols[s.col]
	g, ok := coarsest(lc.ID, s.unit, func(id uint32) bool { return slices.Contains(ids, id) })
	if !ok {
		return -1
	}
	id, _ := segment.TruncatedColumnID(lc.ID, g)
	return slices.Index(ids, id)
}

// Reads lists the columns that expression i of the task reads in the segment.
func (seg *Segment) Reads(i int) []int {
	x := seg.Task.Exprs[i]
	e := x.Expr
	if seg.SubColumns != nil {
		e = seg.SubColumns.Exprs[i]
	}
	if e = seg.truncated(e); e != x.Expr {
		return ColumnsOf(e)
	}
	return x.Cols
}

// truncated makes the date_trunc calls in e read the pre-truncated columns of the segment's
// timestamp index. It returns e itself if no call can.
func (seg *Segment) truncated(e plan.Expr) plan.Expr {
	if !seg.hasTruncs || e == nil {
		return e
	}
	return mapCalls(e, func(c *plan.Call) plan.Expr {
		s, ok := seg.Task.truncSlotOf(c)
		if !ok {
			return c
		}
		at := len(seg.Task.Leaf.Cols) + seg.Task.slotIndex(s)
		lc := &seg.Task.Leaf.Cols[s.col]
		g, ok := storedGranularity(seg.Meta, lc, s.unit)
		if !ok {
			return c
		}
		stored := &plan.ColRef{Index: at, Name: segment.TruncatedColumnName(lc.Name, g), Typ: lc.Type}
		if g == s.unit && c.Type() == lc.Type {
			return stored
		}
		out := *c
		out.Args = append([]plan.Expr(nil), c.Args...)
		out.Args[1] = stored
		return &out
	})
}

// chooseTruncated plans x on the hidden columns of a timestamp index. It returns false if there are
// none or they save nothing. Star-tree records always use them, because they lack the original
// column.
func (ep *ExprPlan) chooseTruncated(seg *Segment, x *Expr, rows float64) bool {
	e := seg.truncated(x.Expr)
	if e == x.Expr {
		return false
	}
	y := NewExpr(e)
	if ep.choose(seg, y, rows); ep.Mode == ModeEval && !seg.records {
		return false
	}
	ep.x = y
	return true
}

// mapCalls applies f bottom-up to the calls in e. It skips CASE and ARRAY, which are computed from the
// original columns.
func mapCalls(e plan.Expr, f func(*plan.Call) plan.Expr) plan.Expr {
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
