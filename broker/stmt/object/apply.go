package object

import (
	"bytes"
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Apply authorizes and executes DDL commands, or adds them to the open transaction. whenTaken is
// the SQLSTATE to report for a conflict, such as a name that another session has just taken.
func Apply(ctx context.Context, env *stmt.Env, ex *stmt.Execution, whenTaken string, cmds ...*pb.Command) error {
	cmds, err := env.Txn.ApplyTempViewDDL(cmds)
	if err != nil || len(cmds) == 0 {
		return err
	}
	if err := Admit(ctx, env, cmds...); err != nil {
		return err
	}
	return env.Txn.ApplyDDL(ctx, whenTaken, cmds, env.Authz.WatchActions(), func(w string) { ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, w) })
}

// Admit authorizes DDL commands, and waits until the user may add them to the controllers' log.
func Admit(ctx context.Context, env *stmt.Env, cmds ...*pb.Command) error {
	if err := env.Authz.CheckDDL(cmds...); err != nil {
		return err
	}
	bytes := proto.Size(&pb.Batch{Commands: cmds})
	for _, cmd := range cmds {
		// However small a change is, every node decodes the table's whole config again.
		if c := cmd.GetChangeTable(); c != nil && c.ConfigJson == nil {
			bytes += configBytes(env.Catalog().ByTableID(c.TableId))
		}
	}
	return LimitRate(ctx, env, bytes)
}

// LimitRate waits until the user may make a change of the catalog that has the given size. Administrators never wait.
func LimitRate(ctx context.Context, env *stmt.Env, bytes int) error {
	if env.Authz.Privileges().Superuser() {
		return nil
	}
	return env.Changes.Wait(ctx, env.Authz.User, resource.CatalogChangeBytes+bytes)
}

func configBytes(rel *catalog.ResolvedRelation) int {
	if rel == nil || rel.Table == nil {
		return 0
	}
	return len(rel.Table.Config.Raw)
}

// Create creates an object. uses lists the IDs of the objects that it depends on.
func Create(ctx context.Context, env *stmt.Env, ex *stmt.Execution, kind string, at Name, definition any, uses []uint32, whenTaken string) error {
	return Put(ctx, env, ex, &pb.SQLObject{Kind: kind, Name: at.Raw, Uses: uses, Owner: env.Authz.User}, definition, whenTaken)
}

// Put creates an object, or replaces the one with o's ID and version.
func Put(ctx context.Context, env *stmt.Env, ex *stmt.Execution, o *pb.SQLObject, definition any, whenTaken string) error {
	cmd, err := ddl.PutObjectCommand(o, definition)
	if err != nil {
		return err
	}
	return Apply(ctx, env, ex, whenTaken, cmd)
}

// ReportNotices passes the notices collected while building a table definition on to the statement,
// which sends them to the client.
func ReportNotices(ex *stmt.Execution, t *ddl.Table) {
	for _, n := range t.Notices {
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, n)
	}
	t.Notices = nil
}

// OpenTable returns a copy of a table's definition for the session to change.
func OpenTable(env *stmt.Env, ex *stmt.Execution, table *schema.Table) (*ddl.Table, error) {
	if err := ex.CoverConfig(table); err != nil {
		return nil, err
	}
	t, err := ddl.Open(table)
	if err == nil {
		t.UnenforcedKeys = !env.Settings.Bool("enforce_constraints")
	}
	return t, err
}

// TableByID returns a table that the statement has already resolved or created under the name raw. It fails with 40001 if
// another session has since dropped the table or taken its name.
func TableByID(env *stmt.Env, id uint32, raw string) (*catalog.ResolvedRelation, error) {
	rel := env.Catalog().ByTableID(id)
	if rel == nil || rel.Table == nil || rel.Table.ID != id && (rel.Offline == nil || rel.Offline.ID != id) {
		return nil, sqlerr.New(sqlerr.SerializationFailure, "could not serialize access: table %q was concurrently dropped or created", raw)
	}
	return rel, nil
}

// EditCommand returns the command that applies change to a table, or nil if nothing changes.
func EditCommand(env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, change func(*ddl.Table) error) (*pb.Command, error) {
	t, err := OpenTable(env, ex, rel.Table)
	if err != nil {
		return nil, err
	}
	err = change(t)
	ReportNotices(ex, t)
	if err != nil {
		return nil, err
	}
	return ChangeCommand(rel.Table, t)
}

// ChangeCommand returns the command that gives a table the definition t, or nil if nothing changes.
// An unchanged schema is left out of the command, because a new schema version forces servers to
// start new segments. For a hybrid table, the command changes the shared schema and the config of
// the REALTIME part.
func ChangeCommand(table *schema.Table, t *ddl.Table) (*pb.Command, error) {
	before, err := ddl.Open(table)
	if err != nil {
		return nil, err
	}
	schemaBefore, configBefore := before.Stored()
	c := &pb.ChangeTable{TableId: table.ID, ExpectedVersion: table.Version, Change: "altered"}
	c.Schema, c.ConfigJson = t.Stored()
	if clusterstate.SameSchema(c.Schema, schemaBefore) {
		c.Schema = nil
	}
	if bytes.Equal(c.ConfigJson, configBefore) {
		c.ConfigJson = nil
	}
	if c.Schema == nil && c.ConfigJson == nil {
		return nil, nil
	}
	return &pb.Command{ExpectedTables: t.ReferencedIDs, Body: &pb.Command_ChangeTable{ChangeTable: c}}, nil
}

// EditTable changes the definition of a table.
func EditTable(ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, change func(*ddl.Table) error) error {
	cmd, err := EditCommand(env, ex, rel, change)
	if err != nil || cmd == nil {
		return err
	}
	return Apply(ctx, env, ex, sqlerr.SerializationFailure, cmd)
}
