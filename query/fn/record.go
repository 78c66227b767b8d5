package fn

import (
	"bytes"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/jsonb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// registerRecord registers the record constructors. row(names, fields…)
// implements ROW(…) and whole-row references. whole_row is the variant for the nullable side of
// an outer join, and returns NULL if all fields are NULL.
func registerRecord(r *registry) {
	r.row("row(text[],any...) record stable null", func(c *call, i int) error {
		return putRecord(c, i)
	})
	r.row("whole_row(text[],any...) record stable null", func(c *call, i int) error {
		for k := 1; k < len(c.args); k++ {
			if !c.isNull(k, i) {
				return putRecord(c, i)
			}
		}
		return c.PutNull()
	})
}

// putRecord appends the row of arguments 1…, named by argument 0.
func putRecord(c *call, i int) error {
	names := c.list(0, i)
	var b []byte
	nested := false
	for k := range min(names.N, len(c.args)-1) { // the counts can differ in a direct call
		b = column.AppendRecord(b, string(names.Bytes(k)), c.args[k+1].Value(i))
		nested = nested || c.args[k+1].Type.ID == schema.TypeRecord
	}
	if nested {
		// Every level of nesting doubles the quotes in the text of a row. FormatText cannot fail,
		// so a row whose text would not fit is rejected here.
		size, _ := textSize(column.BytesValue(RecordType, b))
		if size > maxValueBytes {
			return sqlerr.New("54000", "row is nested too deeply").WithDetail("Its text representation would exceed %d bytes.", maxValueBytes)
		}
		if err := c.ctx.CheckMemory(int64(size) * workFactor); err != nil {
			return err
		}
	}
	return c.putBytes(b)
}

// textSize estimates the length of a value's text and the number of quotes and backslashes in it.
// Values of a fixed width count as empty, since they do not grow with nesting.
func textSize(v column.Value) (size, quotes int) {
	var parts []column.Value
	switch {
	case v.Null:
	case v.List != nil:
		for i := range v.List.N {
			parts = append(parts, v.List.Value(i))
		}
	case v.Type.ID == schema.TypeRecord:
		fields, _ := column.Record(v.B) // a malformed row is printed without fields
		for _, f := range fields {
			parts = append(parts, f.Value)
		}
	case v.Type.Kind() == schema.KindDecimal && len(v.B) > 0:
		return column.NewConst(v, 1).WideDigits(0), 0
	default:
		return len(v.B), bytes.Count(v.B, []byte(`"`)) + bytes.Count(v.B, []byte(`\`))
	}
	for _, part := range parts {
		s, q := textSize(part)
		size, quotes = min(size+s+q+3, maxValueBytes+1), min(quotes+2*q+2, maxValueBytes+1)
	}
	return size, quotes
}

// eachField calls f for the fields of a row; one that is malformed has none.
func eachField(b []byte, f func(i int, name string, v *column.Vector)) {
	fields, err := column.Record(b)
	if err != nil {
		return
	}
	for i, x := range fields {
		f(i, x.Name, column.NewConst(x.Value, 1))
	}
}

// formatRecord prints a row as (a,"b c",).
func formatRecord(dst []byte, ctx *Context, b []byte) []byte {
	dst = append(dst, '(')
	var buf []byte
	eachField(b, func(i int, _ string, v *column.Vector) {
		if i > 0 {
			dst = append(dst, ',')
		}
		if v.IsNull(0) {
			return
		}
		buf = FormatText(buf[:0], ctx, v, 0)
		if !quotedInRow(buf) {
			dst = append(dst, buf...)
			return
		}
		dst = append(dst, '"')
		for _, c := range buf {
			if c == '"' || c == '\\' {
				dst = append(dst, c)
			}
			dst = append(dst, c)
		}
		dst = append(dst, '"')
	})
	return append(dst, ')')
}

// quotedInRow reports whether a field's text needs quotes.
func quotedInRow(b []byte) bool {
	for _, c := range b {
		switch c {
		case '"', '\\', '(', ')', ',', ' ', '\t', '\n', '\r', '\v', '\f':
			return true
		}
	}
	return len(b) == 0
}

// appendRecordAsJSON prints a row as an object; pretty puts each member on a line.
func appendRecordAsJSON(dst []byte, ctx *Context, b []byte, pretty bool) []byte {
	dst = append(dst, '{')
	eachField(b, func(i int, name string, v *column.Vector) {
		if i > 0 {
			dst = append(dst, ',')
			if pretty {
				dst = append(dst, "\n "...)
			}
		}
		dst = jsonb.AppendString(dst, name)
		dst = append(dst, ':')
		dst = appendAsJSON(dst, ctx, v, 0)
	})
	return append(dst, '}')
}

// RecordType is the type of a row.
var RecordType = schema.Type{ID: schema.TypeRecord}
