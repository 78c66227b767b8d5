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
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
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
	cmds := []*pb.Command{{ExpectedOwners: map[uint32]string{d.Id: d.Owner}, Body: &pb.Command_UndropTable{UndropTable: &pb.UndropTable{TableId: d.Id}}}}
	if err := env.Authz.CheckUndrop(cmds[0], d.Name); err != nil {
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
	change, notices, err := dropStaleReferences(ctx, env, ex, d)
	if err != nil {
		return tag, err
	}
	if change != nil {
		cmds = append(cmds, change)
	}
	notify := func(text string) { ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, text) }
	if err := env.Txn.ApplyDDL(ctx, sqlerr.DuplicateTable, cmds, nil, notify); err != nil {
		return tag, err
	}
	for _, text := range notices {
		notify(text)
	}
	return tag, nil
}

// dropStaleReferences returns the command that removes from a dropped table what names other objects and cannot be
// trusted any more, or nil, and a notice for each part.
func dropStaleReferences(ctx context.Context, env *stmt.Env, ex *stmt.Execution, d *pb.DroppedTableInfo) (cmd *pb.Command, notices []string, err error) {
	def, err := clusterstate.DecodeTable(d.Table)
	if err != nil {
		return nil, nil, err
	}
	def = def.Visible()
	def.Version++ // undropping creates a version
	isStale := func(what string, expressions ...string) bool {
		for _, text := range expressions {
			reason, failure := explainRebinding(ctx, env, d, def, text)
			if err = cmp.Or(err, failure); reason != "" {
				notices = append(notices, fmt.Sprintf("%s (%s) is not restored, because %s", what, text, reason))
				return true
			}
		}
		return false
	}
	s := def.Schema.Clone()
	for i := range s.Fields {
		if f := &s.Fields[i]; isStale("the expression of column "+f.Name, f.Computed) {
			f.Identity, f.Computed = "", ""
		}
	}
	s.Checks = slices.DeleteFunc(s.Checks, func(k schema.Check) bool { return isStale("constraint "+k.Name, k.Expression) })
	s.UniqueIndexes = slices.DeleteFunc(s.UniqueIndexes, func(x schema.UniqueIndex) bool { return isStale("index "+x.Name, x.Expressions()...) })
	s.ForeignKeys = slices.DeleteFunc(s.ForeignKeys, func(f schema.ForeignKey) bool {
		if f.Table != "" { // nothing has enforced the key since the table was dropped
			notices = append(notices, fmt.Sprintf("foreign key %s (%s) REFERENCES %s (%s) is not restored, because the referenced rows may have changed",
				f.Name, strings.Join(f.Columns, ", "), f.Table, strings.Join(f.Keys, ", ")))
		}
		return f.Table != ""
	})
	if err != nil || len(notices) == 0 {
		return nil, nil, err
	}
	cmd, err = object.EditCommand(env, ex, &catalog.ResolvedRelation{ID: def.ID, Table: def}, func(t *ddl.Table) error {
		t.Schema = s
		return nil
	})
	return cmd, notices, err
}

// explainRebinding returns why text, a stored expression of the dropped table d with the definition t, may no longer use the
// functions and sequences that it did, or "". Expressions have only names, and preserveCalls does not see dropped tables.
func explainRebinding(ctx context.Context, env *stmt.Env, d *pb.DroppedTableInfo, t *schema.Table, text string) (string, error) {
	sequences, names := storedexpr.ReferencedObjects(text)
	c := env.Catalog()
	for _, name := range sequences {
		oid, _ := c.LookupRegclass(nil, name)
		// The transaction that dropped the table may also have renamed a sequence, so check the time just before it.
		if seq := c.Sequence(oid); seq != nil && !clusterstate.HadName(seq.Object, d.DroppedMicros-1) {
			return "sequence " + seq.Object.Name + " got its name after the table was dropped", nil
		}
	}
	names = slices.DeleteFunc(names, func(parts []string) bool { return isBuiltin(parts[len(parts)-1]) })
	if len(names) == 0 {
		return "", nil
	}
	q, err := constraint.AnalyzeExpression(ctx, env, t, text)
	if err != nil {
		// Class 42 includes a missing function, which anyone could create later, and a namesake with other types.
		if strings.HasPrefix(sqlerr.Code(err), "42") {
			return "a function that it calls has been dropped or replaced: " + err.Error(), nil
		}
		return "", err
	}
	tableSpace, _ := schema.SplitSchema(t.Name)
	for _, oid := range q.Calls {
		f := c.Object(catalog.ObjectID(oid))
		if f == nil || f.CreatedMicros >= d.DroppedMicros {
			return "function " + f.GetName() + " was created after the table was dropped", nil
		}
		// Once a function is dropped, an unqualified call finds a namesake in any schema, however old that is.
		raw, _, _ := strings.Cut(f.Name, "(")
		space, name := schema.SplitSchema(raw)
		unqualified := slices.ContainsFunc(names, func(parts []string) bool { return len(parts) == 1 && strings.EqualFold(parts[0], name) })
		if owner := c.Access().Owner(f.Id); unqualified && space != tableSpace && owner != "" && owner != d.Owner {
			return "it would call function " + f.Name + " of user " + owner + " without naming its schema", nil
		}
	}
	return "", nil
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
	cmd := &pb.Command{ExpectedOwners: map[uint32]string{}, Body: &pb.Command_PurgeDroppedTables{PurgeDroppedTables: purge}}
	for _, d := range list {
		purge.TableIds, cmd.ExpectedOwners[d.Id] = append(purge.TableIds, d.Id), d.Owner
	}
	return tag, object.Apply(ctx, env, ex, sqlerr.SerializationFailure, cmd)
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
