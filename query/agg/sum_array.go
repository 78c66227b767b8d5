package agg

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
)

// sumArrayDef defines SUMARRAYLONG(x) or SUMARRAYDOUBLE(x), which add arrays element by element.
// The state is the result so far, or NULL for an empty group.
func sumArrayDef[T int64 | float64](id accum.ID, name string, elem schema.Type, of func(*column.Vector) *[]T) *definition {
	t := elem.AsList()
	return &definition{
		id: id, names: []string{name}, pinotOnly: true,
		bind: func(args []schema.Type, _ fn.Dialect) ([]schema.Type, bool) {
			return []schema.Type{t}, len(args) == 1 && args[0].List && args[0].More == 0 && args[0].Elem().IsNumeric()
		},
		result: fixed(t),
		states: fixedStates(t),
		open:   func(s *Spec) accum.Accumulator { return &arraySum[T]{spec: s, of: of} },
	}
}

type arraySum[T int64 | float64] struct {
	spec  *Spec
	of    func(*column.Vector) *[]T
	sums  [][]T // element-wise sums of each group; nil for an empty group
	total int64 // combined capacity of the slices in sums, for memory accounting
}

func (a *arraySum[T]) Grow(n int)   { a.sums = accum.Extend(a.sums, n) }
func (a *arraySum[T]) Bytes() int64 { return int64(cap(a.sums))*24 + a.total*8 }

func (a *arraySum[T]) Update(groups []uint32, n int, args []*column.Vector) error {
	v := flat(args[0])
	for i := range n {
		if v.IsNull(i) {
			continue
		}
		g, from, to := accum.Group(groups, i), int(v.Offsets[i]), int(v.Offsets[i+1])
		if a.sums[g] == nil {
			a.sums[g] = []T{}
		}
		had := cap(a.sums[g])
		a.sums[g] = accum.Extend(a.sums[g], to-from)
		a.total += int64(cap(a.sums[g]) - had)
		for k, x := range (*a.of(v.Elems))[from:to] {
			if !v.Elems.IsNull(from + k) {
				a.sums[g][k] += x
			}
		}
	}
	return nil
}

func (a *arraySum[T]) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	if states[0].Type != a.spec.Args[0] {
		return fmt.Errorf("%w: the state of %s has unexpected type %s", accum.ErrCorruptState, a.spec.Name, states[0].Type)
	}
	return a.Update(groups, n, states)
}

func (a *arraySum[T]) State(from, to int, dst []*column.Vector) error {
	return a.Final(from, to, dst[0])
}

func (a *arraySum[T]) Final(from, to int, dst *column.Vector) error {
	list := column.New(dst.Type.Elem(), 0)
	for _, sums := range a.sums[from:to] {
		list.Resize(len(sums))
		copy(*a.of(list), sums)
		dst.Append(column.Value{Type: dst.Type, List: list, Null: sums == nil})
	}
	return nil
}
