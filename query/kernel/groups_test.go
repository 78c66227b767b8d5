package kernel

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestAppendRows checks AppendRows for each vector kind, including NULLs and arbitrary-precision
// numerics.
func TestAppendRows(t *testing.T) {
	long, _ := column.ParseNumeric("123456789012345678901234567890123456789012345.5")
	sources := []*column.Vector{
		column.NewConst(column.TextValue("all"), 5), column.NewConst(column.NullValue(schema.Int64), 5),
		vectorOf(schema.Bool, column.BoolValue(true), column.BoolValue(false)),
		vectorOf(schema.Int32, column.IntValue(schema.Int32, 7), column.IntValue(schema.Int32, -7)),
		vectorOf(schema.Int64, column.IntValue(schema.Int64, 1<<40), column.IntValue(schema.Int64, 3)),
		vectorOf(schema.Float32, column.FloatValue(schema.Float32, 1.5), column.FloatValue(schema.Float32, 2)),
		vectorOf(schema.Float64, column.FloatValue(schema.Float64, 1.5), column.FloatValue(schema.Float64, 2)),
		vectorOf(schema.Text, column.TextValue("a"), column.TextValue("bcd")),
		vectorOf(schema.Numeric, column.DecimalValue(column.DecimalFromInt64(15, 1)), column.DecimalValue(column.DecimalFromInt64(2, 0))),
		vectorOf(schema.Numeric, column.DecimalValue(column.DecimalFromInt64(15, 1)), column.NumericValue(schema.Numeric, long)),
		vectorOf(schema.Interval, column.Value{Type: schema.Interval, Iv: column.Interval{Days: 3}}, column.Value{Type: schema.Interval}),
	}
	for _, src := range sources {
		dst := column.New(src.Type, 0)
		pos := []uint32{4, 0, 1, 1, 3, 2}
		AppendRows(dst, src, pos[:2])
		AppendRows(dst, src, pos[2:])
		if dst.N != len(pos) {
			t.Fatalf("%s: %d rows", src.Type, dst.N)
		}
		for i, p := range pos {
			if CompareRows(dst, i, src, int(p)) != 0 {
				t.Errorf("%s: row %d is %v, want %v", src.Type, i, dst.Value(i), src.Value(int(p)))
			}
		}
	}
}

// vectorOf returns the five-row vector [a, NULL, b, a, b].
func vectorOf(t schema.Type, a, b column.Value) *column.Vector {
	v := column.New(t, 5)
	for _, x := range []column.Value{a, column.NullValue(t), b, a, b} {
		v.Append(x)
	}
	return v
}

// BenchmarkSumGroups measures grouped summation for several group counts.
func BenchmarkSumGroups(b *testing.B) {
	for _, groups := range []uint32{4, 60, 1000} {
		b.Run(fmt.Sprint(groups), func(b *testing.B) {
			ids, vals := make([]uint32, 4096), make([]int64, 4096)
			for i := range ids {
				ids[i], vals[i] = uint32(HashWord(uint64(i))>>32)%groups, int64(i)
			}
			st := make([]SumCount, groups)
			for b.Loop() {
				AddGroupsInt64(st, ids, vals)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/4096, "ns/row")
		})
	}
}
