package segment

import (
	"cmp"
	"context"
	"iter"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// MergeValues combines an old and a new value of f using a partial-upsert strategy. If one value is
// NULL, the result is the other value, except with ForceOverwrite. It fails with 22003 if a sum does not fit f.
func MergeValues(f *schema.Field, how schema.Strategy, old, fresh column.Value) (column.Value, error) {
	switch {
	case how == schema.ForceOverwrite:
		return fresh, nil
	case fresh.Null:
		return old, nil
	case old.Null:
		return fresh, nil
	}
	switch how {
	case schema.Ignore:
		return old, nil
	case schema.Increment:
		sum, fits := add(f.Type, old, fresh)
		if !fits {
			return old, sqlerr.New(sqlerr.NumericOutOfRange, "the partial upsert strategy %s would overflow column %q of type %s", how, f.Name, f.Type)
		}
		return sum, nil
	case schema.Max, schema.Min:
		if c := Compare(old, fresh); c > 0 && how == schema.Max || c < 0 && how == schema.Min {
			return old, nil
		}
	case schema.Append, schema.Union:
		return MergeLists(context.Background(), how, slices.Values([]column.Value{old, fresh}))
	}
	return fresh, nil
}

// add returns the sum of two values of type t, and whether a column of that type can store it.
func add(t schema.Type, a, b column.Value) (sum column.Value, fits bool) {
	sum = column.Value{Type: t, I: a.I + b.I, F: a.F + b.F}
	precision, scale := t.Digits()
	switch kind := t.Kind(); {
	case kind == schema.KindDecimal:
		n := column.AddNumeric(a.Numeric(), b.Numeric())
		sum = column.NumericValue(t, n)
		return sum, !sum.D.IsWide() && (precision == 0 || n.IsSpecial() || n.Sign() == 0 || n.WholeDigits() <= precision-scale)
	case t.IsScaled():
		return sum, column.Int128From(sum.I).DigitCount() <= precision
	case kind == schema.KindFloat32 || kind == schema.KindFloat64:
		if kind == schema.KindFloat32 {
			sum.F = float64(float32(a.F) + float32(b.F))
		}
		return sum, !math.IsInf(sum.F, 0) || math.IsInf(a.F, 0) || math.IsInf(b.F, 0)
	case t.ID == schema.TypeInt16:
		return sum, sum.I == int64(int16(sum.I))
	case kind == schema.KindInt32:
		return sum, sum.I == int64(int32(sum.I))
	}
	return sum, (sum.I < a.I) == (b.I < 0)
}

// MergeLists returns the same as calling MergeValues with Append or Union for one list after another, but does not
// take quadratic time. lists must not be empty. It is read twice instead of collected, because a Value takes hundreds of
// bytes, however short its list is. MergeLists fails only if ctx ends.
func MergeLists(ctx context.Context, how schema.Strategy, lists iter.Seq[column.Value]) (column.Value, error) {
	var last column.Value // the last list that is not NULL, if there is one
	present, total := 0, 0
	for list := range lists {
		if !list.Null {
			last, present, total = list, present+1, total+list.List.N
		} else if present == 0 {
			last = list
		}
	}
	if present < 2 {
		return last, nil
	}
	out := column.New(last.Type.Elem(), total)
	for list := range lists {
		for i := 0; !list.Null && i < list.List.N; i++ {
			out.Append(list.List.Value(i))
		}
	}
	if how == schema.Union {
		out = withoutDuplicates(ctx, out)
	}
	if ctx.Err() != nil {
		return column.Value{}, sqlerr.Canceled(ctx)
	}
	return column.Value{Type: last.Type, List: out}, nil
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

// MaxInheritedBytes limits the strings and arrays that a row takes from its previous version, so that writes to
// different columns cannot grow it beyond what a segment build can hold. It also limits the total of a stream record's rows.
const MaxInheritedBytes = 32 << 20

// CheckInherited returns the error 54000 if the bytes that a row has inherited exceed MaxInheritedBytes.
func CheckInherited(bytes int64) error {
	if bytes <= MaxInheritedBytes {
		return nil
	}
	return sqlerr.New("54000", "a partial upsert can inherit at most %d MiB of strings and arrays from the previous version of its row", MaxInheritedBytes>>20).
		WithHint("Overwrite the long values, or delete the row.")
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

// withoutDuplicates returns the first occurrence of each value of v, including NULL, in the order of v. It
// returns nil if ctx ends.
func withoutDuplicates(ctx context.Context, v *column.Vector) *column.Vector {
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
	slices.SortFunc(rows, func(a, b int32) int {
		if ctx.Err() != nil {
			return 0 // equal elements end the sort in linear time
		}
		return cmp.Or(compare(a, b), cmp.Compare(a, b))
	})
	if ctx.Err() != nil {
		return nil
	}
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
