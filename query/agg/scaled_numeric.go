package agg

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// numerics aggregates NUMERIC input that arrives as scaled int64 or as Decimals. It has one integer
// accumulator per scale and one for Decimals. Usually only one exists; several are merged when
// results are read.
type numerics struct {
	spec   *Spec
	open   func(*Spec) accum.Accumulator // creates the accumulator for Decimal input
	groups int
	parts  []scaledPart
	all    accum.Accumulator // accumulates the input that arrives as Decimals; nil until needed
}

// scaledPart aggregates the NUMERIC inputs that arrive as int64 values with one particular decimal
// scale.
type scaledPart struct {
	spec Spec
	acc  accum.Accumulator
}

func newNumerics(s *Spec, open func(*Spec) accum.Accumulator) *numerics {
	return &numerics{spec: s, open: open}
}

// AcceptsScaled reports whether the aggregate accepts NUMERIC input as scaled integers
// (schema.ScaledNumeric).
func (s *Spec) AcceptsScaled() bool {
	if s.Distinct || len(s.Args) != 1 || s.Args[0].Kind() != schema.KindDecimal {
		return false
	}
	switch s.ID {
	case idCount, idSum, idAvg, idMin, idMax:
		return true
	}
	return false
}

// part returns the accumulator for integers with the given scale, creating it on first use.
func (a *numerics) part(scale uint8) accum.Accumulator {
	for i := range a.parts {
		if a.parts[i].spec.Args[0].Scale == scale {
			return a.parts[i].acc
		}
	}
	p := scaledPart{spec: *a.spec}
	p.spec.Args = []schema.Type{schema.ScaledNumeric(scale)}
	p.acc = p.spec.New()
	p.acc.Grow(a.groups)
	a.parts = append(a.parts, p)
	return p.acc
}

// decimals returns the accumulator for input that is not in scaled integer form.
func (a *numerics) decimals() accum.Accumulator {
	if a.all == nil {
		a.all = a.open(a.spec)
		a.all.Grow(a.groups)
	}
	return a.all
}

func (a *numerics) Grow(n int) {
	a.groups = max(a.groups, n)
	for i := range a.parts {
		a.parts[i].acc.Grow(n)
	}
	if a.all != nil {
		a.all.Grow(n)
	}
}

func (a *numerics) Bytes() int64 {
	n := int64(0)
	for i := range a.parts {
		n += a.parts[i].acc.Bytes()
	}
	if a.all != nil {
		n += a.all.Bytes()
	}
	return n
}

// Growth implements Grower. Before any input, it assumes scaled integers.
func (a *numerics) Growth(groups, rows int) int64 {
	if len(a.parts) == 0 && a.all == nil {
		return int64(max(groups, a.groups)) * 16
	}
	n := int64(0)
	for i := range a.parts {
		n += accum.Growth(a.parts[i].acc, a.groups, groups, rows)
	}
	if a.all != nil {
		n += accum.Growth(a.all, a.groups, groups, rows)
	}
	return n
}

// Entries implements Grower.
func (a *numerics) Entries() int { return 0 }

func (a *numerics) Update(groups []uint32, n int, args []*column.Vector) error {
	v := args[0]
	switch {
	case v.Const && v.IsNull(0):
		return nil
	case v.Type.IsScaled():
		return a.part(v.Type.Scale).Update(groups, n, args)
	}
	return a.decimals().Update(groups, n, args)
}

func (a *numerics) Merge(groups []uint32, n int, states []*column.Vector) error {
	return a.decimals().Merge(groups, n, states)
}

// Absorb implements Absorber.
func (a *numerics) Absorb(groups []uint32, other accum.Accumulator) error {
	o := other.(*numerics)
	for i := range o.parts {
		p := &o.parts[i]
		if err := a.part(p.spec.Args[0].Scale).(accum.Absorber).Absorb(groups, p.acc); err != nil {
			return err
		}
	}
	if o.all == nil {
		return nil
	}
	return Fold(a.decimals(), o.all, a.spec, groups, Limits{})
}

func (a *numerics) State(from, to int, dst []*column.Vector) error {
	if p := a.singlePart(); p != nil {
		return p.state(from, to, dst)
	}
	all, err := a.consolidate()
	if err != nil {
		return err
	}
	return all.State(from, to, dst)
}

func (a *numerics) Final(from, to int, dst *column.Vector) error {
	if p := a.singlePart(); p != nil {
		return p.final(from, to, dst)
	}
	all, err := a.consolidate()
	if err != nil {
		return err
	}
	return all.Final(from, to, dst)
}

// singlePart returns the single per-scale accumulator if all input consisted of scaled integers with the
// same scale. Otherwise it returns nil.
func (a *numerics) singlePart() *scaledPart {
	if a.all != nil || len(a.parts) != 1 {
		return nil
	}
	return &a.parts[0]
}

// consolidate merges the per-scale integer accumulators into the Decimal accumulator and returns
// it.
func (a *numerics) consolidate() (accum.Accumulator, error) {
	all := a.decimals()
	for i := range a.parts {
		if err := a.parts[i].foldInto(all, a.spec, a.groups); err != nil {
			return nil, err
		}
	}
	a.parts = nil
	return all, nil
}

// foldInto merges the states of the first n groups into all, which accumulates Decimals.
func (p *scaledPart) foldInto(all accum.Accumulator, spec *Spec, n int) error {
	ids := make([]uint32, 0, min(n, foldGroups))
	for from := 0; from < n; from += foldGroups {
		to := min(from+foldGroups, n)
		states := spec.NewStates()
		if err := p.state(from, to, states); err != nil {
			return err
		}
		ids = ids[:0]
		for g := from; g < to; g++ {
			ids = append(ids, uint32(g))
		}
		if err := all.Merge(ids, to-from, states); err != nil {
			return err
		}
	}
	return nil
}

// state appends the partial states of groups [from, to) to dst, in the format that the accumulator
// for Decimal input uses. Sums already have that format, whereas min and max must be converted from
// scaled integers.
func (p *scaledPart) state(from, to int, dst []*column.Vector) error {
	if p.spec.StateTypes()[0].Kind() == dst[0].Kind() {
		return p.acc.State(from, to, dst)
	}
	return p.final(from, to, dst[0])
}

func (p *scaledPart) final(from, to int, dst *column.Vector) error {
	t := p.spec.ResultType()
	if !t.IsScaled() {
		return p.acc.Final(from, to, dst)
	}
	whole := column.New(t, to-from)
	if err := p.acc.Final(from, to, whole); err != nil {
		return err
	}
	for i := range whole.N {
		if whole.IsNull(i) {
			dst.AppendNull()
			continue
		}
		dst.Append(column.Value{Type: dst.Type, D: column.DecimalFromInt64(whole.Int64s[i], t.Scale)})
	}
	return nil
}
