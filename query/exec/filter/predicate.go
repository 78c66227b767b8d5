package filter

import (
	"cmp"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// A predicate is a filter condition specialized for one segment, before an access path is chosen.
// Negations are pushed down to the leaves of the predicate tree. Each predicate therefore denotes
// the set of rows for which it is TRUE, and AND and OR are plain intersection and union even with
// NULLs.
type predicate interface{}

type (
	// predConst is TRUE for all rows or for none.
	predConst bool
	// IDs is TRUE for the rows of a dictionary column whose ID is in set, and for NULL rows if
	// Nulls is set.
	IDs struct {
		Col   int
		set   idSet
		Nulls bool
		src   plan.Expr
		neg   bool
		// share caches the predicate's estimated selectivity, and sharePlan is the Filter that
		// computed it. Any other Filter must recompute the estimate.
		share     float64
		sharePlan *Filter
		// cached is the MatchCache entry with the rows that match this predicate, or nil on a miss.
		// key is the cache key, or nil if the predicate is not cacheable.
		cached *cachedDocs
		key    *docsKey
		// joinKeys holds the build side's key values if the predicate is a runtime filter derived
		// from a join.
		joinKeys *scan.IntSet
	}
	// predRange is a range predicate on a column without a dictionary. It is TRUE for the rows
	// whose value is in r, and never for NULL.
	predRange struct {
		col int
		r   segment.ValueRange
		src plan.Expr
		neg bool
	}
	// predNull is IS NULL or IS NOT NULL on a raw column.
	predNull struct {
		col     int
		negated bool
		src     plan.Expr
		neg     bool
	}
	// predExpr is a condition without a specialized representation. It is evaluated as a general
	// expression.
	predExpr struct {
		x   *scan.Expr
		src plan.Expr
		neg bool
		// fallible is true if x must see only the rows that pass all infallible conjuncts and the
		// fallible conjuncts before it.
		fallible bool
	}
	// And is a conjunction of predicates.
	And    []predicate
	predOr []predicate
)

// perRow returns the predicate that evaluates x, the form of e or NOT e, for each row.
func perRow(x *scan.Expr, e plan.Expr, neg bool) *predExpr {
	return &predExpr{x: x, src: e, neg: neg, fallible: plan.CanFail(e)}
}

// containsExpr reports whether f returns true for one of the per-row expressions in p.
func containsExpr(p predicate, f func(*predExpr) bool) bool {
	var parts []predicate
	switch p := p.(type) {
	case *predExpr:
		return f(p)
	case And:
		parts = p
	case predOr:
		parts = p
	case *predGuarded:
		return containsExpr(p.inner, f)
	}
	return slices.ContainsFunc(parts, func(part predicate) bool { return containsExpr(part, f) })
}

// canFail reports whether applying p can raise an error. A condition that was resolved by a dictionary
// or an index no longer can.
func canFail(p predicate) bool { return containsExpr(p, func(x *predExpr) bool { return x.fallible }) }

// predicates translates e, or NOT e if neg is set, into a predicate tree.
func (flt *Filter) predicates(ctx *fn.Context, e plan.Expr, neg bool) (predicate, error) {
	if err := ctx.Canceled(); err != nil {
		return nil, err
	}
	switch e := e.(type) {
	case *plan.Not:
		return flt.predicates(ctx, e.Arg, !neg)
	case *plan.And:
		return flt.combine(ctx, e.Args, neg, !neg)
	case *plan.Or:
		return flt.combine(ctx, e.Args, neg, neg)
	case *plan.Call:
		if plan.IsSimilarity(e) {
			return flt.similarPredicate(e, neg)
		}
		if plan.IsGuard(e) && !neg {
			return flt.guardedPredicates(ctx, e.Args)
		}
		if cond, is, ok := truthCompared(e); ok {
			return flt.predicates(ctx, cond, neg != !is)
		}
		if cond, _, ok := plan.AsOnError(e); ok {
			// If a dictionary or an index resolves the condition, there is no error to catch.
			if p, err := flt.predicates(ctx, cond, neg); err == nil && !canFail(p) {
				return p, nil
			}
		}
	}
	return flt.leafPredicate(ctx, e, neg)
}

// truthCompared matches a comparison of a boolean function call with a constant, such as f(x) =
// TRUE, and returns the call as cond. The second result is true if e is equivalent to cond, and
// false if e is equivalent to NOT cond.
func truthCompared(e *plan.Call) (cond plan.Expr, is, ok bool) {
	if len(e.Args) != 2 || e.Fn.Name != "=" && e.Fn.Name != "<>" {
		return nil, false, false
	}
	l, r := e.Args[0], e.Args[1]
	if _, isConst := l.(*plan.Const); isConst {
		l, r = r, l
	}
	k, isConst := r.(*plan.Const)
	_, isCall := l.(*plan.Call)
	if !isConst || !isCall || k.Value.Null || k.Value.Type != schema.Bool || l.Type() != schema.Bool {
		return nil, false, false
	}
	return l, (k.Value.I != 0) == (e.Fn.Name == "="), true
}

// combine builds the conjunction or disjunction of args, merging predicates on the same column.
func (flt *Filter) combine(ctx *fn.Context, args []plan.Expr, neg, and bool) (predicate, error) {
	var out []predicate
	hint := flt.rowsHint
	defer func() { flt.rowsHint = hint }()
	args = cheapFirst(args)
	for i, a := range args {
		p, err := flt.predicates(ctx, a, neg)
		if err = cmp.Or(err, ctx.Canceled()); err != nil { // merging the operands of p can be slow too
			return nil, err
		}
		if c, ok := p.(predConst); ok {
			if bool(c) != and {
				return c, nil // FALSE short-circuits AND, and TRUE short-circuits OR
			}
			continue
		}
		before := len(out)
		out = addPredicate(out, p, and)
		if err := flt.reserveBitmaps(out[before:]); err != nil {
			return nil, err
		}
		switch {
		case !and || i == len(args)-1:
		case len(out) > before:
			flt.rowsHint *= flt.selectivity(p)
		default:
			// p was merged into an earlier predicate, like the second bound of BETWEEN. Their
			// selectivities are not independent, so recompute the estimate.
			flt.rowsHint = hint * flt.selectivity(And(out))
		}
	}
	return connect(out, and), nil
}

// connect returns the conjunction or disjunction of predicates.
func connect(args []predicate, and bool) predicate {
	switch args = dropConstants(args, and); {
	case len(args) == 1:
		return args[0]
	case len(args) == 0:
		return predConst(and)
	case and:
		return simplifyAnd(args)
	}
	return predOr(args)
}

// cheapFirst orders lookups before predicates that may scan a whole dictionary, so that the latter
// are planned for the rows that remain. Fallible conditions come last, because any other condition may
// guard them. Conditions of the same class keep their order.
func cheapFirst(args []plan.Expr) []plan.Expr {
	lookups := make([]plan.Expr, 0, len(args))
	var comparisons, others, fallible []plan.Expr
	for _, e := range args {
		switch isComparison, isLookup := classify(e); {
		case plan.CanFail(e):
			fallible = append(fallible, e)
		case isLookup:
			lookups = append(lookups, e)
		case isComparison:
			comparisons = append(comparisons, e)
		default:
			others = append(others, e)
		}
	}
	return append(append(append(lookups, comparisons...), others...), fallible...)
}

// classify reports whether e is a comparison, IN or IS NULL, and whether it also has only a bare
// column and constants as operands.
func classify(e plan.Expr) (isComparison, isLookup bool) {
	switch e := e.(type) {
	case *plan.IsNull:
		_, isColumn := e.Arg.(*plan.ColRef)
		return true, isColumn
	case *plan.In:
		_, isColumn := e.Arg.(*plan.ColRef)
		return true, isColumn
	case *plan.Call:
		if mirrored[e.Fn.Name] != "" {
			return true, comparedColumn(e) >= 0
		}
	case *plan.Not:
		return classify(e.Arg)
	}
	return false, false
}

// simplifyAnd returns the conjunction of args, or FALSE if one of them is FALSE.
func simplifyAnd(args []predicate) predicate {
	for _, p := range args {
		if c, ok := p.(predConst); ok && !bool(c) {
			return c
		}
	}
	return And(args)
}

// dropConstants removes neutral constants from an AND or OR. If a constant decides the result, it
// returns only that constant.
func dropConstants(args []predicate, and bool) []predicate {
	var out []predicate
	for _, p := range args {
		c, ok := foldConstant(p).(predConst)
		switch {
		case !ok:
			out = append(out, p)
		case bool(c) != and:
			return []predicate{c}
		}
	}
	return out
}

// foldConstant replaces an always-true or always-false predicate with a constant. A full ID set is
// always true only if NULL matches too.
func foldConstant(p predicate) predicate {
	if ids, ok := p.(*IDs); ok {
		if ids.set.n == 0 && !ids.Nulls {
			return predConst(false)
		}
		if ids.set.all() && ids.Nulls {
			return predConst(true)
		}
	}
	if r, ok := p.(*predRange); ok && emptyRange(r) {
		return predConst(false)
	}
	return p
}

func emptyRange(r *predRange) bool {
	return r.r.LoInt > r.r.HiInt || kernel.CompareFloats(r.r.LoFloat, r.r.HiFloat) > 0
}

// addPredicate appends p to args, or merges it into an existing predicate on the same column.
// Nested ANDs or ORs of the same kind are flattened.
func addPredicate(args []predicate, p predicate, and bool) []predicate {
	if nested, ok := p.(And); ok && and {
		for _, q := range nested {
			args = addPredicate(args, q, and)
		}
		return args
	}
	if nested, ok := p.(predOr); ok && !and {
		for _, q := range nested {
			args = addPredicate(args, q, and)
		}
		return args
	}
	// Without this shortcut, each level of a nested condition would compare all pairs of its operands.
	_, isIDs := p.(*IDs)
	if _, isRange := p.(*predRange); !isIDs && !(isRange && and) {
		return append(args, p)
	}
	for i, q := range args {
		if m := mergePredicates(q, p, and); m != nil {
			args[i] = m
			return args
		}
	}
	return append(args, p)
}

// mergePredicates combines two predicates over one column, nil if it cannot.
func mergePredicates(p, q predicate, and bool) predicate {
	if a, ok := p.(*IDs); ok {
		if b, ok := q.(*IDs); ok && a.Col == b.Col {
			return mergeIDs(a, b, and)
		}
	}
	if a, ok := p.(*predRange); ok && and {
		if b, ok := q.(*predRange); ok && a.col == b.col {
			m := &predRange{col: a.col, r: intersectRanges(a.r, b.r), src: mergedSource(a.src, a.neg, b.src, b.neg, and)}
			return m
		}
	}
	return nil
}

func mergeIDs(a, b *IDs, and bool) predicate {
	m := &IDs{Col: a.Col, src: mergedSource(a.src, a.neg, b.src, b.neg, and)}
	if and {
		m.set, m.Nulls = a.set.intersect(&b.set), a.Nulls && b.Nulls
	} else {
		m.set, m.Nulls = a.set.union(&b.set), a.Nulls || b.Nulls
	}
	return m
}

// mergedSource returns the expression "a AND b" or "a OR b", which describes two merged predicates
// in the query trace. an and bn negate a and b, respectively.
func mergedSource(a plan.Expr, an bool, b plan.Expr, bn, and bool) plan.Expr {
	switch { // runtime filters have no source expression
	case a == nil:
		return negated(b, bn)
	case b == nil:
		return negated(a, an)
	}
	args := []plan.Expr{negated(a, an), negated(b, bn)}
	if and {
		return &plan.And{Args: args}
	}
	return &plan.Or{Args: args}
}

func negated(e plan.Expr, neg bool) plan.Expr {
	if neg && e != nil {
		return &plan.Not{Arg: e}
	}
	return e
}

func intersectRanges(a, b segment.ValueRange) segment.ValueRange {
	return segment.ValueRange{
		LoInt: max(a.LoInt, b.LoInt), HiInt: min(a.HiInt, b.HiInt),
		LoFloat: maxFloat(a.LoFloat, b.LoFloat), HiFloat: minFloat(a.HiFloat, b.HiFloat),
	}
}

// leafPredicate translates a condition whose top-level operator is not AND, OR or NOT.
func (flt *Filter) leafPredicate(ctx *fn.Context, e plan.Expr, neg bool) (predicate, error) {
	if i := comparedColumn(e); i >= 0 && flt.Cols[i].IsDict() {
		if set, ok := lookupDict(flt.Cols[i], i, e, neg); ok {
			return foldConstant(&IDs{Col: i, set: set, src: e, neg: neg}), nil
		}
	}
	x := scan.NewExpr(negated(e, neg))
	switch {
	case x.Volatile:
		return perRow(x, e, neg), nil
	case flt.AllConst(x.Cols):
		return flt.constPredicate(ctx, x, e, neg), nil
	case len(x.Cols) == 1:
		if p, err := flt.indexPredicate(ctx, e, neg, x); p != nil || err != nil {
			return p, err
		}
		return flt.columnPredicate(ctx, e, neg, x), nil
	}
	if first, then, ok := onlyIf(e); ok && !neg {
		return flt.onlyIfPredicate(ctx, first, then)
	}
	return perRow(x, e, neg), nil
}

// comparedColumn returns the column index if the expression has the form "column op constant", and
// -1 otherwise.
func comparedColumn(e plan.Expr) int {
	call, ok := e.(*plan.Call)
	if !ok || len(call.Args) != 2 {
		return -1
	}
	l, r := call.Args[0], call.Args[1]
	if _, ok := l.(*plan.Const); ok {
		l, r = r, l
	}
	ref, isRef := l.(*plan.ColRef)
	if _, isConst := r.(*plan.Const); !isRef || !isConst {
		return -1
	}
	return ref.Index
}

// constPredicate evaluates a condition on columns that are constant in the segment. If that fails, the
// condition is evaluated per row, so that the error is raised only if a row reaches it.
func (flt *Filter) constPredicate(ctx *fn.Context, x *scan.Expr, e plan.Expr, neg bool) predicate {
	v, err := flt.EvalConst(ctx, x.Expr)
	if err != nil {
		return &predExpr{x: x, src: e, neg: neg, fallible: true}
	}
	return predConst(!v.IsNull(0) && v.Bools[0])
}

// columnPredicate translates a condition that reads a single column.
func (flt *Filter) columnPredicate(ctx *fn.Context, e plan.Expr, neg bool, x *scan.Expr) predicate {
	i := x.Cols[0]
	c := flt.Cols[i]
	if n, ok := e.(*plan.IsNull); ok {
		if ref, ok := n.Arg.(*plan.ColRef); ok && ref.Index == i {
			return flt.nullPredicate(i, n, neg)
		}
	}
	if c.IsDict() {
		if set, nulls, ok := flt.matchDict(ctx, c, i, e, neg, x); ok {
			return foldConstant(&IDs{Col: i, set: set, Nulls: nulls && c.HasNulls(), src: e, neg: neg})
		}
		return perRow(x, e, neg)
	}
	rs, ok := rawRanges(c, e, neg)
	if !ok {
		rs, ok = monotonicRanges(ctx, c, e, neg)
	}
	if ok {
		if rs, ok = pruneRanges(c, rs); ok {
			return predConst(true)
		}
		return rangePredicate(i, rs, e, neg)
	}
	return perRow(x, e, neg)
}

func (flt *Filter) nullPredicate(i int, n *plan.IsNull, neg bool) predicate {
	c := flt.Cols[i]
	want := n.Negated == neg // true for IS NULL
	switch {
	case !c.HasNulls():
		return predConst(!want)
	case c.IsDict():
		set := rangeSet(uint32(c.Values.N), 0, uint32(c.Values.N))
		if want {
			set = rangeSet(uint32(c.Values.N), 0, 0)
		}
		return foldConstant(&IDs{Col: i, set: set, Nulls: want, src: n, neg: neg})
	}
	return &predNull{col: i, negated: !want, src: n, neg: neg}
}

// pruneRanges drops the ranges outside an integer column's min/max. all is true if one range covers
// every row.
func pruneRanges(c *scan.Column, rs []segment.ValueRange) (out []segment.ValueRange, all bool) {
	m := c.Meta
	if k := c.Type.Kind(); m == nil || !m.HasRange || k != schema.KindInt32 && k != schema.KindInt64 {
		return rs, false
	}
	for _, r := range rs {
		if r.LoInt <= m.Min.I && m.Max.I <= r.HiInt {
			all = !c.HasNulls()
		}
		if r.LoInt <= m.Max.I && m.Min.I <= r.HiInt {
			out = append(out, r)
		}
	}
	return out, all
}

func rangePredicate(i int, rs []segment.ValueRange, e plan.Expr, neg bool) predicate {
	var out predOr
	for _, r := range rs {
		p := &predRange{col: i, r: r, src: e, neg: neg}
		if !emptyRange(p) {
			out = append(out, p)
		}
	}
	switch len(out) {
	case 0:
		return predConst(false)
	case 1:
		return out[0]
	}
	return out
}

// comparison is a condition "column op constant".
type comparison struct {
	op string // "=", "<>", "<", "<=", ">", ">="
	v  column.Value
}

// negatedOps maps a comparison operator to its negator: NOT (a < b) is a >= b.
var negatedOps = map[string]string{"=": "<>", "<>": "=", "<": ">=", ">=": "<", ">": "<=", "<=": ">"}

// mirrored maps a comparison operator to its commutator: a < b is b > a.
var mirrored = map[string]string{"=": "=", "<>": "<>", "<": ">", ">": "<", "<=": ">=", ">=": "<="}

// asComparison matches a comparison between column i and a constant that has the same
// representation and sort order as the column.
func asComparison(e plan.Expr, i int, typ schema.Type, neg bool) (comparison, bool) {
	call, ok := e.(*plan.Call)
	if !ok || len(call.Args) != 2 || mirrored[call.Fn.Name] == "" || typ.ID == schema.TypeChar {
		return comparison{}, false
	}
	op, l, r := call.Fn.Name, call.Args[0], call.Args[1]
	if _, ok := l.(*plan.Const); ok {
		op, l, r = mirrored[op], r, l
	}
	ref, isRef := l.(*plan.ColRef)
	k, isConst := r.(*plan.Const)
	if !isRef || !isConst || ref.Index != i || k.Value.Null || !scan.SameValues(k.Value.Type, typ) || !plainOrder(typ) {
		return comparison{}, false
	}
	if neg {
		op = negatedOps[op]
	}
	return comparison{op: op, v: k.Value}, true
}

// plainOrder reports whether the SQL sort order of a type equals the storage order that
// dictionaries and min/max ranges use.
func plainOrder(t schema.Type) bool {
	switch t.ID {
	case schema.TypeJSON, schema.TypeJSONB, schema.TypeChar, schema.TypeInterval, schema.TypeRecord:
		return false
	}
	return !t.List
}

// rawRanges converts a comparison on a fixed-width raw column to the ranges of matching values.
func rawRanges(c *scan.Column, e plan.Expr, neg bool) ([]segment.ValueRange, bool) {
	if c.Cast || c.Seq {
		return nil, false
	}
	if c.Type.IsScaled() {
		return scaledRanges(c.Type, e, neg)
	}
	cond, ok := asComparison(e, scan.ColumnsOf(e)[0], c.Type, neg)
	if !ok {
		return nil, false
	}
	switch c.Type.Kind() {
	case schema.KindInt32:
		return intRanges(cond, math.MinInt32, math.MaxInt32), true
	case schema.KindInt64:
		return intRanges(cond, math.MinInt64, math.MaxInt64), true
	case schema.KindFloat32, schema.KindFloat64:
		return floatRanges(cond, c.Type.Kind() == schema.KindFloat32), true
	}
	return nil, false
}

// intRange returns an inclusive range of integer values.
func intRange(lo, hi int64) segment.ValueRange { return segment.ValueRange{LoInt: lo, HiInt: hi} }

func intRanges(c comparison, lowest, highest int64) []segment.ValueRange {
	v := c.v.I
	below := func() []segment.ValueRange {
		if v == lowest {
			return nil
		}
		return []segment.ValueRange{intRange(lowest, v-1)}
	}
	above := func() []segment.ValueRange {
		if v == highest {
			return nil
		}
		return []segment.ValueRange{intRange(v+1, highest)}
	}
	switch c.op {
	case "=":
		return []segment.ValueRange{intRange(v, v)}
	case "<":
		return below()
	case ">":
		return above()
	case "<=":
		return []segment.ValueRange{intRange(lowest, v)}
	case ">=":
		return []segment.ValueRange{intRange(v, highest)}
	}
	return append(below(), above()...)
}
