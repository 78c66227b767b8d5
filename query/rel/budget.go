package rel

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// budget counts the bytes that the operators of a query hold.
type budget struct {
	used  int64
	share resource.Reservation // amount charged to the statement's account
}

// Reserve adds n bytes, which may be negative, and updates the statement's account.
func (b *budget) Reserve(n int64) error {
	b.used += n
	return b.share.Set(b.used)
}

// Release subtracts n bytes. The statement's account is updated by the next Reserve or Check.
func (b *budget) Release(n int64) { b.used -= n }

// Used returns the number of bytes that are reserved.
func (b *budget) Used() int64 { return b.used }

// Check returns an error if n more bytes would exceed the limit. It does not reserve them.
func (b *budget) Check(n int64) error {
	if err := b.share.Set(b.used); err != nil {
		return err
	}
	return b.share.Account.Check(n)
}

// UnderPressure reports whether the operator should spill instead of reserving n more bytes.
func (b *budget) UnderPressure(n int64) bool { return b.share.Account.UnderPressure(n) }

// batchBytes estimates the memory of a batch.
func batchBytes(b *column.Batch) int64 {
	n := int64(64)
	for _, v := range b.Cols {
		n += vectorBytes(v)
	}
	return n
}

// vectorBytes estimates the memory of a copy of a vector, in which a constant is expanded. The copy of a slice
// omits the array elements and digits of other rows.
func vectorBytes(v *column.Vector) int64 {
	n := int64(len(v.Nulls))*8 + 64
	rows, copies := int64(v.N), int64(1)
	if v.Const {
		copies = rows
	}
	switch v.Kind() {
	case schema.KindBool:
		n += rows
	case schema.KindInt32, schema.KindFloat32:
		n += 4 * rows
	case schema.KindInt64, schema.KindFloat64:
		n += 8 * rows
	case schema.KindDecimal:
		n += 24*rows + copies*int64(v.DigitBytes())
	case schema.KindInterval:
		n += 16 * rows
	case schema.KindBytes:
		n += 4*rows + int64(v.DataBytes())
	case schema.KindList:
		n += 4 * rows
		if v.N > 0 && v.Elems != nil && v.Elems.N > 0 {
			last := v.N
			if v.Const {
				last = 1
			}
			n += copies * vectorBytes(v.Elems.Slice(int(v.Offsets[0]), int(v.Offsets[last])))
		}
	}
	return n
}

// rangeBytes estimates the encoded size of rows [from, to) of v.
func rangeBytes(v *column.Vector, from, to int) int64 {
	copies := int64(1)
	if v.Const {
		from, to, copies = 0, 1, int64(to-from)
	}
	switch rows := int64(to - from); {
	case rows == 0:
		return 0
	case v.Kind() == schema.KindBytes:
		return copies * (4*rows + int64(v.Offsets[to]-v.Offsets[from]))
	case v.Kind() == schema.KindList:
		return copies * (4*rows + rangeBytes(v.Elems, int(v.Offsets[from]), int(v.Offsets[to])))
	case v.Wide():
		digits := column.Vector{Data: v.Data, Decimals: v.Decimals[from:to]}
		return copies * (rows*column.RowWidth(v.Type) + int64(digits.DigitBytes()))
	default:
		return copies * rows * column.RowWidth(v.Type)
	}
}

// nameOperator adds the operator's name to the detail of an out-of-memory error that has no detail
// yet. It returns other errors unchanged.
func nameOperator(err error, name string) error {
	var e *sqlerr.Error
	if !errors.As(err, &e) || e.Code != sqlerr.OutOfMemory || e.Detail != "" {
		return err
	}
	named := *e
	named.Detail = "The limit was reached in the " + name + "."
	return &named
}

// sortBytes estimates the bytes that sorting b allocates: the permutation and a sorted copy of the
// rows.
func sortBytes(b *column.Batch) int64 { return batchBytes(b) + reduce.OrderBytes(b.N) }

// sortRows sorts n rows by keys, and reserves scratch bytes meanwhile. It fails if the query is canceled, or
// lacks that memory.
func (rt *queryRuntime) sortRows(n int, keys []order.Key, scratch int64) (*order.Order, error) {
	defer rt.Mem.Release(scratch)
	if err := rt.Mem.Reserve(scratch); err != nil {
		return nil, err
	}
	return order.SortChecked(n, keys, rt.Check)
}
