package jsonfn

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerJSON registers the operators and functions on json and jsonb.
func registerJSON(r *fn.Registry) {
	for _, t := range []string{"json", "jsonb"} {
		r.Row("->("+t+",text) "+t, func(c *fn.Call, i int) error { return putJSON(c, jsontext.Field(c.Bytes(0, i), c.Str(1, i))) })
		r.Row("->("+t+",int4) "+t, func(c *fn.Call, i int) error { return putJSON(c, elementAt(c, i)) })
		r.Row("->>("+t+",text) text", func(c *fn.Call, i int) error { return putJSONText(c, jsontext.Field(c.Bytes(0, i), c.Str(1, i))) })
		r.Row("->>("+t+",int4) text", func(c *fn.Call, i int) error {
			return putJSONText(c, elementAt(c, i))
		})
		r.Row("#>("+t+",text[]) "+t, extractPath(stringArrayArg, putJSON))
		r.Row("#>>("+t+",text[]) text", extractPath(stringArrayArg, putJSONText))
		r.Row(t+"_extract_path("+t+",text...) "+t, extractPath(stringArgs, putJSON))
		r.Row(t+"_extract_path_text("+t+",text...) text", extractPath(stringArgs, putJSONText))
		r.Row(t+"_typeof("+t+") text", func(c *fn.Call, i int) error { return c.PutStr(textio.JSONKind(c.Bytes(0, i))) })
		r.Row(t+"_array_length("+t+") int4", jsonArrayLength)
		r.Row(t+"_build_object(any...) "+t+" stable null", jsonBuildObject)
		r.Row(t+"_build_array(any...) "+t+" stable null", jsonBuildArray)
		r.Row("to_"+t+"(any) "+t+" stable", func(c *fn.Call, i int) error {
			return putBuilt(c, AppendAsJSON(nil, c.Ctx, c.Args[0], i))
		})
		registerJSONSets(r, t)
	}
	for _, t := range []string{"json", "jsonb"} {
		for _, f := range []struct{ op, arg, name string }{
			{"->", "text", "_object_field"}, {"->>", "text", "_object_field_text"}, {"->", "int4", "_array_element"}, {"->>", "int4", "_array_element_text"},
		} {
			for _, o := range r.Base[f.op] {
				if o.Args[0] == pgtype.MustType(t) && o.Args[1] == pgtype.MustType(f.arg) {
					r.Base[t+f.name] = append(r.Base[t+f.name], o)
				}
			}
		}
	}
	r.Row("array_to_json(anyarray) json stable", func(c *fn.Call, i int) error {
		return putBuilt(c, AppendAsJSON(nil, c.Ctx, c.Args[0], i))
	})
	r.Row("@>(jsonb,jsonb) bool", func(c *fn.Call, i int) error { return containsRow(c, c.Bytes(0, i), c.Bytes(1, i)) })
	r.Row("<@(jsonb,jsonb) bool", func(c *fn.Call, i int) error { return containsRow(c, c.Bytes(1, i), c.Bytes(0, i)) })
	r.Row("?(jsonb,text) bool", func(c *fn.Call, i int) error { return c.PutBool(jsonHas(c.Bytes(0, i), c.Str(1, i))) })
	r.Row("jsonb_exists(jsonb,text) bool", func(c *fn.Call, i int) error { return c.PutBool(jsonHas(c.Bytes(0, i), c.Str(1, i))) })
}

// elementAt implements -> with an index. As in PostgreSQL, a jsonb scalar acts as an array of one
// element.
func elementAt(c *fn.Call, i int) []byte {
	b, n := c.Bytes(0, i), int(c.Int32(1, i))
	if (n == 0 || n == -1) && c.Args[0].Type == schema.JSONB && len(b) > 0 && b[0] != '[' && b[0] != '{' {
		return b
	}
	return jsontext.Element(b, n)
}

// extractPath implements #> and its variants. The result is NULL if the path contains a NULL element.
func extractPath(path func(c *fn.Call, k, i int) []string, put func(*fn.Call, []byte) error) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		if len(c.Args) > 1 && c.Args[1].Type.List && c.Args[1].Elems.HasNulls() && c.List(1, i).HasNulls() {
			return c.PutNull()
		}
		b, err := LookupPath(c, c.Bytes(0, i), path(c, 1, i))
		if err != nil {
			return err
		}
		return put(c, b)
	}
}

// putJSON appends a JSON value, or NULL if b is nil.
func putJSON(c *fn.Call, b []byte) error {
	if b == nil {
		return c.PutNull()
	}
	return c.PutBytes(b)
}

// putJSONText appends a value as text: strings without quotes, null as NULL.
func putJSONText(c *fn.Call, b []byte) error {
	switch {
	case b == nil || string(b) == "null":
		return c.PutNull()
	case b[0] == '"':
		return c.PutBytes(jsontext.Unquote(b))
	}
	return c.PutBytes(b)
}

// putBuilt appends generated JSON, canonicalized if the result type is jsonb.
func putBuilt(c *fn.Call, b []byte) error {
	if c.Out.Type.ID == schema.TypeJSONB {
		err := c.Reserve(fn.ParsedBytes(b))
		if err != nil {
			return err
		}
		if b, err = textio.ParseJSONB(b); err != nil {
			return err
		}
	}
	return c.PutBytes(b)
}

func stringArrayArg(c *fn.Call, k, i int) []string {
	l := c.List(k, i)
	out := make([]string, l.N)
	for j := range out {
		out[j] = string(l.Bytes(j))
	}
	return out
}

// stringArgs returns the text arguments starting at index k.
func stringArgs(c *fn.Call, k, i int) []string {
	var out []string
	for ; k < len(c.Args); k++ {
		out = append(out, c.Str(k, i))
	}
	return out
}

// LookupPath follows object keys and array indexes in the JSON text b. It returns a slice of b, or
// nil if a step does not exist. It fails if the statement of c is canceled.
func LookupPath(c *fn.Call, b []byte, path []string) ([]byte, error) {
	for _, step := range path {
		if err := c.CountSteps(len(b)); err != nil {
			return nil, err
		}
		b = Child(b, step)
	}
	return b, nil
}

// Child returns the member or element of the JSON text b that one step of a path names, or nil.
func Child(b []byte, step string) []byte {
	switch b = bytes.TrimSpace(b); {
	case len(b) == 0:
	case b[0] == '{':
		return jsontext.Field(b, step)
	case b[0] == '[':
		if n, err := strconv.Atoi(strings.TrimSpace(step)); err == nil {
			return jsontext.Element(b, n)
		}
	}
	return nil
}

func jsonArrayLength(c *fn.Call, i int) error {
	n := int32(0)
	if !jsontext.EachItem(c.Bytes(0, i), func([]byte) bool { n++; return true }) {
		if textio.JSONKind(c.Bytes(0, i)) == "object" {
			return sqlerr.New(sqlerr.InvalidParameter, "cannot get array length of a non-array")
		}
		return sqlerr.New(sqlerr.InvalidParameter, "cannot get array length of a scalar")
	}
	return c.PutInt32(n)
}

func jsonBuildObject(c *fn.Call, i int) error {
	if len(c.Args)%2 != 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "argument list must have even number of elements").
			WithHint("The arguments of json_build_object() must consist of alternating keys and values.")
	}
	b := []byte{'{'}
	for k := 0; k < len(c.Args); k += 2 {
		if c.IsNull(k, i) {
			return sqlerr.New(sqlerr.InvalidParameter, "argument %d cannot be null", k+1)
		}
		if k > 0 {
			b = append(b, ", "...)
		}
		b = appendKey(b, c.Ctx, c.Args[k], i)
		b = append(b, " : "...)
		b = AppendAsJSON(b, c.Ctx, c.Args[k+1], i)
	}
	return putBuilt(c, append(b, '}'))
}

func jsonBuildArray(c *fn.Call, i int) error {
	b := []byte{'['}
	for k, a := range c.Args {
		if k > 0 {
			b = append(b, ", "...)
		}
		b = AppendAsJSON(b, c.Ctx, a, i)
	}
	return putBuilt(c, append(b, ']'))
}

// AppendAsJSON prints row i of a vector as JSON.
func AppendAsJSON(dst []byte, ctx *fn.Context, v *column.Vector, i int) []byte {
	if v.IsNull(i) {
		return append(dst, "null"...)
	}
	if v.Kind() == schema.KindList {
		return appendListAsJSON(dst, ctx, v, i)
	}
	switch v.Type.ID {
	case schema.TypeJSON, schema.TypeJSONB:
		return append(dst, v.Bytes(i)...)
	case schema.TypeRecord:
		return appendRecordAsJSON(dst, ctx, v.Bytes(i), false)
	case schema.TypeBool:
		return strconv.AppendBool(dst, v.Value(i).I != 0)
	case schema.TypeInt16, schema.TypeInt32, schema.TypeInt64, schema.TypeFloat32, schema.TypeFloat64, schema.TypeNumeric:
		text := textio.FormatText(nil, ctx, v, i)
		if c := text[len(text)-1]; c < '0' || c > '9' { // NaN, Infinity
			return jsonb.AppendString(dst, string(text))
		}
		return append(dst, text...)
	case schema.TypeDate:
		return jsonb.AppendString(dst, string(textio.FormatText(nil, nil, v, i)))
	case schema.TypeTimestamp, schema.TypeTimestampTZ:
		var iso fn.Context // JSON ignores DateStyle
		if ctx != nil {
			iso.Zone = ctx.Zone
		}
		return appendJSONTime(dst, textio.FormatText(nil, &iso, v, i))
	}
	return jsonb.AppendString(dst, string(textio.FormatText(nil, ctx, v, i)))
}

// appendKey appends row i of v, which is not NULL, as the key of an object. Like a value, it ignores DateStyle.
func appendKey(dst []byte, ctx *fn.Context, v *column.Vector, i int) []byte {
	switch v.Type {
	case schema.Date, schema.Timestamp, schema.TimestampTZ:
		return AppendAsJSON(dst, ctx, v, i)
	case schema.Bool:
		return jsonb.AppendString(dst, strconv.FormatBool(v.Value(i).I != 0))
	}
	return jsonb.AppendString(dst, textio.FormatValue(ctx, v.Value(i)))
}

func appendListAsJSON(dst []byte, ctx *fn.Context, v *column.Vector, i int) []byte {
	i = fn.RowIndex(v, i)
	dst = append(dst, '[')
	for k := int(v.Offsets[i]); k < int(v.Offsets[i+1]); k++ {
		if k > int(v.Offsets[i]) {
			dst = append(dst, ',')
		}
		dst = AppendAsJSON(dst, ctx, v.Elems, k)
	}
	return append(dst, ']')
}

// appendJSONTime rewrites the text of a timestamp in ISO 8601 form, with a T separator and any
// offset as ±hh:mm.
func appendJSONTime(dst, text []byte) []byte {
	s, bc := strings.CutSuffix(strings.Replace(string(text), " ", "T", 1), " BC")
	if n := len(s); n > 3 && (s[n-3] == '+' || s[n-3] == '-') && strings.Contains(s, ":") {
		s += ":00"
	}
	if bc {
		s += " BC"
	}
	return jsonb.AppendString(dst, s)
}

func containsRow(c *fn.Call, whole, part []byte) error {
	a, err := decode(c, whole)
	if err != nil {
		return err
	}
	b, err := decode(c, part)
	if err != nil {
		return err
	}
	_, isArray := a.([]any)
	if _, partArray := b.([]any); isArray && !partArray {
		if _, isObject := b.(jsonb.Object); !isObject {
			b = []any{b}
		}
	}
	contains, err := jsonContains(c, a, b)
	if err != nil {
		return err
	}
	return c.PutBool(contains)
}

// jsonContains reports whether a @> b.
func jsonContains(c *fn.Call, a, b any) (bool, error) {
	switch b := b.(type) {
	case jsonb.Object:
		o, ok := a.(jsonb.Object)
		if !ok {
			return false, nil
		}
		for _, m := range b {
			v, found := o.Get(m.Key)
			if err := c.CountSteps(len(o)); err != nil || !found {
				return false, err
			}
			if ok, err := jsonContains(c, v, m.Value); !ok {
				return false, err
			}
		}
		return true, nil
	case []any:
		l, ok := a.([]any)
		if !ok {
			return false, nil
		}
		for _, x := range b {
			if ok, err := anyContains(c, l, x); !ok {
				return false, err
			}
		}
		return true, nil
	}
	keyA, keyB := jsonb.AppendOrderKey(nil, jsonb.Append(nil, a)), jsonb.AppendOrderKey(nil, jsonb.Append(nil, b))
	if err := c.CountSteps(len(keyA) + len(keyB)); err != nil {
		return false, err
	}
	return bytes.Equal(keyA, keyB), nil
}

func anyContains(c *fn.Call, l []any, x any) (bool, error) {
	if err := c.CountSteps(len(l)); err != nil {
		return false, err
	}
	for _, e := range l {
		if ok, err := jsonContains(c, e, x); ok || err != nil {
			return ok, err
		}
	}
	return false, nil
}

func jsonHas(b []byte, key string) bool {
	if jsontext.Field(b, key) != nil {
		return true
	}
	found := false
	jsontext.EachItem(b, func(v []byte) bool {
		found = v[0] == '"' && string(jsontext.Unquote(v)) == key
		return !found
	})
	if found {
		return true
	}
	b = bytes.TrimSpace(b)
	return len(b) > 0 && b[0] == '"' && string(jsontext.Unquote(b)) == key
}

// jsonHasKeys implements ?& (all) and ?| (any) in a single pass over the document.
func jsonHasKeys(b []byte, keys []string, all bool) bool {
	wanted := make(map[string]struct{}, len(keys))
	for _, k := range keys {
		wanted[k] = struct{}{}
	}
	n := len(wanted)
	more := func(name []byte) bool {
		delete(wanted, string(name))
		return len(wanted) > 0 && (all || len(wanted) == n)
	}
	b = bytes.TrimSpace(b)
	text := func(v []byte) bool { return v[0] != '"' || more(jsontext.Unquote(v)) }
	switch {
	case len(b) == 0 || n == 0:
	case b[0] == '{':
		jsontext.EachMember(b, func(key, _ []byte) bool { return text(key) })
	case b[0] == '[':
		jsontext.EachItem(b, text)
	default:
		text(b)
	}
	return all && len(wanted) == 0 || !all && len(wanted) < n
}

// registerJSONSets registers the functions that return a row per member or element.
func registerJSONSets(r *fn.Registry, t string) {
	typ := pgtype.MustType(t)
	registerElements(r, t+"_array_elements("+t+") setof (value "+t+")", typ)
	registerElements(r, t+"_array_elements_text("+t+") setof (value text)", schema.Text)
	members := func(asText bool, out schema.Type) fn.SetFunc {
		return func(_ *fn.Context, args []column.Value) (*column.Batch, error) {
			keys, vals := column.New(schema.Text, 0), column.New(out, 0)
			if args[0].Null {
				return &column.Batch{Cols: []*column.Vector{keys, vals}}, nil
			}
			ok := jsontext.EachMember(args[0].B, func(k, b []byte) bool {
				keys.AppendBytes(jsontext.Unquote(k))
				appendItem(vals, b, asText)
				return true
			})
			if !ok {
				return nil, sqlerr.New(sqlerr.InvalidParameter, "cannot deconstruct %s", article(textio.JSONKind(args[0].B)))
			}
			return &column.Batch{N: keys.N, Cols: []*column.Vector{keys, vals}}, nil
		}
	}
	r.Set(t+"_each("+t+") setof (key text, value "+t+")", members(false, typ))
	r.Set(t+"_each_text("+t+") setof (key text, value text)", members(true, schema.Text))
	r.Set(t+"_object_keys("+t+") setof ("+t+"_object_keys text)", func(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
		b, err := members(true, schema.Text)(ctx, args)
		if err != nil {
			return nil, err
		}
		keys := column.New(schema.Text, b.N)
		kernel.Concat(keys, b.Cols[0])
		return fn.OneColumn(keys), nil
	})
}

// registerElements registers a function that returns the elements of an array as type out.
func registerElements(r *fn.Registry, signature string, out schema.Type) {
	asText := out == schema.Text
	appendSet := func(v *column.Vector, array []byte) error {
		if !jsontext.EachItem(array, func(b []byte) bool { appendItem(v, b, asText); return true }) {
			return sqlerr.New(sqlerr.InvalidParameter, "cannot extract elements from %s", article(textio.JSONKind(array)))
		}
		return nil
	}
	f := r.Set(signature, func(_ *fn.Context, args []column.Value) (*column.Batch, error) {
		v := column.New(out, 3) // most arrays are short
		if v.Data = slices.Grow(v.Data, len(args[0].B)); !args[0].Null {
			if err := appendSet(v, args[0].B); err != nil {
				return nil, err
			}
		}
		return fn.OneColumn(v), nil
	})
	f.AppendSet = appendSet
}

func article(kind string) string {
	switch kind {
	case "object":
		return "an object"
	case "array":
		return "an array"
	}
	return "a scalar"
}

func appendItem(v *column.Vector, b []byte, asText bool) {
	switch {
	case !asText:
		v.AppendBytes(b)
	case string(b) == "null":
		v.AppendNull()
	case b[0] == '"':
		v.AppendBytes(jsontext.Unquote(b))
	default:
		v.AppendBytes(b)
	}
}
