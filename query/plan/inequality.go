package plan

import (
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// Inequality is a condition Left Op Right between the two sides of a join: Op is >=, >,
// <= or <, and each expression is over the columns of its side alone.
type Inequality struct {
	Left, Right Expr
	Op          string
}

// Inequalities returns the conditions of Residual by which the rows of one side can be
// ordered for the other. They stay part of Residual.
func (j *Join) Inequalities() []Inequality {
	var out []Inequality
	for _, c := range Conjuncts(j.Residual) {
		if x, ok := j.inequality(c); ok {
			out = append(out, x)
		}
	}
	return out
}

func (j *Join) inequality(e Expr) (Inequality, bool) {
	c, ok := e.(*Call)
	if !ok || len(c.Args) != 2 || !isInequality(c.Fn.Name) || !sameOrder(c.Args[0].Type(), c.Args[1].Type()) {
		return Inequality{}, false
	}
	shift := len(j.Left.Columns())
	a, b := sideOf(c.Args[0], shift), sideOf(c.Args[1], shift)
	switch {
	case a == leftSide && b == rightSide:
		return Inequality{Left: c.Args[0], Right: shifted(c.Args[1], -shift), Op: c.Fn.Name}, true
	case a == rightSide && b == leftSide:
		return Inequality{Left: c.Args[1], Right: shifted(c.Args[0], -shift), Op: mirrored[c.Fn.Name]}, true
	}
	return Inequality{}, false
}

func isInequality(op string) bool { return op == ">=" || op == ">" || op == "<=" || op == "<" }

// The sides whose columns an expression reads; it has neither or both otherwise.
const (
	leftSide = 1 << iota
	rightSide
)

func sideOf(e Expr, shift int) int {
	side := 0
	walk(e, func(e Expr) bool {
		switch e := e.(type) {
		case *ColRef:
			if e.Index < shift {
				side |= leftSide
			} else {
				side |= rightSide
			}
		case *Subquery:
			side = leftSide | rightSide // it may read any column of the pair
		}
		return true
	})
	if contains(e, unmergeable) {
		return 0
	}
	return side
}

// shifted returns an expression over columns that have moved.
func shifted(e Expr, by int) Expr {
	return rewrite(e, func(e Expr) Expr {
		if c, ok := e.(*ColRef); ok {
			return &ColRef{Index: c.Index + by, Name: c.Name, Typ: c.Typ}
		}
		return e
	})
}

// keyConditions returns the equalities of the keys as conditions over both sides; false
// if there is no such operator.
func (j *Join) keyConditions() ([]Expr, bool) {
	var out []Expr
	shift := len(j.Left.Columns())
	for i, l := range j.LeftKeys {
		r := shifted(j.RightKeys[i], shift)
		eq, _, err := builtins.Resolve("=", []schemaType{l.Type(), r.Type()}, fn.Postgres)
		if err != nil {
			return nil, false
		}
		out = append(out, &Call{Fn: eq, Args: []Expr{l, r}, Typ: eq.Ret})
	}
	return out, true
}

// PairwiseNotIn returns a null-aware join as a plain one that looks at every pair: a key
// that is not known to differ keeps a row out. It serves keys of several columns and
// further conditions, where no look-up of a key answers.
func (j *Join) PairwiseNotIn() *Join {
	conds, ok := j.keyConditions()
	if !ok {
		return j
	}
	for i, c := range conds {
		conds[i] = &Or{Args: []Expr{c, &IsNull{Arg: c}}}
	}
	out := *j
	out.NullAware, out.LeftKeys, out.RightKeys = false, nil, nil
	out.Residual = conjoin(append(Conjuncts(j.Residual), conds...))
	return &out
}

// SameExpr reports whether two expressions are the same.
func SameExpr(a, b Expr) bool { return equal(a, b) }
