package build

import (
	"fmt"
	"math/big"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// memoryShape is a column whose build is measured. value appends row i.
type memoryShape struct {
	name     string
	typ      schema.Type
	rows     int
	indexing schema.IndexingConfig
	value    func(v *column.Vector, i int)
}

// randomText returns n letters and digits, which depend only on seed and barely compress.
func randomText(seed, n int) string {
	rng, b := rand.NewPCG(uint64(seed), 0), make([]byte, n)
	for i := range b {
		b[i] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"[rng.Uint64()%62]
	}
	return string(b)
}

func memoryShapes() []memoryShape {
	type generator = func(*column.Vector, int)
	text := func(n, repeats int) generator {
		return func(v *column.Vector, i int) { v.AppendString(randomText(i/repeats, n)) }
	}
	number := func(repeats int) generator {
		return func(v *column.Vector, i int) { v.Append(column.IntValue(v.Type, int64(int32(i/repeats*2654435761)))) }
	}
	array := func(element generator) generator {
		return func(v *column.Vector, i int) {
			for k := range 50 {
				element(v.Elems, 50*i+k)
			}
			v.Offsets, v.N = append(v.Offsets, uint32(v.Elems.N)), v.N+1
		}
	}
	joined := func(format string, n int, part func(i, k int) string) generator {
		return func(v *column.Vector, i int) {
			parts := make([]string, n)
			for k := range parts {
				parts[k] = part(i, k)
			}
			v.AppendString(fmt.Sprintf(format, strings.Join(parts, ", ")))
		}
	}
	ids := joined("{%s}", 40, func(i, k int) string { return fmt.Sprintf(`"k%02d": %q`, k, randomText(40*i+k, 12)) })
	digits := joined("{%s}", 90, func(i, k int) string { return fmt.Sprintf(`"%02d": %d`, k, i>>(k%16)&7) })
	payload := joined("{%s}", 1, func(i, _ int) string { return fmt.Sprintf(`"k": %q`, randomText(i, 2000)) })
	repeated := joined("{%s}", 1, func(i, _ int) string { return fmt.Sprintf(`"k": %q`, randomText(i%50, 2000)) })
	words := func(vocabulary int) generator {
		return joined("%s", 50, func(i, k int) string { return randomText((50*i+k)%vocabulary, 8) })
	}
	sparse := func(v *column.Vector, i int) {
		if i%10 != 0 {
			v.AppendNull()
			return
		}
		for k := range 2000 {
			v.Elems.Append(column.FloatValue(schema.Float32, float64((i+1)*(k+1)%1009)))
		}
		v.Offsets, v.N = append(v.Offsets, uint32(v.Elems.N)), v.N+1
	}
	var none schema.IndexingConfig
	inverted, search := schema.IndexingConfig{Inverted: []string{"v"}}, schema.IndexingConfig{Text: []string{"v"}}
	nearest := schema.IndexingConfig{Vector: map[string]schema.VectorIndexConfig{"v": {Distance: schema.DistanceCosine, Links: 256}}}
	paths := schema.IndexingConfig{JSON: map[string]schema.JSONIndexConfig{"v": {}}}
	return []memoryShape{
		{"unique numbers", schema.Int64, 200_000, none, number(1)},
		{"indexed numbers", schema.Int64, 200_000, inverted, number(1)},
		{"sparse vectors", schema.Float32.AsList(), 2000, nearest, sparse},
		{"short strings", schema.Text, 200_000, none, text(16, 1)},
		{"wide strings", schema.Text, 4000, none, text(2000, 1)},
		{"compressible strings", schema.Text, 4000, none, func(v *column.Vector, i int) { v.AppendString(strings.Repeat(randomText(i, 20), 100)) }},
		{"repeated wide strings", schema.Text, 8000, none, text(2000, 3)},
		{"indexed wide strings", schema.Text, 4000, inverted, text(2000, 1)},
		{"text index", schema.Text, 8000, search, words(5000)},
		{"text index of unique words", schema.Text, 4000, search, words(1 << 30)},
		{"number arrays", schema.Int32.AsList(), 8000, none, array(number(1))},
		{"repeated number arrays", schema.Int64.AsList(), 8000, none, array(number(3))},
		{"string arrays", schema.Text.AsList(), 4000, none, array(text(16, 1))},
		{"wide string arrays", schema.Text.AsList(), 400, none, array(text(400, 1))},
		{"jsonb of digits", schema.JSONB, 8000, none, digits},
		{"jsonb with a payload", schema.JSONB, 4000, none, payload},
		{"repeated jsonb", schema.JSONB, 4000, none, repeated},
		{"json with a payload", schema.JSON, 4000, none, payload},
		{"JSON index", schema.JSONB, 4000, paths, ids},
	}
}

// heapMeter finds the peak of the live heap. It samples from the build's own goroutine, whenever the
// build yields, so the result does not depend on timing.
type heapMeter struct {
	base, peak int64
	// skipUntil is the value of testutil.AllocatedBytes below which the heap cannot be much above peak.
	skipUntil int64
}

func newHeapMeter() *heapMeter {
	runtime.GC() // a sync.Pool survives one collection
	return &heapMeter{base: testutil.LiveBytes()}
}

func (m *heapMeter) sample() {
	if testutil.AllocatedBytes() >= m.skipUntil {
		live := testutil.LiveBytes() - m.base
		m.peak = max(m.peak, live)
		m.skipUntil = testutil.AllocatedBytes() + m.peak + m.peak/10 - live
	}
}

// TestBuildMemory compares the predicted memory of merges and loads with the heap. -v prints both.
func TestBuildMemory(t *testing.T) {
	testutil.Slow(t)
	for _, shape := range memoryShapes() {
		t.Run(shape.name, func(t *testing.T) {
			shape.indexing.SortedColumn = "k"
			def := &schema.Table{Name: "t", Config: &schema.TableConfig{Indexing: shape.indexing}, Schema: &schema.Schema{
				Fields: []schema.Field{{ID: 1, Name: "k", Type: schema.Int64}, {ID: 2, Name: "v", Type: shape.typ}},
			}}
			var batches []*column.Batch
			var inputs []MergeInput
			var total Footprint
			for part := range 4 {
				keys, values := column.New(schema.Int64, 0), column.New(shape.typ, 0)
				for i := range shape.rows / 4 {
					keys.Append(column.IntValue(schema.Int64, int64(i))) // the sort interleaves the parts
					shape.value(values, part*shape.rows/4+i)
				}
				batches = append(batches, &column.Batch{N: keys.N, Cols: []*column.Vector{keys, values}})
				seg := buildStreamed(t, vfs.NewMem(), "input", def, uint64(part*keys.N), batches[part])
				size, err := Measure(ctx, MergeInput{Segment: seg}, Config{Table: def})
				if err != nil {
					t.Fatal(err)
				}
				inputs, total = append(inputs, MergeInput{Segment: seg}), total.Plus(size)
			}
			check := func(kind string, build func(path string, cfg Config) (predicted int64, err error)) {
				const fixedBytes = 4 << 20 // compressors and the file's buffer
				m := newHeapMeter()
				predicted, err := build(filepath.Join(t.TempDir(), "out"), Config{Table: def, Meta: &segment.Metadata{Streamed: true}, Yield: m.sample})
				t.Logf("%s: the heap grew by %d kB; predicted %d kB", kind, m.peak>>10, predicted>>10)
				if err != nil || m.peak > predicted+fixedBytes || m.peak < predicted/8 {
					t.Errorf("%s: the prediction is wrong; error: %v", kind, err)
				}
			}
			check("merge", func(path string, cfg Config) (int64, error) {
				_, err := Merge(ctx, vfs.OS, path, inputs, cfg)
				return total.Bytes(), err
			})
			check("load", func(path string, cfg Config) (predicted int64, err error) {
				b, err := NewBuilder(cfg)
				for i := 0; i < len(batches) && err == nil; i++ {
					err = b.Add(batches[i])
					predicted = b.PeakBytes()
				}
				if err == nil {
					_, err = b.Write(ctx, vfs.OS, path)
				}
				return predicted, err
			})
			runtime.KeepAlive(batches)
		})
	}
}

// Two columns of few values can make each row a group. -v prints the predicted and the actual memory.
func TestRollupMemory(t *testing.T) {
	testutil.Slow(t)
	const side = 720
	for _, hasMetric := range []bool{false, true} {
		fields := []schema.Field{{ID: 1, Name: "a", Type: schema.Text}, {ID: 2, Name: "b", Type: schema.Text}}
		rows := &column.Batch{N: side * side, Cols: []*column.Vector{column.New(schema.Text, 0), column.New(schema.Text, 0)}}
		sums := column.New(schema.Numeric, 0)
		for i := range rows.N {
			rows.Cols[0].AppendString(fmt.Sprint(i / side))
			rows.Cols[1].AppendString(fmt.Sprint(i % side))
			sums.AppendNumeric(column.Numeric{Coef: new(big.Int).Lsh(big.NewInt(int64(1+i%7)), 100), Scale: i % 3})
		}
		if hasMetric {
			fields, rows.Cols = append(fields, schema.Field{ID: 3, Name: "m", Type: schema.Numeric, Role: schema.Metric}), append(rows.Cols, sums)
		}
		def := &schema.Table{Name: "t", Config: &schema.TableConfig{}, Schema: &schema.Schema{Fields: fields}}
		input := MergeInput{Segment: buildStreamed(t, vfs.NewMem(), "input", def, 0, rows)}
		size, err := Measure(ctx, input, Config{Table: def})
		if err != nil {
			t.Fatal(err)
		}
		m, predicted := newHeapMeter(), size.RolledUp().Bytes()
		cfg := Config{Table: def, Meta: &segment.Metadata{}, Yield: m.sample}
		_, err = MergeRolledUp(ctx, vfs.OS, filepath.Join(t.TempDir(), "out"), []MergeInput{input}, cfg, Rollup{})
		t.Logf("%d columns: the heap grew by %d bytes per row; predicted %d", len(fields), m.peak/int64(rows.N), predicted/int64(rows.N))
		if err != nil || m.peak > predicted || m.peak < predicted/8 {
			t.Errorf("the prediction is wrong; error: %v", err)
		}
	}
}

// A NULL takes a bit in a file, but 24 bytes in a numeric array that is being built.
func TestNullElementsAreCopiedOnce(t *testing.T) {
	const rows, length = 10, 50_000
	src := column.New(schema.Numeric.AsList(), rows)
	for range rows {
		for range length {
			src.Elems.AppendNull()
		}
		src.Offsets, src.N = append(src.Offsets, uint32(src.Elems.N)), src.N+1
	}
	before, loaded := testutil.AllocatedBytes(), column.New(src.Type, 0)
	if err := appendRows(loaded, src); err != nil {
		t.Fatal(err)
	}
	d, err := elements(loaded)
	if err != nil || !d.allNull || d.n != rows*length || !loaded.Elems.IsNull(0) {
		t.Fatalf("the elements are not all NULL; error: %v", err)
	}
	if allocated, size := testutil.AllocatedBytes()-before, vectorBytes(src); allocated > size*3/2 && !testutil.RaceEnabled {
		t.Errorf("allocated %d bytes for a column of %d bytes", allocated, size)
	}
}
