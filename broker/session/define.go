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
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// SQLSTATEs of definitions.
const (
	dependentObjects  = "2BP01"
	duplicateSchema   = "42P06"
	duplicateObject   = "42710"
	duplicateFunction = "42723"
	invalidDefinition = "42P16"
	invalidFunction   = "42P13"
	invalidTableName  = "42602"
	invalidForeignKey = "42830"
)

// definition carries out a statement that changes definitions, and returns its tag.
type definition func(s *Session, ctx context.Context, r *Result, p *Prepared) (string, error)

// definitionOf returns what carries out a statement, nil for one that defines nothing.
func definitionOf(n *pg.Node) definition {
	switch v := n.Node.(type) {
	case *pg.Node_CreateStmt:
		return (*Session).createTable
	case *pg.Node_AlterTableStmt:
		return (*Session).alterTable
	case *pg.Node_RenameStmt:
		return (*Session).rename
	case *pg.Node_AlterObjectSchemaStmt:
		return (*Session).moveToSchema
	case *pg.Node_DropStmt:
		return (*Session).drop
	case *pg.Node_IndexStmt:
		return (*Session).createIndex
	case *pg.Node_ViewStmt:
		return (*Session).createView
	case *pg.Node_CreateSchemaStmt:
		return (*Session).createSchema
	case *pg.Node_CreateFunctionStmt:
		return (*Session).createFunction
	case *pg.Node_CreateSeqStmt:
		return (*Session).createSequence
	case *pg.Node_AlterSeqStmt:
		return (*Session).alterSequence
	case *pg.Node_AlterRoleSetStmt, *pg.Node_AlterDatabaseSetStmt:
		return (*Session).settingsOf
	case *pg.Node_CommentStmt:
		return (*Session).comment
	case *pg.Node_CreateTableAsStmt:
		return (*Session).createAs
	case *pg.Node_RefreshMatViewStmt:
		return (*Session).refresh
	case *pg.Node_SelectStmt:
		if v.SelectStmt.IntoClause != nil {
			return (*Session).selectInto
		}
	case *pg.Node_AlterOwnerStmt:
		return (*Session).alterOwner
	case *pg.Node_GrantStmt:
		return (*Session).grant
	case *pg.Node_GrantRoleStmt:
		return (*Session).grantRole
	case *pg.Node_AlterDefaultPrivilegesStmt:
		return (*Session).alterDefaults
	case *pg.Node_CreateRoleStmt:
		return (*Session).createRole
	case *pg.Node_AlterRoleStmt:
		return (*Session).alterRole
	case *pg.Node_DropRoleStmt:
		return (*Session).dropRole
	case *pg.Node_DropOwnedStmt:
		return (*Session).dropOwned
	case *pg.Node_ReassignOwnedStmt:
		return (*Session).reassignOwned
	case *pg.Node_CreatePolicyStmt:
		return (*Session).createPolicy
	case *pg.Node_AlterPolicyStmt:
		return (*Session).alterPolicy
	}
	return nil
}

// runDefinition carries out a statement that changes definitions.
func (s *Session) runDefinition(ctx context.Context, r *Result, p *Prepared) error {
	if s.eng.cfg.Definer == nil {
		return sqlerr.Unsupported("DDL on this server")
	}
	s.arm(ctx, r, p.Text(), false)
	if wait := s.catchUp(r); wait != nil { // what others have defined
		if err := wait(); err != nil {
			return err
		}
	}
	if err := s.mayAlter(r.ctx, p.stmt.Node); err != nil {
		return err
	}
	tag, err := p.define(s, r.ctx, r, p)
	r.tag = tag
	return err
}

// mayDefine refuses changes of the cluster's definitions, and some commands among them; temporary tables are anybody's.
func (s *Session) mayDefine(cmds ...*pb.Command) error {
	if s.settings.known().readOnly {
		return sqlerr.New(sqlerr.ReadOnlyTransaction, "cannot execute DDL in a read-only transaction")
	}
	return s.authorize(cmds)
}

// define carries out commands, or makes them part of the open transaction. whenTaken is the
// SQLSTATE of a conflict, such as a name that somebody else has taken meanwhile.
func (s *Session) define(ctx context.Context, r *Result, whenTaken string, cmds ...*pb.Command) error {
	if cmds = s.defineOwn(cmds); len(cmds) == 0 {
		return nil
	}
	if err := s.mayDefine(cmds...); err != nil {
		return err
	}
	req := &pb.DefineRequest{User: s.opt.User, Key: s.newID() + "-" + randomText(), Commands: cmds}
	if s.gathers() {
		if err := s.reserveIDs(ctx, cmds); err != nil {
			return err
		}
		req.Check, req.Before = true, s.tx.writes.definitions()
	}
	res, err := s.eng.cfg.Definer.Define(ctx, req)
	if err != nil {
		return definitionError(err, whenTaken)
	}
	for _, w := range res.Warnings {
		r.notice("NOTICE", sqlerr.SuccessfulCompletion, w)
	}
	if !s.gathers() {
		return nil
	}
	if err := s.stageLoose(ctx); err != nil {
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
	s.tx.writes.changes = append(s.tx.writes.changes, changes...)
	return nil
}

// reserveIDs gives objects that the transaction makes the ids that they will have: others of the
// same transaction name them by those, and tables are made meanwhile.
func (s *Session) reserveIDs(ctx context.Context, cmds []*pb.Command) error {
	for _, c := range cmds {
		if o := c.GetPutObject().GetObject(); o != nil && o.Id == 0 {
			reserved, err := s.eng.cfg.Definer.Draw(ctx, 0, 1)
			if err != nil {
				return definitionError(err, sqlerr.SerializationFailure)
			}
			o.Id = reserved.Id
		}
	}
	return nil
}

// publishAll brings a transaction to the controllers. One without rows is checked once more.
func (s *Session) publishAll(ctx context.Context, t *Transaction) error {
	cmds := t.commands()
	if len(cmds) == 0 {
		return nil
	}
	if err := s.inform(t, cmds); err != nil {
		return err
	}
	holder := s.locks.Load()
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
	if validation := s.readValidation(t); validation != nil {
		cmds = slices.Insert(cmds, 0, validation)
	}
	if len(cmds) > len(t.definitions()) {
		err := s.eng.cfg.Writer.Publish(ctx, cmds)
		if err == nil && slices.ContainsFunc(cmds, func(c *pb.Command) bool { return c.GetCommitWrites().GetInfo() != nil }) {
			s.settings.commit = s.head()
		}
		return err
	}
	_, err := s.eng.cfg.Definer.Define(ctx, &pb.DefineRequest{User: s.opt.User, Key: s.newID() + "-" + randomText(), Commands: cmds})
	if errors.Is(err, api.ErrUnavailable) {
		return sqlerr.New(sqlerr.TransactionUnknown, "the transaction may have been committed: %w", err)
	}
	return definitionError(err, sqlerr.SerializationFailure)
}

// gathers tells whether what the session does is published later.
func (s *Session) gathers() bool { return s.tx.open || s.tx.implicit }

func randomText() string {
	b := make([]byte, 8)
	rand.Read(b) // never fails (crypto/rand)
	return hex.EncodeToString(b)
}

// definitionError gives the refusal of a controller its SQLSTATE.
func definitionError(err error, whenTaken string) error {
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

// place is where a new relation, function or other object is to be.
type place struct {
	raw   string // name with the schema, as the state has it
	name  string
	space string
}

func (p place) String() string { return p.name }

// newPlace resolves the name of what is to be made.
func (s *Session) newPlace(schemaName, name string, loc int) (place, error) {
	if schemaName == "" {
		schemaName = schema.PublicSchema
		for _, p := range s.searchPath() {
			if _, ok := s.catalog().LookupRegnamespace(quoteIdent(p)); ok && p != "pg_catalog" {
				schemaName = p
				break
			}
		}
	}
	switch _, known := s.catalog().LookupRegnamespace(quoteIdent(schemaName)); {
	case schemaName == "pg_temp":
		return place{}, sqlerr.Unsupported("creating this kind of object in schema pg_temp").At(loc)
	case !known:
		return place{}, sqlerr.New(sqlerr.InvalidSchemaName, "schema %q does not exist", schemaName).At(loc)
	case isSystemSchema(schemaName):
		return place{}, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to create %q", schemaName+"."+name).At(loc).
			WithDetail("System catalog modifications are currently disallowed.")
	}
	p := place{raw: schema.JoinSchema(schemaName, name), name: name, space: schemaName}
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
