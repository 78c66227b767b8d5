package segment

import (
	"cmp"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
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
		return MergeLists(how, old, fresh)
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

// MergeLists returns the same as calling MergeValues with Append or Union for one list after another, but does not
// take quadratic time. lists must not be empty.
func MergeLists(how schema.Strategy, lists ...column.Value) column.Value {
	present := slices.DeleteFunc(slices.Clone(lists), func(list column.Value) bool { return list.Null })
	switch len(present) {
	case 0:
		return lists[0]
	case 1:
		return present[0]
	}
	total := 0
	for _, list := range present {
		total += list.List.N
	}
	out := column.New(lists[0].Type.Elem(), total)
	for _, list := range present {
		for i := range list.List.N {
			out.Append(list.List.Value(i))
		}
	}
	if how == schema.Union {
		out = withoutDuplicates(out)
	}
	return column.Value{Type: lists[0].Type, List: out}
}

// MaxMergedArrayBytes limits the size to which Append and Union grow an array, because every version of the row
// stores the whole array. An element counts as 8 bytes plus the length of its string.
const MaxMergedArrayBytes = 4 << 20

// CheckMerged returns the error 54000 if merging has grown old, a value of f, beyond MaxMergedArrayBytes. The result
// depends only on the values, so all replicas agree on it.
func CheckMerged(f *schema.Field, how schema.Strategy, old, merged column.Value) error {
	if how != schema.Append && how != schema.Union || old.Null {
		return nil
	}
	if size := arrayBytes(merged); size <= MaxMergedArrayBytes || size <= arrayBytes(old) {
		return nil
	}
	return sqlerr.New("54000", "the partial upsert strategy %s would grow the array in column %q beyond %d MiB",
		how, f.Name, MaxMergedArrayBytes>>20)
}

// arrayBytes returns the size of an array as MaxMergedArrayBytes defines it.
func arrayBytes(array column.Value) int {
	if array.Null {
		return 0
	}
	size := 8 * array.List.N
	if kind := array.List.Kind(); kind == schema.KindBytes || kind == schema.KindList {
		for i := range array.List.N {
			if e := array.List.Value(i); kind == schema.KindList {
				size += arrayBytes(e)
			} else if !e.Null {
				size += len(e.B)
			}
		}
	}
	return size
}

// withoutDuplicates returns the first occurrence of each value of v, including NULL, in the order of v.
func withoutDuplicates(v *column.Vector) *column.Vector {
	compare := func(a, b int32) int {
		switch x, y := v.Value(int(a)), v.Value(int(b)); {
		case x.Null && y.Null:
			return 0
		case x.Null:
			return 1
		case y.Null:
			return -1
		default:
			return Compare(x, y)
		}
	}
	rows := make([]int32, v.N)
	for i := range rows {
		rows[i] = int32(i)
	}
	slices.SortFunc(rows, func(a, b int32) int { return cmp.Or(compare(a, b), cmp.Compare(a, b)) })
	rows = slices.CompactFunc(rows, func(a, b int32) bool { return compare(a, b) == 0 })
	slices.Sort(rows)
	out := column.New(v.Type, len(rows))
	for _, i := range rows {
		out.AppendFrom(v, int(i))
	}
	return out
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
