package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// Inequality is a condition Left Op Right between the two sides of a join: Op is >=, >,
// <= or <, and each expression is over the columns of its side alone.
type Inequality struct {
	Left, Right Expr
	Op          string
}

// Inequalities returns the conjuncts of Residual that a range join can use. They remain in
// Residual.
func (j *Join) Inequalities() []Inequality {
	var out []Inequality
	for _, c := range Conjuncts(j.Residual) {
		if x, ok := j.inequality(c); ok {
			out = append(out, x)
		}
	}
	return out
}

// AsInequality returns e if it applies <, <=, > or >= to operands that are stored and ordered alike.
func AsInequality(e Expr) (*Call, bool) {
	c, ok := e.(*Call)
	return c, ok && len(c.Args) == 2 && IsInequality(c.Fn.Name) && SameOrder(c.Args[0].Type(), c.Args[1].Type())
}

func (j *Join) inequality(e Expr) (Inequality, bool) {
	c, ok := AsInequality(e)
	if !ok {
		return Inequality{}, false
	}
	shift := len(j.Left.Columns())
	a, b := sideOf(c.Args[0], shift), sideOf(c.Args[1], shift)
	switch {
	case a == leftSide && b == rightSide:
		return Inequality{Left: c.Args[0], Right: shiftColumns(c.Args[1], -shift), Op: c.Fn.Name}, true
	case a == rightSide && b == leftSide:
		return Inequality{Left: c.Args[1], Right: shiftColumns(c.Args[0], -shift), Op: CommutedOperators[c.Fn.Name]}, true
	}
	return Inequality{}, false
}

// Bits for the join inputs that an expression reads.
const (
	leftSide = 1 << iota
	rightSide
)

func sideOf(e Expr, shift int) int {
	side := 0
	Walk(e, func(e Expr) bool {
		switch e := e.(type) {
		case *ColRef:
			if e.Index < shift {
				side |= leftSide
			} else {
				side |= rightSide
			}
		case *Subquery:
			side = leftSide | rightSide // a subquery may read columns of either input
		}
		return true
	})
	if Contains(e, IsSetCall) || Contains(e, IsVolatileCall) {
		return 0
	}
	return side
}

// keyConditions returns the key equalities as predicates over the columns of both inputs. It
// reports false if a key has no = operator.
func (j *Join) keyConditions() ([]Expr, bool) {
	var out []Expr
	shift := len(j.Left.Columns())
	for i, l := range j.LeftKeys {
		r := shiftColumns(j.RightKeys[i], shift)
		eq, _, err := builtins.Resolve("=", []schema.Type{l.Type(), r.Type()}, fn.Postgres)
		if err != nil {
			return nil, false
		}
		out = append(out, &Call{Fn: eq, Args: []Expr{l, r}, Typ: eq.Ret})
	}
	return out, true
}

// ExtractAsof moves the first inequality of Residual to Asof. The other predicates restrict the
// candidate rows.
func (j *Join) ExtractAsof() error {
	conds := Conjuncts(j.Residual)
	for i, c := range conds {
		if x, ok := j.inequality(c); ok {
			j.Asof, j.Residual = &x, Conjoin(append(conds[:i:i], conds[i+1:]...))
			return nil
		}
	}
	return sqlerr.New(sqlerr.SyntaxError, "ASOF JOIN requires an inequality between columns of both sides").
		WithHint("For example: ON a.symbol = b.symbol AND a.at >= b.at.")
}

// KeysToResidual moves the equi-join keys into Residual, so that a lateral join evaluates them row
// by row. It does nothing if a key has no = operator.
func (j *Join) KeysToResidual() {
	if conds, ok := j.keyConditions(); ok {
		j.Residual = Conjoin(append(Conjuncts(j.Residual), conds...))
		j.LeftKeys, j.RightKeys = nil, nil
	}
}

// AddMark turns the anti join j into a mark join (see Join.Mark), and returns the new column.
func (j *Join) AddMark() Expr {
	j.Mark, j.Out = true, append(slices.Clip(j.Out), OutCol{Name: "matched", Type: schema.Bool})
	return ColumnRef(j, len(j.Out)-1)
}

// Mirrored returns the join with its inputs swapped, so its output starts with the columns of the
// old Right. A semi or anti join keeps its kind and still returns rows of the old Left. Residual
// must not contain a subquery.
func (j *Join) Mirrored() *Join {
	out := *j
	out.BuildLeft = false
	out.Left, out.Right, out.LeftKeys, out.RightKeys = j.Right, j.Left, j.RightKeys, j.LeftKeys
	switch j.Kind {
	case JoinLeft:
		out.Kind = JoinRight
	case JoinRight:
		out.Kind = JoinLeft
	}
	left, right := len(j.Left.Columns()), len(j.Right.Columns())
	out.Residual = Rewrite(j.Residual, func(e Expr) Expr {
		c, ok := e.(*ColRef)
		if !ok {
			return e
		}
		moved := *c
		if moved.Index += right; c.Index >= left {
			moved.Index = c.Index - left
		}
		return &moved
	})
	out.Out = append(slices.Clone(j.Right.Columns()), j.Left.Columns()...)
	return &out
}
