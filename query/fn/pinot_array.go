package fn

import (
	"math"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// registerPinotArrays registers the functions on multi-value columns. Most names end with an
// element type, and are registered for all five types.
func registerPinotArrays(r *registry) {
	for suffix, t := range map[string]string{"int": "int4", "long": "int8", "float": "float4", "double": "float8", "string": "text"} {
		signature := strings.NewReplacer("(", suffix+"(", "T", t)
		for sig, f := range map[string]rowFunc{
			"arrayconcat(T[],T[]) T[]": joinLists(0, 1), "arraypushback(T[],T) T[]": joinLists(0, 1), "arraypushfront(T[],T) T[]": joinLists(1, 0),
			"arraydistinct(T[]) T[]": distinctElements, "arrayunion(T[],T[]) T[]": distinctElements,
			"arrayreverse(T[]) T[]": reverseElements, "arraysort(T[]) T[]": sortElements, "arrayremove(T[],T) T[]": removeElement,
			"arrayslice(T[],int4,int4) T[]": sliceElements, "arrayelementat(T[],int4) T": elementAt, "arrayindexesof(T[],T) int4[]": indexesOf,
			"arrayindexof(T[],T) int4":  func(c *call, i int) error { return c.PutInt32(int32(elementIndex(c, i, 0))) },
			"arraycontains(T[],T) bool": func(c *call, i int) error { return c.putBool(elementIndex(c, i, 0) >= 0) },
		} {
			r.pinotRow(signature.Replace(sig), f)
		}
		if t != "text" {
			r.pinotRow("generate"+suffix+"array("+t+","+t+","+t+") "+t+"[]", generateArray)
		}
	}
	r.pinotRow("intersectindices(int4[],int4[]) int4[]", intersectIndices)
	for _, sig := range optionalSignatures("arraytostring", "text[],text", "text", "text") {
		r.pinotRow(sig, joinElements)
	}
	r.pinotRow("valuein(anyarray,anyelement...) anyarray", valueIn).RetType = FirstArgType
	r.pinotRow("mapvalue(anyarray,anyelement,any) anyelement", mapValue).RetType = func(args []schema.Type) schema.Type { return args[2].Elem() }
	r.pinotRow("arraymin(anyarray) anyelement", extremeElement(-1)).RetType = elementOfFirst
	r.pinotRow("arraymax(anyarray) anyelement", extremeElement(1)).RetType = elementOfFirst
	r.pinotRow("arraysum(float8[]) float8", func(c *call, i int) error { return c.PutFloat64(sumOf(elementsOf[float64](c, 0, i))) })
	r.pinotRow("arraysumint(int4[]) int4", func(c *call, i int) error { return c.PutInt32(sumOf(elementsOf[int32](c, 0, i))) })
	r.pinotRow("arraysumlong(int8[]) int8", func(c *call, i int) error { return c.PutInt64(sumOf(elementsOf[int64](c, 0, i))) })
	r.pinotRow("arrayaverage(float8[]) float8", func(c *call, i int) error {
		list := elementsOf[float64](c, 0, i)
		return c.PutFloat64(sumOf(list) / float64(len(list)))
	})
}

func elementOfFirst(args []schema.Type) schema.Type { return args[0].Elem() }

// ElementRange returns the elements of an array argument as rows [from, to) of v, without allocating. A
// scalar argument counts as one element.
func (c *call) ElementRange(k, i int) (v *column.Vector, from, to int) {
	v = c.args[k]
	if i = RowIndex(v, i); v.Kind() != schema.KindList {
		return v, i, i + 1
	}
	return v.Elems, int(v.Offsets[i]), int(v.Offsets[i+1])
}

// elementsOf returns the non-NULL elements of an array argument. The result may alias the argument.
func elementsOf[T FixedWidth](c *call, k, i int) []T {
	v, from, to := c.ElementRange(k, i)
	all := Values[T](v)[from:to]
	if len(v.Nulls) == 0 || kernel.CountRange(v.Nulls, from, to) == 0 {
		return all
	}
	var present []T
	for j, x := range all {
		if !v.IsNull(from + j) {
			present = append(present, x)
		}
	}
	return present
}

func sumOf[T int32 | int64 | float64](list []T) (sum T) {
	for _, x := range list {
		sum += x
	}
	return sum
}

func appendElements(c *call, v *column.Vector, from, to int) {
	for j := from; j < to; j++ {
		c.out.Elems.AppendFrom(v, j)
	}
}

func joinLists(first, second int) rowFunc {
	return func(c *call, i int) error {
		for _, k := range [...]int{first, second} {
			v, from, to := c.ElementRange(k, i)
			appendElements(c, v, from, to)
		}
		return c.endList()
	}
}

// valueSet is a set of values of one type, keyed by their encoding.
type valueSet struct {
	has map[string]bool
	key []byte
}

func (s *valueSet) contains(v *column.Vector, j int) bool {
	s.key = column.AppendValueOf(s.key[:0], v.Value(j))
	return s.has[string(s.key)]
}

// add inserts a value and reports whether it was new.
func (s *valueSet) add(v *column.Vector, j int) bool {
	if s.contains(v, j) {
		return false
	}
	if s.has == nil {
		s.has = map[string]bool{}
	}
	s.has[string(s.key)] = true
	return true
}

// distinctElements returns the distinct elements of all arguments in order of first occurrence.
func distinctElements(c *call, i int) error {
	seen, _ := memoize(c, func() (*valueSet, error) { return &valueSet{}, nil })
	clear(seen.has)
	for k := range c.args {
		for v, j, to := c.ElementRange(k, i); j < to; j++ {
			if seen.add(v, j) {
				c.out.Elems.AppendFrom(v, j)
			}
		}
	}
	return c.endList()
}

func reverseElements(c *call, i int) error {
	for v, from, j := c.ElementRange(0, i); j > from; j-- {
		c.out.Elems.AppendFrom(v, j-1)
	}
	return c.endList()
}

func sortElements(c *call, i int) error {
	v, from, to := c.ElementRange(0, i)
	order := c.ScratchInts(to - from)
	for j := range order {
		order[j] = from + j
	}
	slices.SortFunc(order, func(a, b int) int { return kernel.CompareRows(v, a, v, b) })
	for _, j := range order {
		c.out.Elems.AppendFrom(v, j)
	}
	return c.endList()
}

// elementIndex returns the first index at or after start of argument 1 in argument 0, or -1.
func elementIndex(c *call, i, start int) int {
	v, from, to := c.ElementRange(0, i)
	for j := from + start; j < to; j++ {
		if !v.IsNull(j) && sameElement(v, j, c.args[1], RowIndex(c.args[1], i)) {
			return j - from
		}
	}
	return -1
}

func indexesOf(c *call, i int) error {
	for j := elementIndex(c, i, 0); j >= 0; j = elementIndex(c, i, j+1) {
		c.out.Elems.Append(column.IntValue(schema.Int32, int64(j)))
	}
	return c.endList()
}

// removeElement removes the first occurrence of a value.
func removeElement(c *call, i int) error {
	v, from, to := c.ElementRange(0, i)
	if j := elementIndex(c, i, 0); j >= 0 {
		appendElements(c, v, from, from+j)
		from += j + 1
	}
	appendElements(c, v, from, to)
	return c.endList()
}

// sliceElements returns elements [start, end). Positions past the end are filled with zeros, or
// NULLs for strings.
func sliceElements(c *call, i int) error {
	v, from, to := c.ElementRange(0, i)
	start, end := int(c.Int32(1, i)), int(c.Int32(2, i))
	if start < 0 || start > end || start > to-from {
		return sqlerr.New("2202E", "array of %d elements cannot be sliced from %d to %d", to-from, start, end)
	}
	if err := reserveElements(c, end-start); err != nil {
		return err
	}
	appendElements(c, v, from+start, min(from+end, to))
	for range end - (to - from) {
		c.out.Elems.Append(column.Value{Type: v.Type, Null: v.Type.IsText()})
	}
	return c.endList()
}

// reserveElements reserves memory for n fixed-width elements.
func reserveElements(c *call, n int) error {
	size := MulSize(n, 8)
	switch {
	case size > maxValueBytes:
		return sqlerr.New("54000", "requested array is too large")
	case c.out.N > 0 && resultBytes(c.out)+size > wideBytes:
		return ErrWide
	}
	return c.Reserve(3 * size) // a slice that grows is copied
}

// elementAt returns the element at a 1-based index, or the zero value if the index is out of range.
func elementAt(c *call, i int) error {
	v, from, to := c.ElementRange(0, i)
	if j := from + int(c.Int32(1, i)) - 1; j >= from && j < to {
		c.out.AppendFrom(v, j)
	} else {
		c.out.Append(column.Value{Type: c.out.Type})
	}
	return nil
}

// generateArray returns an arithmetic sequence from start, end and step.
func generateArray(c *call, i int) error {
	x, end, step := c.args[0].Value(i), c.args[1].Value(i), c.args[2].Value(i)
	n := math.Trunc((float64(end.I)+end.F-float64(x.I)-x.F)/(float64(step.I)+step.F)) + 1
	if x.Type.IsInteger() && step.I != 0 && math.Abs(n) < 1<<31 {
		n = float64((end.I-x.I)/step.I + 1)
	}
	if !(n >= 0) || math.IsInf(n, 0) {
		return sqlerr.New(sqlerr.InvalidParameter, "the end value cannot be reached from the start value with this step")
	}
	if err := reserveElements(c, int(min(n, math.MaxInt32))); err != nil {
		return err
	}
	for range int(n) {
		c.out.Elems.Append(x)
		x.I, x.F = x.I+step.I, x.F+step.F
	}
	return c.endList()
}

// intersectIndices intersects two sorted arrays.
func intersectIndices(c *call, i int) error {
	others := elementsOf[int32](c, 1, i)
	for _, x := range elementsOf[int32](c, 0, i) {
		if _, found := slices.BinarySearch(others, x); found {
			c.out.Elems.Append(column.IntValue(schema.Int32, int64(x)))
		}
	}
	return c.endList()
}

// joinElements implements ARRAYTOSTRING(array, separator [, placeholder for empty elements]).
func joinElements(c *call, i int) error {
	v, from, to := c.ElementRange(0, i)
	for j := from; j < to; j++ {
		b := v.Bytes(j)
		if len(b) == 0 && len(c.args) > 2 {
			b = c.bytes(2, i)
		}
		if err := c.GrowOutput(len(b) + len(c.bytes(1, i))); err != nil {
			return err
		}
		if j > from {
			c.out.Data = append(c.out.Data, c.bytes(1, i)...)
		}
		c.out.Data = append(c.out.Data, b...)
	}
	return c.endRow()
}

// valueIn keeps the elements that are among the other arguments.
func valueIn(c *call, i int) error {
	for v, j, to := c.ElementRange(0, i); j < to; j++ {
		if err := c.CountSteps(len(c.args)); err != nil {
			return err
		}
		if !v.IsNull(j) && slices.ContainsFunc(c.args[1:], func(a *column.Vector) bool { return sameElement(v, j, a, RowIndex(a, i)) }) {
			c.out.Elems.AppendFrom(v, j)
		}
	}
	return c.endList()
}

// mapValue implements MAPVALUE(keys, key, values): the value at the position of the key.
func mapValue(c *call, i int) error {
	if c.args[2].Kind() != schema.KindList {
		return sqlerr.New(sqlerr.DatatypeMismatch, "the third argument of mapValue must be a multi-value column")
	}
	v, from, to := c.ElementRange(2, i)
	j := elementIndex(c, i, 0)
	if j < 0 || from+j >= to {
		return c.PutNull()
	}
	c.out.AppendFrom(v, from+j)
	return nil
}

func extremeElement(sign int) rowFunc {
	return func(c *call, i int) error {
		v, from, to := c.ElementRange(0, i)
		best := -1
		for j := from; j < to; j++ {
			if !v.IsNull(j) && (best < 0 || kernel.CompareRows(v, j, v, best)*sign > 0) {
				best = j
			}
		}
		if best < 0 {
			return c.PutNull()
		}
		c.out.AppendFrom(v, best)
		return nil
	}
}
