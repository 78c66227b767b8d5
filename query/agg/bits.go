package agg

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// These are the bitwise aggregates over integers. The state is the result so far, or NULL for an
// empty group.
var (
	bitAndDef = bitsDef(idBitAnd, "bit_and", func(a, b int64) int64 { return a & b })
	bitOrDef  = bitsDef(idBitOr, "bit_or", func(a, b int64) int64 { return a | b })
	bitXorDef = bitsDef(idBitXor, "bit_xor", func(a, b int64) int64 { return a ^ b })
)

func bitsDef(id accum.ID, name string, f func(a, b int64) int64) definition {
	return definition{
		id:              id,
		names:           []string{name},
		bind:            bindOneArg(schema.Type.IsInteger),
		ignoresDistinct: name != "bit_xor",
		result:          argType,
		states:          func(s *Spec) []schema.Type { return []schema.Type{s.Args[0]} },
		open:            func(s *Spec) accum.Accumulator { return &bitwise{spec: s, f: f} },
	}
}

type bitwise struct {
	spec *Spec
	f    func(a, b int64) int64
	any  []bool
	bits []int64
}

func (a *bitwise) Grow(n int)   { a.any, a.bits = accum.Extend(a.any, n), accum.Extend(a.bits, n) }
func (a *bitwise) Bytes() int64 { return int64(cap(a.any)) + 8*int64(cap(a.bits)) }

func (a *bitwise) Update(groups []uint32, n int, args []*column.Vector) error {
	v := flat(args[0])
	for i := range n {
		if v.IsNull(i) {
			continue
		}
		g, x := accum.Group(groups, i), v.Value(i).I
		if a.any[g] {
			x = a.f(a.bits[g], x)
		}
		a.any[g], a.bits[g] = true, x
	}
	return nil
}

func (a *bitwise) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	return a.Update(groups, n, states)
}

func (a *bitwise) State(from, to int, dst []*column.Vector) error { return a.Final(from, to, dst[0]) }

func (a *bitwise) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		if !a.any[g] {
			dst.AppendNull()
			continue
		}
		dst.Append(column.IntValue(dst.Type, a.bits[g]))
	}
	return nil
}
