package filter

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// Under a row policy, the planner puts the user's predicates behind a guard (plan.Guarded).
//
// INVARIANT: what a guarded predicate yields for hidden rows affects no choice. It is never folded to a
// constant, has a fixed selectivity, skips no block, and runs after the policy in the written order. Only
// an index that the table's owner has created may read hidden values for it.

// predGuarded is a conjunct behind a guard. inner is a *predExpr, or the result of an index lookup.
type predGuarded struct{ inner predicate }

// guardedPredicates plans the operands of a guard.
func (flt *Filter) guardedPredicates(ctx *fn.Context, conds []plan.Expr) (predicate, error) {
	var out []predicate
	// The rewriting of JSON paths can turn an operand into a conjunction.
	for _, c := range plan.Conjuncts(&plan.And{Args: conds}) {
		if err := ctx.Canceled(); err != nil {
			return nil, err
		}
		x := scan.NewExpr(c)
		inner := flt.guardedLookup(ctx, c, x)
		if inner != nil {
			// Charge a bit per row, because the real size of the result depends on hidden rows.
			if err := flt.reserveBitmap(int64(flt.Docs) / 8); err != nil {
				return nil, err
			}
		}
		switch inner {
		case nil:
			inner = &predExpr{x: x, src: c, fallible: true}
		case predConst(false):
			inner = &predDocs{docs: roaring.New(), method: "index", src: c}
		}
		out = append(out, &predGuarded{inner})
	}
	return connect(out, true), nil
}

// guardedLookup resolves a guarded predicate with an index, or returns nil. An inverted index serves only
// the lookup of whole values, whose duration cannot guide a search.
func (flt *Filter) guardedLookup(ctx *fn.Context, e plan.Expr, x *scan.Expr) predicate {
	if len(x.Cols) != 1 || x.Volatile {
		return nil
	}
	i := x.Cols[0]
	switch c := flt.Cols[i]; {
	case c.Source == nil, c.Type.List && !looksUpElements(c, e):
		return nil
	case c.IsDict() && c.Source.Inverted() != nil && looksUpValues(e):
		if set, ok := lookupDict(c, i, e, false); ok {
			return foldConstant(&IDs{Col: i, set: set, src: e})
		}
	}
	flt.prepaid = true // by guardedPredicates
	p, err := flt.indexPredicate(ctx, e, false, x)
	flt.prepaid = false
	if err != nil {
		return nil // the error must be raised only if a visible row reaches the predicate
	}
	return p
}

// looksUpValues reports whether e is an equality or IN.
func looksUpValues(e plan.Expr) bool {
	if in, ok := e.(*plan.In); ok {
		return !in.Negated
	}
	call, ok := e.(*plan.Call)
	return ok && call.Fn.Name == "="
}

// looksUpElements reports whether e looks for whole elements in the array column c, and c has an inverted index.
func looksUpElements(c *scan.Column, e plan.Expr) bool {
	call, isCall := e.(*plan.Call)
	lists, isList := c.Source.(segment.MultiValued)
	if !isCall || !isList || !slices.Contains([]string{plan.AnyPrefix + "=", "&&", "@>"}, call.Fn.Name) {
		return false
	}
	elements := lists.Elements()
	return elements != nil && elements.Column().Inverted() != nil
}

func (b *filterBuilder) buildGuarded(p *predGuarded, rows float64) (filterNode, error) {
	perRow, ok := p.inner.(*predExpr)
	if !ok {
		b.flt.prepaid = true // by guardedPredicates
		index, err := b.build(p.inner, rows)
		b.flt.prepaid = false
		return &guardedIndexNode{index}, err
	}
	x := &guardedExprNode{exprNode: b.buildExpr(perRow)}
	if cols := perRow.x.Cols; len(cols) == 1 && !perRow.x.Volatile {
		c := b.flt.Cols[cols[0]]
		x.byID = c.IsDict() && float64(c.Values.N) <= rows
	}
	return x, nil
}

// guardedIndexNode applies the result of an index lookup. It skips no blocks, so that the policy takes
// equally long whatever the lookup has found.
type guardedIndexNode struct{ filterNode }

func (x *guardedIndexNode) skips(scan.Block) bool { return false }

// guardedExprNode is an exprNode that reads only the selected rows, even if most rows are selected.
type guardedExprNode struct {
	*exprNode
	// byID is true if the expression reads one dictionary column whose values repeat. Each worker then
	// evaluates it once for each value that it meets in a visible row.
	byID bool
}

func (x *guardedExprNode) apply(run *Run, b scan.Block, sel column.Bitmap) error {
	e, err := x.open(run)
	if err != nil {
		return err
	}
	if !x.byID {
		return run.filterSparse(b, sel, &e.size, func(run *Run) (column.Bitmap, error) { return x.filter(run, e) })
	}
	if err := e.memo.open(x, run.r.Segment); err != nil {
		return err
	}
	return run.filterSparse(b, sel, &e.size, func(run *Run) (column.Bitmap, error) { return x.filterByID(run, e) })
}

// filterByID is like exprNode.filter, but evaluates the expression only for IDs that are new to the worker.
func (x *guardedExprNode) filterByID(run *Run, e *exprFilterRun) (column.Bitmap, error) {
	ids, memo := run.r.ColumnIDs(x.pred.x.Cols[0], &run.chunk), &e.memo
	hit := e.hit[:column.Words(len(ids))]
	run.read += int64(len(ids))
	if memo.lookUp(ids, hit) {
		return hit, nil
	}
	run.part = memo.firstRows(ids)
	found, err := x.filter(run, e)
	if err != nil {
		return nil, err
	}
	for row, id := range ids {
		if run.part.Get(row) && found.Get(row) {
			memo.outcomes[id] |= outcomePasses
		}
	}
	memo.lookUp(ids, hit)
	return hit, nil
}

func (x *guardedExprNode) trace(flt *Filter, dst []stats.Filter) []stats.Filter {
	return append(dst, stats.Filter{Predicate: describe(x.pred.src, false), Method: "guarded expression", Selectivity: unknownShare})
}

// The bits of an entry in idMemo.outcomes.
const (
	outcomePasses = 1
	outcomeKnown  = 2
)

// idMemo remembers a predicate's outcome for the dictionary IDs that one worker has met in one segment.
type idMemo struct {
	node     *guardedExprNode
	outcomes []uint8 // indexed by ID; the last entry is for NULL
	rows     column.Bitmap
}

// open empties the memo, unless it already belongs to node.
func (m *idMemo) open(node *guardedExprNode, seg *scan.Segment) error {
	if m.node == node {
		return nil
	}
	n := seg.Cols[node.pred.x.Cols[0]].Values.N + 1
	if n > cap(m.outcomes) {
		if err := seg.Task.Mem.Reserve(int64(n - cap(m.outcomes))); err != nil {
			return err
		}
		m.outcomes = make([]uint8, n)
	}
	m.node, m.outcomes = node, m.outcomes[:n]
	clear(m.outcomes)
	return nil
}

// lookUp sets the bits of hit for the IDs that are known to pass, and reports whether all IDs are known.
func (m *idMemo) lookUp(ids []uint32, hit column.Bitmap) bool {
	all := uint8(outcomeKnown)
	for w := range hit {
		var word uint64
		for bit, id := range ids[w*64 : min(w*64+64, len(ids))] {
			outcome := m.outcomes[id]
			all &= outcome
			word |= uint64(outcome&outcomePasses) << (bit & 63)
		}
		hit[w] = word
	}
	return all != 0
}

// firstRows returns the first row of each unknown ID, and records these IDs as known and not passing.
func (m *idMemo) firstRows(ids []uint32) column.Bitmap {
	if m.rows == nil {
		m.rows = column.NewBitmap(scan.ChunkRows)
	}
	rows := m.rows[:column.Words(len(ids))]
	clear(rows)
	for row, id := range ids {
		if m.outcomes[id] == 0 {
			m.outcomes[id] = outcomeKnown
			rows.Set(row)
		}
	}
	return rows
}
