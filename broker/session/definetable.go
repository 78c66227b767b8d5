package session

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// findRelation returns the relation that a statement is about, nil for none.
func findRelation(ctx context.Context, env *Env, r *pg.RangeVar) (*catalog.Known, error) {
	k, err := env.catalog().Find(ctx, env.settings.searchPath(), r.Schemaname, r.Relname)
	if err != nil {
		return nil, err
	}
	if k != nil && k.System {
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: %q is a system catalog", r.Relname).At(int(r.Location))
	}
	return k, nil
}

// requireRelation is known for a relation that has to be there.
func requireRelation(ctx context.Context, env *Env, r *pg.RangeVar) (*catalog.Known, error) {
	k, err := findRelation(ctx, env, r)
	if k == nil && err == nil {
		e := sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", r.Relname).At(int(r.Location))
		if near, ok := sqlerr.Nearest(r.Relname, env.catalog().RelationNames()); ok {
			e = e.WithHint("Did you mean %q?", near)
		}
		err = e
	}
	return k, err
}

// findOrSkip is requireRelation for ALTER … IF EXISTS, which leaves out what is not there: nil.
func findOrSkip(ctx context.Context, env *Env, r *Execution, rel *pg.RangeVar, missingOK bool) (*catalog.Known, error) {
	if !missingOK {
		return requireRelation(ctx, env, rel)
	}
	k, err := findRelation(ctx, env, rel)
	if k == nil && err == nil {
		r.noticeSkipped("relation", rel.Relname, false)
	}
	return k, err
}

func (r *Execution) noticeSkipped(what, name string, exists bool) {
	if exists {
		r.notice("NOTICE", sqlerr.DuplicateTable, what+` "`+name+`" already exists, skipping`)
		return
	}
	r.notice("NOTICE", sqlerr.SuccessfulCompletion, what+` "`+name+`" does not exist, skipping`)
}

// resolveUnusedName resolves the name of a new relation. taken tells that IF NOT EXISTS has nothing to
// do.
func resolveUnusedName(ctx context.Context, env *Env, r *Execution, v *pg.RangeVar, ifNot bool) (at Name, taken bool, err error) {
	if at, err = resolveNewName(env, v.Schemaname, v.Relname, int(v.Location)); err != nil {
		return at, false, err
	}
	k, err := env.catalog().Find(ctx, nil, at.schema, at.base)
	switch {
	case err != nil || k == nil:
		return at, false, err
	case ifNot:
		r.noticeSkipped("relation", at.base, true)
		return at, true, nil
	}
	return at, false, sqlerr.New(sqlerr.DuplicateTable, "relation %q already exists", at.base).At(int(v.Location))
}

func isTemporary(v *pg.RangeVar) bool {
	return v.Relpersistence == "t" || v.Schemaname == "pg_temp"
}

// createTable carries out CREATE TABLE.
func createTable(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	const tag = "CREATE TABLE"
	c := p.Parsed.Node.GetCreateStmt()
	like := func(v *pg.RangeVar) (*schema.Table, error) {
		k, err := requireRelation(ctx, env, v)
		if err != nil {
			return nil, err
		}
		return env.catalog().Columns(k), nil
	}
	if isTemporary(c.Relation) {
		return tag, createTemporary(ctx, env, r, c, like)
	}
	if c.Relation.Relpersistence == "u" {
		r.notice("NOTICE", sqlerr.SuccessfulCompletion, "UNLOGGED has no effect: the table is as durable as any other")
	}
	at, taken, err := resolveUnusedName(ctx, env, r, c.Relation, c.IfNotExists)
	if err != nil || taken {
		return tag, err
	}
	t := ddl.New(at.raw)
	t.LooseKeys = !env.settings.bool("enforce_constraints")
	if err := t.Create(c, like); err != nil {
		return tag, err
	}
	if err := t.Version(p.Parsed.Versioning()); err != nil {
		return tag, err
	}
	if err := resolveForeignKeys(ctx, env, t, at.raw); err != nil {
		return tag, err
	}
	return tag, createWithSequences(ctx, env, r, t, at)
}

func reportNotices(r *Execution, t *ddl.Table) {
	for _, n := range t.Notices {
		r.notice("NOTICE", sqlerr.SuccessfulCompletion, n)
	}
	t.Notices = nil
}

// addTable makes a table. In a block it is there at once, since rows may be written to it,
// but under a name that nobody asks for: the end of the transaction gives it its own.
func addTable(ctx context.Context, env *Env, r *Execution, t *ddl.Table, at Name) error {
	if env.txn.defersCommit() {
		return addPendingTable(ctx, env, r, t, at, nil)
	}
	reportNotices(r, t)
	tab, err := tableOf(t)
	if err != nil {
		return err
	}
	return applyCommands(ctx, env, r, sqlerr.DuplicateTable, createTableCommand(tab))
}

// addPendingTable is addTable in a transaction. keyed, if not nil, is a table that the rows are made of: the new one gets
// its key unless it names another, whether or not the session may give keys.
func addPendingTable(ctx context.Context, env *Env, r *Execution, t *ddl.Table, at Name, keyed *schema.Table) error {
	reportNotices(r, t)
	hidden := at.raw + "~" + randomText()
	if err := t.Rename(hidden); err != nil {
		return err
	}
	tab, err := tableOf(t)
	if err != nil {
		return err
	}
	tab.Pending = &pb.PendingTable{Broker: env.txn.Definer.Broker(), TimeMicros: time.Now().UnixMicro()}
	create := createTableCommand(tab)
	if err := env.authz.checkDDL(create); err != nil {
		return err
	}
	if err := t.InheritKey(keyed); err != nil {
		return err
	}
	if _, tab.ConfigJson, err = t.Documents(); err != nil {
		return err
	}
	res, err := env.txn.Definer.Define(ctx, env.txn.defineRequest(create))
	if err != nil {
		return ddlError(err, sqlerr.DuplicateTable)
	}
	made := madeTable(res, hidden)
	if made == nil {
		return sqlerr.New(sqlerr.InternalError, "the controller did not return the ID of the new table")
	}
	before := env.txn.savepoint()
	err = renameTable(ctx, env, r, made.Id, made.Version, at.raw)
	if err != nil || env.txn.savepoint() == before {
		env.txn.Definer.Abandon(hidden)
		return err
	}
	env.txn.onRollback(before, func() { env.txn.Definer.Abandon(hidden) })
	return nil
}

func madeTable(res *pb.DefineResponse, name string) *pb.Table {
	for _, c := range res.Changes {
		if t := c.GetTable(); t.GetName() == name && !c.Deleted {
			return t
		}
	}
	return nil
}

func tableOf(t *ddl.Table) (*pb.Table, error) {
	schemaJSON, configJSON, err := t.Documents()
	return &pb.Table{Name: t.Schema.Name, Type: string(t.Type), SchemaJson: schemaJSON, ConfigJson: configJSON}, err
}

func createTableCommand(t *pb.Table) *pb.Command {
	return &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{Table: t}}}
}

// renameTable gives a table another raw name.
func renameTable(ctx context.Context, env *Env, r *Execution, id, version uint32, raw string) error {
	return applyCommands(ctx, env, r, sqlerr.DuplicateTable, renameTableCommand(id, version, raw))
}

func renameTableCommand(id, version uint32, raw string) *pb.Command {
	return &pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: &pb.ChangeTable{TableId: id, ExpectedVersion: version, Name: raw}}}
}

// editCommand returns the command that changes the definition of a table, nil when nothing changes.
// A document that stays as it is is not sent: a new schema would begin new segments.
func editCommand(env *Env, r *Execution, k *catalog.Known, change func(*ddl.Table) error) (*pb.Command, error) {
	t, err := ddl.Open(k.Table)
	if err != nil {
		return nil, err
	}
	t.LooseKeys = !env.settings.bool("enforce_constraints")
	schemaBefore, configBefore, err := t.Documents()
	if err == nil {
		err = change(t)
	}
	reportNotices(r, t)
	if err != nil {
		return nil, err
	}
	c := &pb.ChangeTable{TableId: k.ID, ExpectedVersion: k.Table.Version, Renamed: t.Renamed, Change: "by SQL"}
	if c.SchemaJson, c.ConfigJson, err = t.Documents(); err != nil {
		return nil, err
	}
	if bytes.Equal(c.SchemaJson, schemaBefore) && len(t.Renamed) == 0 {
		c.SchemaJson = nil
	}
	if bytes.Equal(c.ConfigJson, configBefore) {
		c.ConfigJson = nil
	}
	if c.SchemaJson == nil && c.ConfigJson == nil {
		return nil, nil
	}
	return &pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: c}}, nil
}

// editTable changes the definition of a table.
func editTable(ctx context.Context, env *Env, r *Execution, k *catalog.Known, change func(*ddl.Table) error) error {
	cmd, err := editCommand(env, r, k, change)
	if err != nil || cmd == nil {
		return err
	}
	return applyCommands(ctx, env, r, sqlerr.SerializationFailure, cmd)
}

// withDependentDrops adds the drops of views that cannot be without the columns that go, or refuses.
func withDependentDrops(ctx context.Context, env *Env, r *Execution, k *catalog.Known, a *pg.AlterTableStmt, cmd *pb.Command) ([]*pb.Command, error) {
	column, yes := "", false
	for _, n := range a.Cmds {
		if c := n.GetAlterTableCmd(); c.Subtype == pg.AlterTableType_AT_DropColumn {
			column, yes = c.Name, yes || c.Behavior == pg.DropBehavior_DROP_CASCADE
		}
	}
	policies, err := dropColumnPolicies(env, r, k, a, yes)
	// A policy of another table that reads the column lets nothing through afterwards, and says why.
	dependents := slices.DeleteFunc(env.catalog().Dependents(k.ID), func(o *pb.SQLObject) bool { return o.Kind == access.KindPolicy })
	if column == "" || len(dependents) == 0 || err != nil {
		return append(policies, cmd), err
	}
	then, err := env.txn.previewDDL(ctx, cmd)
	if err != nil {
		return nil, err
	}
	var broken []*pb.SQLObject
	for _, o := range dependents {
		if !stillValid(ctx, env, then, o) {
			broken = append(broken, o)
		}
	}
	drops, err := dropDependents(env, r, "column "+column+" of table "+k.Raw, broken, yes)
	return append(append(policies, drops...), cmd), err
}

// dropDependents returns the commands that drop dependent objects, or refuses to.
func dropDependents(env *Env, r *Execution, what string, dependents []*pb.SQLObject, yes bool) ([]*pb.Command, error) {
	var cmds []*pb.Command
	var names string
	for _, o := range dependents {
		cmds = append(cmds, dropView(env, o)...)
		names += o.Kind + " " + o.Name + " depends on " + what + "\n"
		if yes {
			r.notice("NOTICE", sqlerr.SuccessfulCompletion, "drop cascades to "+o.Kind+" "+o.Name)
		}
	}
	if len(dependents) == 0 || yes {
		return cmds, nil
	}
	return nil, sqlerr.New(dependentObjects, "cannot drop %s because other objects depend on it", what).WithDetail("%s", names[:len(names)-1]).
		WithHint("Use DROP ... CASCADE to drop the dependent objects too.")
}

// dropView returns the commands that drop an object with the table that has its rows.
func dropView(env *Env, o *pb.SQLObject) []*pb.Command {
	cmds := []*pb.Command{dropObject(o)}
	if k := env.catalog().ByID(o.Id); k != nil && k.Store != nil {
		cmds = append(cmds, DropTable(k.Store.Name)...)
	}
	return cmds
}

func dropObject(o *pb.SQLObject) *pb.Command {
	return &pb.Command{Body: &pb.Command_DeleteObject{DeleteObject: &pb.DeleteObject{Id: o.Id}}}
}

// createIndex carries out CREATE INDEX.
func createIndex(ctx context.Context, env *Env, r *Execution, p *Prepared) (string, error) {
	const tag = "CREATE INDEX"
	x := p.Parsed.Node.GetIndexStmt()
	k, err := requireRelation(ctx, env, x.Relation)
	switch {
	case err != nil:
		return tag, err
	case k.Temporary:
		return tag, createTemporaryIndex(env, r, k, x)
	case k.Store != nil:
		k = &catalog.Known{ID: k.Store.ID, Raw: k.Raw, Table: k.Store}
	case k.Object != nil && k.Object.Kind == catalog.KindMaterialized:
		text := "the index has no effect because this view is stored pre-aggregated in the segments of its table"
		if x.Unique {
			text += ", and REFRESH … CONCURRENTLY does not require an index"
		}
		r.notice("NOTICE", sqlerr.SuccessfulCompletion, text)
		return tag, nil
	case k.Object != nil:
		return tag, sqlerr.New(sqlerr.WrongObjectType, "%q is not a table", x.Relation.Relname)
	}
	name := x.Idxname
	if name == "" {
		name = indexName(env, k, x)
	}
	space, _ := schema.SplitSchema(k.Raw)
	at, err := resolveNewName(env, space, name, -1)
	if err != nil {
		return tag, err
	}
	if env.catalog().ObjectNamed(catalog.KindIndex, at.raw) != nil {
		if x.IfNotExists {
			r.noticeSkipped("relation", name, true)
			return tag, nil
		}
		return tag, sqlerr.New(sqlerr.DuplicateTable, "relation %q already exists", name)
	}
	var index *ddl.Index
	var t *ddl.Table
	cmd, err := editCommand(env, r, k, func(next *ddl.Table) error {
		t = next
		if index, err = t.CreateIndex(x, name); err != nil {
			return err
		}
		if x.Unique {
			return bindUniqueIndexes(ctx, env, t, k.Table)
		}
		return checkIndexExpressions(ctx, env, k, index)
	})
	if err != nil {
		return tag, err
	}
	carryOut := func() error {
		if cmd != nil {
			if err := applyCommands(ctx, env, r, sqlerr.SerializationFailure, cmd); err != nil {
				return err
			}
		}
		return putObject(ctx, env, r, catalog.KindIndex, at, index, []uint32{k.ID}, sqlerr.DuplicateObject)
	}
	if !x.Unique {
		return tag, carryOut()
	}
	if err := checkSeesAllRows(ctx, env, k, "CREATE UNIQUE INDEX"); err != nil {
		return tag, err
	}
	return tag, addKeys(ctx, env, r, k.Table, env.txn.requireUnchanged(k.Table), t, carryOut)
}

// checkIndexExpressions refuses an index of what is no expression over a row.
func checkIndexExpressions(ctx context.Context, env *Env, k *catalog.Known, x *ddl.Index) error {
	for _, part := range x.Parts {
		e, err := compileRowExpr(ctx, env, k.Table, part, "an index")
		if err != nil {
			return err
		}
		if len(e.fields) == 0 {
			return sqlerr.New("42P17", "index expression %s does not reference any column", part)
		}
	}
	if x.Where == "" {
		return nil
	}
	where, err := compileRowExpr(ctx, env, k.Table, x.Where, "an index")
	if err == nil && where.expr.Type() != schema.Bool {
		err = sqlerr.New(sqlerr.DatatypeMismatch, "argument of WHERE must be type boolean, not type %s", where.expr.Type())
	}
	return err
}

// indexName makes up a name as PostgreSQL does.
func indexName(env *Env, k *catalog.Known, x *pg.IndexStmt) string {
	_, name := schema.SplitSchema(k.Raw)
	for _, n := range slices.Concat(x.IndexParams, x.IndexIncludingParams) {
		part := n.GetIndexElem().Name
		if f := n.GetIndexElem().Expr.GetFuncCall(); f != nil {
			part = f.Funcname[len(f.Funcname)-1].GetString_().GetSval()
		}
		name += "_" + cmp.Or(part, "expr")
	}
	base := name + "_idx"
	for name, i := base, 1; ; i++ {
		space, _ := schema.SplitSchema(k.Raw)
		if env.catalog().ObjectNamed(catalog.KindIndex, schema.JoinSchema(space, name)) == nil {
			return name
		}
		name = base + string(rune('0'+i%10))
	}
}

// dropIndex takes an index out of its table's config.
func dropIndex(ctx context.Context, env *Env, r *Execution, o *pb.SQLObject) error {
	var own ddl.Index
	if err := json.Unmarshal(o.Definition, &own); err != nil {
		return err
	}
	var others []*ddl.Index
	for other, x := range indexesOf(env, o.Uses[0]) {
		if other.Id != o.Id {
			others = append(others, x)
		}
	}
	k := env.catalog().ByID(o.Uses[0])
	if k == nil {
		return sqlerr.New(sqlerr.UndefinedTable, "the table of index %q does not exist", o.Name)
	}
	if err := checkIndexUnreferenced(env, k, baseName(o.Name)); err != nil {
		return err
	}
	if err := editTable(ctx, env, r, k, func(t *ddl.Table) error { t.DropIndex(&own, baseName(o.Name), others); return nil }); err != nil {
		return err
	}
	return applyCommands(ctx, env, r, dependentObjects, dropObject(o))
}
