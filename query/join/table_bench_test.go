package join

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// BenchmarkTable measures typical star join tables against a Go map. Half of the probes match.
func BenchmarkTable(b *testing.B) {
	const probes = 1 << 20
	text := func(x int64) column.Value {
		return column.Value{Type: schema.Text, B: fmt.Appendf(nil, "Customer#%09d", x)}
	}
	number := func(x int64) column.Value { return column.Value{Type: schema.Int64, I: x} }
	for _, c := range []struct {
		name string
		rows int
		step int64 // distance between consecutive keys
		typ  schema.Type
		of   func(int64) column.Value
	}{
		{"direct/2k", 2_000, 1, schema.Int64, number},
		{"direct/200k", 200_000, 2, schema.Int64, number},
		{"ranked/2k", 2_000, 24, schema.Int64, number},
		{"ranked/150k", 150_000, 40, schema.Int64, number},
		{"hashed/2k", 2_000, 1_000_003, schema.Int64, number},
		{"hashed/150k", 150_000, 1_000_003, schema.Int64, number},
		{"hashed/1500k", 1_500_000, 1_000_003, schema.Int64, number},
		{"text/150k", 150_000, 1, schema.Text, text},
	} {
		r := rand.New(rand.NewPCG(1, 1))
		build, probe := column.New(c.typ, 0), column.New(c.typ, 0)
		for _, i := range r.Perm(c.rows) {
			build.Append(c.of(int64(i) * c.step))
		}
		for range probes {
			x := int64(r.IntN(c.rows)) * c.step
			if r.IntN(2) == 0 {
				x++
				if c.step == 1 {
					x += int64(c.rows)
				}
			}
			probe.Append(c.of(x))
		}
		rows := &column.Batch{N: c.rows, Cols: []*column.Vector{build}}
		keys := []*column.Vector{probe}
		perRow := func(b *testing.B, rows int) {
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(rows), "ns/row")
		}
		b.Run(c.name+"/build", func(b *testing.B) {
			for b.Loop() {
				Build(rows, []int{0})
			}
			perRow(b, c.rows)
		})
		table := Build(rows, []int{0})
		first := make([]uint32, 4096)
		b.Run(c.name+"/probe", func(b *testing.B) {
			for b.Loop() {
				for from := 0; from < probes; from += len(first) {
					table.First([]*column.Vector{probe.Slice(from, from+len(first))}, first)
				}
			}
			perRow(b, probes)
		})
		b.Run(c.name+"/map", func(b *testing.B) {
			m := newMapTable(rows.Cols, rows.N)
			var key []byte
			for b.Loop() {
				for i := range probes {
					key, _ = rowKey(key[:0], keys, i)
					first[i%len(first)] = uint32(len(m[string(key)]))
				}
			}
			perRow(b, probes)
		})
	}
}
