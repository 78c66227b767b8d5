package sqlbind

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/sysfn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// perRowClause returns the system-time clause with which to scan a table whose time clauses refer
// to columns of the other join input. The scan reads all versions. Only FOR SYSTEM_TIME AS OF on a
// temporal table supports such references; anything else is an error.
func perRowClause(table *plan.Relation, system, valid *plan.TimeClause) (*plan.TimeClause, error) {
	what := ""
	switch {
	case logical.VariesByRow(valid):
		what = "a column reference in FOR VALID_TIME"
	case table.Table.Model() != schema.ModelTemporal:
		what = "a column reference in FOR SYSTEM_TIME on a view or non-temporal table"
	case system.Kind != sql.TimeAsOf || system.To.Expr != nil:
		what = "a column reference in a FOR SYSTEM_TIME range"
	case system.From.Kind == sql.PointTag:
		what = "a tag name that varies by row"
	default:
		return &plan.TimeClause{Kind: sql.TimeAll, From: plan.TimePoint{Kind: system.From.Kind}, PerRow: true}, nil
	}
	return nil, sqlerr.Unsupported(what).WithHint("Read the relation in a LATERAL subquery, which runs once for each row.")
}

// perRowPredicates returns the join predicates that implement FOR SYSTEM_TIME AS OF p, where p
// comes from the other join input: _sys_from <= p AND (_sys_to IS NULL OR _sys_to > p).
func perRowPredicates(tc *typecheck.Checker, rel *logical.Relation, p plan.TimePoint) ([]plan.Expr, error) {
	from, to := "_sys_from", "_sys_to"
	if p.Kind == sql.PointTime {
		from, to = "_sys_from_at", "_sys_to_at"
	}
	f, _ := rel.PseudoColumn(from)
	t, _ := rel.PseudoColumn(to)
	begun, err := tc.Call("<=", []plan.Expr{rel.Ref(f, -1), p.Expr}, -1)
	if err != nil {
		return nil, err
	}
	over, err := tc.Call(">", []plan.Expr{rel.Ref(t, -1), p.Expr}, -1)
	return []plan.Expr{begun, &plan.Or{Args: []plan.Expr{&plan.IsNull{Arg: rel.Ref(t, -1)}, over}}}, err
}

// checkHorizon returns a run-time check that fails if a left row of the join asks for a time before
// the table's history horizon, the oldest commit that is still retained. It returns nil if no
// history has expired. The check must also see the left rows that have no match.
func checkHorizon(tc *typecheck.Checker, rel *logical.Relation, at plan.Expr) (*horizonCheck, error) {
	var commit uint64
	var micros int64
	if h := tc.Ctx.Session; h != nil {
		commit, micros = h.KnownSince(rel.Table.Table.ID)
	}
	since := column.IntValue(schema.Int64, int64(commit))
	rel.Temporal.Clauses.System.To = plan.TimePoint{Kind: sql.PointVersion, Expr: &plan.Const{Value: since}}
	if commit == 0 {
		return nil, nil
	}
	if at.Type().IsTime() {
		since = column.IntValue(schema.TimestampTZ, micros)
	}
	known, err := tc.Call(sysfn.HistoryCheckName, []plan.Expr{at, &plan.Const{Value: since}}, -1)
	if err != nil {
		return nil, err
	}
	f, _ := rel.PseudoColumn("_sys_from")
	return &horizonCheck{known, &plan.IsNull{Arg: rel.Ref(f, -1), Negated: true}}, nil
}

// horizonCheck makes a point-in-time join fail if the AS OF time of a left row is older than the
// retained history of the right table. known is the predicate that raises the error, and hasMatch
// is true if the left row has a match.
type horizonCheck struct{ known, hasMatch plan.Expr }

// Apply adds the check for expired history as a filter above the join item. The check must also see
// left rows without a match, so an inner join becomes a left join whose unmatched rows are filtered
// out afterwards. If c is nil, Apply returns item.
func (c *horizonCheck) Apply(item *logical.JoinItem) logical.FromItem {
	if c == nil {
		return item
	}
	all := &logical.FromGroup{Items: []logical.FromItem{item}, Where: []plan.Expr{c.known}}
	if item.KeepOuter = true; item.Kind == plan.JoinInner {
		item.Kind, all.Where = plan.JoinLeft, append(all.Where, c.hasMatch)
	}
	return all
}
