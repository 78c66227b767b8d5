package plan

import (
	"github.com/alluviumdb/alluvium/internal/column"
)

// canPrecompute reports whether servers can evaluate a predicate once its subqueries are replaced
// with their results, as in x > (SELECT avg(x) FROM t). The subqueries then run before the leaf.
func (p *planner) canPrecompute(c Expr) bool {
	found, constant := false, true
	e := Rewrite(c, func(x Expr) Expr {
		s, ok := x.(*subqueryExpr)
		if !ok {
			return x
		}
		found, constant = true, constant && (s.fetched || p.rules.enabled(rulePrecomputeSubquery) && s.arg == nil && isClosed(s.query) && !isVolatile(s.query))
		return &Const{Value: column.NullValue(s.typ)}
	})
	return found && constant && leafSafe(e, p.dialect)
}

// replayedRows is the number of rows that query/rel caches for a table that a correlated subquery
// rereads.
const replayedRows = 65_536

// shouldParameterize reports whether a filtered rescan per outer row is preferable to one full
// scan.
func (p *planner) shouldParameterize(l *Leaf) bool {
	return p.rules.enabled(ruleParameterizeScan) && p.est.table(l).rows > replayedRows
}

// isClosed reports whether a query, including the CTEs that it reads, has no outer references.
func isClosed(q *query) bool {
	inside := definedIn(q)
	if !inside.coversQuery(q) {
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
	return isClosed(c.query) && (c.step == nil || definedIn(c.step).coversQuery(c.step))
}
