package costmodel

import (
	"bytes"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Default selectivities, for predicates without usable statistics.
const (
	RangeSelectivity   = 1.0 / 3
	likeSelectivity    = 0.05 // a pattern that begins with a wildcard
	prefixSelectivity  = 0.02
	defaultSelectivity = 0.5
	minSelectivity     = 1e-9
)

// Filter applies a predicate to card, in place, and returns card.
func (e *Estimator) Filter(card *Cardinality, cond plan.Expr) *Cardinality {
	if cond == nil {
		return card
	}
	if e.z != nil {
		if e.z.Dialect == fn.Pinot {
			cond = plan.StripDefaults(cond, plan.AnyColumn)
		}
		cond = e.z.Expr(cond)
	}
	for _, c := range plan.Conjuncts(cond) {
		c, _, _ = plan.AsHiding(c)
		share := e.Selectivity(card, c)
		restrictColumn(card, c, share)
		card.scale(share)
	}
	return card
}

// restrictColumn updates the statistics of the column of a single-column predicate.
func restrictColumn(card *Cardinality, cond plan.Expr, share float64) {
	col := -1
	plan.Walk(cond, func(x plan.Expr) bool {
		if c, ok := x.(*plan.ColRef); ok {
			if col >= 0 && col != c.Index {
				col = len(card.Cols)
			} else {
				col = c.Index
			}
		}
		return true
	})
	if col < 0 || col >= len(card.Cols) || card.Cols[col].Distinct == 0 {
		return
	}
	c := &card.Cols[col]
	// Assume that all values are equally frequent, as Cardinality.scale does. A predicate that
	// keeps a fraction of the rows then keeps the same fraction of the column's distinct values.
	c.Distinct = max(c.Distinct*share, 1)
	if in, ok := cond.(*plan.In); ok && !in.Negated {
		if _, isCol := in.Arg.(*plan.ColRef); isCol {
			c.Distinct = min(c.Distinct, float64(max(in.List.N, 1)))
		}
	}
	if _, isNullTest := cond.(*plan.IsNull); !isNullTest {
		c.restricted = true
	}
	if lo, hi, ok := boundsOf(cond); ok && c.ranged {
		c.lo, c.hi = max(c.lo, lo), min(c.hi, hi)
		if lo == hi {
			c.Distinct = 1
		}
	}
}

// boundsOf returns the bounds that a comparison puts on its column.
func boundsOf(cond plan.Expr) (lo, hi float64, ok bool) {
	call, isCall := cond.(*plan.Call)
	if !isCall || len(call.Args) != 2 {
		return 0, 0, false
	}
	k, isConst := call.Args[1].(*plan.Const)
	if _, isCol := comparedColumn(call.Args[0]); !isCol || !isConst {
		return 0, 0, false
	}
	x, ok := numberOf(k.Value)
	const all = 1e300
	switch call.Fn.Name {
	case "=":
		return x, x, ok
	case "<", "<=":
		return -all, x, ok
	case ">", ">=":
		return x, all, ok
	}
	return 0, 0, false
}

// Selectivity estimates the fraction of rows that satisfy a predicate.
func (e *Estimator) Selectivity(card *Cardinality, cond plan.Expr) float64 {
	if arg, _, ok := plan.AsOnError(cond); ok {
		cond = arg
	}
	cond, _, _ = plan.AsHiding(cond)
	return min(max(selectivityOf(card, cond), minSelectivity), 1)
}

func selectivityOf(card *Cardinality, cond plan.Expr) float64 {
	switch c := cond.(type) {
	case *plan.Const:
		if c.Value.Null || c.Value.I == 0 {
			return 0
		}
		return 1
	case *plan.And:
		s := 1.0
		for _, a := range c.Args {
			s *= selectivityOf(card, a)
		}
		return s
	case *plan.Or:
		s := 1.0
		for _, a := range c.Args {
			s *= 1 - selectivityOf(card, a)
		}
		return 1 - s
	case *plan.Not:
		return 1 - selectivityOf(card, c.Arg)
	case *plan.IsNull:
		return nullSelectivity(card, c)
	case *plan.In:
		s, ok := commonSelectivity(card, c.Arg, c.List.N, c.List.Value)
		if !ok {
			s = min(float64(c.List.N)/DistinctValues(card, c.Arg), 1)
		}
		if c.Negated {
			return 1 - s
		}
		return s
	case *plan.Call:
		if plan.IsGuard(c) {
			return selectivityOf(card, &plan.And{Args: c.Args})
		}
		return callSelectivity(card, c)
	}
	return defaultSelectivity
}

func nullSelectivity(card *Cardinality, c *plan.IsNull) float64 {
	s := 0.01
	if ref, ok := c.Arg.(*plan.ColRef); ok && ref.Index < len(card.Cols) {
		s = card.Cols[ref.Index].nulls
	}
	if c.Negated {
		return 1 - s
	}
	return s
}

func callSelectivity(card *Cardinality, c *plan.Call) float64 {
	if len(c.Args) != 2 {
		return defaultSelectivity
	}
	switch c.Fn.Name {
	case "=":
		return equalSelectivity(card, c)
	case "<>":
		return 1 - equalSelectivity(card, c)
	case "~~", "~~*":
		if isExact(c.Args[1], "%_\\") {
			return JoinSelectivity(DistinctValues(card, c.Args[0]), 1)
		}
		return patternSelectivity(c)
	case "~":
		return regexSelectivity(card, c)
	case "!~~", "!~~*":
		return 1 - patternSelectivity(c)
	case "<", "<=", ">", ">=":
		return boundSelectivity(card, c)
	}
	return defaultSelectivity
}

// equalSelectivity estimates the fraction of rows in which the two arguments of c are equal.
func equalSelectivity(card *Cardinality, c *plan.Call) float64 {
	if k, isConst := c.Args[1].(*plan.Const); isConst {
		if s, ok := commonSelectivity(card, c.Args[0], 1, func(int) column.Value { return k.Value }); ok {
			return s
		}
	}
	// A correlated subquery is not independent of its row. ts = (SELECT max(ts) … WHERE k = o.k) keeps a row of every key.
	if plan.Contains(c, func(e plan.Expr) bool { q, ok := e.(*plan.Subquery); return ok && q.Correlated }) {
		return defaultSelectivity
	}
	return JoinSelectivity(DistinctValues(card, c.Args[0]), DistinctValues(card, c.Args[1]))
}

// isExact reports whether a pattern is a constant without metacharacters.
func isExact(pattern plan.Expr, special string) bool {
	k, ok := pattern.(*plan.Const)
	return ok && !k.Value.Null && !bytes.ContainsAny(k.Value.B, special)
}

// regexSelectivity treats ^(name)$, which psql uses to look up names, as an equality.
func regexSelectivity(card *Cardinality, c *plan.Call) float64 {
	k, ok := c.Args[1].(*plan.Const)
	if !ok {
		return defaultSelectivity
	}
	text, whole := bytes.CutPrefix(k.Value.B, []byte("^("))
	text, end := bytes.CutSuffix(text, []byte(")$"))
	switch {
	case whole && end && !bytes.ContainsAny(text, `.[]()|*+?{}^$\`):
		return JoinSelectivity(DistinctValues(card, c.Args[0]), 1)
	case bytes.HasPrefix(k.Value.B, []byte("^")):
		return prefixSelectivity
	}
	return defaultSelectivity
}

func patternSelectivity(c *plan.Call) float64 {
	if k, ok := c.Args[1].(*plan.Const); ok && len(plan.LikePrefix(k.Value.B)) > 0 {
		return prefixSelectivity
	}
	return likeSelectivity
}

// boundSelectivity uses the column's histogram. Without one, it assumes a uniform distribution
// between the column's bounds, and an exponential one for sums and counts.
func boundSelectivity(card *Cardinality, c *plan.Call) float64 {
	ref, isCol := comparedColumn(c.Args[0])
	k, isConst := c.Args[1].(*plan.Const)
	if !isCol || !isConst || ref.Index >= len(card.Cols) {
		return RangeSelectivity
	}
	col := &card.Cols[ref.Index]
	x, ok := numberOf(k.Value)
	below := 0.0
	switch {
	case ok && col.mean > 0:
		below = 1 - math.Exp(-max(x, 0)/col.mean)
	case !ok || !col.ranged || col.hi <= col.lo:
		return RangeSelectivity
	default:
		if s, ok := col.histogramSelectivity(c.Fn.Name, x); ok {
			return s
		}
		below = min(max((x-col.lo)/(col.hi-col.lo), 0), 1)
	}
	if c.Fn.Name[0] == '>' {
		return 1 - below
	}
	return below
}

// BandSelectivity estimates the fraction of rows whose key is between two bounds that read an outer row.
func BandSelectivity(card *Cardinality, key, low, high plan.Expr) float64 {
	const unknownWidth = 0.005 // PostgreSQL's default
	low, from := splitOffset(low)
	high, to := splitOffset(high)
	ref, isCol := comparedColumn(key)
	if !isCol || ref.Index >= len(card.Cols) || !plan.SameExpr(low, high) {
		return unknownWidth
	}
	col := &card.Cols[ref.Index]
	if !col.ranged || col.hi <= col.lo {
		return unknownWidth
	}
	return min(max(to-from, 0)/(col.hi-col.lo)+1/card.DistinctOf(ref.Index), 1)
}

// splitOffset returns e as the sum of base and a constant, in the units of numberOf. It ignores casts.
func splitOffset(e plan.Expr) (base plan.Expr, offset float64) {
	if cast, ok := e.(*plan.Cast); ok {
		return splitOffset(cast.Arg)
	}
	c, ok := e.(*plan.Call)
	if !ok || len(c.Args) != 2 || c.Fn.Name != "+" && c.Fn.Name != "-" {
		return e, 0
	}
	k, ok := c.Args[1].(*plan.Const)
	if !ok {
		return e, 0
	}
	step, _ := numberOf(k.Value)
	if iv := k.Value.Iv; k.Value.Type.ID == schema.TypeInterval {
		step = (30*float64(iv.Months)+float64(iv.Days))*plan.DayMicros + float64(iv.Micros)
	} else if c.Typ == schema.Date {
		step *= plan.DayMicros
	}
	if c.Fn.Name == "-" {
		step = -step
	}
	base, offset = splitOffset(c.Args[0])
	return base, offset + step
}
