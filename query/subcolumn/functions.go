package subcolumn

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/jsonfn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// The functions in this file occur only in rewritten expressions, which never leave the server.
// The predicate cache identifies a call by its name and arguments. A function that captures state
// therefore also takes a constant argument that describes the state.

var (
	// asJSONB converts a value of a sub-column to jsonb.
	asJSONB = newFunc("as_jsonb", schema.JSONB, putJSON)
	// asJSON converts a value other than a string to json.
	asJSON = newFunc("as_json", schema.JSON, putJSON)
	// hasElements implements @> for a pattern that is an array of strings (see isStringArray). It
	// compares elements without decoding them, because equal strings have the same canonical text.
	hasElements = newFunc("has_elements", schema.Bool, func(c *fn.Call, i int) error {
		found := false
		jsontext.EachItem(c.Bytes(1, i), func(want []byte) bool {
			found = false
			jsontext.EachItem(c.Bytes(0, i), func(element []byte) bool {
				found = string(element) == string(want)
				return !found
			})
			return found
		})
		return c.PutBool(found)
	})
	// asText converts jsonb to text as ->> does.
	asText = newFunc("as_text", schema.Text, func(c *fn.Call, i int) error {
		switch b := c.Bytes(0, i); {
		case len(b) == 0 || string(b) == "null":
			return c.PutNull()
		case b[0] == '"':
			return c.PutBytes(jsontext.Unquote(b))
		default:
			return c.PutBytes(b)
		}
	})
)

func putJSON(c *fn.Call, i int) error {
	var buf [64]byte
	switch c.Args[0].Type {
	case schema.Text:
		return c.PutBytes(jsonb.AppendString(buf[:0], c.Str(0, i)))
	case schema.Int64:
		return c.PutBytes(strconv.AppendInt(buf[:0], c.Int64(0, i), 10))
	case schema.Bool:
		return c.PutBytes(strconv.AppendBool(buf[:0], c.Bool(0, i)))
	}
	return c.PutBytes(c.Bytes(0, i))
}

func newFunc(name string, result schema.Type, row fn.RowFunc) *fn.Func {
	f := &fn.Func{Name: name, Ret: result, Volatility: fn.Immutable}
	f.Eval = fn.Rowwise(f, row)
	return f
}

func apply(f *fn.Func, args ...plan.Expr) plan.Expr { return &plan.Call{Fn: f, Args: args, Typ: f.Ret} }

// operator applies a built-in Boolean operator, which must exist for the types of the operands.
func operator(name string, left plan.Expr, right column.Value) plan.Expr {
	f, err := plan.ResolveExact(name, []schema.Type{left.Type(), right.Type}, fn.Postgres)
	if err != nil {
		panic(err)
	}
	return &plan.Call{Fn: f, Args: []plan.Expr{left, &plan.Const{Value: right}}, Typ: schema.Bool}
}

func textConst(s string) plan.Expr { return &plan.Const{Value: column.TextValue(s)} }

// withArgs returns a copy of a call with its first arguments replaced.
func withArgs(e *plan.Call, first ...plan.Expr) plan.Expr {
	return &plan.Call{Fn: e.Fn, Args: slices.Concat(first, e.Args[len(first):]), Typ: e.Typ}
}

// lookup returns an expression equivalent to the SQL expression value #> steps.
func lookup(value plan.Expr, steps []string) plan.Expr {
	f := newFunc("lookup_path", schema.JSONB, func(c *fn.Call, i int) error {
		b, err := jsonfn.LookupPath(c, c.Bytes(0, i), steps)
		if b == nil {
			return cmp.Or(err, c.PutNull())
		}
		return c.PutBytes(b)
	})
	return apply(f, value, textConst(fmt.Sprintf("%q", steps)))
}

// project returns an expression that builds a JSON object containing only the given paths below
// root. The object is never NULL and contains the ancestors of a path even in rows that lack the
// path. Its keys are not in canonical order.
func (r *rewriter) project(root *path, paths []*path) plan.Expr {
	slices.SortFunc(paths, func(a, b *path) int { return slices.Compare(a.keys, b.keys) })
	var members [][]string
	var args []plan.Expr
	for _, p := range paths {
		keys := p.keys[len(root.keys):]
		if n := len(members); n == 0 || !slices.Equal(members[n-1], keys[:min(len(keys), len(members[n-1]))]) {
			members, args = append(members, keys), append(args, r.value(p))
		}
	}
	f := newFunc("project_paths", schema.JSONB, func(c *fn.Call, i int) error {
		return c.PutBytes(appendObject(nil, members, c.Args, 0, i))
	})
	f.NullCall = true
	return apply(f, append(args, textConst(fmt.Sprintf("%q", members)))...)
}

// appendObject appends a nested JSON object to dst. For each k, the object holds the given row of
// values[k] under the key path members[k][depth:]. members must be sorted, and no path may be a
// prefix of another.
func appendObject(dst []byte, members [][]string, values []*column.Vector, depth, row int) []byte {
	dst = append(dst, '{')
	start := len(dst)
	for k, end := 0, 0; k < len(members); k = end {
		key, isLeaf := members[k][depth], len(members[k]) == depth+1
		for end < len(members) && members[end][depth] == key {
			end++
		}
		if isLeaf && values[k].IsNull(row) {
			continue
		}
		if len(dst) > start {
			dst = append(dst, ", "...)
		}
		if dst = append(jsonb.AppendString(dst, key), ": "...); isLeaf {
			dst = append(dst, values[k].Bytes(row)...)
		} else {
			dst = appendObject(dst, members[k:end], values[k:end], depth+1, row)
		}
	}
	return append(dst, '}')
}
