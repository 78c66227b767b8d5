package logical

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// ExprIndex is a hash index over an append-only list of expressions. It keeps planning time linear
// for statements with thousands of expressions. The zero value is ready to use.
type ExprIndex struct {
	n  int
	at map[uint64][]int
}

// Find returns the first position of list that is equal to e, -1 for none.
func (x *ExprIndex) Find(list []plan.Expr, e plan.Expr) int {
	if x.at == nil {
		x.at = make(map[uint64][]int, len(list))
	}
	for ; x.n < len(list); x.n++ {
		h := hashExpr(list[x.n])
		x.at[h] = append(x.at[h], x.n)
	}
	for _, i := range x.at[hashExpr(e)] {
		if plan.SameExpr(list[i], e) {
			return i
		}
	}
	return -1
}

// hashDepth is the number of tree levels that hashExpr covers.
const hashDepth = 4

// hashExpr returns a hash that is the same for equal expressions.
func hashExpr(e plan.Expr) uint64 {
	h := exprHasher(14695981039346656037)
	h.expr(e, hashDepth)
	return uint64(h)
}

// exprHasher computes FNV-1a over 64-bit words.
type exprHasher uint64

func (h *exprHasher) add(x uint64) { *h = (*h ^ exprHasher(x)) * 1099511628211 }

func (h *exprHasher) text(s string) {
	for i := range min(len(s), 32) {
		h.add(uint64(s[i]))
	}
	h.add(uint64(len(s)))
}

func (h *exprHasher) expr(e plan.Expr, depth int) {
	if e == nil || depth == 0 {
		return
	}
	switch e := e.(type) {
	case *plan.ColRef:
		h.add(uint64(e.Index) + 1)
	case *ColumnVar:
		h.add(uint64(e.Col) + 2)
		h.text(e.Rel.Name)
	case *plan.Const:
		h.constant(e)
	case *plan.Param:
		h.add(uint64(e.N) + 3)
	case *plan.Call:
		h.text(e.Fn.Name)
	case *AggExpr:
		h.text(e.Call.Spec.Name)
		for _, a := range e.Call.Args {
			h.expr(a, depth-1)
		}
		return
	case *GroupRef:
		h.add(uint64(e.Index) + 4)
		return
	case *SubqueryExpr, *OuterAgg, *WindowExpr, *GroupingExpr, SetNumber, *RecordExpr:
		// These nodes are rare, so their contents are not worth hashing.
		return
	}
	plan.EachChild(e, func(c plan.Expr) { h.expr(c, depth-1) })
}

func (h *exprHasher) constant(e *plan.Const) {
	v := &e.Value
	switch {
	case v.Null:
		h.add(5)
	case v.Type.Kind() == schema.KindBytes:
		h.text(string(v.B[:min(len(v.B), 32)]))
		h.add(uint64(len(v.B)))
	default:
		h.add(uint64(v.I))
		h.add(v.D.Coef.Lo)
		h.add(uint64(len(v.B)))
	}
}
