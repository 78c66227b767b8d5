package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// codeTooManyArguments is the SQLSTATE of a call with too many arguments.
const codeTooManyArguments = "54023"

// maxGroupingArgs is the number of bits of GROUPING's result.
const maxGroupingArgs = 31

// groupingExpr is a GROUPING(…) call. The binder replaces it once GROUP BY is bound.
type groupingExpr struct {
	childless
	args []Expr
	loc  int
}

// setNumber is the number of the grouping set that a row belongs to.
type setNumber struct{ childless }

func (*groupingExpr) Type() schema.Type { return schema.Int32 }
func (setNumber) Type() schema.Type     { return schema.Int32 }

// grouping binds GROUPING(…).
func (x *exprBinder) grouping(g *pg.GroupingFunc) (Expr, error) {
	loc := int(g.Location)
	switch {
	case x.inAgg:
		return nil, sqlerr.New(sqlerr.GroupingError, "aggregate function calls cannot contain GROUPING").At(loc)
	case !x.aggs || x.sel == nil:
		return nil, sqlerr.New(sqlerr.GroupingError, "grouping operations are not allowed in %s", x.clause).At(loc)
	case len(g.Args) > maxGroupingArgs:
		return nil, sqlerr.New(codeTooManyArguments, "GROUPING must have fewer than 32 arguments").At(loc)
	}
	args, err := x.exprs(g.Args)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(args, func(a Expr) bool { return x.owningSelect(a) == x.sel }) {
		return nil, sqlerr.Unsupported("GROUPING of an outer query's columns in a subquery").At(loc)
	}
	x.sel.hasGrouping = true
	return &groupingExpr{args: args, loc: loc}, nil
}

// expandGrouping replaces each GROUPING call with an expression over the grouping set number.
func (sb *selectBinder) expandGrouping() error {
	if !sb.hasGrouping {
		return nil
	}
	b := sb.body
	var failed error
	settle := func(e Expr) Expr {
		return Rewrite(e, func(x Expr) Expr {
			g, ok := x.(*groupingExpr)
			if !ok || failed != nil {
				return x
			}
			y, err := b.groupingValue(g)
			if failed = err; err != nil {
				return x
			}
			return y
		})
	}
	for i := range b.targets {
		b.targets[i].expr = settle(b.targets[i].expr)
	}
	for i := range b.order {
		b.order[i].Expr = settle(b.order[i].Expr)
	}
	b.distinctOn, _ = rewriteList(b.distinctOn, settle)
	if b.having != nil {
		b.having = settle(b.having)
	}
	return failed
}

// groupingValue is the value of GROUPING per grouping set: a bit per argument,
// the last one lowest, which is set when the set lacks the argument.
func (b *selectBody) groupingValue(g *groupingExpr) (Expr, error) {
	at := make([]int, len(g.args))
	for i, a := range g.args {
		at[i] = slices.IndexFunc(b.groupBy, func(e Expr) bool { return SameExpr(e, a) })
		if at[i] < 0 {
			return nil, sqlerr.New(sqlerr.GroupingError, "arguments to GROUPING must be grouping expressions of the associated query level").At(g.loc)
		}
	}
	number := func(n int64) *Const { return &Const{Value: column.IntValue(schema.Int32, n)} }
	if b.groupingSets == nil {
		return number(0), nil
	}
	sets := map[int64]*column.Vector{}
	var values []int64
	for i, set := range b.groupingSets {
		v := int64(0)
		for _, k := range at {
			v <<= 1
			if !slices.Contains(set, k) {
				v |= 1
			}
		}
		if sets[v] == nil {
			sets[v] = column.New(schema.Int32, 1)
			values = append(values, v)
		}
		sets[v].Append(column.IntValue(schema.Int32, int64(i)))
	}
	last := len(values) - 1
	if last == 0 {
		return number(values[0]), nil
	}
	c := &Case{Typ: schema.Int32, Else: number(values[last])}
	for _, v := range values[:last] {
		c.Whens = append(c.Whens, When{Cond: &In{Arg: setNumber{}, List: sets[v]}, Then: number(v)})
	}
	return c, nil
}

// groupRefs replaces group keys with group references in all expressions above the aggregation.
// This keeps a key NULL in the grouping sets that omit it, however its expression is rewritten
// later.
func (sb *selectBinder) groupRefs() error {
	b := sb.body
	if b.groupingSets == nil {
		return nil
	}
	for i := range b.targets {
		b.targets[i].expr = b.overGroups(b.targets[i].expr)
	}
	for i := range b.order {
		b.order[i].Expr = b.overGroups(b.order[i].Expr)
	}
	b.distinctOn, _ = rewriteList(b.distinctOn, b.overGroups)
	if b.having != nil {
		b.having = b.overGroups(b.having)
	}
	return nil
}

// overGroups rewrites an expression over input rows to one over groups. A constant counts as a
// group key only if it is the very node that GROUP BY names.
func (b *selectBody) overGroups(e Expr) Expr {
	if _, ok := e.(*aggExpr); ok {
		return e
	}
	for i, g := range b.groupBy {
		if _, isConst := g.(*Const); e == g || !isConst && SameExpr(e, g) {
			return &groupRef{body: b, index: i, typ: g.Type()}
		}
	}
	if s, ok := e.(*subqueryExpr); ok {
		substitute(s.query, func(x Expr) Expr {
			switch x := x.(type) {
			case *columnVar:
				return b.overGroups(x)
			case *outerAgg: // reads the input rows; returning a copy keeps substitute out of it
				return &outerAgg{of: x.of, agg: x.agg}
			}
			return x
		})
	}
	if r, ok := e.(*recordExpr); ok {
		fields, _ := rewriteList(r.fields, b.overGroups)
		return &recordExpr{names: r.names, fields: fields, typ: r.typ}
	}
	return rewriteChildren(e, b.overGroups)
}

// needsSetNumber reports whether an expression above the aggregation reads the grouping set number.
func (b *selectBody) needsSetNumber() bool {
	found := false
	note := func(e Expr) {
		found = found || contains(e, func(x Expr) bool { _, ok := x.(setNumber); return ok })
	}
	b.eachOutput(note)
	if b.having != nil {
		note(b.having)
	}
	return found
}
