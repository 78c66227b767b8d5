package dml

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/security/privacy"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// tableWriter receives the rows that one statement writes to one table. It groups them into blocks,
// and sends one block to the servers in the background while it fills the next. The caller calls
// finish on success, and must always call close.
type tableWriter struct {
	env   *stmt.Env
	temp  *txn.TempTable // working copy of a temporary table, or nil
	ctx   context.Context
	table *schema.Table
	// privacyColumns are the columns that the table's privacyConfigs transform before storage, for
	// example by hashing. The list is built when the first rows arrive.
	privacyColumns []*privacy.Column
	rows           *column.Batch // the block being filled, or nil
	// borrowed is true if the memory of rows must not be modified or reused.
	borrowed bool
	// spare is a batch that is no longer needed, whose memory can be reused.
	spare    *column.Batch
	staged   []txn.Change
	inFlight chan stagedBlock // result of the block being staged, or nil
	n        int64
	// retained, if not nil, collects all rows for RETURNING or an overlap check.
	retained *column.Batch
	// keys collects the unique keys of the rows, and is nil if the table has none. keyWrites holds
	// the key hashes for the commit to validate, and is set by checkKeys.
	keys      *constraint.KeyChecker
	keyWrites *pb.KeyWrites
	// refs collects the foreign key values of the rows. It is nil if the table has no foreign keys.
	refs *constraint.ForeignKeyChecker
	// deleted are the stored rows that are deleted atomically with the write, or nil. catalogIndex
	// is the log index of the catalog that the statement was planned against (see
	// txn.Change.CatalogIndex).
	deleted      *txn.RowSet
	catalogIndex uint64
	// more are other changes that must commit with the rows.
	more []txn.Change
	// bufferOnly keeps all rows in memory, because a conflict action has yet to decide which are
	// written.
	bufferOnly bool
	// op is the operation, such as put or delete, of the rows written to a temporal table. read is
	// set if the rows derive from a read of that table. It collects their keys for conflict
	// detection.
	op   schema.Op
	read *txn.TemporalRead
	// keysUnchecked is true for an update of an upsert table. Its keys exist already, and are
	// collected only for conflict detection at commit.
	keysUnchecked bool
}

type stagedBlock struct {
	blocks []*pb.WriteBlock
	spare  *column.Batch // the block's rows, if their memory can be reused
	err    error
}

func newTableWriter(ctx context.Context, env *stmt.Env, t *schema.Table) *tableWriter {
	k := &tableWriter{env: env, ctx: ctx, table: t}
	if x := env.Txn.Temps.Of(t); x != nil {
		// Write to a copy of the temporary table, so that the new rows stay invisible until finish
		// is called.
		own := *x
		k.temp = &own
	}
	return k
}

// emptyRows returns a batch with the columns of a table.
func emptyRows(t *schema.Table) *column.Batch {
	b := &column.Batch{Cols: make([]*column.Vector, len(t.Schema.Fields))}
	for i := range t.Schema.Fields {
		b.Cols[i] = column.New(t.Schema.Fields[i].Type, 0)
	}
	return b
}

// add copies the rows of b into the current block, and sends the block when it is full. b must
// contain all of the table's columns.
func (k *tableWriter) add(b *column.Batch) error {
	b, err := k.applyPrivacy(b)
	if err != nil {
		return err
	}
	if k.rows == nil {
		k.rows = &column.Batch{Cols: make([]*column.Vector, len(b.Cols))}
		for i := range k.rows.Cols {
			k.rows.Cols[i] = VectorFor(k.spare, i, k.table.Schema.Fields[i].Type, 0)
		}
		k.spare = nil
	}
	k.rows.Extend(b)
	k.read.AddRows(b)
	// If the keys are needed only for conflict detection and not for a uniqueness check, stop
	// collecting them above MaxListedKeys, because a commit with more keys does not list them.
	if k.keys != nil && !(k.keysUnchecked && k.keys.Len() > txn.MaxListedKeys) {
		if err := k.keys.Add(b); err != nil {
			return err
		}
	}
	if k.refs != nil {
		if err := k.refs.Add(b); err != nil {
			return err
		}
	}
	if k.bufferOnly {
		// Reserve twice the size: once for the buffered rows, and once for the copies that ON
		// CONFLICT makes.
		return k.keys.Reserve(2 * txn.BatchSize(b))
	}
	if k.retained != nil {
		k.retained.Extend(b)
	}
	k.n += int64(b.N)
	if k.rows.N < txn.BlockRows && txn.BatchSize(k.rows) < txn.BlockBytes {
		return nil
	}
	return k.stage()
}

// applyPrivacy transforms rows according to the table's privacyConfigs. Key checks and RETURNING
// see the transformed values.
func (k *tableWriter) applyPrivacy(b *column.Batch) (_ *column.Batch, err error) {
	if k.privacyColumns == nil {
		if k.privacyColumns, err = privacy.Columns(k.table.Config, k.table.Schema); err != nil {
			return nil, sqlerr.New(sqlerr.ObjectNotInState, "%w", err).WithHint("Brokers need access to the encryption keys of the tables that are written with SQL.")
		}
	}
	if len(k.privacyColumns) > 0 {
		b = &column.Batch{N: b.N, Cols: slices.Clone(b.Cols)}
	}
	for _, c := range k.privacyColumns {
		if from := b.Cols[c.Index]; c.Treats() {
			b.Cols[c.Index] = &column.Vector{}
			c.Treat(b.Cols[c.Index], from)
		}
	}
	return b, k.check(b)
}

// check rejects values that segments cannot store, before the rows are batched with those of other
// statements.
func (k *tableWriter) check(b *column.Batch) error {
	for i, v := range b.Cols {
		if k.temp == nil && (v.Wide() || v.Kind() == schema.KindList && v.Elems.Wide()) {
			return sqlerr.Unsupported("storing a numeric of more than 38 digits").WithDetail("The value is in column %q.", k.table.Schema.Fields[i].Name)
		}
	}
	return nil
}

// addOwned is like add, but takes ownership of b to avoid a copy.
func (k *tableWriter) addOwned(b *column.Batch) error {
	if k.temp != nil || k.rows != nil || k.keys != nil || k.refs != nil || k.retained != nil || k.read != nil {
		err := k.add(b)
		k.spare = b
		return err
	}
	b, err := k.applyPrivacy(b)
	if err != nil {
		return err
	}
	k.rows = b
	k.n += int64(b.N)
	if b.N >= txn.MaxBufferedRows || txn.BatchSize(b) >= txn.BlockBytes {
		return k.stage()
	}
	for i, v := range b.Cols { // flatten the vectors, so that more rows can be appended
		b.Cols[i] = v.Flatten()
	}
	return nil
}

// addBorrowed is like add for immutable rows. It stages a large batch without copying it.
func (k *tableWriter) addBorrowed(b *column.Batch) error {
	if b.N < txn.MaxBufferedRows || k.temp != nil || k.rows != nil || k.keys != nil || k.refs != nil || k.retained != nil || k.read != nil {
		return k.add(b)
	}
	b, err := k.applyPrivacy(b)
	if err != nil {
		return err
	}
	k.rows, k.borrowed = b, true
	k.n += int64(b.N)
	return k.stage()
}

// VectorFor returns an empty vector, reusing column i of spare if possible. spare may be nil.
func VectorFor(spare *column.Batch, i int, t schema.Type, capacity int) *column.Vector {
	if spare == nil || spare.Cols[i].Const {
		return column.New(t, capacity)
	}
	v := spare.Cols[i]
	v.Reset(t)
	return v
}

// stage waits for the previous block, and starts to send the current one to the servers.
func (k *tableWriter) stage() error {
	if err := k.awaitStaged(); err != nil || k.rows == nil || k.rows.N == 0 {
		return err
	}
	rows, spare := k.rows, k.rows
	if k.borrowed {
		spare = nil
	}
	k.rows, k.borrowed = nil, false
	if k.temp != nil {
		return k.env.Txn.Temps.Add(k.env.Spill, k.temp, rows)
	}
	if k.op != schema.OpPut {
		rows.Cols = append(rows.Cols, column.NewConst(column.IntValue(schema.Int32, int64(k.op)), rows.N))
	}
	flight := make(chan stagedBlock, 1)
	k.inFlight = flight
	carry := k.env.Txn.Writes.InlineBudget()
	var b []*pb.WriteBlock
	safego.Go(nil, func() (err error) {
		b, err = k.env.Txn.Writer.Stage(k.ctx, k.table, rows, carry)
		return err
	}, func(err error) { flight <- stagedBlock{b, spare, err} })
	return nil
}

// flush stages all remaining rows and waits for them.
func (k *tableWriter) flush() error {
	if err := k.stage(); err != nil {
		return err
	}
	return k.awaitStaged()
}

// awaitStaged waits for the block in flight.
func (k *tableWriter) awaitStaged() error {
	if k.inFlight == nil {
		return nil
	}
	r := <-k.inFlight
	k.inFlight, k.spare = nil, r.spare
	for _, b := range r.blocks {
		k.staged = append(k.staged, txn.Change{Table: k.table.ID, Block: b})
	}
	return r.err
}

// finish adds the rows and the deletes to the open transaction, or commits them.
func (k *tableWriter) finish() error {
	if k.deleted != nil && k.deleted.N > 0 {
		return k.finishWithDeletes()
	}
	if k.temp != nil {
		err := k.stage()
		if err == nil {
			k.env.Txn.SetTempRows(k.table, k.temp.Blocks)
		}
		return err
	}
	if k.inFlight == nil && len(k.staged) == 0 && len(k.more) == 0 && !k.ownCommit() {
		switch {
		case k.rows == nil || k.rows.N == 0:
			return nil
		case k.env.Txn.DefersCommit() && k.rows.N < txn.MaxBufferedRows:
			return k.env.Txn.BufferRows(k.ctx, k.table, k.rows, k.keys.EachEncoded, k.keyWrites)
		case !k.env.Txn.DefersCommit() && k.keyWrites == nil:
			k.spare = k.rows
			return k.env.Txn.Writer.Insert(k.ctx, k.table, k.rows)
		}
	}
	if err := k.flush(); err != nil {
		return err
	}
	return k.env.Txn.Apply(k.ctx, k.takeChanges()...)
}

// ownCommit reports whether the rows must bypass group commit and the transaction's write buffer. A
// commit to a temporal table records a single author and a single base commit for conflict
// detection, so these rows cannot be combined with others.
func (k *tableWriter) ownCommit() bool {
	return k.read != nil || k.table.Model() == schema.ModelTemporal && !k.env.Txn.DefersCommit()
}

// setBase enables conflict detection for a write to a temporal table. It records the commit that
// the statement is about to read. The write then fails if a later commit has written one of the
// same keys.
func (k *tableWriter) setBase() {
	if k.table.Model() != schema.ModelTemporal {
		return
	}
	k.read = k.env.Txn.NewTemporalRead(k.table)
	if k.inFlight != nil || len(k.staged) > 0 {
		// The keys of rows that were already sent to servers are no longer known, so any concurrent
		// write to the table is a conflict.
		k.read.AddWholeTable()
	} else if k.rows != nil {
		k.read.AddRows(k.rows)
	}
}

// collectKeys makes k collect the unique and foreign keys of its rows for checkKeys. If set is not
// nil, only keys with one of those columns are checked.
func (k *tableWriter) collectKeys(r *stmt.Execution, set []string) {
	k.keys, k.refs = constraint.NewKeyChecker(k.env, r, k.table, set), constraint.NewForeignKeyChecker(k.env, r, k.table, set)
}

// checkKeys enforces unique and foreign keys. The rows in k.deleted do not conflict.
func (k *tableWriter) checkKeys(r *stmt.Execution) error {
	claim, err := k.keys.Check(k.env, r, k.deleted)
	if err != nil {
		return err
	}
	refs, held, err := k.refs.Check(k.env, r, k.keys, k.deleted)
	if err != nil {
		return err
	}
	k.keyWrites = txn.MergeKeys(claim, refs)
	if k.env.Txn.IsOpen() {
		k.env.Txn.ReadSet.Merge(held)
		return nil
	}
	changes, err := held.Changes()
	k.more = append(k.more, changes...)
	return err
}

// takeChanges transfers the staged blocks to the caller, who must commit or discard them.
func (k *tableWriter) takeChanges() []txn.Change {
	staged := k.staged
	k.staged = nil
	if k.keysUnchecked {
		k.keyWrites = k.keys.KeyWrites()
	}
	if len(staged) > 0 {
		staged[0].Keys, staged[0].DependsOn = k.keyWrites, k.read
	}
	return append(staged, k.more...)
}

func (k *tableWriter) finishWithDeletes() error {
	if k.temp != nil {
		if err := k.stage(); err != nil {
			return err
		}
		return k.env.Txn.DeleteTempRows(k.temp, k.deleted)
	}
	dead, err := k.deleted.Encode(k.env.Txn.Writes.Of(k.table.ID).Blocks)
	if err != nil {
		return err
	}
	if err := k.flush(); err != nil {
		return err
	}
	return k.env.Txn.Apply(k.ctx, append([]txn.Change{{Table: k.table.ID, Dead: dead, CatalogIndex: k.catalogIndex}}, k.takeChanges()...)...)
}

// close releases memory and discards the staged blocks that were not handed to the transaction.
func (k *tableWriter) close() {
	k.keys.Release()
	if k.refs != nil {
		k.refs.Release()
	}
	// Ignore the error. A block can still be in flight only if the statement has already failed.
	k.awaitStaged()
	if len(k.staged) > 0 {
		k.env.Txn.Discard(k.staged)
		k.staged = nil
	}
}
