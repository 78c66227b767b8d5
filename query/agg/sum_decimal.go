package agg

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// decimalSum adds numerics exactly, at the largest scale that a group has
// seen. NaN makes the sum NaN.
type decimalSum struct {
	spec *Spec
	avg  bool
	// sum holds each group's sum. If a sum has more than 38 digits, its entry is only a marker
	// (IsWide) and the value is stored in wide.
	sum  []column.Decimal
	n    []int64
	wide wideNumbers
}

// wideNumbers are numerics of more than 38 digits, by group.
type wideNumbers struct {
	of    map[uint32]column.Numeric
	bytes int64
}

// wideNumberBytes is the per-number overhead, excluding digits.
const wideNumberBytes = 96

func (w *wideNumbers) set(g uint32, n column.Numeric) {
	if w.of == nil {
		w.of = map[uint32]column.Numeric{}
	}
	w.drop(g)
	w.of[g] = n
	w.bytes += wideNumberBytes + int64(n.Coef.BitLen()/8)
}

func (w *wideNumbers) drop(g uint32) {
	if old, ok := w.of[g]; ok {
		w.bytes -= wideNumberBytes + int64(old.Coef.BitLen()/8)
		delete(w.of, g)
	}
}

func (a *decimalSum) Grow(n int) {
	a.sum = accum.Extend(a.sum, n)
	a.n = accum.Extend(a.n, n)
}

func (a *decimalSum) Bytes() int64 { return int64(cap(a.sum))*32 + int64(cap(a.n))*8 + a.wide.bytes }

func (a *decimalSum) Update(groups []uint32, n int, args []*column.Vector) error {
	v := args[0]
	if v.Const && v.IsNull(0) {
		return nil
	}
	v = flat(v)
	hasNulls := v.HasNulls()
	for i := range v.Decimals[:n] {
		if hasNulls && v.Nulls.Get(i) {
			continue
		}
		g := accum.Group(groups, i)
		if sum := &a.sum[g]; kernel.AddSmall(sum, sum, &v.Decimals[i]) {
			a.n[g]++
			continue
		}
		if err := a.add(g, v, i, 1); err != nil {
			return err
		}
	}
	return nil
}

// add adds row i of v to group g. The row is the sum of n input values; n can exceed 1 when partial
// states are merged.
func (a *decimalSum) add(g uint32, v *column.Vector, i int, n int64) error {
	a.n[g] += n
	if kernel.AddSmall(&a.sum[g], &a.sum[g], &v.Decimals[i]) {
		return nil
	}
	d := v.Decimals[i]
	if !d.IsWide() && !a.sum[g].IsWide() {
		sum, err := kernel.AddDecimal(a.sum[g], d)
		if err == nil {
			a.sum[g] = sum
			return nil
		}
	}
	return a.addWide(g, v.Numeric(i))
}

func (a *decimalSum) addWide(g uint32, x column.Numeric) error {
	sum, err := column.AddNumeric(a.total(g), x).Checked()
	if err != nil {
		return overflow(err)
	}
	if d, ok := sum.Decimal(); ok {
		a.sum[g] = d
		a.wide.drop(g)
		return nil
	}
	a.sum[g] = column.Decimal{Scale: column.DecimalWide}
	a.wide.set(g, sum)
	return nil
}

// total returns the sum of a group.
func (a *decimalSum) total(g uint32) column.Numeric {
	if a.sum[g].IsWide() {
		return a.wide.of[g]
	}
	return column.NumericOf(a.sum[g])
}

func (a *decimalSum) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	v := flat(states[0])
	for i := range n {
		if v.IsNull(i) {
			continue
		}
		count := int64(1)
		if a.avg {
			if count = flat(states[1]).Int64s[i]; count <= 0 {
				return fmt.Errorf("%w: invalid value count %d", accum.ErrCorruptState, count)
			}
		}
		if err := a.add(accum.Group(groups, i), v, i, count); err != nil {
			return err
		}
	}
	return nil
}

func (a *decimalSum) State(from, to int, dst []*column.Vector) error {
	for g := from; g < to; g++ {
		a.appendSum(g, dst[0])
		if a.avg {
			dst[1].Int64s = append(dst[1].Int64s, a.n[g])
			dst[1].N++
		}
	}
	return nil
}

func (a *decimalSum) appendSum(g int, dst *column.Vector) {
	switch {
	case a.n[g] == 0:
		dst.AppendNull()
		return
	case dst.Kind() == schema.KindFloat64:
		dst.Float64s = append(dst.Float64s, a.total(uint32(g)).Float64())
	case a.sum[g].IsWide():
		dst.AppendNumeric(a.total(uint32(g)))
		return
	default:
		dst.Decimals = append(dst.Decimals, a.sum[g])
	}
	dst.N++
}

func (a *decimalSum) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		switch {
		case !a.avg:
			a.appendSum(g, dst)
		case a.sum[g].IsWide():
			appendWideAvg(dst, a.total(uint32(g)), a.n[g])
		default:
			appendAvg(dst, a.sum[g], a.n[g])
		}
	}
	return nil
}
