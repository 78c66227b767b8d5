package session

import (
	"context"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Only the outermost query of a plan can lock rows. A subquery of INSERT, UPDATE or DELETE that has
// a locking clause is therefore moved into WITH, where it becomes a separate part of a combined
// statement: it runs once and locks its rows, and the write then reads the stored result. A locking
// clause that cannot be moved is rejected by checkLocksTaken.

// lockingPrefix and a number name a subquery that was moved into WITH.
const lockingPrefix = "~locking"

func hasLockingClause(n *pg.Node) bool { return len(n.GetSelectStmt().GetLockingClause()) > 0 }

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
				if n != parsed && hasLockingClause(n) {
					found = append(found, n)
				}
			}
		}
	}
	visit(parsed)
	return found
}

// locksForWrite reports whether an INSERT, UPDATE or DELETE has a locking clause that a combined
// statement can execute.
func locksForWrite(n *pg.Node) bool {
	if n.GetInsertStmt() == nil && n.GetUpdateStmt() == nil && n.GetDeleteStmt() == nil {
		return false
	}
	return len(lockingSubqueries(n)) > 0 || slices.ContainsFunc((*withOf(n)).GetCtes(), func(c *pg.Node) bool {
		return hasLockingClause(c.GetCommonTableExpr().Ctequery)
	})
}

// hoistLockingSubqueries moves the locking subqueries of last, and of the data-modifying statements
// in ctes, into new queries of WITH. It modifies the statements and returns the extended list.
func hoistLockingSubqueries(ctes []*pg.Node, last *pg.Node) (out []*pg.Node) {
	hoist := func(parsed *pg.Node) {
		if with := withOf(parsed); with == nil || *with != nil {
			return // The subquery could refer to the statement's own WITH.
		}
		for _, sub := range lockingSubqueries(parsed) {
			cte := &pg.CommonTableExpr{Ctename: lockingPrefix + strconv.Itoa(len(out)), Ctequery: &pg.Node{Node: sub.Node}, Location: -1}
			out = append(out, &pg.Node{Node: &pg.Node_CommonTableExpr{CommonTableExpr: cte}})
			sub.Node = selectAll(cte.Ctename).Node
		}
	}
	for _, c := range ctes {
		hoist(c.GetCommonTableExpr().Ctequery)
		out = append(out, c)
	}
	hoist(last)
	return out
}

// prepareLockingPart prepares a query of WITH that has a locking clause.
func (env *Env) prepareLockingPart(ctx context.Context, parsed *sql.Statement, given []schema.Type) (*Prepared, error) {
	p := &Prepared{Parsed: parsed, declaredTypes: given}
	switch err := env.planLocking(ctx, p, parsed); {
	case err != nil:
		return nil, err
	case p.locking.unlockable != "":
		return nil, sqlerr.Unsupported("FOR UPDATE or FOR SHARE of " + p.locking.unlockable)
	case len(p.locking.temporal) > 0:
		return nil, sqlerr.Unsupported("FOR UPDATE or FOR SHARE of a temporal table in a data-modifying statement")
	}
	return p, nil
}

// checkLocksTaken rejects a query of a data-modifying statement if it would ignore a locking clause.
func (p *Prepared) checkLocksTaken() error {
	if !p.query.NestedLocking && (p.locking != nil || p.Parsed == nil || !hasLockingClause(p.Parsed.Node)) {
		return nil
	}
	return sqlerr.Unsupported("FOR UPDATE or FOR SHARE at this position in a data-modifying statement").
		WithHint("Move the locking query into the WITH clause of an INSERT, UPDATE or DELETE. It cannot refer to columns of the outer statement.")
}
