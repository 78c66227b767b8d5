package dml

import (
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
)

// Only the outermost query of a plan can lock rows. A subquery of INSERT, UPDATE or DELETE that has
// a locking clause is therefore moved into WITH, where it becomes a separate part of a combined
// statement: it runs once and locks its rows, and the write then reads the stored result. A locking
// clause that cannot be moved is rejected by checkLocksTaken.

// lockingPrefix and a number name a subquery that was moved into WITH.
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

// LocksForWrite reports whether an INSERT, UPDATE or DELETE has a locking clause that a combined
// statement can execute.
func LocksForWrite(n *pg.Node) bool {
	if n.GetInsertStmt() == nil && n.GetUpdateStmt() == nil && n.GetDeleteStmt() == nil {
		return false
	}
	return len(lockingSubqueries(n)) > 0 || slices.ContainsFunc((*syntax.WithOf(n)).GetCtes(), func(c *pg.Node) bool {
		return syntax.HasLockingClause(c.GetCommonTableExpr().Ctequery)
	})
}

// hoistLockingSubqueries moves the locking subqueries of last, and of the data-modifying statements
// in ctes, into new queries of WITH. It modifies the statements and returns the extended list.
func hoistLockingSubqueries(ctes []*pg.Node, last *pg.Node) (out []*pg.Node) {
	hoist := func(parsed *pg.Node) {
		if with := syntax.WithOf(parsed); with == nil || *with != nil {
			return // The subquery could refer to the statement's own WITH.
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
