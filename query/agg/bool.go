package agg

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// boolAndDef and boolOrDef define bool_and (alias every) and bool_or. The state is a boolean, which
// is NULL for an empty group.
var (
	boolAndDef = boolDef(idBoolAnd, false, "bool_and", "every")
	boolOrDef  = boolDef(idBoolOr, true, "bool_or")
)

func boolDef(id accum.ID, decides bool, names ...string) definition {
	return definition{
		id:              id,
		names:           names,
		bind:            bindOneArg(func(t schema.Type) bool { return t == schema.Bool }),
		ignoresDistinct: true,
		result:          fixed(schema.Bool),
		states:          fixedStates(schema.Bool),
		open:            func(s *Spec) accum.Accumulator { return &boolean{spec: s, decides: decides} },
	}
}

// boolean implements bool_and and bool_or. decides is the input value that fixes the result: false
// for bool_and and true for bool_or.
type boolean struct {
	spec    *Spec
	decides bool
	st      []uint8 // per group: 0 empty, 1 more rows may change the result, 2 the result is final
}

func (a *boolean) Grow(n int)   { a.st = accum.Extend(a.st, n) }
func (a *boolean) Bytes() int64 { return int64(cap(a.st)) }

func (a *boolean) Update(groups []uint32, n int, args []*column.Vector) error {
	v := flat(args[0])
	for i, x := range v.Bools[:n] {
		if v.IsNull(i) {
			continue
		}
		st := uint8(1)
		if x == a.decides {
			st = 2
		}
		g := accum.Group(groups, i)
		a.st[g] = max(a.st[g], st)
	}
	return nil
}

func (a *boolean) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	return a.Update(groups, n, states)
}

func (a *boolean) State(from, to int, dst []*column.Vector) error {
	return a.Final(from, to, dst[0])
}

func (a *boolean) Final(from, to int, dst *column.Vector) error {
	for _, st := range a.st[from:to] {
		if st == 0 {
			dst.AppendNull()
			continue
		}
		dst.Bools = append(dst.Bools, (st == 2) == a.decides)
		dst.N++
	}
	return nil
}
