package jsonfn

import (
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
)

// jsonEdit transforms a decoded jsonb value.
type jsonEdit func(v any) (any, error)

// decode parses a document into a tree, whose memory stays reserved until the end of the row.
func decode(c *fn.Call, text []byte) (any, error) {
	if err := c.Reserve(fn.ParsedBytes(text)); err != nil {
		return nil, err
	}
	v, err := jsonb.Decode(text)
	return v, textio.JSONBError(text, err)
}

// registerJSONModify registers the functions that return a modified jsonb value.
func registerJSONModify(r *fn.Registry) {
	edit := func(sig string, prepare func(c *fn.Call, i int) (jsonEdit, error)) *fn.Func {
		return r.Row(sig, func(c *fn.Call, i int) error {
			v, err := decode(c, c.Bytes(0, i))
			if err != nil {
				return err
			}
			f, err := prepare(c, i)
			if err == nil {
				v, err = f(v)
			}
			if err != nil {
				return err
			}
			return c.PutBytes(jsonb.Append(nil, v))
		})
	}
	setAt := func(mode pathMode) func(c *fn.Call, i int) (jsonEdit, error) {
		return func(c *fn.Call, i int) (jsonEdit, error) {
			now, err := decode(c, c.Bytes(2, i))
			if err != nil {
				return nil, err
			}
			p := pathEdit{path: stringArrayArg(c, 1, i), elements: c.List(1, i), newValue: now, mode: mode, create: true}
			switch {
			case len(c.Args) <= 3:
			case mode == pathInsert:
				p.after = c.Bool(3, i)
			default:
				p.create = c.Bool(3, i)
			}
			return p.apply, nil
		}
	}
	for _, tail := range []string{"", ",bool"} {
		edit("jsonb_set(jsonb,text[],jsonb"+tail+") jsonb", setAt(pathSet))
		edit("jsonb_insert(jsonb,text[],jsonb"+tail+") jsonb", setAt(pathInsert))
	}
	for _, name := range []string{"#-", "jsonb_delete_path"} {
		edit(name+"(jsonb,text[]) jsonb", func(c *fn.Call, i int) (jsonEdit, error) {
			return (&pathEdit{path: stringArrayArg(c, 1, i), elements: c.List(1, i), mode: pathDelete}).apply, nil
		})
	}
	for _, name := range []string{"-", "jsonb_delete"} {
		edit(name+"(jsonb,text) jsonb", func(c *fn.Call, i int) (jsonEdit, error) { return deleteKeys(c.Str(1, i)), nil })
		edit(name+"(jsonb,text[]) jsonb", func(c *fn.Call, i int) (jsonEdit, error) { return deleteKeys(stringArrayArg(c, 1, i)...), nil })
		edit(name+"(jsonb,int4) jsonb", func(c *fn.Call, i int) (jsonEdit, error) { return deleteElement(int(c.Int32(1, i))), nil })
	}
	for _, name := range []string{"||", "jsonb_concat"} {
		f := edit(name+"(jsonb,jsonb) jsonb", func(c *fn.Call, i int) (jsonEdit, error) {
			b, err := decode(c, c.Bytes(1, i))
			return func(a any) (any, error) { return concatJSON(a, b), nil }, err
		})
		// In a stream table, a column that is declared as jsonb has type json, so accept json
		// operands too. Otherwise json || 'literal' would resolve to string concatenation, as it
		// does in PostgreSQL.
		if name == "||" {
			r.AddSignature(f, schema.JSON, schema.JSON)
		}
	}
	edit("jsonb_strip_nulls(jsonb) jsonb", func(*fn.Call, int) (jsonEdit, error) {
		return func(v any) (any, error) { return stripNulls(v), nil }, nil
	})
	r.Row("json_strip_nulls(json) json", func(c *fn.Call, i int) error {
		v, err := decode(c, c.Bytes(0, i))
		if err != nil {
			return err
		}
		return c.PutBytes(appendPlainJSON(nil, stripNulls(v)))
	})
	r.Row("jsonb_pretty(jsonb) text", func(c *fn.Call, i int) error {
		v, err := decode(c, c.Bytes(0, i))
		if err != nil {
			return err
		}
		if err := c.GrowOutput(len(c.Bytes(0, i)) + indentBytes(v, 0)); err != nil {
			return err
		}
		c.Out.Data = appendPrettyJSON(c.Out.Data, v, 0)
		return c.EndRow()
	})
	for _, op := range []struct {
		name string
		all  bool
	}{{"?|", false}, {"?&", true}, {"jsonb_exists_any", false}, {"jsonb_exists_all", true}} {
		r.Row(op.name+"(jsonb,text[]) bool", func(c *fn.Call, i int) error {
			list := c.List(1, i)
			keys := make([]string, 0, list.N)
			for k := range list.N {
				if !list.IsNull(k) { // a NULL key is ignored
					keys = append(keys, string(list.Bytes(k)))
				}
			}
			return c.PutBool(jsonHasKeys(c.Bytes(0, i), keys, op.all))
		})
	}
	r.Row("jsonb_contains(jsonb,jsonb) bool", func(c *fn.Call, i int) error { return containsRow(c, c.Bytes(0, i), c.Bytes(1, i)) })
	r.Row("jsonb_contained(jsonb,jsonb) bool", func(c *fn.Call, i int) error { return containsRow(c, c.Bytes(1, i), c.Bytes(0, i)) })
	registerJSONObject(r)
}

type pathMode uint8

const (
	pathSet pathMode = iota
	pathInsert
	pathDelete
)

// pathEdit sets, inserts or deletes the value at a path.
type pathEdit struct {
	path          []string
	elements      *column.Vector // the path as a vector, which preserves NULL elements
	newValue      any
	mode          pathMode
	create, after bool
}

func (p *pathEdit) apply(v any) (any, error) {
	creates := p.mode != pathDelete && p.create
	switch v := v.(type) {
	case jsonb.Object:
		if len(v) == 0 && !creates {
			return v, nil
		}
	case []any:
		if len(v) == 0 && !creates {
			return v, nil
		}
	default:
		what := "set"
		if p.mode == pathDelete {
			what = "delete"
		}
		return nil, sqlerr.New(sqlerr.InvalidParameter, "cannot %s path in scalar", what)
	}
	return p.step(v, 0)
}

func (p *pathEdit) step(v any, depth int) (any, error) {
	if depth >= len(p.path) {
		return v, nil
	}
	// As in PostgreSQL, a NULL path element is an error only if the traversal reaches it.
	if p.elements.IsNull(depth) {
		return nil, sqlerr.New("22004", "path element at position %d is null", depth+1)
	}
	switch v := v.(type) {
	case jsonb.Object:
		return p.member(jsonb.Members(v), depth)
	case []any:
		return p.element(v, depth)
	}
	return v, nil
}

func (p *pathEdit) member(o jsonb.Object, depth int) (any, error) {
	key, last := p.path[depth], depth == len(p.path)-1
	i := slices.IndexFunc(o, func(m jsonb.Member) bool { return m.Key == key })
	switch {
	case i < 0 && last && p.mode != pathDelete && p.create:
		return append(o, jsonb.Member{Key: key, Value: p.newValue}), nil
	case i < 0:
		return o, nil
	case !last:
		x, err := p.step(o[i].Value, depth+1)
		o[i].Value = x
		return o, err
	case p.mode == pathDelete:
		return slices.Delete(o, i, i+1), nil
	case p.mode == pathInsert:
		return nil, sqlerr.New(sqlerr.InvalidParameter, "cannot replace existing key").
			WithHint("Try using the function jsonb_set to replace key value.")
	}
	o[i].Value = p.newValue
	return o, nil
}

func (p *pathEdit) element(l []any, depth int) (any, error) {
	i, err := strconv.Atoi(strings.TrimSpace(p.path[depth]))
	if err != nil {
		return nil, sqlerr.New(sqlerr.InvalidText, "path element at position %d is not an integer: %q", depth+1, p.path[depth])
	}
	last := depth == len(p.path)-1
	if i < 0 {
		i += len(l)
	}
	if i < 0 || i >= len(l) {
		if !last || p.mode == pathDelete || p.mode == pathSet && !p.create {
			return l, nil
		}
		if i < 0 {
			return append([]any{p.newValue}, l...), nil
		}
		return append(l, p.newValue), nil
	}
	switch {
	case !last:
		l[i], err = p.step(l[i], depth+1)
	case p.mode == pathDelete:
		l = slices.Delete(l, i, i+1)
	case p.mode == pathInsert && p.after:
		l = slices.Insert(l, i+1, p.newValue)
	case p.mode == pathInsert:
		l = slices.Insert(l, i, p.newValue)
	default:
		l[i] = p.newValue
	}
	return l, err
}

// deleteKeys removes the given keys from an object, or the equal strings from an array.
func deleteKeys(keys ...string) jsonEdit {
	slices.Sort(keys)
	listed := func(key string) bool { _, found := slices.BinarySearch(keys, key); return found }
	return func(v any) (any, error) {
		switch v := v.(type) {
		case jsonb.Object:
			return slices.DeleteFunc(v, func(m jsonb.Member) bool { return listed(m.Key) }), nil
		case []any:
			return slices.DeleteFunc(v, func(x any) bool { s, ok := x.(string); return ok && listed(s) }), nil
		}
		return nil, sqlerr.New(sqlerr.InvalidParameter, "cannot delete from scalar")
	}
}

func deleteElement(i int) jsonEdit {
	return func(v any) (any, error) {
		switch v := v.(type) {
		case jsonb.Object:
			return nil, sqlerr.New(sqlerr.InvalidParameter, "cannot delete from object using integer index")
		case []any:
			if i < 0 {
				i += len(v)
			}
			if i < 0 || i >= len(v) {
				return v, nil
			}
			return slices.Delete(v, i, i+1), nil
		}
		return nil, sqlerr.New(sqlerr.InvalidParameter, "cannot delete from scalar")
	}
}

// concatJSON merges two objects, and concatenates any other operands as arrays.
func concatJSON(a, b any) any {
	x, ok1 := a.(jsonb.Object)
	y, ok2 := b.(jsonb.Object)
	if ok1 && ok2 {
		return append(slices.Clip(x), y...)
	}
	list := func(v any) []any {
		if l, ok := v.([]any); ok {
			return l
		}
		return []any{v}
	}
	return append(slices.Clip(list(a)), list(b)...)
}

// stripNulls drops members that are null, at any depth.
func stripNulls(v any) any {
	switch v := v.(type) {
	case jsonb.Object:
		out := jsonb.Object{}
		for _, m := range v {
			if m.Value != nil {
				out = append(out, jsonb.Member{Key: m.Key, Value: stripNulls(m.Value)})
			}
		}
		return out
	case []any:
		for i := range v {
			v[i] = stripNulls(v[i])
		}
	}
	return v
}

// appendPlainJSON appends a decoded value without white space, preserving member order.
func appendPlainJSON(dst []byte, v any) []byte {
	switch v := v.(type) {
	case jsonb.Object:
		dst = append(dst, '{')
		for i, m := range v {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = append(jsonb.AppendString(dst, m.Key), ':')
			dst = appendPlainJSON(dst, m.Value)
		}
		return append(dst, '}')
	case []any:
		dst = append(dst, '[')
		for i, x := range v {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendPlainJSON(dst, x)
		}
		return append(dst, ']')
	}
	return jsonb.Append(dst, v)
}

const prettyIndent = "    "

// appendPrettyJSON prints a value at the given nesting depth, with one member or element per line.
func appendPrettyJSON(dst []byte, v any, depth int) []byte {
	switch v := v.(type) {
	case jsonb.Object:
		dst = append(dst, '{')
		for i, m := range jsonb.Members(v) {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = append(jsonb.AppendString(appendLineBreak(dst, depth+1), m.Key), ": "...)
			dst = appendPrettyJSON(dst, m.Value, depth+1)
		}
		return append(appendLineBreak(dst, depth), '}')
	case []any:
		dst = append(dst, '[')
		for i, x := range v {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendPrettyJSON(appendLineBreak(dst, depth+1), x, depth+1)
		}
		return append(appendLineBreak(dst, depth), ']')
	}
	return jsonb.Append(dst, v)
}

func appendLineBreak(dst []byte, depth int) []byte {
	dst = append(dst, '\n')
	for range depth {
		dst = append(dst, prettyIndent...)
	}
	return dst
}

// indentBytes returns the bytes of white space that appendPrettyJSON adds to a value.
func indentBytes(v any, depth int) int {
	line := 1 + (depth+1)*len(prettyIndent)
	n := line // newline and indentation before the closing bracket
	switch v := v.(type) {
	case jsonb.Object:
		for _, m := range v {
			n += line + indentBytes(m.Value, depth+1)
		}
	case []any:
		for _, x := range v {
			n += line + indentBytes(x, depth+1)
		}
	default:
		return 0
	}
	return n
}

// registerJSONObject registers json_object, which builds an object from text arrays.
func registerJSONObject(r *fn.Registry) {
	for _, t := range []string{"json", "jsonb"} {
		object := func(c *fn.Call, n int, key func(k int) (string, bool), value func(k int) (string, bool)) error {
			b := []byte{'{'}
			for k := range n {
				name, ok := key(k)
				if !ok {
					return sqlerr.New("22004", "null value not allowed for object key")
				}
				if k > 0 {
					b = append(b, ", "...)
				}
				b = append(jsonb.AppendString(b, name), " : "...)
				if v, ok := value(k); ok {
					b = jsonb.AppendString(b, v)
				} else {
					b = append(b, "null"...)
				}
			}
			return putBuilt(c, append(b, '}'))
		}
		r.Row(t+"_object(text[]) "+t, func(c *fn.Call, i int) error {
			l := c.List(0, i)
			if l.N%2 != 0 {
				return sqlerr.New("2202E", "array must have even number of elements")
			}
			at := func(k int) (string, bool) { return string(l.Bytes(k)), !l.IsNull(k) }
			return object(c, l.N/2, func(k int) (string, bool) { return at(2 * k) }, func(k int) (string, bool) { return at(2*k + 1) })
		})
		r.Row(t+"_object(text[],text[]) "+t, func(c *fn.Call, i int) error {
			keys, vals := c.List(0, i), c.List(1, i)
			if keys.N != vals.N {
				return sqlerr.New("2202E", "mismatched array dimensions")
			}
			return object(c, keys.N, func(k int) (string, bool) { return string(keys.Bytes(k)), !keys.IsNull(k) },
				func(k int) (string, bool) { return string(vals.Bytes(k)), !vals.IsNull(k) })
		})
	}
	r.Row("array_to_json(anyarray,bool) json stable", func(c *fn.Call, i int) error {
		b := AppendAsJSON(nil, c.Ctx, c.Args[0], i)
		if !c.Bool(1, i) || len(b) == 2 {
			return c.PutBytes(b)
		}
		out := []byte{'['}
		jsontext.EachItem(b, func(v []byte) bool {
			if len(out) > 1 {
				out = append(out, ",\n "...)
			}
			out = append(out, v...)
			return true
		})
		return c.PutBytes(append(out, ']'))
	})
	registerJSONAggregates(r)
}

// registerJSONAggregates registers the helpers of json_agg and json_object_agg: one function
// formats the item of each row, and another joins the items.
func registerJSONAggregates(r *fn.Registry) {
	r.Row("json_agg_item(any) text stable null", func(c *fn.Call, i int) error {
		var b []byte
		if v := c.Args[0]; v.Kind() == schema.KindList || v.Type.ID == schema.TypeRecord {
			b = append(b, "\n "...)
		}
		return c.PutBytes(AppendAsJSON(b, c.Ctx, c.Args[0], i))
	})
	r.Row("json_object_agg_item(any,any) text stable null", func(c *fn.Call, i int) error {
		if c.IsNull(0, i) {
			return sqlerr.New("22004", "field name must not be null")
		}
		b := appendKey(nil, c.Ctx, c.Args[0], i)
		return c.PutBytes(AppendAsJSON(append(b, " : "...), c.Ctx, c.Args[1], i))
	})
	for _, t := range []string{"json", "jsonb"} {
		for _, end := range []struct{ name, open, close string }{{"_agg_items", "[", "]"}, {"_object_agg_items", "{ ", " }"}} {
			r.Row(t+end.name+"(text[]) "+t, func(c *fn.Call, i int) error {
				l := c.List(0, i)
				b := []byte(end.open)
				for k := range l.N {
					item := l.Bytes(k)
					if k > 0 {
						b = append(b, ", "...)
					} else {
						item = []byte(strings.TrimLeft(string(item), "\n "))
					}
					b = append(b, item...)
				}
				return putBuilt(c, append(b, end.close...))
			})
		}
	}
}
