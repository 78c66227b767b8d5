package segment

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// MergeValues combines an old and a new value using a partial-upsert strategy. If one value is
// NULL, the result is the other value, except with ForceOverwrite.
func MergeValues(how schema.Strategy, old, fresh column.Value) column.Value {
	switch {
	case how == schema.ForceOverwrite:
		return fresh
	case fresh.Null:
		return old
	case old.Null:
		return fresh
	}
	switch how {
	case schema.Ignore:
		return old
	case schema.Increment:
		return saturatingAdd(old, fresh)
	case schema.Max, schema.Min:
		if c := Compare(old, fresh); c > 0 && how == schema.Max || c < 0 && how == schema.Min {
			return old
		}
	case schema.Append, schema.Union:
		return concatLists(old, fresh, how == schema.Union)
	}
	return fresh
}

// saturatingAdd returns a+b, clamping integers to the range of their type.
func saturatingAdd(a, b column.Value) column.Value {
	out := a
	lo, hi := int64(math.MinInt64), int64(math.MaxInt64)
	if a.Type.ID == schema.TypeInt16 {
		lo, hi = math.MinInt16, math.MaxInt16
	} else if a.Type.Kind() == schema.KindInt32 {
		lo, hi = math.MinInt32, math.MaxInt32
	}
	out.F = a.F + b.F
	switch {
	case b.I > 0 && a.I > hi-b.I:
		out.I = hi
	case b.I < 0 && a.I < lo-b.I:
		out.I = lo
	default:
		out.I = a.I + b.I
	}
	return out
}

// concatLists concatenates two lists and removes duplicates if distinct is set.
func concatLists(a, b column.Value, distinct bool) column.Value {
	out := column.New(a.Type.Elem(), a.List.N+b.List.N)
	for _, list := range []*column.Vector{a.List, b.List} {
		for i := range list.N {
			x := list.Value(i)
			if !distinct || !containsValue(out, x) {
				out.Append(x)
			}
		}
	}
	return column.Value{Type: a.Type, List: out}
}

func containsValue(v *column.Vector, x column.Value) bool {
	for i := range v.N {
		if y := v.Value(i); x.Null == y.Null && (x.Null || Compare(x, y) == 0) {
			return true
		}
	}
	return false
}

// Newer reports whether an incoming upsert row supersedes the current row of its key, given the
// comparison column values of both. old is empty if the key has no row.
//
// The incoming row loses if any of its non-NULL values is less than the old value, or if it has
// only NULLs and the old row does not. now holds the values to compare the next row against.
func Newer(old, fresh []column.Value) (now []column.Value, ok bool) {
	now = make([]column.Value, len(fresh))
	had, has := false, false
	for i, x := range fresh {
		now[i] = x
		if len(old) == 0 || old[i].Null {
			has = has || !x.Null
			continue
		}
		had = true
		if x.Null {
			now[i] = old[i]
			continue
		}
		if has = true; Compare(x, old[i]) < 0 {
			return old, false
		}
	}
	if had && !has {
		return old, false
	}
	return now, true
}
