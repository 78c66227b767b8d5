package rel

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Budget counts the bytes that the operators of a query hold.
type Budget struct {
	used  int64
	share resource.Reservation // amount charged to the statement's account
}

// reserve adds n bytes, which may be negative, and updates the statement's account.
func (b *Budget) reserve(n int64) error {
	b.used += n
	return b.share.Set(b.used)
}

// release subtracts n bytes. The statement's account is updated by the next Reserve or Check.
func (b *Budget) release(n int64) { b.used -= n }

// Used returns the number of bytes that are reserved.
func (b *Budget) Used() int64 { return b.used }

// check returns an error if n more bytes would exceed the limit. It does not reserve them.
func (b *Budget) check(n int64) error {
	if err := b.share.Set(b.used); err != nil {
		return err
	}
	if err := b.share.Account.Reserve(n); err != nil {
		return err
	}
	b.share.Account.Release(n)
	return nil
}

// underPressure reports whether the operator should spill instead of reserving n more bytes.
func (b *Budget) underPressure(n int64) bool { return b.share.Account.UnderPressure(n) }

// batchBytes estimates the memory of a batch.
func batchBytes(b *column.Batch) int64 {
	n := int64(64)
	for _, v := range b.Cols {
		n += vectorBytes(v)
	}
	return n
}

func vectorBytes(v *column.Vector) int64 {
	n := int64(len(v.Nulls))*8 + 64
	rows := int64(v.N)
	if v.Const {
		rows = 1
	}
	switch v.Kind() {
	case schema.KindBool:
		n += rows
	case schema.KindInt32, schema.KindFloat32:
		n += 4 * rows
	case schema.KindInt64, schema.KindFloat64:
		n += 8 * rows
	case schema.KindDecimal:
		n += 24*rows + int64(len(v.Data))
	case schema.KindInterval:
		n += 16 * rows
	case schema.KindBytes:
		n += 4 * rows
		if len(v.Offsets) > 0 {
			n += int64(v.Offsets[len(v.Offsets)-1] - v.Offsets[0])
		}
	case schema.KindList:
		n += 4 * rows
		if v.Elems != nil {
			n += vectorBytes(v.Elems)
		}
	}
	return n
}

// buffer collects the rows of an operator as one batch.
type buffer struct {
	q     *Runtime
	batch *column.Batch
	held  int64
}

func newBuffer(q *Runtime, types []schema.Type) *buffer {
	b := &buffer{q: q, batch: &column.Batch{}}
	for _, t := range types {
		b.batch.Cols = append(b.batch.Cols, column.New(t, 0))
	}
	return b
}

// add appends a copy of the rows of src.
func (b *buffer) add(src *column.Batch) error {
	n := batchBytes(src)
	b.held += n
	if err := b.q.mem.reserve(n); err != nil {
		return err
	}
	if err := b.q.mem.check(b.growth(src)); err != nil {
		return err
	}
	for i, v := range src.Cols {
		kernel.Concat(b.batch.Cols[i], v)
	}
	b.batch.N += src.N
	return nil
}

// growth returns an upper bound on the bytes allocated by appending src.
func (b *buffer) growth(src *column.Batch) int64 {
	n := int64(0)
	for _, v := range b.batch.Cols {
		n += kernel.VectorGrowth(v, src.N)
	}
	return n
}

// drop empties the buffer and allocates new vectors, so references to the old rows stay valid.
func (b *buffer) drop() {
	b.q.mem.release(b.held)
	b.held = 0
	cols := make([]*column.Vector, len(b.batch.Cols))
	for i, v := range b.batch.Cols {
		cols[i] = column.New(v.Type, 0)
	}
	b.batch = &column.Batch{Cols: cols}
}

// free empties the buffer and retains its vectors for reuse.
func (b *buffer) free() {
	b.q.mem.release(b.held)
	b.held = 0
	for _, v := range b.batch.Cols {
		v.Reset(v.Type)
	}
	b.batch.N = 0
}

// NameOperator names the operator that ran out of memory.
func NameOperator(err error, name string) error {
	var e *sqlerr.Error
	if !errors.As(err, &e) || e.Code != sqlerr.OutOfMemory || e.Detail != "" {
		return err
	}
	named := *e
	named.Detail = "The limit was reached in the " + name + "."
	return &named
}
