package session

import (
	"cmp"
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// tempSchema is the schema of temporary tables.
const tempSchema = "pg_temp"

// firstTempOID is where the object ids of temporary tables begin, above those of tables.
const firstTempOID = 3 << 30

// TempSpace are the temporary tables of a session. Their rows are in the broker, and go with
// the session.
type TempSpace struct {
	tables      []*TempTable
	views       []*pb.SQLObject // never changed but replaced, as is the list
	version     int             // rises with each change but of rows
	made        uint32
	memoryBytes int64 // bytes in memory, of all tables
	file        *resource.SpillFile
}

// TempTable is a temporary table. Its definition and its list of blocks are never changed but
// replaced, so that a transaction can put the old ones back.
type TempTable struct {
	table    *schema.Table
	oid      uint32
	blocks   []tempBlock
	onCommit pg.OnCommitAction
	indexes  []string // names of the indexes, which have no effect; replaced, never modified
}

// tempBlock are rows in memory, or in the file of the session.
type tempBlock struct {
	rows     *column.Batch // nil for those in the file
	n        int
	at, size int64
}

// tempMemoryBytes is what the temporary tables of a session keep in memory, in bytes, while there
// is a folder for the rest.
const tempMemoryBytes = 16 << 20

func (t *TempSpace) find(name string) *TempTable {
	for _, x := range t.tables {
		if x.table.Name == name {
			return x
		}
	}
	return nil
}

// of returns the temporary table that a definition is of, nil for one of the cluster.
func (t *TempSpace) of(def *schema.Table) *TempTable {
	for _, x := range t.tables {
		if x.table == def {
			return x
		}
	}
	return nil
}

// setTempRows gives a temporary table other rows.
func (tx *Txn) setTempRows(def *schema.Table, blocks []tempBlock) {
	tx.saveTemps()
	x := tx.temps.of(def)
	x.blocks = blocks
	if !tx.open && x.onCommit == pg.OnCommitAction_ONCOMMIT_DELETE_ROWS {
		x.blocks = nil // the statement was a transaction of its own
	}
	tx.temps.recountMemory()
}

// createTemporaryIndex accepts an index that would only affect performance, and remembers its name
// for DROP INDEX.
func createTemporaryIndex(env *Env, r *Execution, k *catalog.Known, x *pg.IndexStmt) error {
	if x.Unique {
		return sqlerr.Unsupported("a unique index on a temporary table").WithHint("Declare a UNIQUE constraint in CREATE TEMPORARY TABLE.")
	}
	r.notice("NOTICE", sqlerr.SuccessfulCompletion, "indexes on temporary tables have no effect")
	if t := env.txn.temps.find(x.Relation.Relname); t != nil {
		env.txn.saveTemps()
		t.indexes = append(slices.Clip(t.indexes), cmp.Or(x.Idxname, indexName(env, k, x)))
	}
	return nil
}

// dropTemporaryIndex drops the index of a temporary table, and reports whether it existed.
func (tx *Txn) dropTemporaryIndex(name *pg.RangeVar) bool {
	if name.Schemaname != "" && name.Schemaname != tempSchema {
		return false
	}
	for _, t := range tx.temps.tables {
		if i := slices.Index(t.indexes, name.Relname); i >= 0 {
			tx.saveTemps()
			t.indexes = slices.Delete(slices.Clone(t.indexes), i, i+1)
			return true
		}
	}
	return false
}

// relations returns the tables as the catalog takes them.
func (t *TempSpace) relations() []*plan.Virtual {
	out := make([]*plan.Virtual, len(t.tables))
	for i, x := range t.tables {
		v := &plan.Virtual{Schema: tempSchema, Name: x.table.Name, OID: x.oid, Numbered: true}
		for c := range x.table.Schema.Fields {
			f := &x.table.Schema.Fields[c]
			v.Cols = append(v.Cols, plan.OutCol{Name: f.Name, Type: f.Type, TableOID: x.oid, AttNum: int16(c + 1)})
		}
		v.Batches = func(*fn.Context, []int) func() (*column.Batch, error) { return t.reader(x) }
		out[i] = v
	}
	return out
}

// reader returns what gives the rows that a table has at this moment, each with the columns
// by which DELETE and UPDATE name rows: the segment, which is none, and the number.
func (t *TempSpace) reader(x *TempTable) func() (*column.Batch, error) {
	next, row := t.rows(x), int64(0)
	return func() (*column.Batch, error) {
		b, err := next()
		if b == nil || err != nil {
			return nil, err
		}
		numbers := column.New(schema.Int64, b.N)
		for range b.N {
			numbers.Append(column.IntValue(schema.Int64, row))
			row++
		}
		cols := append(b.Cols[:len(b.Cols):len(b.Cols)], column.NewConst(column.BytesValue(schema.Text, nil), b.N), numbers)
		return &column.Batch{N: b.N, Cols: cols}, nil
	}
}

// rows returns what gives the rows that a table has at this moment.
func (t *TempSpace) rows(x *TempTable) func() (*column.Batch, error) {
	blocks, i := x.blocks, 0
	return func() (*column.Batch, error) {
		if i == len(blocks) {
			return nil, nil
		}
		b := &blocks[i]
		i++
		if b.rows != nil {
			return b.rows, nil
		}
		data := make([]byte, b.size)
		if _, err := t.file.ReadAt(data, b.at); err != nil {
			return nil, err
		}
		return batchcodec.Decode(data)
	}
}

// add appends rows, which are the table's from then on.
func (t *TempSpace) add(spill *resource.Spill, x *TempTable, rows *column.Batch) error {
	if rows.N == 0 {
		return nil
	}
	size := batchSize(rows)
	b := tempBlock{rows: rows, n: rows.N, size: size}
	if spill != nil && t.memoryBytes+size > tempMemoryBytes {
		data, err := batchcodec.Encode(rows)
		if err != nil {
			return err
		}
		if t.file == nil {
			if t.file, err = spill.Create("temporary tables"); err != nil {
				return err
			}
		}
		b = tempBlock{n: rows.N, at: t.file.Size(), size: int64(len(data))}
		if _, err := t.file.Write(data); err != nil {
			return err
		}
	} else {
		t.memoryBytes += size
	}
	x.blocks = append(x.blocks[:len(x.blocks):len(x.blocks)], b)
	return nil
}

// batchSize is about what a batch takes in memory.
func batchSize(b *column.Batch) (n int64) {
	for _, v := range b.Cols {
		n += int64(len(v.Data)) + 16*int64(v.N)
		if v.Elems != nil {
			n += int64(len(v.Elems.Data)) + 16*int64(v.Elems.N)
		}
	}
	return n
}

// replaceTemporary takes rows out of a temporary table and adds those that k has taken.
func (k *tableWriter) replaceTemporary(gone *RowSet) error {
	if err := k.stage(); err != nil {
		return err
	}
	return k.env.txn.deleteTempRows(k.temp, gone)
}

// close forgets all tables.
func (t *TempSpace) close() {
	if t.file != nil {
		t.file.Close()
	}
	for _, x := range t.tables {
		x.blocks = nil // a prepared statement may know the table
	}
	*t = TempSpace{version: t.version + 1, made: t.made}
}

// drop forgets a table. Its rows in the file stay there until the session ends.
func (t *TempSpace) drop(name string) {
	if x := t.find(name); x != nil {
		t.dropReaders(catalog.ObjectID(x.oid))
	}
	t.tables = slices.DeleteFunc(slices.Clone(t.tables), func(x *TempTable) bool { return x.table.Name == name })
	t.version++
	t.recountMemory()
}

// recountMemory sums up what lies in memory.
func (t *TempSpace) recountMemory() {
	t.memoryBytes = 0
	for _, x := range t.tables {
		for _, b := range x.blocks {
			if b.rows != nil {
				t.memoryBytes += b.size
			}
		}
	}
}

// remember puts the temporary tables back as they are when the change at hand is undone.
func (tx *Txn) saveTemps() {
	if !tx.open {
		return
	}
	before := make([]TempTable, len(tx.temps.tables))
	tables, views := slices.Clone(tx.temps.tables), tx.temps.views
	for i, x := range tables {
		before[i] = *x
	}
	tx.writes.changes = append(tx.writes.changes, Change{Undo: func() {
		for i, x := range tables {
			*x = before[i]
		}
		tx.temps.tables, tx.temps.views = tables, views
		tx.temps.version++
		tx.temps.recountMemory()
	}})
}

// runOnCommitActions does what ON COMMIT says.
func (tx *Txn) runOnCommitActions() {
	for _, x := range slices.Clone(tx.temps.tables) {
		switch x.onCommit {
		case pg.OnCommitAction_ONCOMMIT_DROP:
			tx.temps.drop(x.table.Name)
		case pg.OnCommitAction_ONCOMMIT_DELETE_ROWS:
			x.blocks = nil
			tx.temps.recountMemory()
		}
	}
}

// createTemporary carries out CREATE TEMPORARY TABLE.
func createTemporary(ctx context.Context, env *Env, r *Execution, c *pg.CreateStmt, like func(*pg.RangeVar) (*schema.Table, error)) error {
	if taken, err := tempNameTaken(env, r, c.Relation, c.IfNotExists); taken || err != nil {
		return err
	}
	t := ddl.New(c.Relation.Relname)
	t.LooseKeys = !env.settings.bool("enforce_constraints")
	if err := t.Create(c, like); err != nil {
		return err
	}
	if len(t.References) > 0 {
		return sqlerr.Unsupported("a foreign key on a temporary table").WithHint("Use SET enforce_constraints = off to create the table without the constraint.")
	}
	if len(t.Numbered) > 0 {
		return sqlerr.Unsupported("a serial or identity column in a temporary table").WithHint("Use row_number() to number the rows when you insert them.")
	}
	if err := bindDefinition(ctx, env, t, nil); err != nil {
		return err
	}
	reportNotices(r, t)
	return makeTemporary(env, t, c.Oncommit)
}

func tempNameTaken(env *Env, r *Execution, v *pg.RangeVar, ifNot bool) (bool, error) {
	if v.Schemaname != "" && v.Schemaname != tempSchema {
		return false, sqlerr.New("42P16", "cannot create temporary relation in non-temporary schema").At(int(v.Location))
	}
	switch {
	case env.txn.temps.find(v.Relname) == nil:
		return false, nil
	case ifNot:
		r.noticeSkipped("relation", v.Relname, true)
		return true, nil
	}
	return false, sqlerr.New(sqlerr.DuplicateTable, "relation %q already exists", v.Relname).At(int(v.Location))
}

// makeTemporary adds an empty table. ON COMMIT DROP outside of a block drops it at once, as in
// PostgreSQL.
func makeTemporary(env *Env, t *ddl.Table, onCommit pg.OnCommitAction) error {
	if !env.authz.rights().On(access.Cluster, 0).Has(access.Temporary) {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to create temporary tables in database %q", env.authz.Database)
	}
	if onCommit == pg.OnCommitAction_ONCOMMIT_DROP && !env.txn.isOpen() {
		return nil
	}
	if len(t.Schema.Fields) == 0 {
		return sqlerr.Unsupported("a table without columns")
	}
	env.txn.addTempTable(t, onCommit)
	return nil
}

// addTempTable creates an empty temporary table.
func (tx *Txn) addTempTable(t *ddl.Table, onCommit pg.OnCommitAction) {
	tx.saveTemps()
	fields := slices.Clone(t.Schema.Fields)
	for i := range fields {
		fields[i].ID = uint32(i + 1)
	}
	own := *t.Schema
	own.Fields = fields
	tx.temps.made++
	x := &TempTable{oid: firstTempOID + 8*tx.temps.made, onCommit: onCommit,
		table: &schema.Table{Name: t.Schema.Name, Type: schema.Offline, Schema: &own, Config: &schema.TableConfig{UniqueKey: t.UniqueKey()}}}
	tx.temps.tables = append(slices.Clone(tx.temps.tables), x)
	tx.temps.version++
}

// redefineTemporary gives a temporary table another definition and the rows that go with it.
func (tx *Txn) redefineTemporary(x *TempTable, t *ddl.Table, blocks []tempBlock) {
	tx.saveTemps()
	table := *x.table
	table.Name, table.Schema, table.Config = t.Schema.Name, t.Schema, &schema.TableConfig{UniqueKey: t.UniqueKey()}
	x.table, x.blocks = &table, blocks
	tx.temps.version++
}

// renameTemporary carries out ALTER TABLE … RENAME for a temporary table.
func renameTemporary(env *Env, raw string, n *pg.RenameStmt) error {
	x := env.txn.temps.find(baseName(raw))
	t, err := ddl.Open(x.table)
	if err != nil {
		return err
	}
	if n.RenameType != pg.ObjectType_OBJECT_COLUMN {
		if env.txn.temps.find(n.Newname) != nil {
			return sqlerr.New(sqlerr.DuplicateTable, "relation %q already exists", n.Newname)
		}
		t.Schema.Name = n.Newname
		env.txn.redefineTemporary(x, t, x.blocks)
		return nil
	}
	if err := env.txn.temps.checkNoViews(x); err != nil {
		return err
	}
	if err := t.RenameColumn(n.Subname, n.Newname); err != nil {
		return err
	}
	env.txn.redefineTemporary(x, t, x.blocks)
	return nil
}

func baseName(raw string) string {
	_, name := schema.SplitSchema(raw)
	return name
}

// alterTemporary adds and drops columns of a temporary table.
func alterTemporary(ctx context.Context, env *Env, r *Execution, k *catalog.Known, a *pg.AlterTableStmt) error {
	x := env.txn.temps.find(baseName(k.Raw))
	if err := env.txn.temps.checkNoViews(x); err != nil {
		return err
	}
	t, err := ddl.Open(x.table)
	if err != nil {
		return err
	}
	for _, n := range a.Cmds {
		c := n.GetAlterTableCmd()
		if c.Subtype == pg.AlterTableType_AT_AlterColumnType {
			return sqlerr.Unsupported("changing the type of a column of a temporary table").WithHint("Use CREATE TEMPORARY TABLE … AS SELECT with a cast instead.")
		}
		if err := t.Alter(c); err != nil {
			return err
		}
	}
	if len(newKeysIn(t, x.table))+len(t.References)+len(t.Numbered) > 0 {
		return sqlerr.Unsupported("adding a key or a sequence to a temporary table").WithHint("Declare keys in CREATE TEMPORARY TABLE.")
	}
	fields := t.Schema.Fields
	// reshape stores constants and evaluates no expression.
	computed := slices.ContainsFunc(fields, func(f schema.Field) bool { return f.Computed != "" && slices.Contains(t.Fill, f.Name) })
	if len(x.blocks) > 0 && (computed || len(t.Rechecks()) > 0) {
		return sqlerr.Unsupported("adding a column with a non-constant default or a CHECK constraint to a non-empty temporary table")
	}
	if err := bindDefinition(ctx, env, t, x.table); err != nil {
		return err
	}
	if err := validateRows(ctx, env, &catalog.Known{Raw: schema.JoinSchema(tempSchema, x.table.Name)}, t.Prove); err != nil {
		return err
	}
	reportNotices(r, t)
	blocks, err := reshape(env, x, fields)
	if err != nil {
		return err
	}
	for i := range fields {
		fields[i].ID = uint32(i + 1)
	}
	env.txn.redefineTemporary(x, t, blocks)
	return nil
}

// reshape returns the rows of a table with other columns: those that stay are told by their
// ids, new ones have their default.
func reshape(env *Env, x *TempTable, fields []schema.Field) ([]tempBlock, error) {
	next := TempTable{table: x.table}
	read := env.txn.temps.rows(x)
	for {
		b, err := read()
		if b == nil || err != nil {
			return next.blocks, err
		}
		out := &column.Batch{N: b.N}
		for i := range fields {
			f := &fields[i]
			if f.ID != 0 {
				out.Cols = append(out.Cols, b.Cols[x.table.Schema.IndexID(f.ID)])
				continue
			}
			v := column.NullValue(f.Type)
			if f.HasDefault {
				if v, err = fn.ParseText(env.FnContext(context.Background()), []byte(f.Default), f.Type); err != nil {
					return nil, err
				}
				v.Type = f.Type
			}
			filled, err := coerce(env.FnContext(context.Background()), x.table, f, column.NewConst(v, b.N).Flatten())
			if err != nil {
				return nil, err
			}
			out.Cols = append(out.Cols, filled)
		}
		if err := env.txn.temps.add(env.Spill, &next, out); err != nil {
			return nil, err
		}
	}
}

// discardTemps drops all temporary tables and views, as DISCARD TEMP does.
func (tx *Txn) discardTemps() {
	tx.saveTemps()
	for len(tx.temps.tables) > 0 {
		tx.temps.drop(tx.temps.tables[0].table.Name)
	}
	tx.temps.views = nil
	tx.temps.version++
}

// deleteTempRows deletes rows from a temporary table, and adds the blocks that were appended to
// draft, a copy of the table.
func (tx *Txn) deleteTempRows(draft *TempTable, gone *RowSet) error {
	old := tx.temps.of(draft.table)
	next, numbers := TempTable{table: draft.table}, gone.bySegment[""]
	read, row := tx.temps.rows(old), 0
	for {
		b, err := read()
		if err != nil {
			return err
		}
		if b == nil {
			break
		}
		kept := b.Where(func(i int) bool { return !numbers.ContainsInt(row + i) })
		row += b.N
		if err := tx.temps.add(tx.Spill, &next, kept); err != nil {
			return err
		}
	}
	tx.setTempRows(draft.table, append(next.blocks, draft.blocks[len(old.blocks):]...))
	return nil
}
