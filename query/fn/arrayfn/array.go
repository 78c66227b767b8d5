package arrayfn

import (
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/internal/substring"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerArray registers the functions on arrays.
func registerArray(r *fn.Registry) {
	bound := func(lower bool) fn.RowFunc {
		return func(c *fn.Call, i int) error {
			n := argumentLength(c, i)
			if n == 0 {
				return c.PutNull()
			}
			first := firstIndex(c.Args[0].Type)
			if lower {
				return c.PutInt32(first)
			}
			return c.PutInt32(first + n - 1)
		}
	}
	r.Row("array_lower(anyarray,int4) int4", bound(true))
	r.Row("array_upper(anyarray,int4) int4", bound(false))
	length := r.Row("array_length(anyarray,int4) int4", func(c *fn.Call, i int) error {
		if n := argumentLength(c, i); n > 0 {
			return c.PutInt32(n)
		}
		return c.PutNull()
	})
	vectorizeLength(length)
	vectorizeLength(r.Row("cardinality(anyarray) int4", func(c *fn.Call, i int) error { return c.PutInt32(int32(pgtype.Flat(c.List(0, i)).N)) }))
	r.Row("array_ndims(anyarray) int4", func(c *fn.Call, i int) error {
		if n := len(pgtype.Lengths(c.List(0, i))); n > 0 {
			return c.PutInt32(int32(n))
		}
		return c.PutNull()
	})
	r.Row("array_dims(anyarray) text", func(c *fn.Call, i int) error {
		if c.List(0, i).N == 0 {
			return c.PutNull()
		}
		return c.PutStr(formatBounds(c.List(0, i), firstIndex(c.Args[0].Type)))
	})
	registerArraySearch(r)
	registerArrayShape(r)
	registerArrayBuild(r)
	r.Row("array_to_string(anyarray,text) text stable", arrayToString)
	r.Row("array_to_string(anyarray,text,text) text stable null", arrayToString)
	r.Row("string_to_array(text,text) text[] null", stringToArray)
	r.Row("string_to_array(text,text,text) text[] null", stringToArray)
	r.Row("parse_ident(text) text[]", parseIdent)
	r.Row("parse_ident(text,bool) text[]", parseIdent)
}

// firstIndex returns the lower bound of an array type: 0 for int2vector and oidvector, and 1
// otherwise.
func firstIndex(t schema.Type) int32 {
	if t.ID == schema.TypeInt2Vector || t.ID == schema.TypeOIDVector {
		return 0
	}
	return 1
}

func registerArraySearch(r *fn.Registry) {
	r.Row("array_position(anyarray,anyelement) int4 null", func(c *fn.Call, i int) error {
		if c.IsNull(0, i) {
			return c.PutNull()
		}
		return putPosition(c, i, 0)
	})
	r.Row("array_position(anyarray,anyelement,int4) int4 null", func(c *fn.Call, i int) error {
		if c.IsNull(0, i) {
			return c.PutNull()
		}
		if c.IsNull(2, i) {
			return sqlerr.New("22004", "initial position must not be null")
		}
		return putPosition(c, i, max(int(c.Int32(2, i))-int(firstIndex(c.Args[0].Type)), 0))
	})
	r.Row("@>(anyarray,anyarray) bool", func(c *fn.Call, i int) error {
		return putContainsAll(c, pgtype.Flat(c.List(0, i)), pgtype.Flat(c.List(1, i)))
	})
	r.Row("<@(anyarray,anyarray) bool", func(c *fn.Call, i int) error {
		return putContainsAll(c, pgtype.Flat(c.List(1, i)), pgtype.Flat(c.List(0, i)))
	})
	r.Row("&&(anyarray,anyarray) bool", func(c *fn.Call, i int) error {
		a, b := pgtype.Flat(c.List(0, i)), pgtype.Flat(c.List(1, i))
		for k := range a.N {
			if found, err := containsElement(c, b, a, k); err != nil {
				return err
			} else if found {
				return c.PutBool(true)
			}
		}
		return c.PutBool(false)
	})
}

// putPosition appends the subscript of argument 1 in the array in argument 0, or NULL. The search skips
// the first start elements.
func putPosition(c *fn.Call, i, start int) error {
	l := c.List(0, i)
	switch k, err := c.FindElement(l, start, l.N, c.Args[1], i); {
	case err != nil:
		return err
	case k < 0:
		return c.PutNull()
	default:
		return c.PutInt32(int32(k) + firstIndex(c.Args[0].Type))
	}
}

// registerArrayShape registers array_positions, trim_array and array_fill.
func registerArrayShape(r *fn.Registry) {
	r.Row("array_positions(anyarray,anyelement) int4[] null", func(c *fn.Call, i int) error {
		if c.IsNull(0, i) {
			return c.PutNull()
		}
		l := c.List(0, i)
		for k := range l.N {
			if err := c.CountSteps(c.ArgSize(1, i)); err != nil {
				return err
			}
			if pgtype.SameElement(l, k, c.Args[1], i) {
				c.Out.Elems.Append(column.IntValue(schema.Int32, int64(k)+int64(firstIndex(c.Args[0].Type))))
			}
		}
		return c.EndList()
	})
	r.Poly("trim_array(anyarray,int4)", arrayOfFirst, func(c *fn.Call, i int) error {
		l, n := c.List(0, i), int(c.Int32(1, i))
		if n < 0 || n > l.N {
			return sqlerr.New("2202E", "number of elements to trim must be between 0 and %d", l.N)
		}
		kernel.Concat(c.Out.Elems, l.Slice(0, l.N-n))
		return c.EndList()
	})
	r.Poly("array_fill(anyelement,int4[]) null", func(args []schema.Type) schema.Type { return args[0].AsList() }, func(c *fn.Call, i int) error {
		if c.IsNull(1, i) {
			return sqlerr.New("22004", "dimension array or low bound array cannot be null")
		}
		dims := c.List(1, i)
		if dims.N > 1 {
			return sqlerr.Unsupported("a multidimensional array")
		}
		if dims.N == 1 {
			n := int(dims.Int32s[0])
			if err := c.Reserve(fn.MulSize(max(n, 0), 16+c.ArgSize(0, i))); err != nil {
				return err
			}
			for range n {
				c.Out.Elems.AppendFrom(c.Args[0], i)
			}
		}
		return c.EndList()
	})
}

// containsElement reports whether list contains row i of v. NULL never matches.
func containsElement(c *fn.Call, list, v *column.Vector, i int) (bool, error) {
	if v.IsNull(i) {
		return false, nil
	}
	k, err := c.FindElement(list, 0, list.N, v, i)
	return k >= 0, err
}

// putContainsAll appends true if the array whole contains every element of the array part, and
// false otherwise. A NULL element never matches.
func putContainsAll(c *fn.Call, whole, part *column.Vector) error {
	for k := range part.N {
		if found, err := containsElement(c, whole, part, k); err != nil {
			return err
		} else if !found {
			return c.PutBool(false)
		}
	}
	return c.PutBool(true)
}

// arrayOfFirst returns the array type of the arguments' common element type.
func arrayOfFirst(args []schema.Type) schema.Type {
	for _, a := range args {
		if a.Kind() == schema.KindList {
			return a.Elem().AsList()
		}
	}
	return args[0].AsList()
}

func registerArrayBuild(r *fn.Registry) {
	appendTo := func(list, elem int, isOperator bool) fn.RowFunc {
		return func(c *fn.Call, i int) error {
			// With ||, a NULL or empty array adds no row to a multidimensional array.
			adds := !isOperator || !c.Args[elem].Type.List || fn.HasElements(c.Args[elem], i)
			if !adds && c.IsNull(elem, i) && c.IsNull(list, i) {
				return c.PutNull()
			}
			if adds && elem < list {
				c.Out.Elems.AppendFrom(c.Args[elem], i)
			}
			if !c.IsNull(list, i) {
				kernel.Concat(c.Out.Elems, c.List(list, i))
			}
			if adds && elem > list {
				c.Out.Elems.AppendFrom(c.Args[elem], i)
			}
			return c.EndList()
		}
	}
	r.Poly("array_append(anyarray,anyelement) null", arrayOfFirst, appendTo(0, 1, false))
	arrayOfSecond := func(args []schema.Type) schema.Type { return arrayOfFirst([]schema.Type{args[1], args[0]}) } // the element can be an array too
	r.Poly("array_prepend(anyelement,anyarray) null", arrayOfSecond, appendTo(1, 0, false))
	r.Poly("||(anyarray,anyelement) null", arrayOfFirst, appendTo(0, 1, true))
	r.Poly("||(anyelement,anyarray) null", arrayOfSecond, appendTo(1, 0, true))
	for _, name := range []string{"array_cat", "||"} {
		r.Poly(name+"(anyarray,anyarray) null", arrayOfFirst, func(c *fn.Call, i int) error {
			if c.IsNull(0, i) && c.IsNull(1, i) {
				return c.PutNull()
			}
			for k := range 2 {
				if !c.IsNull(k, i) {
					kernel.Concat(c.Out.Elems, c.List(k, i))
				}
			}
			return c.EndList()
		})
	}
	r.Poly("array_remove(anyarray,anyelement) null", arrayOfFirst, func(c *fn.Call, i int) error {
		if c.IsNull(0, i) {
			return c.PutNull()
		}
		l := c.List(0, i)
		for k := range l.N {
			if err := c.CountSteps(c.ArgSize(1, i)); err != nil {
				return err
			}
			if !pgtype.SameElement(l, k, c.Args[1], i) {
				c.Out.Elems.AppendFrom(l, k)
			}
		}
		return c.EndList()
	})
	r.Poly("array_replace(anyarray,anyelement,anyelement) null", arrayOfFirst, func(c *fn.Call, i int) error {
		if c.IsNull(0, i) {
			return c.PutNull()
		}
		l := c.List(0, i)
		for k := range l.N {
			if err := c.CountSteps(c.ArgSize(1, i)); err != nil {
				return err
			}
			if pgtype.SameElement(l, k, c.Args[1], i) {
				c.Out.Elems.AppendFrom(c.Args[2], i)
				if err := c.TrackGrowth(c.Out.Elems); err != nil {
					return err
				}
			} else {
				c.Out.Elems.AppendFrom(l, k)
			}
		}
		return c.EndList()
	})
}

func arrayToString(c *fn.Call, i int) error {
	if c.IsNull(0, i) || c.IsNull(1, i) {
		return c.PutNull()
	}
	l, sep := pgtype.Flat(c.List(0, i)), c.Bytes(1, i)
	nullText := len(c.Args) > 2 && !c.IsNull(2, i)
	between := len(sep)
	if nullText {
		between += c.ArgSize(2, i)
	}
	if err := c.GrowOutput(fn.MulSize(l.N, between) + 2*c.ArgSize(0, i)); err != nil {
		return err
	}
	first := true
	for k := range l.N {
		if l.IsNull(k) && !nullText {
			continue
		}
		if !first {
			c.Out.Data = append(c.Out.Data, sep...)
		}
		first = false
		if l.IsNull(k) {
			c.Out.Data = append(c.Out.Data, c.Bytes(2, i)...)
			continue
		}
		c.Out.Data = textio.FormatText(c.Out.Data, c.Ctx, l, k)
	}
	return c.EndRow()
}

func stringToArray(c *fn.Call, i int) error {
	if c.IsNull(0, i) {
		return c.PutNull()
	}
	s := c.Str(0, i)
	if err := reserveParts(c, c.Bytes(0, i), c.Args[1], i); err != nil {
		return err
	}
	var parts []string
	switch {
	case s == "":
	case c.IsNull(1, i):
		parts = strings.Split(s, "")
	case c.Str(1, i) == "":
		parts = []string{s}
	default:
		b, sep := c.Bytes(0, i), c.Bytes(1, i)
		parts = make([]string, substring.Count(b, sep)+1)
		for k := range len(parts) - 1 {
			at := substring.Index(b, sep)
			parts[k], s, b = s[:at], s[at+len(sep):], b[at+len(sep):]
		}
		parts[len(parts)-1] = s
	}
	nullText, null := len(c.Args) > 2 && !c.IsNull(2, i), ""
	if nullText {
		null = c.Str(2, i)
	}
	for _, p := range parts {
		if nullText && p == null {
			c.Out.Elems.AppendNull()
		} else {
			c.Out.Elems.AppendString(p)
		}
	}
	return c.EndList()
}

// partBytes is the estimated memory overhead of each part of a split string.
const partBytes = 32

// reserveParts reserves memory for splitting s at a separator, or into characters if the separator is NULL
// or empty.
func reserveParts(c *fn.Call, s []byte, sep *column.Vector, i int) error {
	n := len(s)
	if !sep.IsNull(i) && len(sep.Bytes(i)) > 0 {
		n = substring.Count(s, sep.Bytes(i)) + 1
	}
	return c.Reserve(fn.MulSize(n, partBytes))
}

// parseIdent implements parse_ident. In non-strict mode, characters after the last identifier are
// ignored.
func parseIdent(c *fn.Call, i int) error {
	parts, whole := pgtype.LeadingName(c.Str(0, i))
	if strict := len(c.Args) < 2 || c.Bool(1, i); len(parts) == 0 || strict && !whole {
		return invalidIdent(c.Str(0, i))
	}
	return c.PutStrings(parts)
}

func invalidIdent(s string) error {
	return sqlerr.New(sqlerr.InvalidParameter, "string is not a valid identifier: %q", s)
}

// vectorizeLength adds a fast path for one-dimensional arrays to f, which is cardinality or array_length.
// That path reads no elements, so scans need not decode them.
func vectorizeLength(f *fn.Func) {
	rowwise := f.Eval
	f.Eval = func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		arrays, hasDimension := args[0], len(args) > 1
		if arrays.Const || !arrays.Type.List || arrays.Elems.Type.List || hasDimension && (!args[1].Const || args[1].Int32s[0] != 1) {
			return rowwise(ctx, args, n, sel, out)
		}
		lengths := fn.ResetValues[int32](out, schema.Int32, n)
		for i := range lengths {
			lengths[i] = int32(arrays.Offsets[i+1] - arrays.Offsets[i])
		}
		if hasDimension { // an empty array has no first dimension
			out.Nulls = append(out.Nulls, make(column.Bitmap, column.Words(n))...)
			kernel.MatchInt32(lengths, 0, 0, out.Nulls)
		}
		return nil
	}
}

// argumentLength is dimensionLength for the arguments of row i. The first dimension needs only the offsets.
func argumentLength(c *fn.Call, i int) int32 {
	if dimension := c.Int32(1, i); dimension != 1 {
		return dimensionLength(c.List(0, i), dimension)
	}
	_, from, to := c.ElementRange(0, i)
	return int32(to - from)
}

// dimensionLength returns the length of a dimension, numbered from 1, or 0 if there is no such dimension.
func dimensionLength(l *column.Vector, dimension int32) int32 {
	if dimension == 1 {
		return int32(l.N)
	}
	d := pgtype.Lengths(l)
	if dimension < 1 || int(dimension) > len(d) {
		return 0
	}
	return int32(d[dimension-1])
}

// formatBounds formats the dimensions of an array, such as [1:2][1:3].
func formatBounds(l *column.Vector, first int32) string {
	var b strings.Builder
	for _, n := range pgtype.Lengths(l) {
		b.WriteString("[" + strconv.FormatInt(int64(first), 10) + ":" + strconv.FormatInt(int64(first)+int64(n)-1, 10) + "]")
	}
	return b.String()
}
