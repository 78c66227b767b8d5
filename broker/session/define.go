package session

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// SQLSTATEs of definitions.
const (
	dependentObjects = "2BP01"
	duplicateSchema  = "42P06"

	duplicateFunction = "42723"
	invalidDefinition = "42P16"
	invalidFunction   = "42P13"
	invalidTableName  = "42602"
	invalidForeignKey = "42830"
)

// handler carries out a statement that changes definitions, and returns its tag.
type handler func(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error)

// handlerOf returns what carries out a statement, nil for one that defines nothing.
func handlerOf(n *pg.Node) handler {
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
		return alterSettings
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
		return alterOwner
	case *pg.Node_GrantStmt:
		return grantPrivileges
	case *pg.Node_GrantRoleStmt:
		return grantRole
	case *pg.Node_AlterDefaultPrivilegesStmt:
		return alterDefaultPrivileges
	case *pg.Node_CreateRoleStmt:
		return createRole
	case *pg.Node_AlterRoleStmt:
		return alterRole
	case *pg.Node_DropRoleStmt:
		return dropRole
	case *pg.Node_DropOwnedStmt:
		return dropOwned
	case *pg.Node_ReassignOwnedStmt:
		return reassignOwned
	case *pg.Node_CreatePolicyStmt:
		return createPolicy
	case *pg.Node_AlterPolicyStmt:
		return alterPolicy
	}
	return nil
}

// runDefinition carries out a statement that changes definitions.
func (d handler) Execute(ctx context.Context, env *Env, r *Execution, p *Prepared, _ []column.Value) error {
	if env.txn.Definer == nil {
		return sqlerr.Unsupported("DDL on this server")
	}
	env.beginWithRunner(ctx, r, p.Text(), false)
	if wait := env.catchUpFunc(r); wait != nil { // what others have defined
		if err := wait(); err != nil {
			return err
		}
	}
	if err := env.authz.checkAlter(r.ctx, p.Parsed.Node); err != nil {
		return err
	}
	tag, err := d(r.ctx, env, r, p)
	r.tag = tag
	return err
}

// checkDDL refuses changes of the cluster's definitions, and some commands among them; temporary tables are anybody's.
func (az *Checker) checkDDL(cmds ...*pb.Command) error {
	if az.settings.parsed().readOnly {
		return sqlerr.New(sqlerr.ReadOnlyTransaction, "cannot execute DDL in a read-only transaction")
	}
	return az.authorize(cmds)
}

// applyCommands carries out commands, or makes them part of the open transaction. whenTaken is the
// SQLSTATE of a conflict, such as a name that somebody else has taken meanwhile.
func applyCommands(ctx context.Context, env *Env, r *Execution, whenTaken string, cmds ...*pb.Command) error {
	if cmds = env.txn.applyTempViewDDL(cmds); len(cmds) == 0 {
		return nil
	}
	if err := env.authz.checkDDL(cmds...); err != nil {
		return err
	}
	return env.txn.applyDDL(ctx, whenTaken, cmds, func(w string) { r.notice("NOTICE", sqlerr.SuccessfulCompletion, w) })
}

// applyDDL executes commands, or validates them and adds them to the open transaction. The caller
// must have authorized them. warn receives the controller's warnings.
func (tx *Txn) applyDDL(ctx context.Context, whenTaken string, cmds []*pb.Command, warn func(string)) error {
	req := tx.defineRequest(cmds...)
	if tx.defersCommit() {
		if err := tx.reserveIDs(ctx, cmds); err != nil {
			return err
		}
		req.Check, req.Before = true, tx.writes.definitions()
	}
	res, err := tx.Definer.Define(ctx, req)
	if err != nil {
		return ddlError(err, whenTaken)
	}
	for _, w := range res.Warnings {
		warn(w)
	}
	if !tx.defersCommit() {
		return nil
	}
	if err := tx.flushWrites(ctx); err != nil {
		return err
	}
	changes := make([]Change, len(res.Commands))
	for i, c := range res.Commands {
		changes[i].Command = c
	}
	if len(changes) == 0 {
		return nil
	}
	changes[len(changes)-1].Effects = res.Changes
	tx.writes.changes = append(tx.writes.changes, changes...)
	return nil
}

// reserveIDs gives objects that the transaction makes the ids that they will have: others of the
// same transaction name them by those, and tables are made meanwhile.
func (tx *Txn) reserveIDs(ctx context.Context, cmds []*pb.Command) error {
	for _, c := range cmds {
		if o := c.GetPutObject().GetObject(); o != nil && o.Id == 0 {
			reserved, err := tx.Definer.Draw(ctx, 0, 1)
			if err != nil {
				return ddlError(err, sqlerr.SerializationFailure)
			}
			o.Id = reserved.Id
		}
	}
	return nil
}

// sendCommit brings a transaction to the controllers. One without rows is checked once more.
func (tx *Txn) sendCommit(ctx context.Context, t *WriteSet) error {
	cmds := t.commands()
	if len(cmds) == 0 {
		return nil
	}
	if err := tx.addCommitInfo(t, cmds); err != nil {
		return err
	}
	holder := tx.locks.Load()
	if err := holder.Check(); err != nil {
		return err
	}
	if owner := holder.RowOwner(); owner != nil {
		for _, c := range cmds {
			if w := c.GetCommitWrites(); w != nil {
				w.LockOwner = owner
			}
		}
	}
	if validation := tx.readValidation(t); validation != nil {
		cmds = slices.Insert(cmds, 0, validation)
	}
	if len(cmds) > len(t.definitions()) {
		err := tx.Writer.Publish(ctx, cmds)
		if err == nil && slices.ContainsFunc(cmds, func(c *pb.Command) bool { return c.GetCommitWrites().GetInfo() != nil }) {
			tx.settings.lastCommit = tx.head()
		}
		return err
	}
	_, err := tx.Definer.Define(ctx, tx.defineRequest(cmds...))
	if errors.Is(err, api.ErrUnavailable) {
		return sqlerr.New(sqlerr.TransactionUnknown, "the transaction may have been committed: %w", err)
	}
	return ddlError(err, sqlerr.SerializationFailure)
}

// defersCommit tells whether what the session does is published later.
func (tx *Txn) defersCommit() bool { return tx.open || tx.inAtomic }

func randomText() string {
	b := make([]byte, 8)
	rand.Read(b) // never fails (crypto/rand)
	return hex.EncodeToString(b)
}

// ddlError gives the refusal of a controller its SQLSTATE.
func ddlError(err error, whenTaken string) error {
	var e *api.Error
	if err == nil || !errors.As(err, &e) {
		return err
	}
	codes := map[int]string{
		http.StatusBadRequest: sqlerr.InvalidParameter, http.StatusNotFound: sqlerr.UndefinedTable, http.StatusConflict: whenTaken,
		http.StatusUnprocessableEntity: sqlerr.FeatureNotSupported, http.StatusServiceUnavailable: sqlerr.CannotConnectNow,
		api.StillReferred: dependentObjects, api.NoKeyThere: invalidForeignKey, api.Forgotten: sqlerr.PastForgotten,
	}
	code := codes[e.Code]
	if code == "" {
		code = sqlerr.SystemError
	}
	out := sqlerr.New(code, "%s", e.Message)
	switch code {
	case sqlerr.CannotConnectNow:
		return out.WithHint("Check whether the change was applied before you retry.")
	case sqlerr.SerializationFailure:
		return out.WithHint("Another session made a conflicting change. Retry the statement or the whole transaction.")
	}
	return out
}

// Name is where a new relation, function or other object is to be.
type Name struct {
	raw    string // name with the schema, as the state has it
	base   string
	schema string
}

func (p Name) String() string { return p.base }

// resolveNewName resolves the name of what is to be made.
func resolveNewName(env *Env, schemaName, name string, loc int) (Name, error) {
	if schemaName == "" {
		schemaName = schema.PublicSchema
		for _, p := range env.settings.searchPath() {
			if _, ok := env.catalog().LookupRegnamespace(quoteIdent(p)); ok && p != "pg_catalog" {
				schemaName = p
				break
			}
		}
	}
	switch _, known := env.catalog().LookupRegnamespace(quoteIdent(schemaName)); {
	case schemaName == "pg_temp":
		return Name{}, sqlerr.Unsupported("creating this kind of object in schema pg_temp").At(loc)
	case !known:
		return Name{}, sqlerr.New(sqlerr.InvalidSchemaName, "schema %q does not exist", schemaName).At(loc)
	case isSystemSchema(schemaName):
		return Name{}, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to create %q", schemaName+"."+name).At(loc).
			WithDetail("System catalog modifications are currently disallowed.")
	}
	p := Name{raw: schema.JoinSchema(schemaName, name), base: name, schema: schemaName}
	if err := schema.CheckTableName(p.raw); err != nil || strings.Contains(name, ".") {
		return p, sqlerr.New(invalidTableName, "invalid name %q: %v", name, err).At(loc)
	}
	return p, nil
}

func quoteIdent(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func isSystemSchema(name string) bool {
	return name == "pg_catalog" || name == "information_schema" || name == "system" || strings.HasPrefix(name, "pg_")
}

// DropTable returns the commands that drop a table with its schema.
func DropTable(name string) []*pb.Command {
	return []*pb.Command{
		{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: name}}},
		{Body: &pb.Command_DeleteSchema{DeleteSchema: &pb.DeleteSchema{Name: name}}},
	}
}
