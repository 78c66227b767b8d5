package plan

import (
	"maps"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

func prepare(ctx *fn.Context, stmt *sql.Statement, opt Options) (*Query, error) {
	node := stmt.Node
	if e := node.GetExplainStmt(); e != nil {
		node = e.Query
	}
	sel := node.GetSelectStmt()
	if sel == nil {
		return nil, sqlerr.Unsupported("planning a statement other than a query").At(stmt.Offset)
	}
	c := foldContext(ctx)
	c.Dialect = opt.Dialect
	if opt.Dialect == fn.Pinot && (opt.Pinot.Multistage || needsStages(sel)) {
		opt.Pinot.Multistage, opt.DefaultLimit = true, 0
	}
	b := &binder{ctx: c, opt: opt, stmt: stmt, literals: map[*Const]int{}, sizes: map[Expr]int{}, asOf: stmt.SnapshotOf(-1)}
	q, err := b.query(sel, nil)
	if err != nil {
		return nil, err
	}
	if err := b.finish(q); err != nil {
		return nil, err
	}
	if len(b.known) > 0 {
		return nil, sqlerr.Unsupported("a column reference in FOR SYSTEM_TIME outside of a JOIN").At(stmt.Offset).WithHint("Put the temporal table on the right side of a JOIN, with the rest of the condition in ON.")
	}
	if b.asOf != "" && !b.past {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "AS OF SNAPSHOT requires a statement that reads a table").At(stmt.Offset)
	}
	if err := b.applyRestrictions(q); err != nil {
		return nil, err
	}
	return b.plan(q)
}

// finish resolves the remaining unknown types and applies the default LIMIT.
func (b *binder) finish(q *query) error {
	if err := b.settleQuery(q, -1); err != nil {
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

func (b *binder) plan(q *query) (*Query, error) {
	rules := b.opt.rules()
	simplify(b.ctx, q, rules)
	unnested := unnest(q, b.opt.Dialect, b.opt.Statistics, rules)
	if err := b.ctx.Canceled(); err != nil {
		return nil, err
	}
	p := &planner{
		ctx: b.ctx, dialect: b.opt.Dialect, uses: countUses(q), ctes: map[*cteDef]*outerLink{}, subqueries: map[subqueryKey]*Subquery{},
		rules: rules,
		est:   newEstimator(b.opt.Statistics, &normalizer{ctx: b.ctx, dialect: b.opt.Dialect}),
	}
	root, err := p.query(q, nil)
	if err != nil {
		return nil, err
	}
	if err := b.ctx.Canceled(); err != nil {
		return nil, err
	}
	f := finisher{z: normalizer{ctx: b.ctx, dialect: b.opt.Dialect, rules: rules}}
	if root, err = f.node(root); err != nil {
		return nil, err
	}
	exchanges, asked := exchanges(root, b.opt)
	maps.Copy(p.est.sizes, asked)
	return &Query{
		Root: root, Columns: root.Columns(), ParamTypes: b.params,
		Reads: b.reads, Hides: b.hides, PolicyReads: b.policyReads, Unchecked: b.unchecked, ahead: b.ahead,
		dynamic: b.hides || isDynamic(root, map[*CTE]bool{}), joins: p.joinTables(root), sizes: p.est.sizes, rules: rules,
		Unnested: unnested || p.eager, Exchanges: exchanges, Repeated: repeated(root), Moving: b.moving, Written: readsWritten(root),
		NestedLocking: b.nestedLocking,
	}, nil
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
