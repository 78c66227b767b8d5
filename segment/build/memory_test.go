package build

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/geo"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/bloom"
	"github.com/alluviumdb/alluvium/segment/indextype"
	"github.com/alluviumdb/alluvium/segment/startree/treetest"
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
	short := func(v *column.Vector, i int) {
		v.Elems.Append(column.FloatValue(schema.Float32, 1))
		v.Offsets, v.N = append(v.Offsets, uint32(v.Elems.N)), v.N+1
	}
	// Each element's record repeats the members beside the array.
	nested := joined(`{"a": [`+strings.Repeat("1, ", 99)+`1], %s}`, 40, func(i, k int) string { return fmt.Sprintf(`"k%02d": %d`, k, i) })
	misleading := func(v *column.Vector, i int) {
		if i%2000 < 700 {
			v.AppendString(strings.Repeat(" ", 400) + fmt.Sprint(i))
		} else {
			words(1<<30)(v, i)
		}
	}
	point := func(repeats int) generator {
		return func(v *column.Vector, i int) {
			v.AppendBytes(geo.AppendPoint(nil, float64(i/repeats%1000)/10, float64(i/repeats/1000)/10, true))
		}
	}
	flag := func(v *column.Vector, i int) { v.Append(column.BoolValue(i%3 == 0)) }
	indexed := []string{"v"}
	ranges := schema.IndexingConfig{Range: indexed}
	filter := schema.IndexingConfig{Pruning: map[string]schema.IndexOptions{bloom.Type.Name: {"v": bloom.Options{FPP: 1e-9}}}}
	cells := schema.IndexingConfig{Geo: map[string]schema.GeoIndexConfig{"v": {Resolutions: []int{15}}}}
	hours := schema.IndexingConfig{Timestamps: map[string][]schema.Granularity{"v": {schema.GranularityHour}}}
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
		{"JSON index of long arrays", schema.JSONB, 400, paths, joined("[%s]", 1000, func(i, k int) string { return fmt.Sprint(i >> (k % 16) & 7) })},
		{"JSON index of arrays beside scalars", schema.JSONB, 400, paths, nested},
		{"text index after a misleading sample", schema.Text, 8000, search, misleading},
		{"text index of long words", schema.Text, 3000, search, text(1000, 1)},
		{"range index", schema.Float32, 250_000, ranges, func(v *column.Vector, i int) { v.Append(column.FloatValue(v.Type, float64(i*7919%250_007))) }},
		{"range index of strings", schema.Text, 200_000, ranges, text(16, 1)},
		{"precise Bloom filter", schema.Int32, 250_000, filter, number(1)},
		{"FST index", schema.Text, 200_000, schema.IndexingConfig{FST: indexed}, text(16, 1)},
		{"geo index", schema.Bytea, 200_000, cells, point(1)},
		{"geo index of repeated points", schema.Bytea, 250_000, cells, point(10_000)},
		{"timestamp index", schema.Timestamp, 250_000, hours, func(v *column.Vector, i int) { v.Append(column.IntValue(v.Type, int64(i*7919%250_007)<<32)) }},
		{"indexed number arrays", schema.Int32.AsList(), 8000, inverted, array(number(1))},
		{"indexed boolean arrays", schema.Bool.AsList(), 40_000, inverted, array(flag)},
		{"arrays of empty strings", schema.Text.AsList(), 20_000, inverted, array(text(0, 1))},
		{"short vectors", schema.Float32.AsList(), 10_000, nearest, short},
		{"indexed JSON path", schema.JSONB, 100_000, schema.IndexingConfig{JSONPaths: map[string][]string{"v": {"$.k"}}},
			joined("{%s}", 1, func(i, _ int) string { return fmt.Sprintf(`"k": %q`, randomText(i, 8)) })},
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

// watch also samples from another goroutine until stop is called, because index builders need not yield. Such a sample
// excludes what was allocated during its collection, so bad timing can only make it too low.
func (m *heapMeter) watch() (stop func()) {
	done, peak := make(chan struct{}), make(chan int64)
	go func() {
		var most, skipUntil int64
		for {
			select {
			case <-done:
				peak <- most
				return
			case <-time.After(200 * time.Microsecond):
			}
			if before := testutil.AllocatedBytes(); before >= skipUntil {
				live := testutil.LiveBytes() - m.base
				most = max(most, live-(testutil.AllocatedBytes()-before))
				skipUntil = before + most + most/10 - live
			}
		}
	}()
	return func() {
		close(done)
		m.peak = max(m.peak, <-peak)
	}
}

func TestEveryIndexTypeHasMemoryShape(t *testing.T) {
	for _, x := range indextype.All {
		if !slices.ContainsFunc(memoryShapes(), func(s memoryShape) bool { return len(x.Columns(&s.indexing)) > 0 }) {
			t.Errorf("TestBuildMemory has no shape with the %s; add one with its most expensive options", x.Title)
		}
	}
}

// TestBuildMemory compares the reserved memory of merges and loads with the heap. -v prints both.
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
			check := func(kind string, build func(path string, cfg Config) (buffered, predicted int64, err error)) {
				const fixedBytes = 4 << 20 // compressors and the file's buffer
				m := newHeapMeter()
				var grown int64
				cfg := Config{Table: def, Meta: &segment.Metadata{Streamed: true}, Yield: m.sample, Grow: func(n int64) error {
					grown = max(grown, n)
					return nil
				}}
				stop := m.watch()
				buffered, predicted, err := build(filepath.Join(t.TempDir(), "out"), cfg)
				stop()
				reserved := max(predicted, buffered+grown)
				t.Logf("%s: the heap grew by %d kB; predicted %d kB, reserved %d kB", kind, m.peak>>10, predicted>>10, reserved>>10)
				if err != nil || m.peak > reserved+fixedBytes || m.peak < reserved/8 {
					t.Errorf("%s: the reservation is wrong; error: %v", kind, err)
				}
			}
			check("merge", func(path string, cfg Config) (buffered, predicted int64, err error) {
				_, err = Merge(ctx, vfs.OS, path, inputs, cfg)
				return 0, total.Bytes(), err
			})
			check("load", func(path string, cfg Config) (buffered, predicted int64, err error) {
				b, err := NewBuilder(cfg)
				for i := 0; i < len(batches) && err == nil; i++ {
					err = b.Add(batches[i])
					buffered, predicted = b.MemoryBytes(), b.PeakBytes()
				}
				if err == nil {
					_, err = b.Write(ctx, vfs.OS, path)
				}
				return buffered, predicted, err
			})
			runtime.KeepAlive(batches)
		})
	}
}

// A build that Config.Grow has stopped must write the same file when it is repeated.
func TestRefusedGrowth(t *testing.T) {
	const rows = 2000
	for name, indexing := range map[string]schema.IndexingConfig{
		"text":      {Text: []string{"s"}},
		"JSON":      {JSON: map[string]schema.JSONIndexConfig{"s": {}}},
		"star-tree": {DefaultStarTree: true},
	} {
		indexing.SortedColumn = "s"
		b, err := NewBuilder(Config{Meta: &segment.Metadata{}, StarTrees: treetest.Compiler{}, Table: &schema.Table{
			Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}},
			Config: &schema.TableConfig{Indexing: indexing},
		}})
		if err != nil {
			t.Fatal(err)
		}
		v := column.New(schema.Text, rows)
		for i := range rows {
			v.AppendString(strconv.Quote(randomText(i/2, 8)))
		}
		if err := b.Add(&column.Batch{N: rows, Cols: []*column.Vector{v}}); err != nil {
			t.Fatal(err)
		}
		var most int64
		refusal := errors.New("refused")
		write := func(limit int64) (Result, error) {
			b.SetGrow(func(n int64) error {
				if most = max(most, n); n > limit {
					return refusal
				}
				return nil
			})
			return b.Write(ctx, vfs.NewMem(), "out")
		}
		want, err := write(math.MaxInt64)
		if err != nil || most <= RowBytes*rows {
			t.Fatalf("%s: grew to %d bytes; error: %v", name, most, err)
		}
		if _, err := write(most - 1); !errors.Is(err, refusal) {
			t.Errorf("%s: got %v after a refusal", name, err)
		}
		if got, err := write(most); err != nil || got.CRC != want.CRC {
			t.Errorf("%s: the repeated build differs; error: %v", name, err)
		}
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
