package cmpfn

import (
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// compareRecords compares two records field by field. NULLs are equal to each other and sort last.
func compareRecords(ctx *fn.Context, a, b []byte) (int, error) {
	x, err := column.Record(a)
	if err != nil {
		return 0, err
	}
	y, err := column.Record(b)
	if err != nil {
		return 0, err
	}
	for i := range min(len(x), len(y)) {
		if c, err := compareFields(ctx, x[i].Value, y[i].Value); c != 0 || err != nil {
			return c, err
		}
	}
	if len(x) != len(y) {
		return cmp.Compare(len(x), len(y)), sqlerr.New(sqlerr.DatatypeMismatch, "cannot compare record types with different numbers of columns")
	}
	return 0, nil
}

// compareFields compares two values that may differ in type, or contain records that do.
func compareFields(ctx *fn.Context, v, w column.Value) (int, error) {
	if v.Type.ID != schema.TypeRecord || w.Type.ID != schema.TypeRecord || v.Type.List != w.Type.List || v.Null || w.Null {
		order, ok := kernel.CompareFields(v, w)
		if !ok {
			return 0, sqlerr.New(sqlerr.DatatypeMismatch, "cannot compare dissimilar column types %s and %s", v.Type, w.Type)
		}
		return order, nil
	}
	if !v.Type.List {
		return compareRecords(ctx, v.B, w.B)
	}
	for i := range min(v.List.N, w.List.N) {
		if c, err := compareFields(ctx, v.List.Value(i), w.List.Value(i)); c != 0 || err != nil {
			return c, err
		}
	}
	return cmp.Compare(v.List.N, w.List.N), ctx.Canceled()
}

// compareRecordArrays compares the selected rows of two vectors of arrays of records.
func compareRecordArrays(ctx *fn.Context, op cmpOp, a, b *column.Vector, sel column.Bitmap, out []bool) error {
	for i := range out {
		if sel != nil && !sel.Get(i) {
			continue
		}
		order, err := compareFields(ctx, a.Value(i), b.Value(i))
		if err != nil {
			return err
		}
		out[i] = op.holds(order)
	}
	return nil
}

// registerRecordCompare registers the comparison operators on records.
func registerRecordCompare(r *fn.Registry) {
	for _, op := range comparisons {
		f := func(c *fn.Call, i int) error {
			order, err := compareRecords(c.Ctx, c.Bytes(0, i), c.Bytes(1, i))
			if err != nil {
				return err
			}
			return c.PutBool(op.op.holds(order))
		}
		r.Row(op.name+"(record,record) bool", f)
		if op.op == opNE {
			r.Row("!=(record,record) bool", f)
		}
	}
}
