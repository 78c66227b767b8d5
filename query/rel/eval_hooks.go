package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// hooks implements eval.Hooks: it evaluates the subqueries and outer references in expressions. sub
// is the subplan that contains the expressions, or nil at the top level of the statement.
type hooks struct {
	q    *query
	sub  *subplan
	subs map[*plan.Subquery]*subquery
	// filterConstants is the charge for the largest filter that resolveLeaf has returned.
	filterConstants resource.Buffers
	// values keeps the charges for the subquery results that were last copied into a leaf or into stages.
	values []*column.Vector
}

var _ eval.Hooks = (*hooks)(nil)

// OuterRef implements eval.Hooks.
func (h *hooks) OuterRef(ref *plan.OuterRef) (column.Value, error) {
	v, row, ok := h.sub.outerColumn(ref.Depth, ref.Index)
	if !ok {
		return column.Value{}, sqlerr.New(sqlerr.InternalError,
			"cannot evaluate outer reference %d.%d: no row of the outer query is available", ref.Depth, ref.Index)
	}
	return v.Value(row), nil
}

// Subquery implements eval.Hooks.
func (h *hooks) Subquery(_ *fn.Context, sq *plan.Subquery, arg *column.Vector, in *column.Batch, sel column.Bitmap) (*column.Vector, error) {
	s, err := h.subquery(sq)
	if err != nil {
		return nil, err
	}
	if !s.perRow {
		r, err := s.once()
		if err != nil {
			return nil, err
		}
		if arg == nil {
			return h.q.Ctx.NewConst(r.value, in.N), nil
		}
		return s.quantifyAll(r, arg, in.N, sel)
	}
	out := column.NewCharged(h.q.Ctx.Memory, sq.Typ, in.N)
	for i := range in.N {
		if sel != nil && !sel.Get(i) {
			out.AppendNull()
			continue
		}
		r, err := s.forRow(in, i)
		if err != nil {
			return nil, err
		}
		v := r.value
		if arg != nil {
			if v, err = s.quantify(r, arg.Value(i)); err != nil {
				return nil, err
			}
		}
		out.Append(v)
	}
	return out, nil
}

func (h *hooks) subquery(sq *plan.Subquery) (*subquery, error) {
	if s := h.subs[sq]; s != nil {
		return s, nil
	}
	s, err := newSubquery(h, sq)
	if err == nil {
		if h.subs == nil {
			h.subs = map[*plan.Subquery]*subquery{}
		}
		h.subs[sq] = s
	}
	return s, err
}

// resolveLeaf replaces outer references and subqueries, which servers cannot evaluate, with their
// values.
func (h *hooks) resolveLeaf(n *plan.Leaf) (*plan.Leaf, error) {
	if !leafNeedsBroker(n) {
		return n, nil
	}
	h.values = nil
	var failed error
	inFilter := false
	settle := func(e plan.Expr) plan.Expr {
		e, err := h.resolveExpr(e, inFilter)
		if err != nil {
			failed = err
		}
		return e
	}
	out := plan.CopyWithHints(n).(*plan.Leaf)
	plan.ReplaceExprs(out, func(e plan.Expr) plan.Expr {
		inFilter = e == n.Filter
		return plan.Rewrite(e, settle)
	})
	out.Temporal.EachExpr(func(e *plan.Expr) { *e = norm.Fold(h.q.Ctx, *e, true) })
	out.Of = n
	if failed == nil {
		failed = h.filterConstants.Cover(h.q.Ctx.Memory, norm.NormalizeFilter(h.q.Ctx, out))
	}
	return out, failed
}

// resolveExpr returns the value of e if it is an outer reference or a subquery, and otherwise e.
func (h *hooks) resolveExpr(e plan.Expr, deferErrors bool) (plan.Expr, error) {
	v, ok, err := h.constant(e)
	if err != nil && deferErrors {
		return deferError(e, err)
	}
	if !ok || err != nil {
		return e, err
	}
	return &plan.Const{Value: v}, nil
}

// deferError handles the error of the subquery e, which ran early. A data error counts only if a row reaches
// the subquery, so it becomes an expression that raises it. Otherwise the results are e and err.
func deferError(e plan.Expr, err error) (plan.Expr, error) {
	if failure, isData := plan.DeferError(err); isData {
		return plan.UnlessError(&plan.Const{Value: failure}, &plan.Const{Value: column.NullValue(e.Type())}), nil
	}
	return e, err
}

// constant evaluates e if it is an outer reference or a subquery, which has the same value for all
// rows of a leaf. It returns false for other expressions.
func (h *hooks) constant(e plan.Expr) (column.Value, bool, error) {
	switch e := e.(type) {
	case *plan.OuterRef:
		v, err := h.OuterRef(e)
		return v, true, err
	case *plan.Subquery:
		if e.Arg != nil {
			return column.Value{}, false, sqlerr.New(sqlerr.FeatureNotSupported,
				"ANY and ALL subqueries are not supported in a predicate that is pushed down to servers")
		}
		v, err := h.Subquery(h.q.Ctx, e, nil, &column.Batch{N: 1}, nil)
		if err != nil {
			return column.Value{}, false, err
		}
		h.values = append(h.values, v)
		return v.Value(0), true, nil
	}
	return column.Value{}, false, nil
}
