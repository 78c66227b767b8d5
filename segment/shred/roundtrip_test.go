package shred_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/inspect"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// In these tests, "" stands for a NULL document or a missing value.

var table = &schema.Table{Name: "t", Config: &schema.TableConfig{},
	Schema: &schema.Schema{Name: "t", Fields: []schema.Field{{ID: 1, Name: "doc", Type: schema.JSONB}}}}

func must[T any](x T, err error) T {
	check(err)
	return x
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func randomKey(rng *rand.Rand) string {
	if rng.IntN(4) == 0 {
		return strconv.FormatInt(rng.Int64N(1<<rng.IntN(14)), 36)
	}
	keys := []string{"a", "b", "", "a.b", "q\"\n", "é"}
	return keys[rng.IntN(1+rng.IntN(len(keys)))]
}

func randomValue(rng *rand.Rand, depth int) any {
	switch kind := rng.IntN(10); {
	case kind < 9-3*depth:
		o := jsonb.Object{}
		for range rng.IntN(6) {
			o = append(o, jsonb.Member{Key: randomKey(rng), Value: randomValue(rng, depth+1)})
		}
		return o
	case rng.IntN(8) == 0:
		return []any{randomValue(rng, depth+2), randomValue(rng, depth+2)}[:rng.IntN(3)]
	case rng.IntN(3) == 0:
		numbers := strings.Fields("0 1 1.0 1.00 -1 -0.5 1e9999 9223372036854775807 9223372036854775808 -9223372036854775808 -9223372036854775809 18446744073709551617")
		return json.Number(numbers[rng.IntN(len(numbers))])
	}
	scalars := []any{nil, true, false, "", "null", "1", "}, \"x\": [\\", "\x00\x1f\t語", randomKey(rng), json.Number(strconv.Itoa(rng.Int()))}
	return scalars[rng.IntN(len(scalars))]
}

func randomDocs(rng *rand.Rand, n int) []string {
	docs := make([]string, n)
	for i := range docs {
		if rng.IntN(12) > 0 {
			docs[i] = string(jsonb.Append(nil, randomValue(rng, 0)))
		}
	}
	return docs
}

func batchOf(docs []string) *column.Batch {
	v := column.New(schema.JSONB, len(docs))
	v.Nulls = column.NewBitmap(len(docs))
	for i, doc := range docs {
		if v.AppendString(doc); doc == "" {
			v.SetNull(i)
		}
	}
	return &column.Batch{N: v.N, Cols: []*column.Vector{v}}
}

func appendDocs(s *mutable.Segment, docs []string) *mutable.View {
	check(s.Append(batchOf(docs)))
	check(s.Commit(mutable.Commit{}))
	return s.Snapshot()
}

func config() build.Config { return build.Config{Table: table, Meta: &segment.Metadata{Name: "s"}} }

func open(t *testing.T, fs vfs.FS, name string) *immutable.Segment {
	must(inspect.Verify(t.Context(), fs, name))
	s := must(immutable.Open(fs, name, immutable.Options{}))
	t.Cleanup(s.Release)
	return s
}

func seal(t *testing.T, docs []string, cfg build.Config) *immutable.Segment {
	fs := vfs.NewMem()
	must(build.FromBatches(t.Context(), fs, "s", []*column.Batch{batchOf(docs)}, cfg))
	return open(t, fs, "s")
}

func remote(t *testing.T, file []byte) segment.Segment {
	s := blockcache.New(blockcache.Config{MemoryBytes: 1 << 20}).Session(t.Context())
	o := &blockcache.Object{Name: "s", Counters: &blockcache.Counters{}, Read: func(_ context.Context, off int64, p []byte) error {
		copy(p, file[off:])
		return nil
	}}
	v := must(immutable.OpenRemote(s, o, uint64(len(file)))).View(s)
	t.Cleanup(v.Release)
	v.Expect(segment.Needs{Opened: []uint32{1}})
	check(v.Load())
	rows := v.Fetch([]segment.Rows{{Column: 1, Docs: []segment.DocRange{{To: v.NumDocs()}}}})
	defer rows.Release()
	check(rows.Wait())
	return v
}

// valuesAt evaluates a path with the standard library.
func valuesAt(docs, keys []string) []string {
	out := slices.Clone(docs)
	for i := range out {
		for _, key := range keys {
			var members map[string]json.RawMessage
			_ = json.Unmarshal([]byte(out[i]), &members) // fails for non-objects, which have no members
			out[i] = string(members[key])
		}
	}
	return out
}

func textOf(v *column.Vector, i int) string {
	switch {
	case v.IsNull(i):
		return ""
	case v.Type == schema.Text:
		return string(jsonb.AppendString(nil, string(v.Bytes(i))))
	case v.Type == schema.Int64:
		return strconv.FormatInt(v.Int64s[i], 10)
	case v.Type == schema.Bool:
		return strconv.FormatBool(v.Bools[i])
	}
	return cmp.Or(string(v.Bytes(i)), "empty")
}

func checkReader(t *testing.T, r segment.JSONReader, want []string) {
	t.Helper()
	var v column.Vector
	var docs []uint32
	for _, from := range []int{0, len(want) * 3 / 4} {
		check(r.Read(uint32(from), len(want)-from, &v))
		for i, w := range want[from:] {
			if got := textOf(&v, i); got != w {
				t.Fatalf("read row %d: got %.200q, want %.200q", from+i, got, w)
			}
		}
	}
	for i := 0; i < len(want); i += len(docs) % 7 {
		docs = append(docs, uint32(i))
	}
	check(r.Gather(docs, &v))
	for i, doc := range docs {
		if got := textOf(&v, i); got != want[doc] {
			t.Fatalf("gathered row %d: got %.200q, want %.200q", doc, got, want[doc])
		}
	}
}

func typeOf(text string) segment.JSONType {
	if _, err := strconv.ParseInt(text, 10, 64); err == nil {
		return segment.JSONInt
	}
	types := [...]segment.JSONType{
		segment.JSONNumber, segment.JSONString, segment.JSONBool, segment.JSONBool, segment.JSONNull,
		segment.JSONArray, segment.JSONObject,
	}
	return types[1+strings.IndexByte(`"tfn[{`, text[0])]
}

func pathStats(t *testing.T, seg segment.Segment, limit int) []segment.JSONPath {
	if dir, ok := seg.Metadata().Column(1).JSON.(*shred.Directory); ok {
		return must(dir.Stats(t.Context(), seg, limit))
	}
	return must(shred.TextStats(t.Context(), seg, 1, limit))
}

// checkPath compares the reader, the sub-columns and the statistics of a path with want.
func checkPath(t *testing.T, seg segment.Segment, keys, want []string) {
	t.Helper()
	paths := seg.Metadata().Column(1).JSON
	checkReader(t, paths.Open(seg, keys), want)
	path, ok, err := paths.Lookup(t.Context(), keys)
	check(err)
	var stats segment.JSONPath
	for _, p := range pathStats(t, seg, 1<<20) {
		if slices.Equal(p.Keys, keys) {
			stats = p
		}
	}
	for typ := range segment.NumJSONTypes {
		typed, count := make([]string, len(want)), uint32(0)
		for i, w := range want {
			if w != "" && typeOf(w) == typ {
				typed[i], count = w, count+1
			}
		}
		if stats.Counts[typ] != count || ok && path.Counts[typ] != count {
			t.Fatalf("%q has %d values of type %d; got %v and %v", keys, count, typ, path, stats)
		}
		if ok && count > 0 && typ != segment.JSONObject && (typ != segment.JSONNumber || path.Floats == 0 || path.Columns[typ] != 0) {
			col := must(seg.Column(path.Columns[typ]))
			if checkReader(t, col, typed); col.Meta().Nulls != seg.NumDocs()-count {
				t.Fatalf("%q, type %d: %d NULLs", keys, typ, col.Meta().Nulls)
			}
		}
	}
}

func checkSegments(t *testing.T, rng *rand.Rand, docs []string, segs ...segment.Segment) {
	t.Helper()
	for _, seg := range segs {
		checkReader(t, must(seg.Column(1)), docs)
	}
	for _, depth := range []int{0, 1, 1, 2, 2, 2, 3, 3} {
		keys := []string{randomKey(rng), randomKey(rng), randomKey(rng)}[:depth]
		want := valuesAt(docs, keys)
		for _, seg := range segs {
			checkPath(t, seg, keys, want)
		}
	}
}

func TestAppendSealMerge(t *testing.T) {
	for seed := range testutil.Scale[uint64](4, 24) {
		rng, fs := rand.New(rand.NewPCG(seed, 7)), vfs.NewMem()
		docs := randomDocs(rng, 60+rng.IntN(40<<(seed%8)))
		s := must(mutable.New(mutable.Config{Table: table}))
		var views []*mutable.View
		for part := range slices.Chunk(docs, len(docs)/4+rng.IntN(len(docs)/2)) {
			views = append(views, appendDocs(s, part))
		}
		for _, i := range rng.Perm(len(views)) {
			checkSegments(t, rng, docs[:views[i].NumDocs()], views[i])
		}
		must(build.Segment(t.Context(), fs, "sealed", s.Snapshot(), config()))
		sealed := open(t, fs, "sealed")
		checkSegments(t, rng, docs, sealed, remote(t, sealed.Raw()))

		// A dictionary of whole documents rules out sub-columns.
		unsplit := config()
		unsplit.Table = &schema.Table{Name: "t", Schema: table.Schema,
			Config: &schema.TableConfig{Indexing: schema.IndexingConfig{Dictionary: []string{"doc"}}}}
		whole := seal(t, docs, unsplit)
		if m := whole.Metadata(); len(m.Columns) != 1 || m.RowSum != sealed.Metadata().RowSum {
			t.Fatalf("seed %d: the file of whole documents has %d columns and row sum %x", seed, len(m.Columns), m.RowSum)
		}
		must(build.Segment(t.Context(), fs, "refreshed", whole, config()))
		if !bytes.Equal(sealed.Raw(), seal(t, docs, config()).Raw()) || !bytes.Equal(sealed.Raw(), open(t, fs, "refreshed").Raw()) {
			t.Fatalf("seed %d: the file depends on the source of its rows", seed)
		}

		other, drop := randomDocs(rng, 100), roaring.New()
		merged := slices.Concat(other, docs)
		for i, doc := range docs {
			if rng.IntN(3) == 0 {
				drop.AddInt(i)
			} else {
				merged = append(merged, doc)
			}
		}
		inputs := []build.MergeInput{{Segment: seal(t, other, config())}, {Segment: whole}, {Segment: sealed, Drop: drop}}
		must(build.Merge(t.Context(), fs, "merged", inputs, config()))
		checkSegments(t, rng, merged, open(t, fs, "merged"))
	}
}

// TestSeveralBlocks covers a JSON path whose values change from integers to strings after the first
// block, while concurrent readers extend the path cache.
func TestSeveralBlocks(t *testing.T) {
	var docs, want []string
	for i := range segment.BlockRows + 9000 {
		value := strconv.Itoa(i * 7)
		if i > segment.BlockRows+100 && i%3 > 0 {
			value = `"` + value + `"`
		}
		docs, want = append(docs, `{"a": `+value+`}`), append(want, value)
	}
	s, keys := must(mutable.New(mutable.Config{Table: table})), []string{"a"}
	early := appendDocs(s, docs[:500])
	var readers sync.WaitGroup
	for part := range slices.Chunk(docs[500:], 7001) {
		paths := appendDocs(s, part).Metadata().Column(1).JSON
		readers.Go(func() {
			if _, ok, err := paths.Lookup(t.Context(), keys); !ok {
				t.Errorf("no sub-columns: %v", err)
			}
		})
	}
	readers.Wait()
	checkPath(t, early, keys, want[:500])
	sealed := seal(t, docs, config())
	for _, seg := range []segment.Segment{s.Snapshot(), sealed, remote(t, sealed.Raw())} {
		checkPath(t, seg, keys, want)
	}
}

// Older views must not see the postings of rows that a newer view has extracted.
func TestConsumingPathIndex(t *testing.T) {
	indexed := *table
	indexed.Config = &schema.TableConfig{Indexing: schema.IndexingConfig{JSONPaths: map[string][]string{"doc": {"$.a"}}}}
	// These cardinalities make the inverted index use bitmaps, row arrays and linked lists.
	for _, distinct := range []int{3, 500, 40_000} {
		const first = 2000
		docs := make([]string, 2*segment.BlockRows+100)
		for i := range docs[first:] {
			docs[first+i] = fmt.Sprintf(`{"a": "%d"}`, i%distinct)
		}
		s := must(mutable.New(mutable.Config{Table: &indexed}))
		var views []*mutable.View
		for part := range slices.Chunk(docs, 50_000) {
			views = append(views, appendDocs(s, part))
		}
		for _, view := range slices.Backward(views) {
			path, _, err := view.Metadata().Column(1).JSON.Lookup(t.Context(), []string{"a"})
			check(err)
			index := must(view.Column(path.Columns[segment.JSONString])).Inverted()
			if index == nil {
				if view == views[len(views)-1] {
					t.Fatal("the path has no index")
				}
				continue
			}
			var want []uint32
			for row := uint32(first); row < view.NumDocs(); row += uint32(distinct) {
				want = append(want, row)
			}
			if got := must(index.Postings(0)).ToArray(); !slices.Equal(got, want) {
				t.Errorf("%d values, %d rows: got %d postings, want %d", distinct, view.NumDocs(), len(got), len(want))
			}
		}
	}
}

func TestUnboundedKeysAndDepth(t *testing.T) {
	var wide []string
	for i := range 100_000 {
		wide = append(wide, fmt.Sprintf(`"%06d": 1`, i))
	}
	docs := []string{"{" + strings.Join(wide, ", ") + "}"}
	deep := strings.Repeat(`{"d": `, 2000) + "1" + strings.Repeat("}", 2000)
	for i := range 100 {
		docs = append(docs, fmt.Sprintf(`{"d": %s, "id": %d, "key%d": 1, "%s": 2}`, deep, i, i, strings.Repeat("k", 1000)))
	}
	s := seal(t, docs, config())
	checkReader(t, must(s.Column(1)), docs)
	if n := len(s.Metadata().Columns); n != 4 {
		t.Errorf("got %d columns, want the parent, the shapes, the remainder and id", n)
	}
	if n := len(pathStats(t, s, 50)); n != 50 {
		t.Errorf("got statistics of %d paths", n)
	}
}

// Any bytes must read back unchanged, whether or not the column is shredded.
func TestMalformedDocuments(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	cases := []string{`{"a":1}`, `{"a": 1, "a": 2}`, `{"b": 1, "a": 2}`, `{"a": -0}`, `{"a": 01}`, `{"a": "\/"}`, `{"a": "\u000a"}`,
		`{"a": "\u001F"}`, `{"\u0061": 1}`, ` {}`, `{} `, `{"a": }`, `{"a": 1, }`, `{`, `"`, `"\`, `["\`, `{"": 1, "": 1}`}
	for range testutil.Scale(50, 300) {
		const noise = "{}[],:\"\\0- \n"
		doc := jsonb.Append(nil, randomValue(rng, 0))
		doc[rng.IntN(len(doc))] = noise[rng.IntN(len(noise))]
		cases = append(cases, string(doc), string(doc[:1+rng.IntN(len(doc))]))
	}
	for _, doc := range cases {
		docs := slices.Repeat([]string{doc, `{"a": 1}`}, 16)
		checkReader(t, must(seal(t, docs, config()).Column(1)), docs)
	}
}

// noisySegment randomly corrupts the shape and remainder columns of a shredded jsonb column as they
// are read.
type noisySegment struct {
	segment.Segment
	rng *rand.Rand
}

type noisyColumn struct {
	segment.Column
	rng *rand.Rand
}

func (s noisySegment) Column(id uint32) (segment.Column, error) {
	return noisyColumn{must(s.Segment.Column(id)), s.rng}, nil
}

func (c noisyColumn) Gather(docs []uint32, dst *column.Vector) error {
	err := c.Column.Gather(docs, dst)
	if dst.Type == schema.Bytea && len(dst.Data) > 0 && c.rng.IntN(2) == 0 {
		dst.Data[c.rng.IntN(len(dst.Data))] = byte(c.rng.IntN(2 << c.rng.IntN(8)))
	}
	return err
}

func TestCorruptShapesDoNotPanic(t *testing.T) {
	rng := rand.New(rand.NewPCG(8, 9))
	s := seal(t, randomDocs(rng, 100), config())
	var v column.Vector
	for range 20_000 {
		r := s.Metadata().Column(1).JSON.Open(noisySegment{s, rng}, []string{randomKey(rng)}[:rng.IntN(2)])
		if err := r.Gather([]uint32{rng.Uint32N(50), 50 + rng.Uint32N(50)}, &v); err != nil && !errors.Is(err, segment.ErrCorrupt) {
			t.Fatal(err)
		}
	}
}

// A jsonb column has no min/max bounds, whether or not it has sub-columns.
func TestDocumentsHaveNoBounds(t *testing.T) {
	for _, n := range []int{1, 5, 100} {
		if seal(t, slices.Repeat([]string{"{}"}, n), config()).Metadata().Column(1).HasRange {
			t.Errorf("a column of %d rows has bounds", n)
		}
	}
}

func TestAbsentPathsDoNotFillTheCache(t *testing.T) {
	view := appendDocs(must(mutable.New(mutable.Config{Table: table})), []string{`{"a": 1, "b": 2}`})
	checkPath(t, view, []string{"a"}, []string{"1"})
	for i := range 300 {
		if _, ok, err := view.Metadata().Column(1).JSON.Lookup(t.Context(), []string{strconv.Itoa(i)}); !ok {
			t.Fatalf("path %d is not cached: %v", i, err)
		}
	}
	checkPath(t, view, []string{"b"}, []string{"2"})
	checkPath(t, view, []string{"a"}, []string{"1"})
}

func TestLargeRepetitiveColumnKeepsItsDictionary(t *testing.T) {
	long := strings.Repeat("x", 16<<10)
	part, fs := seal(t, slices.Repeat([]string{`{"a": "` + long + `"}`, `{"b": "` + long + `"}`}, 15), config()), vfs.NewMem()
	res := must(build.Merge(t.Context(), fs, "s", slices.Repeat([]build.MergeInput{{Segment: part}}, 150), config()))
	if c := res.Metadata.Column(1); c.JSON != nil || c.Cardinality != 2 {
		t.Errorf("got encoding %d and cardinality %d", c.Encoding, c.Cardinality)
	}
}

// A queried path gets a sub-column although more frequent paths could fill all slots, and keeps it in a merge.
func TestQueriedPathsComeFirst(t *testing.T) {
	docs := make([]string, 64)
	for i := range docs {
		var doc jsonb.Object
		for k := range 300 {
			doc = append(doc, jsonb.Member{Key: fmt.Sprintf("k%03d", k), Value: true})
		}
		if i == 7 {
			doc = append(doc, jsonb.Member{Key: "seldom", Value: true})
		}
		docs[i] = string(jsonb.Append(nil, doc))
	}
	stored := func(s *immutable.Segment) (keys []string) {
		for _, key := range []string{"k000", "k298", "k299", "seldom", "absent"} {
			if _, ok, _ := s.Metadata().Column(1).JSON.Lookup(t.Context(), []string{key}); ok {
				keys = append(keys, key)
			}
		}
		return keys
	}
	cfg := config()
	for _, key := range []string{"k299", "seldom", "absent"} {
		cfg.QueriedPaths = append(cfg.QueriedPaths, segment.QueriedPath{Column: 1, Keys: []string{key}})
	}
	before, after, fs := seal(t, docs, config()), seal(t, docs, cfg), vfs.NewMem()
	must(build.Merge(t.Context(), fs, "merged", []build.MergeInput{{Segment: before}, {Segment: after}}, config()))
	got := fmt.Sprint(stored(before), stored(after), stored(open(t, fs, "merged")))
	if want := "[k000] [k000 k299 seldom] [k000 k299 seldom]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
