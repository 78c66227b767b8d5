package fn

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// registerArray registers the functions on arrays.
func registerArray(r *registry) {
	bound := func(lower bool) rowFunc {
		return func(c *call, i int) error {
			n := DimensionLength(c.list(0, i), c.Int32(1, i))
			if n == 0 {
				return c.PutNull()
			}
			first := firstIndex(c.args[0].Type)
			if lower {
				return c.PutInt32(first)
			}
			return c.PutInt32(first + n - 1)
		}
	}
	r.row("array_lower(anyarray,int4) int4", bound(true))
	r.row("array_upper(anyarray,int4) int4", bound(false))
	r.row("array_length(anyarray,int4) int4", func(c *call, i int) error {
		if n := DimensionLength(c.list(0, i), c.Int32(1, i)); n > 0 {
			return c.PutInt32(n)
		}
		return c.PutNull()
	})
	r.row("cardinality(anyarray) int4", func(c *call, i int) error { return c.PutInt32(int32(Flat(c.list(0, i)).N)) })
	r.row("array_ndims(anyarray) int4", func(c *call, i int) error {
		if n := len(Lengths(c.list(0, i))); n > 0 {
			return c.PutInt32(int32(n))
		}
		return c.PutNull()
	})
	r.row("array_dims(anyarray) text", func(c *call, i int) error {
		if c.list(0, i).N == 0 {
			return c.PutNull()
		}
		return c.putStr(formatBounds(c.list(0, i), firstIndex(c.args[0].Type)))
	})
	registerArraySearch(r)
	registerArrayShape(r)
	registerArrayBuild(r)
	r.row("array_to_string(anyarray,text) text stable", arrayToString)
	r.row("array_to_string(anyarray,text,text) text stable null", arrayToString)
	r.row("string_to_array(text,text) text[] null", stringToArray)
	r.row("string_to_array(text,text,text) text[] null", stringToArray)
	r.row("parse_ident(text) text[]", parseIdent)
	r.row("parse_ident(text,bool) text[]", parseIdent)
}

// firstIndex returns the lower bound of an array type: 0 for int2vector and oidvector, and 1
// otherwise.
func firstIndex(t schema.Type) int32 {
	if t.ID == schema.TypeInt2Vector || t.ID == schema.TypeOIDVector {
		return 0
	}
	return 1
}

func registerArraySearch(r *registry) {
	r.row("array_position(anyarray,anyelement) int4 null", func(c *call, i int) error {
		if c.isNull(0, i) {
			return c.PutNull()
		}
		l := c.list(0, i)
		for k := range l.N {
			if sameElement(l, k, c.args[1], i) {
				return c.PutInt32(int32(k) + firstIndex(c.args[0].Type))
			}
		}
		return c.PutNull()
	})
	r.row("array_position(anyarray,anyelement,int4) int4 null", func(c *call, i int) error {
		if c.isNull(0, i) {
			return c.PutNull()
		}
		if c.isNull(2, i) {
			return sqlerr.New("22004", "initial position must not be null")
		}
		l, first := c.list(0, i), int(firstIndex(c.args[0].Type))
		for k := max(int(c.Int32(2, i))-first, 0); k < l.N; k++ {
			if sameElement(l, k, c.args[1], i) {
				return c.PutInt32(int32(k + first))
			}
		}
		return c.PutNull()
	})
	r.row("@>(anyarray,anyarray) bool", func(c *call, i int) error { return putContainsAll(c, Flat(c.list(0, i)), Flat(c.list(1, i))) })
	r.row("<@(anyarray,anyarray) bool", func(c *call, i int) error { return putContainsAll(c, Flat(c.list(1, i)), Flat(c.list(0, i))) })
	r.row("&&(anyarray,anyarray) bool", func(c *call, i int) error {
		a, b := Flat(c.list(0, i)), Flat(c.list(1, i))
		for k := range a.N {
			if err := c.CountSteps(b.N); err != nil {
				return err
			}
			if !a.IsNull(k) && containsElement(b, a, k) {
				return c.putBool(true)
			}
		}
		return c.putBool(false)
	})
}

// registerArrayShape registers array_positions, trim_array and array_fill.
func registerArrayShape(r *registry) {
	r.row("array_positions(anyarray,anyelement) int4[] null", func(c *call, i int) error {
		if c.isNull(0, i) {
			return c.PutNull()
		}
		l := c.list(0, i)
		for k := range l.N {
			if sameElement(l, k, c.args[1], i) {
				c.out.Elems.Append(column.IntValue(schema.Int32, int64(k)+int64(firstIndex(c.args[0].Type))))
			}
		}
		return c.endList()
	})
	r.poly("trim_array(anyarray,int4)", arrayOfFirst, func(c *call, i int) error {
		l, n := c.list(0, i), int(c.Int32(1, i))
		if n < 0 || n > l.N {
			return sqlerr.New("2202E", "number of elements to trim must be between 0 and %d", l.N)
		}
		kernel.Concat(c.out.Elems, l.Slice(0, l.N-n))
		return c.endList()
	})
	r.poly("array_fill(anyelement,int4[]) null", func(args []schema.Type) schema.Type { return args[0].AsList() }, func(c *call, i int) error {
		if c.isNull(1, i) {
			return sqlerr.New("22004", "dimension array or low bound array cannot be null")
		}
		dims := c.list(1, i)
		if dims.N > 1 {
			return sqlerr.Unsupported("a multidimensional array")
		}
		if dims.N == 1 {
			n := int(dims.Int32s[0])
			if err := c.Reserve(MulSize(max(n, 0), 16+c.ArgSize(0, i))); err != nil {
				return err
			}
			for range n {
				c.out.Elems.AppendFrom(c.args[0], i)
			}
		}
		return c.endList()
	})
}

// sameElement compares elements with NULL equal to NULL.
func sameElement(a *column.Vector, i int, b *column.Vector, j int) bool {
	return kernel.CompareRows(a, i, b, j) == 0
}

func containsElement(list, v *column.Vector, i int) bool {
	for k := range list.N {
		if !list.IsNull(k) && sameElement(list, k, v, i) {
			return true
		}
	}
	return false
}

// putContainsAll appends whether every element of part occurs in whole. A NULL element never
// matches.
func putContainsAll(c *call, whole, part *column.Vector) error {
	for k := range part.N {
		if err := c.CountSteps(whole.N); err != nil {
			return err
		}
		if part.IsNull(k) || !containsElement(whole, part, k) {
			return c.putBool(false)
		}
	}
	return c.putBool(true)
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

func registerArrayBuild(r *registry) {
	appendTo := func(list, elem int) rowFunc {
		return func(c *call, i int) error {
			if elem < list {
				c.out.Elems.AppendFrom(c.args[elem], i)
			}
			if !c.isNull(list, i) {
				kernel.Concat(c.out.Elems, c.list(list, i))
			}
			if elem > list {
				c.out.Elems.AppendFrom(c.args[elem], i)
			}
			return c.endList()
		}
	}
	r.poly("array_append(anyarray,anyelement) null", arrayOfFirst, appendTo(0, 1))
	r.poly("array_prepend(anyelement,anyarray) null", arrayOfFirst, appendTo(1, 0))
	r.poly("||(anyarray,anyelement) null", arrayOfFirst, appendTo(0, 1))
	r.poly("||(anyelement,anyarray) null", arrayOfFirst, appendTo(1, 0))
	for _, name := range []string{"array_cat", "||"} {
		r.poly(name+"(anyarray,anyarray) null", arrayOfFirst, func(c *call, i int) error {
			if c.isNull(0, i) && c.isNull(1, i) {
				return c.PutNull()
			}
			for k := range 2 {
				if !c.isNull(k, i) {
					kernel.Concat(c.out.Elems, c.list(k, i))
				}
			}
			return c.endList()
		})
	}
	r.poly("array_remove(anyarray,anyelement) null", arrayOfFirst, func(c *call, i int) error {
		if c.isNull(0, i) {
			return c.PutNull()
		}
		l := c.list(0, i)
		for k := range l.N {
			if !sameElement(l, k, c.args[1], i) {
				c.out.Elems.AppendFrom(l, k)
			}
		}
		return c.endList()
	})
	r.poly("array_replace(anyarray,anyelement,anyelement) null", arrayOfFirst, func(c *call, i int) error {
		if c.isNull(0, i) {
			return c.PutNull()
		}
		l := c.list(0, i)
		for k := range l.N {
			if sameElement(l, k, c.args[1], i) {
				c.out.Elems.AppendFrom(c.args[2], i)
				if err := c.TrackGrowth(c.out.Elems); err != nil {
					return err
				}
			} else {
				c.out.Elems.AppendFrom(l, k)
			}
		}
		return c.endList()
	})
}

func arrayToString(c *call, i int) error {
	if c.isNull(0, i) || c.isNull(1, i) {
		return c.PutNull()
	}
	l, sep := Flat(c.list(0, i)), c.bytes(1, i)
	nullText := len(c.args) > 2 && !c.isNull(2, i)
	between := len(sep)
	if nullText {
		between += c.ArgSize(2, i)
	}
	if err := c.GrowOutput(MulSize(l.N, between) + 2*c.ArgSize(0, i)); err != nil {
		return err
	}
	first := true
	for k := range l.N {
		if l.IsNull(k) && !nullText {
			continue
		}
		if !first {
			c.out.Data = append(c.out.Data, sep...)
		}
		first = false
		if l.IsNull(k) {
			c.out.Data = append(c.out.Data, c.bytes(2, i)...)
			continue
		}
		c.out.Data = FormatText(c.out.Data, c.ctx, l, k)
	}
	return c.endRow()
}

func stringToArray(c *call, i int) error {
	if c.isNull(0, i) {
		return c.PutNull()
	}
	s := c.str(0, i)
	if err := reserveParts(c, s, c.args[1], i); err != nil {
		return err
	}
	var parts []string
	switch {
	case s == "":
	case c.isNull(1, i):
		parts = strings.Split(s, "")
	case c.str(1, i) == "":
		parts = []string{s}
	default:
		parts = strings.Split(s, c.str(1, i))
	}
	nullText, null := len(c.args) > 2 && !c.isNull(2, i), ""
	if nullText {
		null = c.str(2, i)
	}
	for _, p := range parts {
		if nullText && p == null {
			c.out.Elems.AppendNull()
		} else {
			c.out.Elems.AppendString(p)
		}
	}
	return c.endList()
}

// partBytes is the estimated memory overhead of each part of a split string.
const partBytes = 32

// reserveParts reserves memory for splitting s at a separator, or into characters if the separator is NULL
// or empty.
func reserveParts(c *call, s string, sep *column.Vector, i int) error {
	n := len(s)
	if !sep.IsNull(i) && len(sep.Bytes(i)) > 0 {
		n = strings.Count(s, string(sep.Bytes(i))) + 1
	}
	return c.Reserve(MulSize(n, partBytes))
}

// parseIdent implements parse_ident. In non-strict mode, characters after the last identifier are
// ignored.
func parseIdent(c *call, i int) error {
	text := c.str(0, i)
	parts, ok := SplitName(text)
	for strict := len(c.args) < 2 || c.bool(1, i); !ok && !strict && text != ""; {
		text = text[:len(text)-1]
		parts, ok = SplitName(text)
	}
	if !ok {
		return invalidIdent(c.str(0, i))
	}
	return c.PutStrings(parts)
}
