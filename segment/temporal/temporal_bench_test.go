package temporal

import (
	"flag"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// benchPeriods is the number of periods that the benchmarks generate for each of 50,000
// instruments.
var benchPeriods = flag.Int("periods", 70, "periods of each instrument in benchmarks")

const benchKeys = 50_000

func BenchmarkResolve(b *testing.B) {
	p := &prices{keys: benchKeys, periods: *benchPeriods}
	segs, rows, _ := p.segments(b)
	t, end := newPrices(), uint64(rows)
	b.Run("index", func(b *testing.B) {
		for b.Loop() {
			if err := NewTable(nil, "", t.cols).Index(segs, &Query{}); err != nil {
				b.Fatal(err)
			}
		}
	})
	if err := t.Index(segs, &Query{}); err != nil {
		b.Fatal(err)
	}
	r := rand.New(rand.NewPCG(2, 2))
	days := int64(*benchPeriods * shapeDays)
	run := func(name string, q func(i uint64) *Query) {
		b.Run(name, func(b *testing.B) {
			for i := uint64(0); b.Loop(); i++ {
				if _, err := t.Resolve(segs, q(i)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	// Vary the visible rows to defeat the result cache.
	seen := func(i uint64) []Rows { return []Rows{{0, end - i%10_000 - 1}} }
	run("as of", func(i uint64) *Query { return &Query{Seen: seen(i), Valid: At(r.Int64N(days))} })
	run("as of, clipped", func(i uint64) *Query { return &Query{Seen: seen(i), Valid: At(r.Int64N(days)), Clip: true} })
	run("point", func(i uint64) *Query {
		return &Query{Seen: seen(i), Valid: At(r.Int64N(days)), Clip: true, Keys: []uint32{uint32(r.IntN(benchKeys))}}
	})
	run("history", func(i uint64) *Query {
		return &Query{Seen: seen(i), Valid: Always, Clip: true, Keys: []uint32{uint32(r.IntN(benchKeys))}}
	})
	looks := &Probes{N: 4 * benchKeys, Key: []*column.Vector{column.New(schema.Int32, 0)}, At: column.New(t.cols.Time, 0)}
	for range looks.N {
		looks.Key[0].Append(column.IntValue(schema.Int32, r.Int64N(benchKeys)))
		looks.At.Append(column.IntValue(t.cols.Time, r.Int64N(days)))
	}
	b.Run("200,000 moments", func(b *testing.B) {
		for b.Loop() {
			if _, ok, err := t.LookUp(segs, &Query{Seen: seen(0), Valid: Always, Extra: []Extra{{ProbeIndex, schema.Int32}}}, looks); err != nil || !ok {
				b.Fatal(ok, err)
			}
		}
	})
	run("next commit", func(i uint64) *Query { return &Query{Seen: []Rows{{0, end - 1000*(i%300)}}, Valid: Always} })
	run("all valid time", func(i uint64) *Query {
		t.mu.Lock()
		t.results = nil
		t.mu.Unlock()
		return &Query{Seen: seen(i), Valid: Always}
	})
}

// BenchmarkShapes runs instant queries on each data distribution.
func BenchmarkShapes(b *testing.B) {
	for _, shape := range shapes {
		b.Run(shape.name, func(b *testing.B) {
			p := &prices{keys: benchKeys, periods: *benchPeriods}
			shape.with(p)
			segs, rows, bytes := p.segments(b)
			t, r, days := newPrices(), rand.New(rand.NewPCG(2, 2)), int64(*benchPeriods*shapeDays)
			if err := t.Index(segs, &Query{}); err != nil {
				b.Fatal(err)
			}
			ask := func(name string, q func() *Query) {
				b.Run(name, func(b *testing.B) {
					resolve := func(i uint64) {
						x := q()
						x.Seen = []Rows{{0, uint64(rows) - i%10_000 - 1}}
						if _, err := t.Resolve(segs, x); err != nil {
							b.Fatal(err)
						}
					}
					resolve(0) // warm up the posting lists
					start := cpuMillis()
					for i := uint64(1); b.Loop(); i++ {
						resolve(i)
					}
					b.ReportMetric((cpuMillis()-start)/float64(b.N), "cpu-ms/op")
					b.ReportMetric(float64(bytes)/float64(rows), "bytes/row")
				})
			}
			ask("as of", func() *Query { return &Query{Valid: At(r.Int64N(days))} })
			ask("clipped", func() *Query { return &Query{Valid: At(r.Int64N(days)), Clip: true} })
			ask("point", func() *Query {
				return &Query{Valid: At(r.Int64N(days)), Clip: true, Keys: []uint32{uint32(r.IntN(benchKeys))}}
			})
		})
	}
}

// cpuMillis is the CPU time of this process in milliseconds.
func cpuMillis() float64 { return testutil.CPUTime().Seconds() * 1000 }
