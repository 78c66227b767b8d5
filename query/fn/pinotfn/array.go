package pinotfn

import (
	"math"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerPinotArrays registers the functions on multi-value columns. Most names end with an
// element type, and are registered for all five types.
func registerPinotArrays(r *fn.Registry) {
	for suffix, t := range map[string]string{"int": "int4", "long": "int8", "float": "float4", "double": "float8", "string": "text"} {
		signature := strings.NewReplacer("(", suffix+"(", "T", t)
		for sig, f := range map[string]fn.RowFunc{
			"arrayconcat(T[],T[]) T[]": joinLists(0, 1), "arraypushback(T[],T) T[]": joinLists(0, 1), "arraypushfront(T[],T) T[]": joinLists(1, 0),
			"arraydistinct(T[]) T[]": distinctElements, "arrayunion(T[],T[]) T[]": distinctElements,
			"arrayreverse(T[]) T[]": reverseElements, "arraysort(T[]) T[]": sortElements, "arrayremove(T[],T) T[]": removeElement,
			"arrayslice(T[],int4,int4) T[]": sliceElements, "arrayelementat(T[],int4) T": elementAt, "arrayindexesof(T[],T) int4[]": indexesOf,
			"arrayindexof(T[],T) int4":  func(c *fn.Call, i int) error { return c.PutInt32(int32(elementIndex(c, i, 0))) },
			"arraycontains(T[],T) bool": func(c *fn.Call, i int) error { return c.PutBool(elementIndex(c, i, 0) >= 0) },
		} {
			r.PinotRow(signature.Replace(sig), f)
		}
		if t != "text" {
			r.PinotRow("generate"+suffix+"array("+t+","+t+","+t+") "+t+"[]", generateArray)
		}
	}
	r.PinotRow("intersectindices(int4[],int4[]) int4[]", intersectIndices)
	for _, sig := range optionalSignatures("arraytostring", "text[],text", "text", "text") {
		r.PinotRow(sig, joinElements)
	}
	r.PinotRow("valuein(anyarray,anyelement...) anyarray", valueIn).RetType = fn.FirstArgType
	r.PinotRow("mapvalue(anyarray,anyelement,any) anyelement", mapValue).RetType = func(args []schema.Type) schema.Type { return args[2].Elem() }
	r.PinotRow("arraymin(anyarray) anyelement", extremeElement(-1)).RetType = elementOfFirst
	r.PinotRow("arraymax(anyarray) anyelement", extremeElement(1)).RetType = elementOfFirst
	r.PinotRow("arraysum(float8[]) float8", func(c *fn.Call, i int) error { return c.PutFloat64(sumOf(fn.ElementsOf[float64](c, 0, i))) })
	r.PinotRow("arraysumint(int4[]) int4", func(c *fn.Call, i int) error { return c.PutInt32(sumOf(fn.ElementsOf[int32](c, 0, i))) })
	r.PinotRow("arraysumlong(int8[]) int8", func(c *fn.Call, i int) error { return c.PutInt64(sumOf(fn.ElementsOf[int64](c, 0, i))) })
	r.PinotRow("arrayaverage(float8[]) float8", func(c *fn.Call, i int) error {
		list := fn.ElementsOf[float64](c, 0, i)
		return c.PutFloat64(sumOf(list) / float64(len(list)))
	})
}

func elementOfFirst(args []schema.Type) schema.Type { return args[0].Elem() }

func sumOf[T int32 | int64 | float64](list []T) (sum T) {
	for _, x := range list {
		sum += x
	}
	return sum
}

func appendElements(c *fn.Call, v *column.Vector, from, to int) {
	for j := from; j < to; j++ {
		c.Out.Elems.AppendFrom(v, j)
	}
}

func joinLists(first, second int) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		for _, k := range [...]int{first, second} {
			v, from, to := c.ElementRange(k, i)
			appendElements(c, v, from, to)
		}
		return c.EndList()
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

// An entry of a valueSet takes setEntryBytes apart from its key, for which Rowwise has reserved memory.
const setEntryBytes, entriesPerCharge = 64, 4096

// distinctElements returns the distinct elements of all arguments in order of first occurrence.
func distinctElements(c *fn.Call, i int) error {
	seen, _ := fn.Memoize(c, func() (*valueSet, error) { return &valueSet{}, nil })
	clear(seen.has)
	for k := range c.Args {
		for v, j, to := c.ElementRange(k, i); j < to; j++ {
			if err := c.CountSteps(setEntryBytes); err != nil {
				return err
			}
			if !seen.add(v, j) {
				continue
			}
			c.Out.Elems.AppendFrom(v, j)
			if len(seen.has)%entriesPerCharge == 0 {
				if err := c.Reserve(entriesPerCharge * setEntryBytes); err != nil {
					return err
				}
			}
		}
	}
	return c.EndList()
}

func reverseElements(c *fn.Call, i int) error {
	for v, from, j := c.ElementRange(0, i); j > from; j-- {
		c.Out.Elems.AppendFrom(v, j-1)
	}
	return c.EndList()
}

func sortElements(c *fn.Call, i int) error {
	v, from, to := c.ElementRange(0, i)
	order := c.ScratchInts(to - from)
	for j := range order {
		order[j] = from + j
	}
	slices.SortFunc(order, func(a, b int) int { return kernel.CompareRows(v, a, v, b) })
	for _, j := range order {
		c.Out.Elems.AppendFrom(v, j)
	}
	return c.EndList()
}

// elementIndex searches the array in argument 0 for the value in argument 1, beginning at index
// start. It returns the 0-based index of the first match, or -1.
func elementIndex(c *fn.Call, i, start int) int {
	v, from, to := c.ElementRange(0, i)
	for j := from + start; j < to; j++ {
		if !v.IsNull(j) && pgtype.SameElement(v, j, c.Args[1], fn.RowIndex(c.Args[1], i)) {
			return j - from
		}
	}
	return -1
}

func indexesOf(c *fn.Call, i int) error {
	for j := elementIndex(c, i, 0); j >= 0; j = elementIndex(c, i, j+1) {
		c.Out.Elems.Append(column.IntValue(schema.Int32, int64(j)))
	}
	return c.EndList()
}

// removeElement removes the first occurrence of a value.
func removeElement(c *fn.Call, i int) error {
	v, from, to := c.ElementRange(0, i)
	if j := elementIndex(c, i, 0); j >= 0 {
		appendElements(c, v, from, from+j)
		from += j + 1
	}
	appendElements(c, v, from, to)
	return c.EndList()
}

// sliceElements returns elements [start, end). Positions past the end are filled with zeros, or
// NULLs for strings.
func sliceElements(c *fn.Call, i int) error {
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
		c.Out.Elems.Append(column.Value{Type: v.Type, Null: v.Type.IsText()})
	}
	return c.EndList()
}

// reserveElements reserves memory for n fixed-width elements.
func reserveElements(c *fn.Call, n int) error {
	size := fn.MulSize(n, 8)
	switch {
	case size > fn.MaxValueBytes:
		return sqlerr.New("54000", "requested array is too large")
	case c.Out.N > 0 && fn.ResultBytes(c.Out)+size > fn.WideBytes:
		return fn.ErrWide
	}
	return c.Reserve(3 * size) // growing a slice needs both the old and the new array
}

// elementAt returns the element at a 1-based index, or the zero value if the index is out of range.
func elementAt(c *fn.Call, i int) error {
	v, from, to := c.ElementRange(0, i)
	if j := from + int(c.Int32(1, i)) - 1; j >= from && j < to {
		c.Out.AppendFrom(v, j)
	} else {
		c.Out.Append(column.Value{Type: c.Out.Type})
	}
	return nil
}

// generateArray returns an arithmetic sequence from start, end and step.
func generateArray(c *fn.Call, i int) error {
	x, end, step := c.Args[0].Value(i), c.Args[1].Value(i), c.Args[2].Value(i)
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
		c.Out.Elems.Append(x)
		x.I, x.F = x.I+step.I, x.F+step.F
	}
	return c.EndList()
}

// intersectIndices intersects two sorted arrays.
func intersectIndices(c *fn.Call, i int) error {
	others := fn.ElementsOf[int32](c, 1, i)
	for _, x := range fn.ElementsOf[int32](c, 0, i) {
		if _, found := slices.BinarySearch(others, x); found {
			c.Out.Elems.Append(column.IntValue(schema.Int32, int64(x)))
		}
	}
	return c.EndList()
}

// joinElements implements ARRAYTOSTRING(array, separator [, placeholder for empty elements]).
func joinElements(c *fn.Call, i int) error {
	v, from, to := c.ElementRange(0, i)
	for j := from; j < to; j++ {
		b := v.Bytes(j)
		if len(b) == 0 && len(c.Args) > 2 {
			b = c.Bytes(2, i)
		}
		if err := c.GrowOutput(len(b) + len(c.Bytes(1, i))); err != nil {
			return err
		}
		if j > from {
			c.Out.Data = append(c.Out.Data, c.Bytes(1, i)...)
		}
		c.Out.Data = append(c.Out.Data, b...)
	}
	return c.EndRow()
}

// valueIn implements VALUEIN(array, v1, v2, …), which keeps the array elements that equal one of
// the values.
func valueIn(c *fn.Call, i int) error {
	steps := len(c.Args) + c.TotalArgSize(i) - c.ArgSize(0, i)
	for v, j, to := c.ElementRange(0, i); j < to; j++ {
		if err := c.CountSteps(steps); err != nil {
			return err
		}
		if !v.IsNull(j) && slices.ContainsFunc(c.Args[1:], func(a *column.Vector) bool { return pgtype.SameElement(v, j, a, fn.RowIndex(a, i)) }) {
			c.Out.Elems.AppendFrom(v, j)
		}
	}
	return c.EndList()
}

// mapValue implements MAPVALUE(keys, key, values): the value at the position of the key.
func mapValue(c *fn.Call, i int) error {
	if c.Args[2].Kind() != schema.KindList {
		return sqlerr.New(sqlerr.DatatypeMismatch, "the third argument of mapValue must be a multi-value column")
	}
	v, from, to := c.ElementRange(2, i)
	keys, first, end := c.ElementRange(0, i)
	at, err := c.FindElement(keys, first, min(end, first+to-from), c.Args[1], i)
	if err != nil {
		return err
	} else if at < 0 {
		return c.PutNull()
	}
	c.Out.AppendFrom(v, from+at-first)
	return nil
}

func extremeElement(sign int) fn.RowFunc {
	return func(c *fn.Call, i int) error {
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
		c.Out.AppendFrom(v, best)
		return nil
	}
}
