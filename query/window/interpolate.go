package window

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// resolveInterpolate resolves interpolate(value, position), where position is a time or a number.
func resolveInterpolate(args []schema.Type) ([]schema.Type, schema.Type, bool) {
	if len(args) != 2 || args[0].ID != schema.TypeUnknown && !args[0].IsNumeric() {
		return nil, schema.Type{}, false
	}
	at := args[1]
	switch {
	case at.IsNumeric() || at.ID == schema.TypeUnknown:
		at = schema.Float64
	case at.List || at.Kind() != schema.KindInt32 && at.Kind() != schema.KindInt64:
		return nil, schema.Type{}, false
	}
	return []schema.Type{schema.Float64, at}, schema.Float64, true
}

// interpolate fills NULLs by linear interpolation. Leading and trailing NULLs of a partition
// remain.
func interpolate(r *run) (*column.Vector, error) {
	vals, out := r.Args[0], r.newResult()
	position := positions(r.Args[1])
	r.eachPartition(func(from, to uint32) {
		last := -1 // most recent non-NULL row
		for i := int(from); i < int(to); i++ {
			if vals.IsNull(i) {
				out.SetNull(i)
				continue
			}
			out.Float64s[i] = vals.Float64s[i]
			if last >= 0 && last < i-1 {
				fillLine(out, position, r.Args[1], last, i)
			}
			last = i
		}
	})
	return out, nil
}

// fillLine linearly interpolates the rows between the non-NULL rows a and b.
func fillLine(out *column.Vector, position func(int) float64, at *column.Vector, a, b int) {
	if at.IsNull(a) || at.IsNull(b) {
		return
	}
	x, y := out.Float64s[a], out.Float64s[b]
	start, length := position(a), position(b)-position(a)
	for i := a + 1; i < b; i++ {
		if at.IsNull(i) {
			continue
		}
		out.Float64s[i] = x
		if length != 0 {
			out.Float64s[i] = x + float64((y-x)*((position(i)-start)/length)) // the conversion prevents a fused multiply-add
		}
		out.Nulls.Clear(i)
	}
}

func positions(v *column.Vector) func(int) float64 {
	switch v.Kind() {
	case schema.KindInt32:
		return func(i int) float64 { return float64(v.Int32s[i]) }
	case schema.KindInt64:
		return func(i int) float64 { return float64(v.Int64s[i]) }
	}
	return func(i int) float64 { return v.Float64s[i] }
}
