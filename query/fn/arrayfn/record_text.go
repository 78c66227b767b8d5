package arrayfn

import (
	"bytes"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// recordText returns the field with the index at of a record literal such as (a,"b c",), which must have exactly n
// fields. The result is nil for NULL.
func recordText(s []byte, at, n int) ([]byte, error) {
	fail := func(detail string) ([]byte, error) {
		return nil, sqlerr.New(sqlerr.InvalidText, "malformed record literal: %q", s).WithDetail("%s", detail)
	}
	rest := bytes.TrimSpace(s)
	if len(rest) == 0 || rest[0] != '(' {
		return fail("Missing left parenthesis.")
	}
	rest = rest[1:]
	var out []byte
	for count := 1; ; count++ {
		field, k, ok := recordField(rest)
		if !ok || k == len(rest) {
			return fail("Unexpected end of input.")
		}
		if count == at+1 {
			out = field
		}
		end := rest[k]
		rest = rest[k+1:]
		switch {
		case end == ')' && count < n:
			return fail("Too few columns.")
		case end == ',' && count >= n:
			return fail("Too many columns.")
		case end == ')':
			if len(rest) > 0 {
				return fail("Junk after right parenthesis.")
			}
			return out, nil
		}
	}
}

// recordField parses a field up to the next comma or closing parenthesis. ok is false for an
// unterminated quote or escape.
func recordField(s []byte) (field []byte, length int, ok bool) {
	quoted := false
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case !quoted && (c == ',' || c == ')'):
			return field, i, true
		case c == '\\':
			if i++; i == len(s) {
				return nil, 0, false
			}
			field = append(field, s[i])
		case c == '"' && quoted && i+1 < len(s) && s[i+1] == '"':
			i++
			field = append(field, c)
		case c == '"':
			quoted = !quoted
			if field == nil {
				field = []byte{}
			}
		default:
			field = append(field, c)
		}
	}
	return field, len(s), !quoted
}

// registerRecordText registers record_field(text, i, n), which returns field i of a literal with n
// fields, checked_field(value, like), which returns the value if it fits the length of like's type, and
// rounded_field(value, digits), which applies a column's time precision. Casts to a table's row type use them.
func registerRecordText(r *fn.Registry) {
	r.Poly("checked_field(any,any) stable null", func(args []schema.Type) schema.Type { return args[0] }, func(c *fn.Call, i int) error {
		if err := textio.CheckLength(c.Args[0].Value(i), c.Args[1].Type); err != nil {
			return err
		}
		c.Out.AppendFrom(c.Args[0], i)
		return nil
	})
	r.Poly("rounded_field(any,int4)", func(args []schema.Type) schema.Type { return args[0] }, func(c *fn.Call, i int) error {
		v := c.Args[0].Value(i)
		if !v.Type.SupportsTimePrecision() {
			return sqlerr.New(sqlerr.DatatypeMismatch, "type %s has no time precision", v.Type)
		}
		c.Out.AppendFrom(pgtime.RoundTimes(column.NewConst(v, 1), int(c.Int32(1, i))), 0)
		return nil
	})
	r.Row("record_field(text,int4,int4) text", func(c *fn.Call, i int) error {
		field, err := recordText(c.Bytes(0, i), int(c.Int32(1, i)), int(c.Int32(2, i)))
		switch {
		case err != nil:
			return err
		case field == nil:
			return c.PutNull()
		}
		return c.PutBytes(field)
	})
}

// registerRecordNullTest registers all_fields_null(row, want), which implements both null tests of a row.
// If want is true, it is IS NULL: every field is NULL. If want is false, it is IS NOT NULL: no field is NULL.
// All fields of a NULL row count as NULL.
func registerRecordNullTest(r *fn.Registry) {
	r.Row("all_fields_null(record,bool) bool null", func(c *fn.Call, i int) error {
		want := c.Bool(1, i)
		if c.IsNull(0, i) {
			return c.PutBool(want)
		}
		fields, err := column.Record(c.Bytes(0, i))
		if err != nil {
			return err
		}
		for _, f := range fields {
			if f.Value.Null != want {
				return c.PutBool(false)
			}
		}
		return c.PutBool(true)
	})
}
