package dml

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/privacy"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// tableWriter takes the rows that one statement writes to a table. A block is staged while the next
// one gathers. Whoever begins one calls finish, or drop after a fault.
type tableWriter struct {
	env   *stmt.Env
	temp  *txn.TempTable // that the rows are for, nil for a table of the cluster
	ctx   context.Context
	table *schema.Table
	// privacyColumns are the columns with privacyConfigs, once rows have come.
	privacyColumns []*privacy.Column
	rows           *column.Batch // that gather, nil for none
	// borrowed tells that the memory of rows is not to be written to.
	borrowed bool
	// spare are rows that were taken over and have arrived: their memory may be used again.
	spare    *column.Batch
	staged   []txn.Change
	inFlight chan stagedBlock // the block that is on its way, nil for none
	n        int64
	// retained are all rows, for RETURNING; nil where nobody wants them.
	retained *column.Batch
	// keys are those of the rows where the table has unique keys, else nil. claim is what the
	// commit tells of them, once they were looked for.
	keys      *constraint.KeyChecker
	keyWrites *pb.KeyWrites
	// refs are what the rows refer to, nil where the table has no foreign keys.
	refs *constraint.ForeignKeyChecker
	// more is what the statement changes beside the rows.
	more []txn.Change
	// bufferOnly tells that rows are only gathered: what becomes of them is decided later.
	bufferOnly bool
	// op is what rows of a temporal table do. looked tells that the statement has looked at the
	// table to make them, as of the commit base.
	op      schema.Op
	hasBase bool
	base    uint64
	// keysUnchecked tells of another table that the keys of its rows are for the commit alone: it has them already.
	keysUnchecked bool
}

type stagedBlock struct {
	block *pb.WriteBlock
	spare *column.Batch // its rows, if their memory may be used again
	err   error
}

func newTableWriter(ctx context.Context, env *stmt.Env, t *schema.Table) *tableWriter {
	k := &tableWriter{env: env, ctx: ctx, table: t}
	if x := env.Txn.Temps.Of(t); x != nil { // until it is finished, nobody sees what is added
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

// add takes rows with the columns of the table; they remain the caller's.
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
	if k.keys != nil && !(k.keysUnchecked && k.keys.Len() > txn.MaxListedKeys) { // so many are not told one by one
		if err := k.keys.Add(b); err != nil {
			return err
		}
	}
	if k.refs != nil {
		if err := k.refs.Add(b); err != nil {
			return err
		}
	}
	if k.bufferOnly { // the rows, and those of them that are new or not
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

// applyPrivacy returns rows as the table stores them, by its privacyConfigs. Keys and RETURNING see them so.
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

// check refuses values that segments do not hold, before rows of other statements are with them.
func (k *tableWriter) check(b *column.Batch) error {
	for i, v := range b.Cols {
		if k.temp == nil && (v.Wide() || v.Kind() == schema.KindList && v.Elems.Wide()) {
			return sqlerr.Unsupported("storing a numeric of more than 38 digits").WithDetail("The value is in column %q.", k.table.Schema.Fields[i].Name)
		}
	}
	return nil
}

// addOwned is add for rows that the caller gives away.
func (k *tableWriter) addOwned(b *column.Batch) error {
	if k.temp != nil || k.rows != nil || k.keys != nil || k.refs != nil || k.retained != nil {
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
	for i, v := range b.Cols { // others may be appended
		b.Cols[i] = v.Flatten()
	}
	return nil
}

// addBorrowed is add for rows that nobody changes any more, but that others may read. Many are sent without being copied.
func (k *tableWriter) addBorrowed(b *column.Batch) error {
	if b.N < txn.MaxBufferedRows || k.temp != nil || k.rows != nil || k.keys != nil || k.refs != nil || k.retained != nil {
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

// VectorFor returns an empty vector, where possible with the memory of column i of spare rows.
func VectorFor(spare *column.Batch, i int, t schema.Type, capacity int) *column.Vector {
	if spare == nil || spare.Cols[i].Const {
		return column.New(t, capacity)
	}
	v := spare.Cols[i]
	v.Reset(t)
	return v
}

// stage sends the gathered rows to servers, after those before them have arrived.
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
	var b *pb.WriteBlock
	safego.Go(nil, func() (err error) {
		b, err = k.env.Txn.Writer.Stage(k.ctx, k.table, rows, carry)
		return err
	}, func(err error) { flight <- stagedBlock{b, spare, err} })
	return nil
}

// awaitStaged waits for the block that is on its way.
func (k *tableWriter) awaitStaged() error {
	if k.inFlight == nil {
		return nil
	}
	r := <-k.inFlight
	k.inFlight, k.spare = nil, r.spare
	if r.err == nil {
		k.staged = append(k.staged, txn.Change{Table: k.table.ID, Block: r.block})
	}
	return r.err
}

// finish makes the rows part of the open transaction, or publishes them.
func (k *tableWriter) finish() error {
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
	if err := k.stage(); err != nil {
		return err
	}
	if err := k.awaitStaged(); err != nil {
		return err
	}
	return k.env.Txn.Apply(k.ctx, k.takeChanges()...)
}

// ownCommit tells that the rows must not be published together with those of other clients: commits
// of temporal tables have authors.
func (k *tableWriter) ownCommit() bool {
	return k.hasBase || k.table.Temporal() != nil && !k.env.Txn.DefersCommit()
}

// checkKeys looks for the keys of the rows and for what they refer to, but for rows that the statement takes
// away; gone may be nil.
func (k *tableWriter) checkKeys(r *stmt.Execution, gone *txn.RowSet) error {
	claim, err := k.keys.Check(k.env, r, gone)
	if err != nil {
		return err
	}
	refs, held, err := k.refs.Check(k.env, r, k.keys)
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

// takeChanges returns the staged blocks: whatever becomes of them is the business of whoever takes
// them.
func (k *tableWriter) takeChanges() []txn.Change {
	staged := k.staged
	k.staged = nil
	if k.keysUnchecked {
		k.keyWrites = k.keys.KeyWrites()
	}
	if len(staged) > 0 {
		staged[0].Keys, staged[0].HasBase, staged[0].Base = k.keyWrites, k.hasBase, k.base
	}
	return append(staged, k.more...)
}

// finishWithDeletes is finish for rows that come in the place of others; gone may be nil. known is as in Change.
func (k *tableWriter) finishWithDeletes(gone *txn.RowSet, known uint64) error {
	switch {
	case gone == nil || gone.N == 0:
		return k.finish()
	case k.temp != nil:
		return k.replaceTemporary(gone)
	}
	dead, err := gone.Encode(k.env.Txn.Writes.Of(k.table.ID).Blocks)
	if err != nil {
		return err
	}
	return k.replace(dead, known)
}

// close gives up what was not finished.
func (k *tableWriter) close() {
	k.keys.Release()
	if k.refs != nil {
		k.refs.Release()
	}
	k.awaitStaged() // the fault is known
	if len(k.staged) > 0 {
		k.env.Txn.Discard(k.staged)
		k.staged = nil
	}
}

// replace makes the rows part of the open transaction, or publishes them, in one step with
// the end of others.
func (k *tableWriter) replace(dead []*pb.DeadRows, known uint64) error {
	if err := k.stage(); err != nil {
		return err
	}
	if err := k.awaitStaged(); err != nil {
		return err
	}
	return k.env.Txn.Apply(k.ctx, append([]txn.Change{{Table: k.table.ID, Dead: dead, CatalogIndex: known}}, k.takeChanges()...)...)
}

// replaceTemporary takes rows out of a temporary table and adds those that k has taken.
func (k *tableWriter) replaceTemporary(gone *txn.RowSet) error {
	if err := k.stage(); err != nil {
		return err
	}
	return k.env.Txn.DeleteTempRows(k.temp, gone)
}
