package sqlbind

import (
	"errors"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// group binds GROUP BY.
func (sb *selectBinder) group() error {
	if len(sb.stmt.GroupClause) == 0 {
		return nil
	}
	sb.body.Grouped = true
	if sb.hasGroupingSets() {
		sb.groupTargets = map[int]int{}
	}
	sets := [][]int{{}}
	plain := true
	for _, n := range sb.stmt.GroupClause {
		s, simple, err := sb.groupItem(n)
		if err != nil {
			return err
		}
		plain = plain && simple
		if sets, err = sb.crossSets(sets, s); err != nil {
			return err
		}
	}
	if !plain {
		sb.body.GroupingSets = sets
	}
	// The binder has expanded many uses of a row to its fields, which would refer to the wrong key.
	if slices.ContainsFunc(sb.rowKeyFields, func(f plan.Expr) bool { return sb.groups.Find(sb.body.GroupBy, f) >= 0 }) {
		return sqlerr.Unsupported("grouping by both a row value and one of its fields in a query with grouping sets").
			WithHint("Group by the fields instead, as in ROLLUP ((a, b)).")
	}
	for i, target := range sb.groupTargets {
		e := sb.body.GroupBy[i]
		if slices.ContainsFunc(sb.body.GroupBy, func(other plan.Expr) bool { return other != e && plan.SameExpr(other, e) }) {
			sb.body.Targets[target].Expr = &logical.GroupRef{Body: sb.body, Index: i, Typ: e.Type()}
		}
	}
	return nil
}

func (sb *selectBinder) hasGroupingSets() bool {
	return slices.ContainsFunc(sb.stmt.GroupClause, func(n *pg.Node) bool { return n.GetGroupingSet() != nil })
}

// targetGroupColumn is like groupColumn, but in a query with grouping sets it treats two output
// columns with equal expressions as separate group keys. For example, in SELECT n, n AS m ... GROUP
// BY ROLLUP (n, m), one grouping set has n but not m.
func (sb *selectBinder) targetGroupColumn(e plan.Expr, loc int) (int, error) {
	if _, isConst := e.(*plan.Const); sb.groupTargets == nil || isConst || plan.Contains(e, plan.IsSetCall) {
		return sb.groupColumn(e, loc)
	}
	output := slices.IndexFunc(sb.body.Targets, func(t logical.Target) bool { return t.Expr == e })
	if output < 0 {
		output = slices.IndexFunc(sb.body.Targets, func(t logical.Target) bool { return plan.SameExpr(t.Expr, e) })
	}
	if output < 0 {
		return sb.groupColumn(e, loc)
	}
	for i, t := range sb.groupTargets {
		if t == output {
			return i, nil
		}
	}
	i, err := sb.groupColumn(e, loc)
	if _, taken := sb.groupTargets[i]; taken {
		i = len(sb.body.GroupBy)
		sb.body.GroupBy = append(sb.body.GroupBy, e)
	}
	sb.groupTargets[i] = output
	return i, err
}

// groupItem binds one GROUP BY item and returns its grouping sets. simple is true for a plain
// expression.
func (sb *selectBinder) groupItem(n *pg.Node) (sets [][]int, simple bool, err error) {
	g := n.GetGroupingSet()
	if g == nil {
		set, err := sb.groupExprs(n)
		return [][]int{set}, true, err
	}
	switch g.Kind {
	case pg.GroupingSetKind_GROUPING_SET_EMPTY:
		return [][]int{{}}, false, nil
	case pg.GroupingSetKind_GROUPING_SET_SETS:
		for _, c := range g.Content {
			s, _, err := sb.groupItem(c)
			if err != nil {
				return nil, false, err
			}
			sets = append(sets, s...)
		}
		return sets, false, nil
	}
	var parts [][]int
	for _, c := range g.Content {
		set, err := sb.groupExprs(c)
		if err != nil {
			return nil, false, err
		}
		parts = append(parts, set)
	}
	switch g.Kind {
	case pg.GroupingSetKind_GROUPING_SET_ROLLUP:
		return sb.rollup(parts), false, nil
	case pg.GroupingSetKind_GROUPING_SET_CUBE:
		sets, err := sb.cube(parts)
		return sets, false, err
	}
	return nil, false, sqlerr.Unsupported("this form of GROUP BY").At(int(g.Location))
}

// groupExprs binds an expression, or the expressions of (a, b), and returns
// their positions in the list of group expressions.
func (sb *selectBinder) groupExprs(n *pg.Node) ([]int, error) {
	nodes := []*pg.Node{n}
	if r := n.GetRowExpr(); r != nil && r.RowFormat == pg.CoercionForm_COERCE_IMPLICIT_CAST {
		nodes = r.Args
	}
	set := []int{}
	for _, n := range nodes {
		e, err := sb.groupExpr(n)
		if err != nil {
			return nil, err
		}
		if _, isRow := e.(*logical.RecordExpr); isRow && sb.groupTargets != nil {
			// The row is a single key, so that it is NULL as a whole in the sets that omit it.
			sb.rowKeyFields = append(sb.rowKeyFields, logical.RecordFields(e)...)
			e = logical.AsValue(e)
		}
		for _, f := range logical.RecordFields(e) {
			i, err := sb.targetGroupColumn(f, sql.NodeLoc(n))
			if err != nil {
				return nil, err
			}
			set = append(set, i)
		}
	}
	return set, nil
}

// groupColumn returns the index of e in the GROUP BY list, appending e if it is not there yet.
func (sb *selectBinder) groupColumn(e plan.Expr, loc int) (int, error) {
	e, err := sb.ResolveUnknown(e, loc)
	if err != nil {
		return 0, err
	}
	i := -1
	if _, isConst := e.(*plan.Const); isConst {
		// Compare constants by pointer, so that equal constants in different output columns remain
		// separate group keys.
		i = slices.Index(sb.body.GroupBy, e)
	} else {
		i = sb.groups.Find(sb.body.GroupBy, e)
	}
	if i < 0 {
		i = len(sb.body.GroupBy)
		sb.body.GroupBy = append(sb.body.GroupBy, e)
	}
	return i, nil
}

// groupExpr resolves a GROUP BY item as an output position, an input column, an output name or an
// expression, in that order.
func (sb *selectBinder) groupExpr(n *pg.Node) (plan.Expr, error) {
	e, err := sb.ordinal(n, "GROUP BY")
	if e == nil && err == nil {
		e, err = sb.groupName(n)
	}
	if e == nil && err == nil {
		x := sb.exprs("GROUP BY")
		x.sets = true
		return x.expr(n)
	}
	if err != nil {
		return nil, err
	}
	return e, sb.checkGroupTarget(e, sql.NodeLoc(n))
}

// checkGroupTarget rejects a group key that contains an aggregate or a window function.
func (sb *selectBinder) checkGroupTarget(e plan.Expr, loc int) error {
	var bad error
	plan.Walk(e, func(x plan.Expr) bool {
		switch x.(type) {
		case *logical.AggExpr:
			bad = sqlerr.New(sqlerr.GroupingError, "aggregate functions are not allowed in GROUP BY").At(loc)
		case *logical.WindowExpr:
			bad = sqlerr.New(sql.WindowingError, "window functions are not allowed in GROUP BY").At(loc)
		}
		return bad == nil
	})
	return bad
}

func (sb *selectBinder) groupName(n *pg.Node) (plan.Expr, error) {
	c := n.GetColumnRef()
	if c == nil || len(c.Fields) != 1 || c.Fields[0].GetAStar() != nil {
		return nil, nil
	}
	id := sb.source().Idents(c)[0]
	if sb.source().VirtualName(c) != "" {
		return nil, nil
	}
	if sb.SingleStage() { // in Pinot, an alias takes precedence
		if e, err := sb.targetNamed(id, int(c.Location), "GROUP BY"); err == nil && e != nil && !plan.Contains(e, isAggregate) {
			return e, nil
		}
	}
	e, m := sb.sc.Column(id, int(c.Location))
	if m == logical.NoMatch {
		return sb.targetNamed(id, int(c.Location), "GROUP BY")
	}
	if err := checkMatch(id, e, m, int(c.Location)); err != nil {
		return nil, err
	}
	return sb.exprs("GROUP BY").asGrouped(e), nil
}

func (sb *selectBinder) checkGrouping() error {
	sb.body.Grouped = sb.body.Grouped || sb.hasAggs
	if !sb.body.Grouped {
		return nil
	}
	err := typecheck.CheckGrouped(sb.body)
	if e, ok := errors.AsType[*sqlerr.Error](err); ok && len(sb.rowKeyFields) > 0 {
		return e.WithHint("Sorting, comparing or testing a row value is not supported if it is a key of grouping sets. Group by its fields instead.")
	}
	return err
}

// sharedKey is a GROUP BY expression whose repetitions cannot be recognized after binding: two volatile
// calls are never equal, and subqueries and SQL functions bind to new relations each time. Every
// repetition of the key after aggregation is therefore bound to the same expression.
type sharedKey struct {
	syntax *pg.Node
	expr   plan.Expr // bound expression that all occurrences share; nil until the first is bound
}

// findSharedKeys records the GROUP BY items that contain a volatile call, a subquery or a SQL
// function. It runs before the select list is bound, so that an occurrence of such an item there
// binds to the same expression as the group key; see sharedKey.
func (sb *selectBinder) findSharedKeys(items []*pg.Node) {
	for _, n := range items {
		switch item := n.Node.(type) {
		case *pg.Node_ColumnRef, *pg.Node_AConst:
		case *pg.Node_GroupingSet:
			sb.findSharedKeys(item.GroupingSet.Content)
		case *pg.Node_RowExpr:
			sb.findSharedKeys(item.RowExpr.Args)
		default:
			if sb.needsSharing(n) {
				sb.sharedKeys = append(sb.sharedKeys, sharedKey{syntax: n})
			}
		}
	}
}

func (sb *selectBinder) needsSharing(n *pg.Node) (found bool) {
	sqltree.Walk(n.ProtoReflect(), func(m protoreflect.Message) {
		switch call := m.Interface().(type) {
		case *pg.SubLink:
			found = true
		case *pg.FuncCall:
			name := strings.ToLower(call.Funcname[len(call.Funcname)-1].GetString_().GetSval())
			found = found || len(sb.exprs("GROUP BY").userFunctions(call)) > 0 ||
				slices.ContainsFunc(builtins.Overloads(name), func(f *fn.Func) bool { return f.Volatility == fn.Volatile })
		}
	})
	return found
}

// sharedKey returns the group key that n repeats, nil if there is none or if n is evaluated before
// aggregation.
func (x *exprBinder) sharedKey(n *pg.Node) *sharedKey {
	if x.sel == nil || n == nil || x.inAgg || !x.aggs && x.clause != "GROUP BY" {
		return nil
	}
	for i := range x.sel.sharedKeys {
		plan.Check(x.Ctx) // each comparison reads all of n
		if key := &x.sel.sharedKeys[i]; x.source().SameExpr(key.syntax, n) {
			return key
		}
	}
	return nil
}

// maxGroupingSets limits the number of grouping sets that a GROUP BY clause may expand to.
const maxGroupingSets = 4096

// groupKeyBytes is the memory of one key in a grouping set.
const groupKeyBytes = 8

// appendSet charges the statement for a grouping set. ROLLUP of n keys expands to n²/2 keys.
func (sb *selectBinder) appendSet(sets [][]int, set []int) [][]int {
	const sliceBytes = 48 // the list of sets grows by copying
	plan.Charge(sb.Ctx, sliceBytes+groupKeyBytes*cap(set))
	return append(sets, set)
}

// crossSets returns the cross product of the grouping sets of two GROUP BY items: the union of each
// set in a with each set in b.
func (sb *selectBinder) crossSets(a, b [][]int) ([][]int, error) {
	if len(a)*len(b) > maxGroupingSets {
		return nil, sqlerr.New(sqlerr.StatementTooComplex, "too many grouping sets present (maximum %d)", maxGroupingSets)
	}
	var out [][]int
	for _, x := range a {
		for k, y := range b {
			set := slices.Clone(x)
			for _, i := range y {
				if plan.Poll(); !slices.Contains(set, i) {
					set = append(set, i)
				}
			}
			// The new sets replace those of a, so only their growth is charged.
			grown := len(set)
			if k == 0 {
				grown -= len(x)
			}
			plan.Charge(sb.Ctx, groupKeyBytes*grown)
			out = append(out, set)
		}
	}
	return out, nil
}

// rollup returns the grouping sets of ROLLUP: every prefix of parts, longest first.
func (sb *selectBinder) rollup(parts [][]int) [][]int {
	var out [][]int
	for n := len(parts); n >= 0; n-- {
		out = sb.appendSet(out, slices.Concat(parts[:n]...))
	}
	return out
}

// cube returns the grouping sets of CUBE: every subset of parts.
func (sb *selectBinder) cube(parts [][]int) ([][]int, error) {
	if len(parts) > 12 {
		return nil, sqlerr.New(sqlerr.StatementTooComplex, "CUBE is limited to 12 elements")
	}
	var out [][]int
	for mask := 1<<len(parts) - 1; mask >= 0; mask-- {
		set := []int{}
		for i, p := range parts {
			if mask>>(len(parts)-1-i)&1 != 0 {
				set = append(set, p...)
			}
		}
		out = sb.appendSet(out, set)
	}
	return out, nil
}
