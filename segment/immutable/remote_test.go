package immutable

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/format"
)

// openRemoteView opens file as a remote segment with a cache of memory bytes.
func openRemoteView(file []byte, memory int64) (*View, error) {
	s := blockcache.New(blockcache.Config{MemoryBytes: memory}).Session(context.Background())
	o := &blockcache.Object{Name: "seg", Counters: &blockcache.Counters{}, Read: func(_ context.Context, off int64, p []byte) error {
		copy(p, file[off:off+int64(len(p))])
		return nil
	}}
	r, err := OpenRemote(s, o, uint64(len(file)))
	if err != nil {
		return nil, err
	}
	return r.View(s), nil
}

// expectAll configures v to expose the dictionaries and indexes of all columns.
func expectAll(v *View) {
	var ids []uint32
	for _, c := range v.Metadata().Columns {
		ids = append(ids, c.ID)
	}
	v.Expect(segment.Needs{Opened: ids, Searched: ids})
}

func fileOf(t testing.TB, tb *table) []byte {
	fs := vfs.NewMem()
	tb.build(t, rand.New(rand.NewPCG(1, 1)), fs, "seg")
	file, err := vfs.ReadFile(fs, "seg")
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestRemoteRoundTrip(t *testing.T) {
	for seed := range testutil.Scale[uint64](10, 60) {
		rng := rand.New(rand.NewPCG(seed, 99))
		tb := randomTable(rng, []int{0, 1, 40, 600, 3000}[rng.IntN(5)])
		tb.cfg.Table.Config.Indexing.SortedColumn = ""
		v, err := openRemoteView(fileOf(t, tb), 64<<10)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		expectAll(v)
		order := make([]int, tb.n)
		for i := range order {
			order[i] = i
		}
		for i, f := range tb.cfg.Table.Schema.Fields {
			c, err := v.Column(f.ID)
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if msg := checkColumn(rng, c, tb.cols[i], order); msg != "" {
				t.Fatalf("seed %d: column %d %v (%v, encoding %d): %s", seed, f.ID, f.Type, tb.n, c.Meta().Encoding, msg)
			}
		}
		if v.Release(); v.session.Cache().Stats().PinnedBytes != 0 {
			t.Fatalf("seed %d: %+v", seed, v.session.Cache().Stats())
		}
	}
}

// No query announces that it reads _seq, so the column is opened late.
func TestRemoteDocsOfSortedRows(t *testing.T) {
	const rows = 3 * segment.BlockRows
	keys := column.New(schema.Int32, rows)
	for i := range int64(rows) {
		keys.Append(column.IntValue(schema.Int32, rows-i))
	}
	s := &schema.Schema{Name: "t", Fields: []schema.Field{{ID: 1, Name: "k", Type: schema.Int32}}}
	config := &schema.TableConfig{Indexing: schema.IndexingConfig{SortedColumn: "k"}}
	tb := &table{n: rows, cols: []*column.Vector{keys}}
	tb.cfg = build.Config{Table: &schema.Table{Name: "t", Schema: s, Config: config}, Meta: &segment.Metadata{Name: "t", Streamed: true}}
	v, err := openRemoteView(fileOf(t, tb), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Release()
	docs, err := segment.DocsOfRows(v, roaring.BitmapOf(5))
	if err != nil || !docs.Equals(roaring.BitmapOf(rows-6)) {
		t.Errorf("got %v, %v; want document %d", docs, err, rows-6)
	}
}

const stripedRows = 3*segment.BlockRows + 20_000

// stripedTable has a large column of each encoding that supports stripes, and a derived column.
var stripedTable = sync.OnceValue(func() *table {
	rng, tb := rand.New(rand.NewPCG(3, 4)), &table{n: stripedRows}
	s, at := &schema.Schema{Name: "t"}, int64(0)
	add := func(name string, t schema.Type, value func(i int) column.Value) {
		v := column.New(t, tb.n)
		for i := range tb.n {
			v.Append(value(i))
		}
		s.Fields, tb.cols = append(s.Fields, schema.Field{ID: uint32(len(s.Fields) + 1), Name: name, Type: t}), append(tb.cols, v)
	}
	add("dict", schema.Int32, func(int) column.Value { return column.IntValue(schema.Int32, rng.Int64N(40_000)) })
	add("derived", schema.Int64, func(i int) column.Value { return column.IntValue(schema.Int64, tb.cols[0].Value(i).I*7) })
	add("raw", schema.Float64, func(int) column.Value { return column.FloatValue(schema.Float64, rng.NormFloat64()) })
	add("for", schema.Int64, func(i int) column.Value {
		return column.Value{Type: schema.Int64, I: rng.Int64N(1 << (20 + i/512%25)), Null: i%1000 == 0}
	})
	add("delta", schema.Int64, func(int) column.Value { at += rng.Int64N(1 << 20); return column.IntValue(schema.Int64, at) })
	add("alp", schema.Float64, func(i int) column.Value {
		if i%300 == 0 {
			return column.FloatValue(schema.Float64, math.Pi*float64(i))
		}
		return column.FloatValue(schema.Float64, float64(rng.Int64N(1<<24))/100)
	})
	add("chunked", schema.Text, func(int) column.Value { return column.BytesValue(schema.Text, fmt.Append(nil, rng.Uint32())) })
	ix := schema.IndexingConfig{Dictionary: []string{"dict", "derived"}, NoDictionary: []string{"raw", "for", "delta", "alp", "chunked"}}
	tb.cfg = build.Config{Table: &schema.Table{Name: "t", Schema: s, Config: &schema.TableConfig{Indexing: ix}}, Meta: &segment.Metadata{Name: "t"}}
	return tb
})

var stripedFile = sync.OnceValue(func() []byte { return fileOf(&testing.T{}, stripedTable()) })

func TestStripes(t *testing.T) {
	testutil.Slow(t)
	tb, rng := stripedTable(), rand.New(rand.NewPCG(5, 6))
	v, err := openRemoteView(stripedFile(), 16<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Release()
	encodings := []segment.Encoding{segment.EncodingDict, segment.EncodingDerived, segment.EncodingRaw, segment.EncodingFOR,
		segment.EncodingDelta, segment.EncodingALP, segment.EncodingChunked}
	for i, f := range tb.cfg.Table.Schema.Fields {
		p := v.pieces(f.ID)
		if e := p.entry.Meta.Encoding; e != encodings[i] || e != segment.EncodingDerived && len(p.stripes) < 2 {
			t.Fatalf("%s has encoding %d and %d stripes", f.Name, e, len(p.stripes))
		}
		c, _ := v.Column(f.ID)
		before, got := v.session.Fetched.Load(), new(column.Vector)
		if err := c.Gather([]uint32{stripedRows - 1}, got); err != nil || !equalValues(got.Value(0), tb.cols[i].Value(stripedRows-1)) {
			t.Fatalf("%s: the last row: %v", f.Name, err)
		}
		if n := v.session.Fetched.Load() - before; p.stripes != nil && n > int64(p.entry.Meta.Bytes)*3/4 {
			t.Errorf("%s: one row took %d of %d bytes", f.Name, n, p.entry.Meta.Bytes)
		}
	}
	expectAll(v)
	for i, f := range tb.cfg.Table.Schema.Fields {
		c, _ := v.Column(f.ID)
		from, got := uint32(1+rng.IntN(1000)), new(column.Vector)
		n := stripedRows - int(from)
		if err := c.Read(from, n, got); err != nil || got.N != n {
			t.Fatalf("%s: %d rows, %v", f.Name, got.N, err)
		}
		var docs []uint32
		for k := range n {
			if !equalValues(got.Value(k), tb.cols[i].Value(int(from)+k)) {
				t.Fatalf("%s: row %d", f.Name, int(from)+k)
			}
			if rng.IntN(100) == 0 {
				docs = append(docs, from+uint32(k), from+uint32(k))
			}
		}
		checkMatchAcross(t, c, from, got)
		if err := c.Gather(docs, got); err != nil || got.N != len(docs) {
			t.Fatalf("%s: %d rows, %v", f.Name, got.N, err)
		}
		for k, doc := range docs {
			if !equalValues(got.Value(k), tb.cols[i].Value(int(doc))) {
				t.Fatalf("%s: gathered row %d", f.Name, doc)
			}
		}
	}
}

// checkMatchAcross runs a range predicate on rows that are not aligned to a bitmap word, and
// compares the result with the decoded values.
func checkMatchAcross(t *testing.T, c segment.Column, from uint32, values *column.Vector) {
	t.Helper()
	bits, limit := column.NewBitmap(values.N), values.Value(values.N/2+1)
	if d := c.Dictionary(); d != nil {
		c.MatchIDs(from, values.N, segment.IDSet{Hi: d.LowerBound(limit)}, bits)
	} else if ok, _ := c.MatchRange(from, values.N, segment.ValueRange{HiInt: limit.I, LoFloat: math.Inf(-1), HiFloat: limit.F}, bits); !ok {
		return
	}
	for k := range values.N {
		if !values.IsNull(k) && bits.Get(k) != (segment.Compare(values.Value(k), limit) <= 0) {
			t.Fatalf("%s: match of row %d", c.Meta().Name, int(from)+k)
		}
	}
}

// readRemote reads one column of a remote file, or all columns if id is 0.
func readRemote(file []byte, id uint32) error {
	v, err := openRemoteView(file, 1<<20)
	if err != nil {
		return err
	}
	defer v.Release()
	expectAll(v)
	return segment.Guard(func() error {
		for _, m := range v.Metadata().Columns {
			if id != 0 && m.ID != id {
				continue
			}
			c, err := v.Column(m.ID)
			if err != nil {
				return err
			}
			c.Zones()
			c.Inverted()
			if err := c.Read(0, int(v.NumDocs()), new(column.Vector)); err != nil {
				return err
			}
		}
		return nil
	})
}

// withStripes returns a copy of the test file in which column i has the stripe directory params,
// unless that is nil, and has patch written into its data at offset at. It recomputes the stripe
// checksums where possible.
func withStripes(i int, params []byte, at int, patch []byte) []byte {
	return withFooter(stripedFile(), func(file []byte, f *format.Footer) {
		b := f.Columns[i].Buffer(format.RoleForward)
		raw := file[b.Offset:][:b.Length]
		copy(raw[at%len(raw):], patch)
		if params != nil {
			b.Params = params
		}
		if head, stripes, err := b.Stripes(stripedRows); err == nil && stripes != nil {
			head.CRC = crc32c.Sum(raw[:head.Length])
			for k, s := range stripes {
				stripes[k].CRC = crc32c.Sum(raw[s.Offset:][:s.Length])
			}
			b.Params = format.AppendStripes(head, stripes)
		}
	})
}

// withFooter returns a copy of file whose data and footer edit has changed.
func withFooter(file []byte, edit func(file []byte, f *format.Footer)) []byte {
	file = slices.Clone(file)
	t, _ := format.ReadTrailer(file[len(file)-format.TrailerBytes:], uint64(len(file)))
	f, _ := format.ReadFooter(slices.Clone(file[t.FooterOffset:][:t.FooterLength]), t.FooterOffset)
	edit(file, f)
	footer := format.AppendFooter(nil, f)
	t.FooterLength, t.FooterCRC = uint64(len(footer)), crc32c.Sum(footer)
	t.FileLength = t.FooterOffset + t.FooterLength + format.TrailerBytes
	return t.Append(append(file[:t.FooterOffset], footer...))
}

// FuzzStripes fuzzes the stripe directory and data of a column, keeping checksums valid.
func FuzzStripes(f *testing.F) {
	v, _ := openRemoteView(stripedFile(), 0)
	for i := range v.footer.Columns {
		b := v.footer.Columns[i].Buffer(format.RoleForward)
		f.Add(uint8(i), b.Params, uint16(0), []byte{0xff, 0xff, 0xff, 0x7f})
		f.Add(uint8(i), b.Params, uint16(72), []byte{0xff, 0xff, 0xff, 0xff, 0xff})
		if head, stripes, _ := b.Stripes(stripedRows); stripes != nil {
			stripes[1].Row -= 512
			f.Add(uint8(i), format.AppendStripes(head, stripes), uint16(0), []byte{})
			stripes[0].Length, head.Length = stripes[0].Length+head.Length, 0
			f.Add(uint8(i), format.AppendStripes(head, stripes), uint16(0), []byte{})
		}
	}
	f.Fuzz(func(t *testing.T, col uint8, params []byte, at uint16, patch []byte) {
		i := int(col) % len(v.footer.Columns)
		if err := readRemote(withStripes(i, params, int(at), patch), uint32(i+1)); err != nil && !errors.Is(err, segment.ErrCorrupt) {
			t.Fatal(err)
		}
	})
}

func TestCorruptStripe(t *testing.T) {
	wrongSum := withFooter(stripedFile(), func(_ []byte, f *format.Footer) {
		params := f.Columns[0].Buffer(format.RoleForward).Params
		params[len(params)-1]++
	})
	if err := checkFile(wrongSum); !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("checking a file with a wrong stripe checksum: %v", err)
	}
	file := slices.Clone(stripedFile())
	v, _ := openRemoteView(file, 0)
	for _, m := range v.Metadata().Columns {
		p := v.pieces(m.ID)
		for _, piece := range appendNonNil(v.appendRows(nil, p, []segment.DocRange{{From: stripedRows - 1, To: stripedRows}}), p.values()) {
			file[piece.Offset+piece.Length-1] ^= 4
			if err := readRemote(file, m.ID); !errors.Is(err, segment.ErrCorrupt) {
				t.Errorf("%s, at %d: %v", m.Name, piece.Offset, err)
			}
			file[piece.Offset+piece.Length-1] ^= 4
		}
	}
}

// TestRemoteFlippedBytes flips bits in a file and repairs its checksums. Reading it as a remote
// segment must succeed or return ErrCorrupt or ErrUnsupported.
func TestRemoteFlippedBytes(t *testing.T) {
	sm := sampleFile()
	for pos := 0; pos < len(sm.file)-format.TrailerBytes; pos += 5 * testutil.ScaleFlag("flip-step", 131, *flipStep) {
		b := slices.Clone(sm.file)
		b[pos] ^= 1 << (pos % 8)
		if err := readRemote(repair(b, sm), 0); err != nil && !errors.Is(err, segment.ErrCorrupt) && !errors.Is(err, segment.ErrUnsupported) {
			t.Fatalf("byte %d: %v", pos, err)
		}
	}
}

func TestLongFooter(t *testing.T) {
	tb := randomTable(rand.New(rand.NewPCG(1, 2)), 10)
	tb.cfg.Meta.EndOffset = string(make([]byte, 2*tailBytes))
	if v, err := openRemoteView(fileOf(t, tb), 0); err != nil || v.Metadata().EndOffset != tb.cfg.Meta.EndOffset || v.session.Requests.Load() != 2 {
		t.Error(err)
	}
}
