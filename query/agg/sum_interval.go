package agg

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// intervalSum sums the months, days and microseconds of intervals separately, as PostgreSQL does.
type intervalSum struct {
	spec *Spec
	sum  []column.Interval
	seen []bool
}

func (a *intervalSum) Grow(n int) {
	a.sum = accum.Extend(a.sum, n)
	a.seen = accum.Extend(a.seen, n)
}

func (a *intervalSum) Bytes() int64 { return int64(cap(a.sum)) * 17 }

func (a *intervalSum) Update(groups []uint32, n int, args []*column.Vector) error {
	v := flat(args[0])
	for i := range n {
		if v.IsNull(i) {
			continue
		}
		g := accum.Group(groups, i)
		s, x := &a.sum[g], v.Intervals[i]
		months, days := int64(s.Months)+int64(x.Months), int64(s.Days)+int64(x.Days)
		if months != int64(int32(months)) || days != int64(int32(days)) || pgtype.AddOverflows(s.Micros, x.Micros) {
			return pgtime.ErrIntervalRange
		}
		*s = column.Interval{Months: int32(months), Days: int32(days), Micros: s.Micros + x.Micros}
		a.seen[g] = true
	}
	return nil
}

func (a *intervalSum) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	return a.Update(groups, n, states)
}

func (a *intervalSum) State(from, to int, dst []*column.Vector) error {
	return a.Final(from, to, dst[0])
}

func (a *intervalSum) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		if !a.seen[g] {
			dst.AppendNull()
			continue
		}
		dst.Append(column.Value{Type: dst.Type, Iv: a.sum[g]})
	}
	return nil
}
