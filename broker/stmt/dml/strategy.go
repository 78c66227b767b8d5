package dml

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/security/access"
	"github.com/alluviumdb/alluvium/query/sql"
)

// strategy plans changes to the existing rows of one model of table. Every strategy produces a
// query for the affected rows (planSource), whose output goes to a tableWriter. They differ in the
// rows that the query computes, and in how old rows are retired.
type strategy interface {
	// prepareUpdate plans an UPDATE or DELETE and sets p.Statement.
	prepareUpdate(ctx context.Context, env *stmt.Env, p *stmt.Prepared, u updateClauses) error
	// assignments validates a SET list and returns the expressions of a new row version by field, with
	// nil for unchanged fields. It returns nil if the table has no row versions.
	assignments(parsed *sql.Statement, set []*pg.Node) ([]*pg.Node, error)
	// tombstone describes the row version that deletes a row, or returns nil if the table has none.
	tombstone() (*tombstone, error)
}

// tombstone is a copy of a row that is written with op after the assignments in set.
type tombstone struct {
	set []*pg.Node
	op  schema.Op
}

func strategyOf(t *schema.Table) strategy {
	switch {
	case t.Temporal() != nil:
		return temporalStrategy{t}
	case t.Config.Replaces():
		return upsertStrategy{t}
	}
	return bitmapStrategy{}
}

// isVersioned reports whether SQL modifies a table by appending row versions instead of using
// delete bitmaps. That is true of temporal tables and of upsert tables with a stream.
func isVersioned(t *schema.Table) bool { return t.Temporal() != nil || t.Config.Replaces() }

// updateClauses are the parts of an UPDATE or DELETE.
type updateClauses struct {
	verb           string
	target         *pg.RangeVar
	sel            *pg.SelectStmt // WITH, WHERE and the additional tables; planning completes it
	set, returning []*pg.Node
}

// PrepareDelete prepares DELETE.
func PrepareDelete(ctx context.Context, env *stmt.Env, p *stmt.Prepared, n *pg.DeleteStmt) error {
	t, err := ResolveTarget(ctx, env, p, n.Relation, access.Delete, nil)
	if err != nil {
		return err
	}
	sel := &pg.SelectStmt{WithClause: n.WithClause, WhereClause: n.WhereClause, FromClause: n.UsingClause}
	return strategyOf(t).prepareUpdate(ctx, env, p, updateClauses{"DELETE", n.Relation, sel, nil, n.ReturningClause.GetExprs()})
}

// PrepareUpdate prepares UPDATE.
func PrepareUpdate(ctx context.Context, env *stmt.Env, p *stmt.Prepared, n *pg.UpdateStmt) error {
	t, err := ResolveTarget(ctx, env, p, n.Relation, access.Update, n.TargetList)
	if err != nil {
		return err
	}
	sel := &pg.SelectStmt{WithClause: n.WithClause, WhereClause: n.WhereClause, FromClause: n.FromClause}
	return strategyOf(t).prepareUpdate(ctx, env, p, updateClauses{"UPDATE", n.Relation, sel, n.TargetList, n.ReturningClause.GetExprs()})
}
