package agg

import (
	"fmt"
	"slices"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// tiesDef defines Pinot's EXPRMIN(x, by, …) or EXPRMAX. The result lists x for all rows that tie
// for the smallest or largest sort key (the "by" arguments). For an empty group, it is a list with
// a single NULL. Rows with a NULL in the sort key are skipped. The state columns are the list and
// the sort key, which are NULL for an empty group.
func tiesDef(id accum.ID, name string, sign int) *definition {
	return &definition{
		id: id, names: []string{name}, pinotOnly: true,
		bind: func(args []schema.Type, _ fn.Dialect) ([]schema.Type, bool) {
			return args, len(args) > 1 && !args[0].List && !slices.Contains(args, schema.Unknown) &&
				!slices.ContainsFunc(args[1:], func(t schema.Type) bool { return !isRanked(t) })
		},
		result: func(s *Spec) schema.Type { return s.Args[0].AsList() },
		states: func(s *Spec) []schema.Type { return append([]schema.Type{s.Args[0].AsList()}, s.Args[1:]...) },
		open:   func(s *Spec) accum.Accumulator { return &ties{spec: s, sign: sign} },
	}
}

type ties struct {
	spec  *Spec
	sign  int
	st    []tiedRows
	bytes int64
}

// tiedRows holds the rows of a group that tie for the minimum or maximum.
type tiedRows struct {
	by     []column.Value // the ordering values; nil for an empty group
	values *column.Vector
}

// tiedBytes estimates the overhead of a tiedRows, excluding its values.
const tiedBytes = 512

func (a *ties) Grow(n int)   { a.st = accum.Extend(a.st, n) }
func (a *ties) Bytes() int64 { return int64(cap(a.st))*32 + a.bytes }

// admits reports whether the sort key of row i ties with or beats the group's best key so far. If
// it beats that key, the rows collected in t are discarded.
func (a *ties) admits(t *tiedRows, by []*column.Vector, i int) bool {
	order := 0
	for k, v := range by {
		if v.IsNull(i) {
			return false
		}
		if order == 0 && t.by != nil {
			v.AbortIfCanceled()
			order = a.sign * pgtype.CompareValues(v.Value(i), t.by[k])
		}
	}
	if t.by == nil {
		t.by, t.values, order = make([]column.Value, len(by)), column.New(a.spec.Args[0], 0), 1
		a.bytes += tiedBytes + int64(len(by))*int64(unsafe.Sizeof(column.Value{})) + t.values.MemoryBytes()
	}
	if order > 0 {
		a.setKey(t, by, i)
		t.values.Reset(a.spec.Args[0])
	}
	return order >= 0
}

// setKey copies the sort key of row i to t.
func (a *ties) setKey(t *tiedRows, by []*column.Vector, i int) {
	size := 0
	for _, v := range by {
		size += len(v.Value(i).B)
	}
	resource.CheckUncharged(uint64(size))
	for k, v := range by {
		x := v.Value(i)
		x.B = append(t.by[k].B[:0], x.B...)
		a.bytes += int64(cap(x.B) - cap(t.by[k].B))
		t.by[k] = x
	}
}

func (a *ties) add(t *tiedRows, v *column.Vector, from, to int) {
	a.bytes -= t.values.MemoryBytes()
	for i := from; i < to; i++ {
		t.values.AppendFrom(v, i)
	}
	a.bytes += t.values.MemoryBytes()
}

func (a *ties) Update(groups []uint32, n int, args []*column.Vector) error {
	for i := range n {
		if t := &a.st[accum.Group(groups, i)]; a.admits(t, args[1:], i) {
			a.add(t, args[0], i, i+1)
		}
	}
	return nil
}

func (a *ties) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	lists := flat(states[0])
	if lists.Elems.Kind() != a.spec.Args[0].Kind() {
		return fmt.Errorf("%w: the state of %s has unexpected type %s", accum.ErrCorruptState, a.spec.Name, lists.Type)
	}
	for i := range n {
		if t := &a.st[accum.Group(groups, i)]; a.admits(t, states[1:], i) {
			a.add(t, lists.Elems, int(lists.Offsets[i]), int(lists.Offsets[i+1]))
		}
	}
	return nil
}

func (a *ties) State(from, to int, dst []*column.Vector) error {
	for _, t := range a.st[from:to] {
		dst[0].Append(column.Value{Type: dst[0].Type, List: t.values, Null: t.by == nil})
		for k, v := range dst[1:] {
			if t.by == nil {
				v.AppendNull()
			} else {
				v.Append(t.by[k])
			}
		}
	}
	return nil
}

func (a *ties) Final(from, to int, dst *column.Vector) error {
	for _, t := range a.st[from:to] {
		if t.by == nil {
			t.values = column.New(a.spec.Args[0], 1)
			t.values.AppendNull()
		}
		dst.Append(column.Value{Type: dst.Type, List: t.values})
	}
	return nil
}
