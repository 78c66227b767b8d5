package dml

import (
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
)

// Only the outermost query of a plan can lock rows. If a subquery of INSERT, UPDATE or DELETE has a
// locking clause such as FOR UPDATE, it is therefore turned into a CTE that is executed separately,
// like a data-modifying CTE. It runs once and locks its rows, and the write then reads the stored
// result. checkLocksTaken rejects a locking clause that cannot be moved.

// lockingPrefix is the prefix of the generated CTE names for subqueries with a locking clause. A
// number follows it.
const lockingPrefix = "~locking"

// lockingSubqueries returns the subqueries with a locking clause in the FROM, USING and WHERE
// clauses of an UPDATE or DELETE. It does not search inside other subqueries.
func lockingSubqueries(parsed *pg.Node) (found []*pg.Node) {
	var visit func(nodes ...*pg.Node)
	visit = func(nodes ...*pg.Node) {
		for _, n := range nodes {
			switch x := n.GetNode().(type) {
			case *pg.Node_UpdateStmt:
				visit(x.UpdateStmt.FromClause...)
				visit(x.UpdateStmt.WhereClause)
			case *pg.Node_DeleteStmt:
				visit(x.DeleteStmt.UsingClause...)
				visit(x.DeleteStmt.WhereClause)
			case *pg.Node_JoinExpr:
				visit(x.JoinExpr.Larg, x.JoinExpr.Rarg)
			case *pg.Node_RangeSubselect:
				visit(x.RangeSubselect.Subquery)
			case *pg.Node_BoolExpr:
				visit(x.BoolExpr.Args...)
			case *pg.Node_AExpr:
				visit(x.AExpr.Lexpr, x.AExpr.Rexpr)
			case *pg.Node_SubLink:
				visit(x.SubLink.Subselect)
			case *pg.Node_SelectStmt:
				if n != parsed && syntax.HasLockingClause(n) {
					found = append(found, n)
				}
			}
		}
	}
	visit(parsed)
	return found
}

// LocksForWrite reports whether an INSERT, UPDATE or DELETE has a subquery with a locking clause
// that can be executed as a separate CTE.
func LocksForWrite(n *pg.Node) bool {
	if n.GetInsertStmt() == nil && n.GetUpdateStmt() == nil && n.GetDeleteStmt() == nil {
		return false
	}
	return len(lockingSubqueries(n)) > 0 || slices.ContainsFunc((*syntax.WithOf(n)).GetCtes(), func(c *pg.Node) bool {
		return syntax.HasLockingClause(c.GetCommonTableExpr().Ctequery)
	})
}

// hoistLockingSubqueries turns each subquery that has a locking clause into a new CTE. It searches
// the main statement (last) and the data-modifying statements in ctes. It modifies these statements
// and returns the extended list of CTEs.
func hoistLockingSubqueries(ctes []*pg.Node, last *pg.Node) (out []*pg.Node) {
	hoist := func(parsed *pg.Node) {
		if with := syntax.WithOf(parsed); with == nil || *with != nil {
			// Leave a statement that has its own WITH clause unchanged. Its subqueries could refer
			// to these CTEs, which would be out of scope after hoisting.
			return
		}
		for _, sub := range lockingSubqueries(parsed) {
			cte := &pg.CommonTableExpr{Ctename: lockingPrefix + strconv.Itoa(len(out)), Ctequery: &pg.Node{Node: sub.Node}, Location: -1}
			out = append(out, &pg.Node{Node: &pg.Node_CommonTableExpr{CommonTableExpr: cte}})
			sub.Node = syntax.SelectAll(cte.Ctename).Node
		}
	}
	for _, c := range ctes {
		hoist(c.GetCommonTableExpr().Ctequery)
		out = append(out, c)
	}
	hoist(last)
	return out
}
