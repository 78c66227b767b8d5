package plan

import "github.com/alluviumdb/alluvium/internal/schema"

// exprIndex is a hash index over an append-only list of expressions. It keeps planning time linear
// for statements with thousands of expressions. The zero value is ready to use.
type exprIndex struct {
	n  int
	at map[uint64][]int
}

// find returns the first position of list that is equal to e, -1 for none.
func (x *exprIndex) find(list []Expr, e Expr) int {
	if x.at == nil {
		x.at = make(map[uint64][]int, len(list))
	}
	for ; x.n < len(list); x.n++ {
		h := hashExpr(list[x.n])
		x.at[h] = append(x.at[h], x.n)
	}
	for _, i := range x.at[hashExpr(e)] {
		if SameExpr(list[i], e) {
			return i
		}
	}
	return -1
}

// hashDepth is the number of tree levels that hashExpr covers.
const hashDepth = 4

// hashExpr returns a hash that is the same for equal expressions.
func hashExpr(e Expr) uint64 {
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

func (h *exprHasher) expr(e Expr, depth int) {
	if e == nil || depth == 0 {
		return
	}
	switch e := e.(type) {
	case *ColRef:
		h.add(uint64(e.Index) + 1)
	case *columnVar:
		h.add(uint64(e.col) + 2)
		h.text(e.rel.name)
	case *Const:
		h.constant(e)
	case *Param:
		h.add(uint64(e.N) + 3)
	case *Call:
		h.text(e.Fn.Name)
	case *aggExpr:
		h.text(e.call.Spec.Name)
		for _, a := range e.call.Args {
			h.expr(a, depth-1)
		}
		return
	case *groupRef:
		h.add(uint64(e.index) + 4)
		return
	case *subqueryExpr, *outerAgg, *windowExpr, *groupingExpr, setNumber, *recordExpr:
		return // rare, so collisions are cheap
	}
	EachChild(e, func(c Expr) { h.expr(c, depth-1) })
}

func (h *exprHasher) constant(e *Const) {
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
