package jsonfn

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// RecordSet returns json_to_record or one of its variants, specialized for a column definition
// list. It returns nil for any other call.
func RecordSet(name string, args []schema.Type, cols []fn.SetCol) *fn.Func {
	t, many := "", false
	switch strings.ToLower(name) {
	case "json_to_record":
		t = "json"
	case "jsonb_to_record":
		t = "jsonb"
	case "json_to_recordset":
		t, many = "json", true
	case "jsonb_to_recordset":
		t, many = "jsonb", true
	}
	if t == "" || len(args) != 1 {
		return nil
	}
	return &fn.Func{Name: name, Args: []schema.Type{pgtype.MustType(t)}, Ret: setType(cols), Set: true, SetCols: cols, Volatility: fn.Stable, NullCall: true,
		EvalSet: func(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
			b := emptyRows(ctx, cols)
			return b, recordRows(ctx, b, cols, nil, args[0], name, many)
		}}
}

// PopulateRecord returns json_populate_record or one of its variants, specialized for cols. The
// function's arguments are the document and the fields of the base row, which supply missing
// members.
func PopulateRecord(name string, doc schema.Type, cols []fn.SetCol) *fn.Func {
	f := &fn.Func{Name: name, Args: []schema.Type{doc}, Ret: setType(cols), Set: true, SetCols: cols, Volatility: fn.Stable, NullCall: true}
	for _, c := range cols {
		f.Args = append(f.Args, c.Type)
	}
	many := strings.HasSuffix(name, "set")
	f.EvalSet = func(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
		b := emptyRows(ctx, cols)
		return b, recordRows(ctx, b, cols, args[1:], args[0], name, many)
	}
	return f
}

// setType is the result type of a set-returning function with these columns.
func setType(cols []fn.SetCol) schema.Type {
	if len(cols) == 1 {
		return cols[0].Type
	}
	return pgtype.RecordType
}

func emptyRows(ctx *fn.Context, cols []fn.SetCol) *column.Batch {
	b := &column.Batch{}
	for _, c := range cols {
		b.Cols = append(b.Cols, ctx.NewVector(c.Type))
	}
	return b
}

// recordRows appends one row for an object or, if many is true, one for each object of an array.
// base, if not nil, supplies the values of missing members. A NULL document counts as empty.
func recordRows(ctx *fn.Context, b *column.Batch, cols []fn.SetCol, base []column.Value, document column.Value, name string, many bool) error {
	doc := document.B
	switch {
	case document.Null && many:
		return nil
	case document.Null:
		doc = []byte("{}")
	}
	work := fn.Call{Ctx: ctx}
	add := func(o []byte) error {
		if textio.JSONKind(o) != "object" {
			return sqlerr.New(sqlerr.InvalidParameter, "cannot call %s on %s", name, article(textio.JSONKind(o)))
		}
		for i, c := range cols {
			if err := work.CountSteps(len(o)); err != nil {
				return err
			}
			member := jsontext.Field(o, c.Name)
			if member == nil && base != nil {
				b.Cols[i].Append(base[i])
				continue
			}
			v, err := jsonAs(ctx, member, c.Type)
			if err != nil {
				return err
			}
			b.Cols[i].Append(v)
		}
		b.N++
		return nil
	}
	if !many {
		return add(doc)
	}
	var failed error
	if !jsontext.EachItem(doc, func(o []byte) bool { failed = add(o); return failed == nil }) && failed == nil {
		return sqlerr.New(sqlerr.InvalidParameter, "cannot call %s on %s", name, article(textio.JSONKind(doc)))
	}
	return failed
}

// jsonAs converts a JSON value to type t. A nil b is NULL, and so is JSON null.
func jsonAs(ctx *fn.Context, b []byte, t schema.Type) (column.Value, error) {
	if b == nil || textio.JSONKind(b) == "null" {
		return column.NullValue(t), nil
	}
	switch {
	case t.List && textio.JSONKind(b) == "array":
		if t.Elem().ID != schema.TypeJSON && t.Elem().ID != schema.TypeJSONB && bytes.HasPrefix(bytes.TrimSpace(b[1:]), []byte("[")) {
			return column.Value{}, sqlerr.Unsupported("converting nested JSON arrays to a multidimensional array")
		}
		list := ctx.NewVector(t.Elem())
		var failed error
		jsontext.EachItem(b, func(item []byte) bool {
			v, err := jsonAs(ctx, item, t.Elem())
			if failed = cmp.Or(err, ctx.Canceled()); failed == nil {
				list.Append(v)
			}
			return failed == nil
		})
		return column.Value{Type: t, List: list}, failed
	case t.List:
		return column.Value{}, sqlerr.New(sqlerr.InvalidText, "expected JSON array")
	case t.ID == schema.TypeJSON || t.ID == schema.TypeJSONB:
		return textio.ParseText(ctx, b, t)
	case b[0] == '"':
		b = jsontext.Unquote(b)
	}
	return textio.ParseField(ctx, b, t)
}

// registerJSONRecord registers the conversions between JSON and records.
func registerJSONRecord(r *fn.Registry) {
	toJSON := func(c *fn.Call, i int) error {
		pretty := len(c.Args) > 1 && c.Bool(1, i)
		return c.PutBytes(appendRecordAsJSON(nil, c.Ctx, c.Bytes(0, i), pretty))
	}
	r.Row("row_to_json(record) json stable", toJSON)
	r.Row("row_to_json(record,bool) json stable", toJSON)
	// json_member(document, name, base) computes one column of json_populate_record: the named
	// member, or base if it is missing.
	for _, t := range []string{"json", "jsonb"} {
		r.Poly("json_member("+t+",text,any) stable null", func(args []schema.Type) schema.Type { return args[2] }, jsonMember)
	}
}

// appendRecordAsJSON prints a row as an object; pretty puts each member on a line.
func appendRecordAsJSON(dst []byte, ctx *fn.Context, b []byte, pretty bool) []byte {
	dst = append(dst, '{')
	textio.EachField(b, func(i int, name string, v *column.Vector) {
		if i > 0 {
			dst = append(dst, ',')
			if pretty {
				dst = append(dst, "\n "...)
			}
		}
		dst = jsonb.AppendString(dst, name)
		dst = append(dst, ':')
		dst = AppendAsJSON(dst, ctx, v, 0)
	})
	return append(dst, '}')
}

func jsonMember(c *fn.Call, i int) error {
	var b []byte
	if !c.IsNull(0, i) {
		if kind := textio.JSONKind(c.Bytes(0, i)); kind != "object" {
			return sqlerr.New(sqlerr.InvalidParameter, "cannot call populate_composite on %s", article(kind))
		}
		b = jsontext.Field(c.Bytes(0, i), c.Str(1, i))
	}
	if b == nil {
		c.Out.AppendFrom(c.Args[2], i)
		return nil
	}
	v, err := jsonAs(c.Ctx, b, c.Out.Type)
	c.Out.Append(v)
	return err
}
