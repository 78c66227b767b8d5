package plan

import (
	"maps"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Result is a bound statement.
type Result struct {
	Query *query
	// Ahead lists the constants that each execution must evaluate before it reads a row; see
	// package rls.
	Ahead []Expr

	// The remaining fields are documented at compiler.Query.
	ParamTypes                                     []schema.Type
	Reads                                          []uint32
	Unchecked                                      []SideEffect
	Hides, PolicyReads, Uncacheable, NestedLocking bool
}

func (b *binder) result(q *query) *Result {
	return &Result{
		Query: q, Ahead: b.ahead, ParamTypes: b.params, Reads: b.reads, Unchecked: b.unchecked,
		Hides: b.hides, PolicyReads: b.policyReads, Uncacheable: b.uncacheable, NestedLocking: b.nestedLocking,
	}
}

// Statement binds a query, or the query of an EXPLAIN, and applies row-level security. ctx is used
// for constant folding and must have the dialect of opt.
func Statement(ctx *fn.Context, stmt *sql.Statement, opt Options) (*Result, error) {
	node := stmt.Node
	if e := node.GetExplainStmt(); e != nil {
		node = e.Query
	}
	sel := node.GetSelectStmt()
	if sel == nil {
		return nil, sqlerr.Unsupported("planning a statement other than a query").At(stmt.Offset)
	}
	if opt.Dialect == fn.Pinot && (opt.Pinot.Multistage || needsMultistage(sel)) {
		opt.Pinot.Multistage, opt.DefaultLimit = true, 0
	}
	b := newBinder(ctx, stmt, opt)
	b.asOf = stmt.SnapshotOf(-1)
	q, err := b.query(sel, nil)
	if err != nil {
		return nil, err
	}
	if err := b.finish(q); err != nil {
		return nil, err
	}
	if len(b.timePredicates) > 0 {
		return nil, sqlerr.Unsupported("a column reference in FOR SYSTEM_TIME outside of a JOIN").At(stmt.Offset).WithHint("Put the temporal table on the right side of a JOIN, with the rest of the condition in ON.")
	}
	if b.asOf != "" && !b.readsSnapshot {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "AS OF SNAPSHOT requires a statement that reads a table").At(stmt.Offset)
	}
	if err := b.applyRestrictions(q); err != nil {
		return nil, err
	}
	return b.result(q), nil
}

// finish resolves the remaining unknown types and applies the default LIMIT.
func (b *binder) finish(q *query) error {
	if err := b.resolveUnknownColumns(q, -1); err != nil {
		return err
	}
	q.valueColumns()
	for i, t := range b.params {
		if t.ID == schema.TypeUnknown {
			return sqlerr.New(sqlerr.IndeterminateDatatype, "could not determine data type of parameter $%d", i+1)
		}
	}
	if b.opt.DefaultLimit > 0 && q.limit == nil {
		q.limit = &Const{Value: column.IntValue(schema.Int64, b.opt.DefaultLimit)}
	}
	return nil
}

// optimize runs the passes that follow binding.
func optimize(ctx *fn.Context, b *Result, opt Options) (*Query, error) {
	rules := enabledRules(&opt)
	simplify(ctx, b.Query, rules)
	unnested := decorrelate(b.Query, opt.Dialect, opt.Statistics, rules)
	if err := ctx.Canceled(); err != nil {
		return nil, err
	}
	p, err := Build(ctx, b.Query, opt.Statistics, rules)
	if err != nil {
		return nil, err
	}
	if err := ctx.Canceled(); err != nil {
		return nil, err
	}
	root, err := ForCache(ctx, p.Root, rules)
	if err != nil {
		return nil, err
	}
	exchanges, consulted := needsExchanges(root, opt)
	maps.Copy(p.Sizes, consulted)
	q := &Query{
		Root: root, Columns: root.Columns(), ParamTypes: b.ParamTypes,
		Reads: b.Reads, Hides: b.Hides, PolicyReads: b.PolicyReads, Unchecked: b.Unchecked, ahead: b.Ahead,
		dynamic: b.Hides || isDynamic(root, map[*CTE]bool{}), sizes: p.Sizes, rules: rules,
		Unnested: unnested || p.Speculative, Exchanges: exchanges, Repeated: rescannedTables(root), Uncacheable: b.Uncacheable, Written: readsStreamlessTable(root),
		NestedLocking: b.NestedLocking,
	}
	if p.HasLeafJoins {
		q.joins = joinTables(root)
	}
	return q, nil
}

// isDynamic reports whether a plan has parameters, or expressions that are
// constant only within one execution.
func isDynamic(n Node, seen map[*CTE]bool) bool {
	for _, e := range nodeExprs(n) {
		if contains(e, func(x Expr) bool {
			switch x := x.(type) {
			case *Param:
				return true
			case *Call:
				return (x.Fn.Volatility == fn.Stable || x.Fn.NeedsSession) && foldsAtBind(x)
			case *Cast:
				return foldsAtBind(x)
			case *Subquery:
				return isDynamic(x.Plan, seen)
			}
			return false
		}) {
			return true
		}
	}
	for _, i := range n.Inputs() {
		if isDynamic(i, seen) {
			return true
		}
	}
	if s, ok := n.(*CTEScan); ok && !seen[s.CTE] {
		seen[s.CTE] = true
		return isDynamic(s.CTE, seen)
	}
	return false
}
