package define

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/access"
)

// undropTable executes UNDROP TABLE. Servers load the table only after the commit, so a transaction
// could not read it.
func undropTable(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	tag, v := p.Parsed.Command.Name, p.Parsed.Command.Table
	if env.Txn.DefersCommit() {
		return tag, sqlerr.New(sqlerr.ActiveTransaction, "UNDROP TABLE cannot run inside a transaction block")
	}
	list, err := findDropped(ctx, env, v)
	if err != nil {
		return tag, err
	}
	d := list[0]
	if err := env.Authz.CheckUndrop(d.Name); err != nil {
		return tag, err
	}
	space, name := schema.SplitSchema(d.Name)
	at := &pg.RangeVar{Schemaname: cmp.Or(space, schema.PublicSchema), Relname: name, Location: v.Location}
	if _, _, err := object.ResolveUnusedName(ctx, env, ex, at, false); err != nil {
		return tag, err
	}
	if err := object.LimitRate(ctx, env, proto.Size(d.Table)); err != nil { // every node receives the definition again
		return tag, err
	}
	cmds := []*pb.Command{{Body: &pb.Command_UndropTable{UndropTable: &pb.UndropTable{TableId: d.Id}}}}
	change, notices, err := dropForeignKeys(env, ex, d.Table)
	if err != nil {
		return tag, err
	}
	if change != nil {
		cmds = append(cmds, change)
	}
	notify := func(text string) { ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, text) }
	if err := env.Txn.ApplyDDL(ctx, sqlerr.DuplicateTable, cmds, notify); err != nil {
		return tag, err
	}
	for _, text := range notices {
		notify(text)
	}
	return tag, nil
}

// dropForeignKeys returns the command that removes the foreign keys from a dropped table to other
// tables, or nil, and a notice for each key. Nothing has enforced them since the table was dropped.
func dropForeignKeys(env *stmt.Env, ex *stmt.Execution, dropped *pb.Table) (cmd *pb.Command, notices []string, err error) {
	def, err := clusterstate.DecodeTable(dropped)
	if err != nil {
		return nil, nil, err
	}
	for _, f := range def.Schema.ForeignKeys {
		if f.Table != "" {
			notices = append(notices, fmt.Sprintf("foreign key %s (%s) REFERENCES %s (%s) is not restored, because the referenced rows may have changed",
				f.Name, strings.Join(f.Columns, ", "), f.Table, strings.Join(f.Keys, ", ")))
		}
	}
	if len(notices) == 0 {
		return nil, nil, nil
	}
	def = def.Visible()
	def.Version++ // undropping creates a version
	cmd, err = object.EditCommand(env, ex, &catalog.ResolvedRelation{ID: def.ID, Table: def}, func(t *ddl.Table) error {
		t.Schema.ForeignKeys = slices.DeleteFunc(t.Schema.ForeignKeys, func(f schema.ForeignKey) bool { return f.Table != "" })
		return nil
	})
	return cmd, notices, err
}

// purgeDroppedTable executes PURGE DROPPED TABLE.
func purgeDroppedTable(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	tag := p.Parsed.Command.Name
	// The transaction's own DROP TABLE would not be affected.
	if env.Txn.DefersCommit() {
		return tag, sqlerr.New(sqlerr.ActiveTransaction, "PURGE DROPPED TABLE cannot run inside a transaction block")
	}
	list, err := findDropped(ctx, env, p.Parsed.Command.Table)
	if err != nil {
		return tag, err
	}
	purge := &pb.PurgeDroppedTables{}
	for _, d := range list {
		purge.TableIds = append(purge.TableIds, d.Id)
	}
	return tag, object.Apply(ctx, env, ex, sqlerr.SerializationFailure, &pb.Command{Body: &pb.Command_PurgeDroppedTables{PurgeDroppedTables: purge}})
}

// findDropped returns the dropped tables of a name that the session owns, most recently dropped first.
// An unqualified name means the first schema on the search path that has a dropped table of that name.
func findDropped(ctx context.Context, env *stmt.Env, v *pg.RangeVar) ([]*pb.DroppedTableInfo, error) {
	var names []string
	for _, space := range searchedSchemas(env, v.Schemaname) {
		names = append(names, schema.JoinSchema(space, v.Relname))
	}
	all, err := env.Catalog().DroppedTables(ctx, names)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		list := slices.DeleteFunc(slices.Clone(all), func(d *pb.DroppedTableInfo) bool { return !strings.EqualFold(d.Name, name) })
		if len(list) == 0 {
			continue
		}
		if list = slices.DeleteFunc(list, func(d *pb.DroppedTableInfo) bool { return !env.Authz.Privileges().Has(d.Owner) }); len(list) == 0 {
			return nil, authz.NotOwner(access.Object{Kind: access.Table, Name: v.Relname})
		}
		return list, nil
	}
	return nil, sqlerr.New(sqlerr.UndefinedTable, "there is no dropped table %q", v.Relname).At(int(v.Location)).
		WithHint("system.dropped_tables lists the tables that can be undropped.")
}
