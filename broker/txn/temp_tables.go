package txn

import (
	"context"
	"slices"
	"unsafe"
	"weak"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// TempSpace holds the temporary tables and views of a session. Their rows are on the broker, in
// memory or in a spill file.
type TempSpace struct {
	tables      []*TempTable
	views       []*pb.SQLObject // temporary views; the slice and its elements are copy-on-write
	version     int             // incremented by DDL on temporary objects, to invalidate the cached catalog
	made        uint32
	memoryBytes int64 // size of the in-memory rows of all temporary tables
	file        *resource.SpillFile
}

// TempTable is a temporary table. Its fields are copy-on-write, so that a rollback can restore them
// from a shallow copy.
type TempTable struct {
	Table       *schema.Table
	schemaBytes int64 // estimated memory of Table
	oid         uint32
	Blocks      []TempBlock
	onCommit    pg.OnCommitAction
	// Indexes holds the names of the table's indexes, for DROP INDEX. No index is actually built.
	// The slice is copy-on-write.
	Indexes []string
}

// TempBlock is a batch of rows in memory or in the session's spill file.
type TempBlock struct {
	rows *column.Batch // nil if the rows were moved to the spill file
	n    int
	size int64 // the memory of the rows, which can be far larger than their encoding
	// at and length locate the encoding in the spill file.
	at, length int64
}

// tempMemoryBytes bounds the memory of a session's temporary tables, provided that spilling is
// configured.
const tempMemoryBytes = 16 << 20

// Find returns the table with a name, or nil.
func (t *TempSpace) Find(name string) *TempTable {
	for _, x := range t.tables {
		if x.Table.Name == name {
			return x
		}
	}
	return nil
}

// Has reports whether a table or a view has the name.
func (t *TempSpace) Has(name string) bool {
	return t.Find(name) != nil || slices.ContainsFunc(t.views, func(o *pb.SQLObject) bool { return catalog.BaseName(o.Name) == name })
}

// Of returns the temporary table with exactly this definition, or nil.
func (t *TempSpace) Of(def *schema.Table) *TempTable {
	for _, x := range t.tables {
		if x.Table == def {
			return x
		}
	}
	return nil
}

// SetTempRows replaces the rows of a temporary table.
func (tx *Txn) SetTempRows(def *schema.Table, blocks []TempBlock) {
	tx.SaveTemps()
	x := tx.Temps.Of(def)
	x.Blocks = blocks
	if !tx.open && x.onCommit == pg.OnCommitAction_ONCOMMIT_DELETE_ROWS {
		// In autocommit mode, ON COMMIT DELETE ROWS takes effect at the end of the statement.
		x.Blocks = nil
	}
	tx.Temps.recountMemory()
}

// DropTemporaryIndex drops the index of a temporary table, and reports whether it existed.
func (tx *Txn) DropTemporaryIndex(name *pg.RangeVar) bool {
	if name.Schemaname != "" && name.Schemaname != catalog.TempSchema {
		return false
	}
	for _, t := range tx.Temps.tables {
		if i := slices.Index(t.Indexes, name.Relname); i >= 0 {
			tx.SaveTemps()
			t.Indexes = slices.Delete(slices.Clone(t.Indexes), i, i+1)
			return true
		}
	}
	return false
}

// relations returns the tables as virtual relations for the catalog.
func (t *TempSpace) relations() []*plan.Virtual {
	out := make([]*plan.Virtual, len(t.tables))
	for i, x := range t.tables {
		v := &plan.Virtual{Schema: catalog.TempSchema, Name: x.Table.Name, OID: x.oid, Numbered: true}
		for c := range x.Table.Schema.Fields {
			f := &x.Table.Schema.Fields[c]
			v.Cols = append(v.Cols, plan.OutCol{Name: f.Name, Type: f.Type, TableOID: x.oid, AttNum: int16(c + 1)})
		}
		// A prepared statement must not keep the rows of a dropped table alive.
		table := weak.Make(x)
		v.Batches = func(ctx *fn.Context, _ []int) func() (*column.Batch, error) {
			if x := pinnedTable(ctx, v.OID); x != nil {
				return t.reader(ctx.Account(), x)
			}
			if x := table.Value(); x != nil {
				return t.reader(ctx.Account(), x)
			}
			return func() (*column.Batch, error) {
				return nil, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", v.Name)
			}
		}
		out[i] = v
	}
	return out
}

// pinnedTablesKey is the context key of the tables that PinRows has copied, by OID.
type pinnedTablesKey struct{}

// PinRows returns a context in which the plan root reads the current rows of its temporary tables, whatever
// later statements do to them. The rows need no charge of their own, because the transaction keeps them for a rollback.
func (t *TempSpace) PinRows(ctx context.Context, root plan.Node) context.Context {
	if len(t.tables) == 0 {
		return ctx
	}
	pinned := map[uint32]*TempTable{}
	plan.EachVirtual(root, func(v *plan.Virtual) { pinned[v.OID] = nil })
	for _, x := range t.tables {
		if _, read := pinned[x.oid]; read {
			version := *x
			pinned[x.oid] = &version
		}
	}
	return context.WithValue(ctx, pinnedTablesKey{}, pinned)
}

// pinnedTable returns the version of a table that PinRows has put into ctx, or nil.
func pinnedTable(ctx *fn.Context, oid uint32) *TempTable {
	if ctx == nil || ctx.Context == nil {
		return nil
	}
	pinned, _ := ctx.Value(pinnedTablesKey{}).(map[uint32]*TempTable)
	return pinned[oid]
}

// reader is like Rows, and adds the columns that identify rows to UPDATE and DELETE: an empty
// segment name and the row number. It charges memory for the spilled blocks that it reads.
func (t *TempSpace) reader(memory *resource.Account, x *TempTable) func() (*column.Batch, error) {
	next, row := t.Rows(x), int64(0)
	var buffers resource.Buffers
	var largest int64
	for _, b := range x.Blocks {
		if b.rows == nil {
			largest = max(largest, b.length+b.size)
		}
	}
	return func() (*column.Batch, error) {
		if err := buffers.Cover(memory, largest); err != nil {
			return nil, err
		}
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

// Rows returns an iterator over the current rows of a table, which returns nil at the end.
func (t *TempSpace) Rows(x *TempTable) func() (*column.Batch, error) {
	blocks, i := x.Blocks, 0
	return func() (*column.Batch, error) {
		if i == len(blocks) {
			return nil, nil
		}
		b := &blocks[i]
		i++
		if b.rows != nil {
			return b.rows, nil
		}
		data := make([]byte, b.length)
		if _, err := t.file.ReadAt(data, b.at); err != nil {
			return nil, err
		}
		return batchcodec.Decode(data)
	}
}

// TempBytes estimates the memory of the temporary objects, or that of their versions in the open
// transaction if that is more.
func (tx *Txn) TempBytes() int64 {
	n := tx.Temps.memoryBytes
	for _, x := range tx.Temps.tables {
		n += x.definitionBytes() + int64(len(x.Blocks))*tempEntryBytes
	}
	for _, o := range tx.Temps.views {
		n += viewBytes(o)
	}
	return max(n, tx.undoBytes)
}

// tempEntryBytes is the estimated memory of a TempTable, a TempBlock or the name of an index.
const tempEntryBytes = 128

func (x *TempTable) definitionBytes() int64 {
	return x.schemaBytes + int64(len(x.Indexes))*tempEntryBytes
}

func (tx *Txn) setDefinition(x *TempTable, t *schema.Table) {
	const tableBytes, columnBytes = 3 << 10, 700 // their entries in the session's catalog
	x.Table, x.schemaBytes = t, t.Bytes()+tableBytes+columnBytes*int64(len(t.Schema.Fields)+len(t.Schema.Checks))
	tx.keepForUndo(x.schemaBytes)
}

// keepForUndo records that a new version of a temporary object may stay in memory until the
// transaction ends, even if a later statement replaces it.
func (tx *Txn) keepForUndo(bytes int64) {
	if tx.open {
		tx.undoBytes += bytes
	}
}

// AddTempRows appends rows to x and takes ownership of them.
func (tx *Txn) AddTempRows(x *TempTable, rows *column.Batch) error {
	if rows.N == 0 {
		return nil
	}
	if err := tx.makeRoomForBlock(x); err != nil {
		return err
	}
	t, size := &tx.Temps, keptBytes(rows)
	b := TempBlock{rows: rows, n: rows.N, size: size}
	if tx.Spill != nil && (max(t.memoryBytes, tx.undoBytes)+size > tempMemoryBytes || tx.Reserve(size) != nil) {
		data, err := batchcodec.Encode(rows)
		if err != nil {
			return err
		}
		if t.file == nil {
			if t.file, err = tx.Spill.Create("temporary tables"); err != nil {
				return err
			}
		}
		b = TempBlock{n: rows.N, size: size, at: t.file.Size(), length: int64(len(data))}
		if _, err := t.file.Write(data); err != nil {
			return err
		}
	} else {
		if err := tx.Reserve(size); err != nil {
			return err
		}
		t.memoryBytes += size
		tx.keepForUndo(size)
	}
	x.Blocks = append(x.Blocks, b)
	return nil
}

// makeRoomForBlock ensures that an append to x.Blocks neither allocates nor changes another version of the table.
//
// The versions share the array of blocks. It is copied only if it is full or another version has used the next
// element, or else each INSERT of a transaction would keep its own copy.
func (tx *Txn) makeRoomForBlock(x *TempTable) error {
	n := len(x.Blocks)
	if n < cap(x.Blocks) && x.Blocks[:n+1][n].n == 0 {
		return nil
	}
	blocks := slices.Grow(slices.Clip(x.Blocks), 1)
	if tx.open { // undo actions keep every array, and ROLLBACK TO can force a copy for each INSERT
		bytes := int64(cap(blocks)) * int64(unsafe.Sizeof(TempBlock{}))
		if err := tx.Reserve(bytes); err != nil {
			return err
		}
		tx.keepForUndo(bytes)
	}
	x.Blocks = blocks
	return nil
}

// Close drops all tables and views.
func (t *TempSpace) Close() {
	if t.file != nil {
		t.file.Close()
	}
	for _, x := range t.tables {
		// Release the rows explicitly, because a prepared statement may still reference the table.
		x.Blocks = nil
	}
	*t = TempSpace{version: t.version + 1, made: t.made}
}

// Drop drops a table and its dependent views. Space in the spill file is reclaimed only by Close.
func (t *TempSpace) Drop(name string) {
	if x := t.Find(name); x != nil {
		t.dropDependentViews(catalog.ObjectID(x.oid))
	}
	t.tables = slices.DeleteFunc(slices.Clone(t.tables), func(x *TempTable) bool { return x.Table.Name == name })
	t.version++
	t.recountMemory()
}

func (t *TempSpace) recountMemory() {
	t.memoryBytes = 0
	for _, x := range t.tables {
		for _, b := range x.Blocks[:cap(x.Blocks)] { // blocks that were rolled back stay in the array; see makeRoomForBlock
			if b.rows != nil {
				t.memoryBytes += b.size
			}
		}
	}
}

// SaveTemps must be called before a change to temporary objects. In a transaction, it registers an
// undo action that restores their current state. It aborts the statement (see sqlerr.Abort) if the
// session has no memory for that, because one statement can change thousands of objects.
func (tx *Txn) SaveTemps() {
	if !tx.open {
		return
	}
	held := tx.TempBytes() // includes what existed before the transaction
	tx.undoBytes = held
	tx.keepForUndo(int64(1+len(tx.Temps.tables)+len(tx.Temps.views)) * tempEntryBytes)
	if err := tx.Reserve(0); err != nil {
		tx.undoBytes = held
		sqlerr.Abort(err)
	}
	tx.Writes.changes = append(tx.Writes.changes, Change{Undo: tx.Temps.save()})
}

// UndoTempsOnError calls run, and undoes its changes to temporary objects if it fails or aborts. In a transaction,
// it leaves that to the rollback.
func (tx *Txn) UndoTempsOnError(run func() error) error {
	if tx.open {
		return run()
	}
	restore, failed := tx.Temps.save(), true
	defer func() {
		if failed {
			restore()
		}
	}()
	err := run()
	failed = err != nil
	return err
}

// save returns a function that restores the current tables and views.
func (t *TempSpace) save() (restore func()) {
	before := make([]TempTable, len(t.tables))
	tables, views, version := slices.Clone(t.tables), t.views, t.version
	for i, x := range tables {
		before[i] = *x
	}
	return func() {
		for i, x := range tables {
			*x = before[i]
		}
		t.tables, t.views = tables, views
		if t.version != version { // otherwise the session's plans remain valid
			t.version++
		}
		t.recountMemory()
	}
}

// RunOnCommitActions applies ON COMMIT DROP and ON COMMIT DELETE ROWS.
func (tx *Txn) RunOnCommitActions() {
	for _, x := range slices.Clone(tx.Temps.tables) {
		switch x.onCommit {
		case pg.OnCommitAction_ONCOMMIT_DROP:
			tx.Temps.Drop(x.Table.Name)
		case pg.OnCommitAction_ONCOMMIT_DELETE_ROWS:
			x.Blocks = nil
			tx.Temps.recountMemory()
		}
	}
}

// nextOID returns the OID of a new temporary table or view. It must not wrap around, because the object would
// then replace a permanent one, such as a policy, in the session's catalog.
func (t *TempSpace) nextOID() (uint32, error) {
	const oidsPerRelation = 8
	if t.made+1 >= (1<<32-catalog.FirstTempOID)/oidsPerRelation {
		return 0, sqlerr.New("54000", "this session has created too many temporary tables and views").WithHint("Open a new connection.")
	}
	t.made++
	return catalog.FirstTempOID + oidsPerRelation*t.made, nil
}

// AddTempTable creates an empty temporary table.
func (tx *Txn) AddTempTable(t *ddl.Table, onCommit pg.OnCommitAction) error {
	tx.SaveTemps()
	oid, err := tx.Temps.nextOID()
	if err != nil {
		return err
	}
	own := t.Schema.Clone()
	own.AssignIDs()
	x := &TempTable{oid: oid, onCommit: onCommit}
	tx.setDefinition(x, &schema.Table{Name: t.Schema.Name, Type: schema.Offline, Schema: own, Config: &schema.TableConfig{UniqueKey: t.UniqueKey()}})
	tx.Temps.tables = append(slices.Clone(tx.Temps.tables), x)
	tx.Temps.version++
	return nil
}

// RedefineTemporary replaces the definition and the rows of a temporary table.
func (tx *Txn) RedefineTemporary(x *TempTable, t *ddl.Table, blocks []TempBlock) {
	tx.SaveTemps()
	t.Schema.AssignIDs()
	table := *x.Table
	table.Name, table.Schema, table.Config = t.Schema.Name, t.Schema, &schema.TableConfig{UniqueKey: t.UniqueKey()}
	tx.setDefinition(x, &table)
	x.Blocks = blocks
	tx.Temps.version++
}

// DiscardTemps drops all temporary tables and views, as DISCARD TEMP does.
func (tx *Txn) DiscardTemps() {
	tx.SaveTemps()
	for len(tx.Temps.tables) > 0 {
		tx.Temps.Drop(tx.Temps.tables[0].Table.Name)
	}
	tx.Temps.views = nil
	tx.Temps.version++
}

// DeleteTempRows removes the rows in deleted from a temporary table. draft is a working copy of the
// table; any blocks that the statement has appended to draft are added to the table as well.
func (tx *Txn) DeleteTempRows(draft *TempTable, deleted *RowSet) error {
	old := tx.Temps.Of(draft.Table)
	next, numbers := TempTable{Table: draft.Table}, deleted.BySegment[""]
	read, row := tx.Temps.Rows(old), 0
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
		if err := tx.AddTempRows(&next, kept); err != nil {
			return err
		}
	}
	tx.SetTempRows(draft.Table, append(next.Blocks, draft.Blocks[len(old.Blocks):]...))
	return nil
}
