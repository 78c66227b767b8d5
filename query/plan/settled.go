package plan

import (
	"github.com/alluviumdb/alluvium/internal/column"
)

// settles reports whether servers can check a condition once its subqueries are
// constants, as x > (SELECT avg(x) FROM t): they run before the leaf, which then sends
// only the rows that pass.
func (p *planner) settles(c Expr) bool {
	found, constant := false, true
	e := rewrite(c, func(x Expr) Expr {
		s, ok := x.(*subExpr)
		if !ok {
			return x
		}
		found, constant = true, constant && (s.fetched || p.rules.enabled(rulePrecomputeSubquery) && s.arg == nil && isClosed(s.query) && !isVolatile(s.query))
		return &Const{Value: column.NullValue(s.typ)}
	})
	return found && constant && leafSafe(e, p.dialect)
}

// replayedRows is up to how many rows a subquery keeps of a table that it reads for each
// row around it (query/rel).
const replayedRows = 65_536

// scansAnew tells that a table is better read again for each row around, with what that
// row says as a constant, than once as a whole.
func (p *planner) scansAnew(l *Leaf) bool {
	return p.rules.enabled(ruleParameterizeScan) && p.est.table(l).rows > replayedRows
}

// isClosed reports whether a query refers to no row around it, also not by the common
// table expressions that it reads.
func isClosed(q *query) bool {
	inside := definedIn(q)
	if !inside.holdsQuery(q) {
		return false
	}
	for r := range inside {
		if r.cte != nil && (r.cte.recursive || !isClosed(r.cte.query)) {
			return false
		}
	}
	return true
}

// isClosed reports whether the CTE refers to no row outside of its own definition.
func (c *cteDef) isClosed() bool {
	return isClosed(c.query) && (c.step == nil || definedIn(c.step).holdsQuery(c.step))
}
