package fn

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/jsonb"
	"github.com/alluviumdb/alluvium/internal/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// registerJSON registers the operators and functions on json and jsonb.
func registerJSON(r *registry) {
	for _, t := range []string{"json", "jsonb"} {
		r.row("->("+t+",text) "+t, func(c *call, i int) error { return putJSON(c, jsontext.Field(c.bytes(0, i), c.str(1, i))) })
		r.row("->("+t+",int4) "+t, func(c *call, i int) error { return putJSON(c, jsontext.Element(c.bytes(0, i), int(c.Int32(1, i)))) })
		r.row("->>("+t+",text) text", func(c *call, i int) error { return putJSONText(c, jsontext.Field(c.bytes(0, i), c.str(1, i))) })
		r.row("->>("+t+",int4) text", func(c *call, i int) error {
			return putJSONText(c, jsontext.Element(c.bytes(0, i), int(c.Int32(1, i))))
		})
		r.row("#>("+t+",text[]) "+t, func(c *call, i int) error { return putJSON(c, LookupPath(c.bytes(0, i), stringArrayArg(c, 1, i))) })
		r.row("#>>("+t+",text[]) text", func(c *call, i int) error {
			return putJSONText(c, LookupPath(c.bytes(0, i), stringArrayArg(c, 1, i)))
		})
		r.row(t+"_extract_path("+t+",text...) "+t, func(c *call, i int) error { return putJSON(c, LookupPath(c.bytes(0, i), stringArgs(c, 1, i))) })
		r.row(t+"_extract_path_text("+t+",text...) text", func(c *call, i int) error {
			return putJSONText(c, LookupPath(c.bytes(0, i), stringArgs(c, 1, i)))
		})
		r.row(t+"_typeof("+t+") text", func(c *call, i int) error { return c.putStr(jsonKind(c.bytes(0, i))) })
		r.row(t+"_array_length("+t+") int4", jsonArrayLength)
		r.row(t+"_build_object(any...) "+t+" stable null", jsonBuildObject)
		r.row(t+"_build_array(any...) "+t+" stable null", jsonBuildArray)
		r.row("to_"+t+"(any) "+t+" stable", func(c *call, i int) error {
			return putBuilt(c, appendAsJSON(nil, c.ctx, c.args[0], i))
		})
		registerJSONSets(r, t)
	}
	for _, t := range []string{"json", "jsonb"} {
		for _, f := range []struct{ op, arg, name string }{
			{"->", "text", "_object_field"}, {"->>", "text", "_object_field_text"}, {"->", "int4", "_array_element"}, {"->>", "int4", "_array_element_text"},
		} {
			for _, o := range r.base[f.op] {
				if o.args[0] == mustType(t) && o.args[1] == mustType(f.arg) {
					r.base[t+f.name] = append(r.base[t+f.name], o)
				}
			}
		}
	}
	r.row("array_to_json(anyarray) json stable", func(c *call, i int) error {
		return putBuilt(c, appendAsJSON(nil, c.ctx, c.args[0], i))
	})
	r.row("@>(jsonb,jsonb) bool", func(c *call, i int) error { return containsRow(c, c.bytes(0, i), c.bytes(1, i)) })
	r.row("<@(jsonb,jsonb) bool", func(c *call, i int) error { return containsRow(c, c.bytes(1, i), c.bytes(0, i)) })
	r.row("?(jsonb,text) bool", func(c *call, i int) error { return c.putBool(jsonHas(c.bytes(0, i), c.str(1, i))) })
	r.row("jsonb_exists(jsonb,text) bool", func(c *call, i int) error { return c.putBool(jsonHas(c.bytes(0, i), c.str(1, i))) })
}

// putJSON appends a JSON value, or NULL if b is nil.
func putJSON(c *call, b []byte) error {
	if b == nil {
		return c.PutNull()
	}
	return c.putBytes(b)
}

// putJSONText appends a value as text: strings without quotes, null as NULL.
func putJSONText(c *call, b []byte) error {
	switch {
	case b == nil || string(b) == "null":
		return c.PutNull()
	case b[0] == '"':
		return c.putBytes(jsontext.Unquote(b))
	}
	return c.putBytes(b)
}

// putBuilt appends generated JSON, canonicalized if the result type is jsonb.
func putBuilt(c *call, b []byte) error {
	if c.out.Type.ID == schema.TypeJSONB {
		err := c.Reserve(ParsedBytes(b))
		if err != nil {
			return err
		}
		if b, err = parseJSONB(b); err != nil {
			return err
		}
	}
	return c.putBytes(b)
}

func stringArrayArg(c *call, k, i int) []string {
	l := c.list(k, i)
	out := make([]string, l.N)
	for j := range out {
		out[j] = string(l.Bytes(j))
	}
	return out
}

// stringArgs returns the text arguments from k on.
func stringArgs(c *call, k, i int) []string {
	var out []string
	for ; k < len(c.args); k++ {
		out = append(out, c.str(k, i))
	}
	return out
}

// LookupPath follows object keys and array indexes in the JSON text b. It returns a slice of b, or
// nil if a step does not exist.
func LookupPath(b []byte, path []string) []byte {
	for _, step := range path {
		b = bytes.TrimSpace(b)
		if len(b) == 0 {
			return nil
		}
		switch b[0] {
		case '{':
			b = jsontext.Field(b, step)
		case '[':
			n, err := strconv.Atoi(strings.TrimSpace(step))
			if err != nil {
				return nil
			}
			b = jsontext.Element(b, n)
		default:
			return nil
		}
	}
	return b
}

func jsonArrayLength(c *call, i int) error {
	n := int32(0)
	if !jsontext.EachItem(c.bytes(0, i), func([]byte) bool { n++; return true }) {
		if jsonKind(c.bytes(0, i)) == "object" {
			return sqlerr.New(sqlerr.InvalidParameter, "cannot get array length of a non-array")
		}
		return sqlerr.New(sqlerr.InvalidParameter, "cannot get array length of a scalar")
	}
	return c.PutInt32(n)
}

func jsonBuildObject(c *call, i int) error {
	if len(c.args)%2 != 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "argument list must have even number of elements").
			WithHint("The arguments of json_build_object() must consist of alternating keys and values.")
	}
	b := []byte{'{'}
	for k := 0; k < len(c.args); k += 2 {
		if c.isNull(k, i) {
			return sqlerr.New(sqlerr.InvalidParameter, "argument %d cannot be null", k+1)
		}
		if k > 0 {
			b = append(b, ", "...)
		}
		b = jsonb.AppendString(b, FormatValue(c.ctx, c.args[k].Value(i)))
		b = append(b, " : "...)
		b = appendAsJSON(b, c.ctx, c.args[k+1], i)
	}
	return putBuilt(c, append(b, '}'))
}

func jsonBuildArray(c *call, i int) error {
	b := []byte{'['}
	for k, a := range c.args {
		if k > 0 {
			b = append(b, ", "...)
		}
		b = appendAsJSON(b, c.ctx, a, i)
	}
	return putBuilt(c, append(b, ']'))
}

// appendAsJSON prints row i of a vector as JSON.
func appendAsJSON(dst []byte, ctx *Context, v *column.Vector, i int) []byte {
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
		text := FormatText(nil, ctx, v, i)
		if c := text[len(text)-1]; c < '0' || c > '9' { // NaN, Infinity
			return jsonb.AppendString(dst, string(text))
		}
		return append(dst, text...)
	case schema.TypeDate:
		return jsonb.AppendString(dst, string(FormatText(nil, nil, v, i)))
	case schema.TypeTimestamp, schema.TypeTimestampTZ:
		var iso Context // JSON ignores DateStyle
		if ctx != nil {
			iso.Zone = ctx.Zone
		}
		return appendJSONTime(dst, FormatText(nil, &iso, v, i))
	}
	return jsonb.AppendString(dst, string(FormatText(nil, ctx, v, i)))
}

func appendListAsJSON(dst []byte, ctx *Context, v *column.Vector, i int) []byte {
	i = RowIndex(v, i)
	dst = append(dst, '[')
	for k := int(v.Offsets[i]); k < int(v.Offsets[i+1]); k++ {
		if k > int(v.Offsets[i]) {
			dst = append(dst, ',')
		}
		dst = appendAsJSON(dst, ctx, v.Elems, k)
	}
	return append(dst, ']')
}

// appendJSONTime writes a timestamp with T and a zone of hours and minutes.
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

func containsRow(c *call, whole, part []byte) error {
	if err := c.Reserve(ParsedBytes(whole) + ParsedBytes(part)); err != nil {
		return err
	}
	a, err := jsonb.Decode(whole)
	if err != nil {
		return InvalidJSONError("jsonb")
	}
	b, err := jsonb.Decode(part)
	if err != nil {
		return InvalidJSONError("jsonb")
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
	return c.putBool(contains)
}

// jsonContains reports whether a @> b.
func jsonContains(c *call, a, b any) (bool, error) {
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

func anyContains(c *call, l []any, x any) (bool, error) {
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

// jsonHasOf implements ?& (all) and ?| (any) in a single pass over the document.
func jsonHasOf(b []byte, keys []string, all bool) bool {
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
func registerJSONSets(r *registry, t string) {
	typ := mustType(t)
	items := func(asText bool, out schema.Type) setFunc {
		return func(_ *Context, args []column.Value) (*column.Batch, error) {
			v := column.New(out, 0)
			if !args[0].Null && !jsontext.EachItem(args[0].B, func(b []byte) bool { appendItem(v, b, asText); return true }) {
				return nil, sqlerr.New(sqlerr.InvalidParameter, "cannot extract elements from %s", article(jsonKind(args[0].B)))
			}
			return oneColumn(v), nil
		}
	}
	r.set(t+"_array_elements("+t+") setof (value "+t+")", items(false, typ))
	r.set(t+"_array_elements_text("+t+") setof (value text)", items(true, schema.Text))
	members := func(asText bool, out schema.Type) setFunc {
		return func(_ *Context, args []column.Value) (*column.Batch, error) {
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
				return nil, sqlerr.New(sqlerr.InvalidParameter, "cannot deconstruct %s", article(jsonKind(args[0].B)))
			}
			return &column.Batch{N: keys.N, Cols: []*column.Vector{keys, vals}}, nil
		}
	}
	r.set(t+"_each("+t+") setof (key text, value "+t+")", members(false, typ))
	r.set(t+"_each_text("+t+") setof (key text, value text)", members(true, schema.Text))
	r.set(t+"_object_keys("+t+") setof ("+t+"_object_keys text)", func(ctx *Context, args []column.Value) (*column.Batch, error) {
		b, err := members(true, schema.Text)(ctx, args)
		if err != nil {
			return nil, err
		}
		keys := column.New(schema.Text, b.N)
		kernel.Concat(keys, b.Cols[0])
		return oneColumn(keys), nil
	})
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
