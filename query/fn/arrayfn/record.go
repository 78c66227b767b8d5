package arrayfn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerRecord registers the record constructors. row(names, fields…)
// implements ROW(…) and whole-row references. whole_row is the variant for a row that can be NULL, which
// it returns if all fields are NULL. A field without a name counts for that test, but is not part of the row.
func registerRecord(r *fn.Registry) {
	r.Row("row(text[],any...) record stable null", func(c *fn.Call, i int) error {
		return putRecord(c, i)
	})
	r.Row("whole_row(text[],any...) record stable null", func(c *fn.Call, i int) error {
		for k := 1; k < len(c.Args); k++ {
			if !c.IsNull(k, i) {
				return putRecord(c, i)
			}
		}
		return c.PutNull()
	})
}

// putRecord appends a record. Argument 0 holds the field names, and the other arguments are the
// fields.
func putRecord(c *fn.Call, i int) error {
	names := c.List(0, i)
	var b []byte
	nested := false
	// A user who calls the function directly can pass more names than fields.
	for k := range min(names.N, len(c.Args)-1) {
		b = column.AppendRecord(b, string(names.Bytes(k)), c.Args[k+1].Value(i))
		nested = nested || c.Args[k+1].Type.ID == schema.TypeRecord
	}
	if nested {
		// Every level of nesting doubles the quotes in the text of a row. FormatText cannot fail,
		// so a row whose text would not fit is rejected here.
		size, _ := fn.TextSize(column.BytesValue(pgtype.RecordType, b))
		if size > fn.MaxValueBytes {
			return sqlerr.New("54000", "row is nested too deeply").WithDetail("Its text representation would exceed %d bytes.", fn.MaxValueBytes)
		}
		if err := c.Ctx.CheckMemory(int64(size) * fn.WorkFactor); err != nil {
			return err
		}
	}
	return c.PutBytes(b)
}
