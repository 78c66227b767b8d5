package dml

import (
	"cmp"
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/privacy"
)

// tableWriter receives the rows that one statement writes to one table. It groups them into blocks,
// and sends one block to the servers in the background while it fills the next. The caller calls
// finish on success, and must always call close.
type tableWriter struct {
	env   *stmt.Env
	temp  *txn.TempTable // working copy of a temporary table, or nil
	ctx   context.Context
	table *schema.Table
	// buffers charges memory, the account of the statement, for the blocks of a permanent table.
	memory  *resource.Account
	buffers resource.Buffers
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
	// origins has one element for each row that a conflict action has written. It is nil if the rows
	// are those of the input, in order.
	origins []origin
	// repeated holds the input rows of ON CONFLICT DO UPDATE whose key occurs again in a later row. As
	// in PostgreSQL, that is an error only if such a row is inserted or passes the WHERE clause.
	repeated map[int]bool
	// batched is true if the rows come from several executions of a statement (see stmt.Pipeline).
	batched bool
	// keys collects the unique keys of the rows, and is nil if the table has none. keyWrites holds
	// the key hashes for the commit to validate, and is set by checkKeys.
	keys      *constraint.KeyChecker
	keyWrites *pb.KeyWrites
	// refs collects the foreign key values of the rows. It is nil if the table has no foreign keys.
	refs *constraint.ForeignKeyChecker
	// freed collects the referenced keys that ON CONFLICT DO UPDATE changes, and may be nil.
	freed *freedKeys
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
	// keysUnchecked is true for a write that depends on the rows of an upsert table. Its keys are
	// collected only for conflict detection at commit.
	keysUnchecked bool
	// rejected holds the rejected input records that the next block will carry.
	rejected blockstore.Rejected
}

type stagedBlock struct {
	blocks     []*pb.WriteBlock
	spare      *column.Batch // the block's rows, if their memory can be reused
	err        error
	longValues bool // see txn.MergesLongValues
}

func newTableWriter(ctx context.Context, memory *resource.Account, env *stmt.Env, t *schema.Table) *tableWriter {
	w := &tableWriter{env: env, ctx: ctx, memory: memory, table: t}
	if x := env.Txn.Temps.Of(t); x != nil {
		// Write to a copy of the temporary table, so that the new rows stay invisible until finish
		// is called.
		own := *x
		w.temp = &own
	}
	return w
}

// emptyRows returns a batch with the columns of the table, in which the statement can collect rows at its own expense.
func (w *tableWriter) emptyRows() *column.Batch {
	fields := w.table.Schema.Fields
	b := &column.Batch{Cols: make([]*column.Vector, len(fields))}
	for i := range fields {
		b.Cols[i] = column.NewCharged(w.memory, fields[i].Type, 0)
	}
	return b
}

// chargedCopy returns a copy of b without constants, for which the statement pays as long as it keeps it.
func chargedCopy(ex *stmt.Execution, b *column.Batch) *column.Batch {
	out := &column.Batch{N: b.N, Cols: make([]*column.Vector, len(b.Cols))}
	for i, v := range b.Cols {
		own := column.NewCharged(ex.Memory, v.Type, b.N)
		own.Extend(v)
		out.Cols[i] = own.Detached() // nothing may abort once the statement has committed
	}
	return out
}

// add copies the rows of b into the current block, and sends the block when it is full. b must
// contain all of the table's columns.
func (w *tableWriter) add(b *column.Batch) error {
	if isOversized(b) {
		// Constants can make one batch as large as thousands of blocks.
		if err := context.Cause(w.ctx); err != nil {
			return err
		}
		if err := w.add(b.Slice(0, b.N/2)); err != nil {
			return err
		}
		return w.add(b.Slice(b.N/2, b.N))
	}
	b, err := w.applyPrivacy(b)
	if err != nil {
		return err
	}
	if err := w.reserveRows(b); err != nil {
		return err
	}
	if w.rows == nil {
		w.rows = &column.Batch{Cols: make([]*column.Vector, len(b.Cols))}
		for i := range w.rows.Cols {
			w.rows.Cols[i] = VectorFor(w.spare, i, w.table.Schema.Fields[i].Type, 0)
		}
		w.spare = nil
	}
	b = b.Detached() // the block outlives the statement, so it must not inherit its account
	w.rows.Extend(b)
	w.read.AddRows(b)
	// If the keys are needed only for conflict detection and not for a uniqueness check, stop
	// collecting them above MaxListedKeys, because a commit with more keys does not list them.
	if w.keys != nil && !(w.keysUnchecked && w.keys.Len() > txn.MaxListedKeys) {
		if err := w.keys.Add(b); err != nil {
			return err
		}
	}
	if w.refs != nil {
		if err := w.refs.Add(b); err != nil {
			return err
		}
	}
	if w.bufferOnly {
		return nil
	}
	if w.retained != nil {
		w.retained.Extend(b)
	}
	w.n += int64(b.N)
	if w.rows.N < txn.BlockRows && txn.BatchSize(w.rows) < txn.BlockBytes {
		return nil
	}
	return w.stage()
}

// blockCopies counts the block being filled, the block being staged, and its encoding.
const blockCopies = 3

// growBlock charges for a block of the given size. It returns false if the block should end early instead,
// which leaves most of a low memory_limit to the query, and a busy pool to concurrent writes.
func (w *tableWriter) growBlock(size int64) bool {
	const minShare = 4 << 20
	need, limit := blockCopies*size, w.memory.Limit()
	if need <= max(minShare, w.buffers.Covered()) {
		return true // reserveRows charges for a small block
	}
	return (limit == 0 || need <= limit/4) && !w.memory.PoolIsBusy() && w.buffers.Cover(w.memory, need) == nil
}

// reserveRows charges for the current block and for a copy of b. It first ends the block if that cannot grow.
func (w *tableWriter) reserveRows(b *column.Batch) error {
	switch {
	case w.bufferOnly:
		// Reserve twice the size: once for the buffered rows, and once for the copies that ON
		// CONFLICT makes.
		return w.keys.Reserve(2 * flatSize(b))
	case w.temp != nil:
		return w.reserveTempRows(b)
	}
	size := flatSize(b)
	if w.rows != nil {
		if both := txn.BatchSize(w.rows) + size; w.growBlock(both) {
			size = both
		} else if err := w.stage(); err != nil {
			return err
		}
	}
	if size <= fn.SmallBytes {
		return nil
	}
	return w.buffers.Cover(w.memory, blockCopies*size)
}

// isOversized reports whether b has so many columns or such large values that it is copied in parts.
func isOversized(b *column.Batch) bool {
	return b.N > 1 && b.N*16*len(b.Cols) > txn.BlockBytes || exceedsBlock(b)
}

// exceedsBlock reports whether b is far too large for one block, which a server must decode as a whole.
func exceedsBlock(b *column.Batch) bool { return b.N > 1 && flatSize(b) > 2*txn.BlockBytes }

// flatSize estimates the memory of a copy of b, in which constants are repeated for each row. b may be a
// slice of a larger batch.
func flatSize(b *column.Batch) (n int64) {
	for _, v := range b.Cols {
		n += int64(8*b.N + fn.TextBytes(v, 0, b.N))
	}
	return n
}

// tempBlockBytes is the size at which a block of a temporary table ends. Blocks are small because each
// reader of a spilled table holds one in memory.
const tempBlockBytes = 1 << 20

// reserveTempRows charges the session for the current block of a temporary table and for a copy of b. It
// first ends the block if that would become too large.
func (w *tableWriter) reserveTempRows(b *column.Batch) error {
	size := flatSize(b)
	if w.rows != nil {
		if both := txn.BatchSize(w.rows) + size; both <= tempBlockBytes && w.env.Txn.Reserve(both) == nil {
			return nil
		}
		if err := w.stage(); err != nil {
			return err
		}
	}
	if size > tempBlockBytes {
		size *= 2 // the block is encoded as a whole when it spills
	}
	return w.env.Txn.Reserve(size)
}

// applyPrivacy transforms rows according to the table's privacyConfigs. Key checks and RETURNING
// see the transformed values.
func (w *tableWriter) applyPrivacy(b *column.Batch) (_ *column.Batch, err error) {
	if w.privacyColumns == nil {
		if w.privacyColumns, err = privacy.Columns(w.table.Config, w.table.Schema); err != nil {
			return nil, sqlerr.New(sqlerr.ObjectNotInState, "%w", err).
				WithHint("Brokers need access to the encryption keys of the tables that are written with SQL.")
		}
	}
	if len(w.privacyColumns) > 0 {
		b = &column.Batch{N: b.N, Cols: slices.Clone(b.Cols)}
	}
	for _, c := range w.privacyColumns {
		if from := b.Cols[c.Index]; c.Treats() {
			b.Cols[c.Index] = &column.Vector{}
			c.Treat(b.Cols[c.Index], from)
		}
	}
	return b, w.check(b)
}

// check rejects values that segments cannot store and tombstones that the user may not write, before
// the rows are batched with those of other statements.
func (w *tableWriter) check(b *column.Batch) error {
	for i, v := range b.Cols {
		if w.temp == nil && (v.Wide() || v.Kind() == schema.KindList && v.Elems.Wide()) {
			return sqlerr.Unsupported("storing a numeric of more than 38 digits").WithDetail("The value is in column %q.", w.table.Schema.Fields[i].Name)
		}
	}
	return authorizeTombstones(w.env, w.table, b)
}

// addOwned is like add, but takes ownership of b to avoid a copy.
func (w *tableWriter) addOwned(b *column.Batch) error {
	if w.temp != nil || w.rows != nil || w.keys != nil || w.refs != nil || w.retained != nil || w.read != nil || isOversized(b) {
		err := w.add(b)
		w.spare = b
		return err
	}
	b, err := w.applyPrivacy(b)
	if err == nil {
		err = w.reserveRows(b)
	}
	if err != nil {
		return err
	}
	w.rows = b
	w.n += int64(b.N)
	if b.N >= txn.MaxBufferedRows || txn.BatchSize(b) >= txn.BlockBytes {
		return w.stage()
	}
	for i, v := range b.Cols { // flatten the vectors, so that more rows can be appended
		b.Cols[i] = v.Flatten()
	}
	return nil
}

// addBorrowed is like add for immutable rows. It stages a large batch without copying it.
func (w *tableWriter) addBorrowed(b *column.Batch) error {
	if b.N < txn.MaxBufferedRows || w.temp != nil || w.rows != nil || w.keys != nil || w.refs != nil || w.retained != nil || w.read != nil || exceedsBlock(b) {
		return w.add(b)
	}
	b, err := w.applyPrivacy(b)
	if err != nil {
		return err
	}
	w.rows, w.borrowed = b, true
	w.n += int64(b.N)
	return w.stage()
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

// stage waits for the previous block, and starts to stage the current one.
func (w *tableWriter) stage() error {
	if err := w.awaitStaged(); err != nil || w.rows == nil || w.rows.N == 0 {
		return err
	}
	rows, spare := w.rows, w.rows
	if w.borrowed {
		spare = nil
	}
	w.rows, w.borrowed = nil, false
	if w.temp != nil {
		return w.env.Txn.AddTempRows(w.temp, rows)
	}
	if w.op != schema.OpPut {
		rows.Cols = append(rows.Cols, column.NewConst(column.IntValue(schema.Int32, int64(w.op)), rows.N))
	}
	flight := make(chan stagedBlock, 1)
	w.inFlight = flight
	carry, rejected := w.env.Txn.Writes.InlineBudget(), w.rejected
	w.rejected = blockstore.Rejected{}
	var b []*pb.WriteBlock
	longValues := txn.MergesLongValues(w.table, rows)
	safego.Go(nil, func() (err error) {
		b, err = w.env.Txn.Writer.Stage(w.ctx, w.table, rows, rejected, carry)
		return err
	}, func(err error) { flight <- stagedBlock{b, spare, err, longValues} })
	return nil
}

// flush stages all remaining rows and waits for them.
func (w *tableWriter) flush() error {
	if err := w.stage(); err != nil {
		return err
	}
	return w.awaitStaged()
}

// appendBlocks takes over the rows of another writer to the same table. They follow the rows of w.
func (w *tableWriter) appendBlocks(other *tableWriter) error {
	if err := cmp.Or(w.flush(), other.flush()); err != nil {
		return err
	}
	w.staged, other.staged = append(w.staged, other.staged...), nil
	return nil
}

// awaitStaged waits for the block in flight.
func (w *tableWriter) awaitStaged() error {
	if w.inFlight == nil {
		return nil
	}
	r := <-w.inFlight
	w.inFlight, w.spare = nil, r.spare
	for _, b := range r.blocks {
		w.staged = append(w.staged, txn.Change{Table: w.table.ID, Name: w.table.Schema.Name, Block: b, Merged: w.table.MergesRows(), LongValues: r.longValues})
	}
	return r.err
}

// finish adds the rows and the deletes to the open transaction, or commits them.
func (w *tableWriter) finish() error {
	if w.deleted != nil && w.deleted.N > 0 {
		return w.finishWithDeletes()
	}
	if w.temp != nil {
		err := w.stage()
		if err == nil {
			w.env.Txn.SetTempRows(w.table, w.temp.Blocks)
		}
		return err
	}
	if w.inFlight == nil && len(w.staged) == 0 && len(w.more) == 0 && !w.ownCommit() {
		switch {
		case w.rows == nil || w.rows.N == 0:
			return nil
		case w.env.Txn.DefersCommit() && w.rows.N < txn.MaxBufferedRows:
			return w.env.Txn.BufferRows(w.ctx, w.table, w.rows, w.keys.EachEncoded, w.claims())
		case !w.env.Txn.DefersCommit() && w.keyWrites == nil:
			w.spare = w.rows
			return w.env.Txn.WhenUnlocked(w.ctx, func() []uint32 { return []uint32{w.table.ID} },
				func() error { return w.env.Txn.Writer.Insert(w.ctx, w.table, w.rows, w.claims()) })
		}
	}
	if err := w.flush(); err != nil {
		return err
	}
	return w.env.Txn.Apply(w.ctx, w.takeChanges()...)
}

// ownCommit reports whether the rows must bypass group commit and the transaction's write buffer. A
// commit to a temporal table records a single author and a single base commit for conflict
// detection, so these rows cannot be combined with others. The keys of an upsert table reach the commit
// only through takeChanges, and rejected records only through stage. Group commit would skip txn.Txn.CheckMerges.
func (w *tableWriter) ownCommit() bool {
	return w.read != nil || w.keysUnchecked || w.rejected.Count > 0 || !w.env.Txn.DefersCommit() &&
		(w.table.Model().KeepsHistory() || w.table.MergeCanFail() || w.rows != nil && txn.MergesLongValues(w.table, w.rows))
}

// setBase enables conflict detection for a write to a temporal table. It records the commit that
// the statement is about to read. The write then fails if a later commit has written one of the
// same keys.
func (w *tableWriter) setBase() {
	if w.table.Model() != schema.ModelTemporal {
		return
	}
	w.read = w.env.Txn.NewTemporalRead(w.table)
	if w.inFlight != nil || len(w.staged) > 0 {
		// The keys of rows that were already staged are no longer known, so any concurrent
		// write to the table is a conflict.
		w.read.AddWholeTable()
	} else if w.rows != nil {
		w.read.AddRows(w.rows)
	}
}

// watchUpsertKeys enables conflict detection for a write to an upsert table. The write fails if a
// statement that read the table has written one of the same keys after the table's first seen rows.
// Stream records and plain INSERTs never conflict: the row with the greater comparison values wins.
func (w *tableWriter) watchUpsertKeys(ex *stmt.Execution, seen uint64) {
	if t := w.table; t.Model() == schema.ModelUpsert {
		w.keys, w.keysUnchecked = constraint.NewKeyCollector(t, ex.FnCtx.Memory), true
		w.keys.Written = seen
		w.keys.AddKey(schema.Unique{Name: t.PrimaryKeyName(), Columns: t.Schema.PrimaryKey})
	}
}

// collectKeys makes w collect the unique and foreign keys of its rows for checkKeys. If set is not
// nil, only keys with one of those columns are checked.
func (w *tableWriter) collectKeys(ex *stmt.Execution, set []string) {
	w.keys, w.refs = constraint.NewKeyChecker(w.env, ex, w.table, set), constraint.NewForeignKeyChecker(w.env, ex, w.table, set)
}

// checkKeys enforces unique and foreign keys. The rows in w.deleted do not conflict.
func (w *tableWriter) checkKeys(ex *stmt.Execution) error {
	claim, err := w.keys.Check(w.env, ex, w.deleted)
	if err != nil {
		return err
	}
	refs, held, err := w.refs.Check(w.env, ex, w.keys, w.deleted)
	if err != nil {
		return err
	}
	w.keyWrites = txn.MergeKeys(claim, refs)
	if w.env.Txn.DefersCommit() {
		w.env.Txn.Referenced.Merge(held)
		return nil
	}
	w.more = append(w.more, held.References()...)
	return nil
}

// claims returns what the commit must validate for the rows, or nil.
func (w *tableWriter) claims() *pb.KeyWrites {
	return txn.MergeKeys(w.keyWrites, w.env.Txn.SequenceClaim(w.table))
}

// takeChanges transfers the staged blocks to the caller, who must commit or discard them.
func (w *tableWriter) takeChanges() []txn.Change {
	staged := w.staged
	w.staged = nil
	if w.keysUnchecked {
		w.keyWrites = w.keys.KeyWrites()
	}
	if len(staged) > 0 {
		staged[0].Keys, staged[0].DependsOn = w.claims(), w.read
	}
	return append(staged, w.more...)
}

func (w *tableWriter) finishWithDeletes() error {
	if w.temp != nil {
		if err := w.stage(); err != nil {
			return err
		}
		return w.env.Txn.DeleteTempRows(w.temp, w.deleted)
	}
	deleted := w.deleted.Encode(w.env.Txn.Writes.Of(w.table.ID).Blocks)
	if err := w.flush(); err != nil {
		return err
	}
	changes := []txn.Change{{Table: w.table.ID, Name: w.table.Schema.Name, Deletes: deleted, CatalogIndex: w.catalogIndex}}
	return w.env.Txn.Apply(w.ctx, append(changes, w.takeChanges()...)...)
}

// close releases memory and discards the staged blocks that were not handed to the transaction.
func (w *tableWriter) close() {
	w.keys.Release()
	if w.refs != nil {
		w.refs.Release()
	}
	// Ignore the error. A block can still be in flight only if the statement has already failed.
	w.awaitStaged()
	if len(w.staged) > 0 {
		w.env.Txn.Discard(w.staged)
		w.staged = nil
	}
}
