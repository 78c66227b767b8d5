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

// known returns the relation that a statement is about, nil for none.
func (s *Session) known(ctx context.Context, r *pg.RangeVar) (*catalog.Known, error) {
	k, err := s.catalog().Find(ctx, s.searchPath(), r.Schemaname, r.Relname)
	if err != nil {
		return nil, err
	}
	if k != nil && k.System {
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: %q is a system catalog", r.Relname).At(int(r.Location))
	}
	return k, nil
}

// mustKnow is known for a relation that has to be there.
func (s *Session) mustKnow(ctx context.Context, r *pg.RangeVar) (*catalog.Known, error) {
	k, err := s.known(ctx, r)
	if k == nil && err == nil {
		e := sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", r.Relname).At(int(r.Location))
		if near, ok := sqlerr.Nearest(r.Relname, s.catalog().RelationNames()); ok {
			e = e.WithHint("Did you mean %q?", near)
		}
		err = e
	}
	return k, err
}

// knownOr is mustKnow for ALTER … IF EXISTS, which leaves out what is not there: nil.
func (s *Session) knownOr(ctx context.Context, r *Result, rel *pg.RangeVar, missingOK bool) (*catalog.Known, error) {
	if !missingOK {
		return s.mustKnow(ctx, rel)
	}
	k, err := s.known(ctx, rel)
	if k == nil && err == nil {
		r.skipping("relation", rel.Relname, false)
	}
	return k, err
}

func (r *Result) skipping(what, name string, exists bool) {
	if exists {
		r.notice("NOTICE", sqlerr.DuplicateTable, what+` "`+name+`" already exists, skipping`)
		return
	}
	r.notice("NOTICE", sqlerr.SuccessfulCompletion, what+` "`+name+`" does not exist, skipping`)
}

// freePlace resolves the name of a new relation. taken tells that IF NOT EXISTS has nothing to
// do.
func (s *Session) freePlace(ctx context.Context, r *Result, v *pg.RangeVar, ifNot bool) (at place, taken bool, err error) {
	if at, err = s.newPlace(v.Schemaname, v.Relname, int(v.Location)); err != nil {
		return at, false, err
	}
	k, err := s.catalog().Find(ctx, nil, at.space, at.name)
	switch {
	case err != nil || k == nil:
		return at, false, err
	case ifNot:
		r.skipping("relation", at.name, true)
		return at, true, nil
	}
	return at, false, sqlerr.New(sqlerr.DuplicateTable, "relation %q already exists", at.name).At(int(v.Location))
}

func isTemporary(v *pg.RangeVar) bool {
	return v.Relpersistence == "t" || v.Schemaname == "pg_temp"
}

// createTable carries out CREATE TABLE.
func (s *Session) createTable(ctx context.Context, r *Result, p *Prepared) (string, error) {
	const tag = "CREATE TABLE"
	c := p.stmt.Node.GetCreateStmt()
	like := func(v *pg.RangeVar) (*schema.Table, error) {
		k, err := s.mustKnow(ctx, v)
		if err != nil {
			return nil, err
		}
		return s.catalog().Columns(k), nil
	}
	if isTemporary(c.Relation) {
		return tag, s.createTemporary(ctx, r, c, like)
	}
	if c.Relation.Relpersistence == "u" {
		r.notice("NOTICE", sqlerr.SuccessfulCompletion, "UNLOGGED has no effect: the table is as durable as any other")
	}
	at, taken, err := s.freePlace(ctx, r, c.Relation, c.IfNotExists)
	if err != nil || taken {
		return tag, err
	}
	t := ddl.New(at.raw)
	t.LooseKeys = !s.settings.bool("enforce_constraints")
	if err := t.Create(c, like); err != nil {
		return tag, err
	}
	if err := t.Version(p.stmt.Versioning()); err != nil {
		return tag, err
	}
	if err := s.settleReferences(ctx, t, at.raw); err != nil {
		return tag, err
	}
	return tag, s.makeNumbered(ctx, r, t, at)
}

func (r *Result) tell(t *ddl.Table) {
	for _, n := range t.Notices {
		r.notice("NOTICE", sqlerr.SuccessfulCompletion, n)
	}
	t.Notices = nil
}

// makeTable makes a table. In a block it is there at once, since rows may be written to it,
// but under a name that nobody asks for: the end of the transaction gives it its own.
func (s *Session) makeTable(ctx context.Context, r *Result, t *ddl.Table, at place) error {
	if s.gathers() {
		return s.makePending(ctx, r, t, at, nil)
	}
	r.tell(t)
	tab, err := tableOf(t)
	if err != nil {
		return err
	}
	return s.define(ctx, r, sqlerr.DuplicateTable, createCommand(tab))
}

// makePending is makeTable in a transaction. keyed, if not nil, is a table that the rows are made of: the new one gets
// its key unless it names another, whether or not the session may give keys.
func (s *Session) makePending(ctx context.Context, r *Result, t *ddl.Table, at place, keyed *schema.Table) error {
	r.tell(t)
	hidden := at.raw + "~" + randomText()
	if err := t.Rename(hidden); err != nil {
		return err
	}
	tab, err := tableOf(t)
	if err != nil {
		return err
	}
	tab.Pending = &pb.PendingTable{Broker: s.eng.cfg.Definer.Broker(), TimeMicros: time.Now().UnixMicro()}
	create := createCommand(tab)
	if err := s.mayDefine(create); err != nil {
		return err
	}
	if err := t.InheritKey(keyed); err != nil {
		return err
	}
	if _, tab.ConfigJson, err = t.Documents(); err != nil {
		return err
	}
	res, err := s.eng.cfg.Definer.Define(ctx, &pb.DefineRequest{User: s.opt.User, Key: s.newID() + "-" + randomText(), Commands: []*pb.Command{create}})
	if err != nil {
		return definitionError(err, sqlerr.DuplicateTable)
	}
	made := madeTable(res, hidden)
	if made == nil {
		return sqlerr.New(sqlerr.InternalError, "the controller did not return the ID of the new table")
	}
	before := len(s.tx.writes.changes)
	err = s.renameTable(ctx, r, made.Id, made.Version, at.raw)
	if err != nil || len(s.tx.writes.changes) == before {
		s.eng.cfg.Definer.Abandon(hidden)
		return err
	}
	s.tx.writes.changes[before].Undo = func() { s.eng.cfg.Definer.Abandon(hidden) }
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

func createCommand(t *pb.Table) *pb.Command {
	return &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{Table: t}}}
}

// renameTable gives a table another raw name.
func (s *Session) renameTable(ctx context.Context, r *Result, id, version uint32, raw string) error {
	return s.define(ctx, r, sqlerr.DuplicateTable, renameCommand(id, version, raw))
}

func renameCommand(id, version uint32, raw string) *pb.Command {
	return &pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: &pb.ChangeTable{TableId: id, ExpectedVersion: version, Name: raw}}}
}

// edit returns the command that changes the definition of a table, nil when nothing changes.
// A document that stays as it is is not sent: a new schema would begin new segments.
func (s *Session) edit(r *Result, k *catalog.Known, change func(*ddl.Table) error) (*pb.Command, error) {
	t, err := ddl.Open(k.Table)
	if err != nil {
		return nil, err
	}
	t.LooseKeys = !s.settings.bool("enforce_constraints")
	schemaBefore, configBefore, err := t.Documents()
	if err == nil {
		err = change(t)
	}
	r.tell(t)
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
func (s *Session) editTable(ctx context.Context, r *Result, k *catalog.Known, change func(*ddl.Table) error) error {
	cmd, err := s.edit(r, k, change)
	if err != nil || cmd == nil {
		return err
	}
	return s.define(ctx, r, sqlerr.SerializationFailure, cmd)
}

// withReaders adds the drops of views that cannot be without the columns that go, or refuses.
func (s *Session) withReaders(ctx context.Context, r *Result, k *catalog.Known, a *pg.AlterTableStmt, cmd *pb.Command) ([]*pb.Command, error) {
	column, yes := "", false
	for _, n := range a.Cmds {
		if c := n.GetAlterTableCmd(); c.Subtype == pg.AlterTableType_AT_DropColumn {
			column, yes = c.Name, yes || c.Behavior == pg.DropBehavior_DROP_CASCADE
		}
	}
	policies, err := s.policiesOfLost(r, k, a, yes)
	// A policy of another table that reads the column lets nothing through afterwards, and says why.
	dependents := slices.DeleteFunc(s.catalog().Dependents(k.ID), func(o *pb.SQLObject) bool { return o.Kind == access.KindPolicy })
	if column == "" || len(dependents) == 0 || err != nil {
		return append(policies, cmd), err
	}
	res, err := s.eng.cfg.Definer.Define(ctx, &pb.DefineRequest{User: s.opt.User, Check: true, Before: s.tx.writes.definitions(), Commands: []*pb.Command{cmd}})
	if err != nil {
		return nil, definitionError(err, sqlerr.SerializationFailure)
	}
	_, effects := s.tx.writes.effects()
	then := s.eng.cfg.Definer.With(append(slices.Clone(effects), res.Changes...), nil)
	var broken []*pb.SQLObject
	for _, o := range dependents {
		if !s.works(ctx, then, o) {
			broken = append(broken, o)
		}
	}
	drops, err := s.cascade(r, "column "+column+" of table "+k.Raw, broken, yes)
	return append(append(policies, drops...), cmd), err
}

// cascade returns the commands that drop dependent objects, or refuses to.
func (s *Session) cascade(r *Result, what string, dependents []*pb.SQLObject, yes bool) ([]*pb.Command, error) {
	var cmds []*pb.Command
	var names string
	for _, o := range dependents {
		cmds = append(cmds, s.dropView(o)...)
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
func (s *Session) dropView(o *pb.SQLObject) []*pb.Command {
	cmds := []*pb.Command{dropObject(o)}
	if k := s.catalog().ByID(o.Id); k != nil && k.Store != nil {
		cmds = append(cmds, DropTable(k.Store.Name)...)
	}
	return cmds
}

func dropObject(o *pb.SQLObject) *pb.Command {
	return &pb.Command{Body: &pb.Command_DeleteObject{DeleteObject: &pb.DeleteObject{Id: o.Id}}}
}

// createIndex carries out CREATE INDEX.
func (s *Session) createIndex(ctx context.Context, r *Result, p *Prepared) (string, error) {
	const tag = "CREATE INDEX"
	x := p.stmt.Node.GetIndexStmt()
	k, err := s.mustKnow(ctx, x.Relation)
	switch {
	case err != nil:
		return tag, err
	case k.Temporary:
		return tag, s.createTemporaryIndex(r, k, x)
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
		name = s.indexName(k, x)
	}
	space, _ := schema.SplitSchema(k.Raw)
	at, err := s.newPlace(space, name, -1)
	if err != nil {
		return tag, err
	}
	if s.catalog().ObjectNamed(catalog.KindIndex, at.raw) != nil {
		if x.IfNotExists {
			r.skipping("relation", name, true)
			return tag, nil
		}
		return tag, sqlerr.New(sqlerr.DuplicateTable, "relation %q already exists", name)
	}
	var index *ddl.Index
	var t *ddl.Table
	cmd, err := s.edit(r, k, func(next *ddl.Table) error {
		t = next
		if index, err = t.CreateIndex(x, name); err != nil {
			return err
		}
		if x.Unique {
			return s.bindUniqueIndexes(ctx, t, k.Table)
		}
		return s.readIndexParts(ctx, k, index)
	})
	if err != nil {
		return tag, err
	}
	carryOut := func() error {
		if cmd != nil {
			if err := s.define(ctx, r, sqlerr.SerializationFailure, cmd); err != nil {
				return err
			}
		}
		return s.putObject(ctx, r, catalog.KindIndex, at, index, []uint32{k.ID}, duplicateObject)
	}
	if !x.Unique {
		return tag, carryOut()
	}
	if err := s.checkSeesAllRows(ctx, k, "CREATE UNIQUE INDEX"); err != nil {
		return tag, err
	}
	return tag, s.addKeys(ctx, r, k.Table, s.requireUnchanged(k.Table), t, carryOut)
}

// readIndexParts refuses an index of what is no expression over a row.
func (s *Session) readIndexParts(ctx context.Context, k *catalog.Known, x *ddl.Index) error {
	for _, part := range x.Parts {
		e, err := s.readRowExpr(ctx, k.Table, part, "an index")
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
	where, err := s.readRowExpr(ctx, k.Table, x.Where, "an index")
	if err == nil && where.expr.Type() != schema.Bool {
		err = sqlerr.New(sqlerr.DatatypeMismatch, "argument of WHERE must be type boolean, not type %s", where.expr.Type())
	}
	return err
}

// indexName makes up a name as PostgreSQL does.
func (s *Session) indexName(k *catalog.Known, x *pg.IndexStmt) string {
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
		if s.catalog().ObjectNamed(catalog.KindIndex, schema.JoinSchema(space, name)) == nil {
			return name
		}
		name = base + string(rune('0'+i%10))
	}
}

// dropIndex takes an index out of its table's config.
func (s *Session) dropIndex(ctx context.Context, r *Result, o *pb.SQLObject) error {
	var own ddl.Index
	if err := json.Unmarshal(o.Definition, &own); err != nil {
		return err
	}
	var others []*ddl.Index
	for other, x := range s.indexesOf(o.Uses[0]) {
		if other.Id != o.Id {
			others = append(others, x)
		}
	}
	k := s.catalog().ByID(o.Uses[0])
	if k == nil {
		return sqlerr.New(sqlerr.UndefinedTable, "the table of index %q does not exist", o.Name)
	}
	if err := s.keepsKey(k, nameIn(o.Name)); err != nil {
		return err
	}
	if err := s.editTable(ctx, r, k, func(t *ddl.Table) error { t.DropIndex(&own, nameIn(o.Name), others); return nil }); err != nil {
		return err
	}
	return s.define(ctx, r, dependentObjects, dropObject(o))
}
