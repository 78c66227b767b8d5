package textio

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

// EachField calls f for each field of an encoded record, passing the value as a constant vector. It
// does nothing for a malformed record.
func EachField(b []byte, f func(i int, name string, v *column.Vector)) {
	fields, err := column.Record(b)
	if err != nil {
		return
	}
	for i, x := range fields {
		f(i, x.Name, column.NewConst(x.Value, 1))
	}
}

// formatRecord prints a row as (a,"b c",).
func formatRecord(dst []byte, ctx *fn.Context, b []byte) []byte {
	dst = append(dst, '(')
	var buf []byte
	EachField(b, func(i int, _ string, v *column.Vector) {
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
