// Package define executes DDL on tables, indexes, views, sequences, functions and schemas, as well
// as TRUNCATE. It resolves names, validates or rewrites existing rows, and submits commands.
// Package ddl is the pure translation from SQL to table definitions.
package define

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/grant"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Handler executes one kind of DDL statement and returns its command tag. DDL resolves names at
// execution, so it has no plan.
//
// A cancellation aborts the handler with a panic when it next calls Env.Catalog or ddl.Open, or parses or walks an
// expression. The handler must therefore defer its cleanup. A slow loop that does none of these must check ctx itself.
type Handler func(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error)

// HandlerOf returns the handler of a statement, or nil if the statement is not DDL.
func HandlerOf(n *pg.Node) Handler {
	switch v := n.Node.(type) {
	case *pg.Node_CreateStmt:
		return createTable
	case *pg.Node_AlterTableStmt:
		return alterTable
	case *pg.Node_RenameStmt:
		return renameObject
	case *pg.Node_AlterObjectSchemaStmt:
		return moveToSchema
	case *pg.Node_DropStmt:
		return dropObjects
	case *pg.Node_IndexStmt:
		return createIndex
	case *pg.Node_ViewStmt:
		return createView
	case *pg.Node_CreateSchemaStmt:
		return createSchema
	case *pg.Node_CreateFunctionStmt:
		return createFunction
	case *pg.Node_CreateSeqStmt:
		return createSequence
	case *pg.Node_AlterSeqStmt:
		return alterSequence
	case *pg.Node_AlterRoleSetStmt, *pg.Node_AlterDatabaseSetStmt:
		return grant.AlterSettings
	case *pg.Node_CommentStmt:
		return setComment
	case *pg.Node_CreateTableAsStmt:
		return createAs
	case *pg.Node_RefreshMatViewStmt:
		return refreshMaterialized
	case *pg.Node_SelectStmt:
		if v.SelectStmt.IntoClause != nil {
			return selectInto
		}
	case *pg.Node_AlterOwnerStmt:
		return grant.AlterOwner
	case *pg.Node_GrantStmt:
		return grant.Privileges
	case *pg.Node_GrantRoleStmt:
		return grant.Membership
	case *pg.Node_AlterDefaultPrivilegesStmt:
		return grant.AlterDefaultPrivileges
	case *pg.Node_CreateRoleStmt:
		return grant.CreateRole
	case *pg.Node_AlterRoleStmt:
		return grant.AlterRole
	case *pg.Node_DropRoleStmt:
		return grant.DropRole
	case *pg.Node_DropOwnedStmt:
		return dropOwned
	case *pg.Node_ReassignOwnedStmt:
		return grant.ReassignOwned
	case *pg.Node_CreatePolicyStmt:
		return grant.CreatePolicy
	case *pg.Node_AlterPolicyStmt:
		return grant.AlterPolicy
	case *pg.Node_SecLabelStmt:
		return grant.SecurityLabel
	}
	return nil
}

// CommandHandler is like HandlerOf, for a statement outside PostgreSQL's grammar.
func CommandHandler(c *sql.Command) Handler {
	if c.Versioning != nil {
		return addVersioning
	}
	if c.Mask != nil {
		return grant.Mask
	}
	switch c.Name {
	case "UNDROP TABLE":
		return undropTable
	case "PURGE DROPPED TABLE":
		return purgeDroppedTable
	case "FREEZE SEGMENTS":
		return freezeSegments
	}
	return nil
}

// Execute implements stmt.Statement.
func (h Handler) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, _ []column.Value) error {
	if env.Txn.DDLApplier == nil {
		return sqlerr.Unsupported("DDL on this server")
	}
	env.BeginWithRunner(ctx, ex, p.Text(), false)
	if wait := env.CatchUpFunc(ex); wait != nil {
		// Wait for DDL that was committed through other brokers, so that names resolve against the
		// latest catalog.
		if _, err := wait(); err != nil {
			return err
		}
	}
	if err := ddl.ReserveForText(ex.Memory, partsWithExpressions(p.Parsed.Node)...); err != nil {
		return err
	}
	defer env.Authz.BeginDDL()()
	defer plan.AllowInterrupts(ex.Ctx)()
	return env.Txn.UndoTempsOnError(func() (err error) {
		ex.Tag, err = h(ex.Ctx, env, ex, p)
		return err
	})
}

// partsWithExpressions returns the parts of a statement whose expressions are stored with ddl.ExpressionText.
func partsWithExpressions(n *pg.Node) []*pg.Node {
	if n.GetIndexStmt() != nil {
		return []*pg.Node{n}
	}
	return slices.Concat(n.GetCreateStmt().GetTableElts(), n.GetAlterTableStmt().GetCmds(), n.GetCreateFunctionStmt().GetParameters())
}
