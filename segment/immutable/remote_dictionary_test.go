package immutable

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/format"
)

const blockedRows = 50_000

// blockedColumns has a large dictionary of each layout. The table holds value(x) for even x.
var blockedColumns = []struct {
	name  string
	value func(x int64) column.Value
}{
	{"int", func(x int64) column.Value { return column.IntValue(schema.Int64, x-blockedRows) }},
	{"float", func(x int64) column.Value { return column.FloatValue(schema.Float64, float64(x)/8) }},
	{"decimal", func(x int64) column.Value {
		return column.Value{Type: schema.Numeric, D: column.DecimalFromInt64(x, 2)}
	}},
	{"plain", func(x int64) column.Value {
		r := rand.New(rand.NewPCG(uint64(x), 1))
		return column.BytesValue(schema.Text, fmt.Appendf(nil, "%016x%016x%x", r.Uint64(), r.Uint64(), r.Uint64()>>(x%64)))
	}},
	{"packed", func(x int64) column.Value {
		return column.BytesValue(schema.Text, fmt.Appendf(nil, "http://example.org/%s/%016x", strings.Repeat("a", int(x%40)), uint64(x)*0x9e3779b97f4a7c15))
	}},
}

var blockedFile = sync.OnceValue(func() []byte {
	rng, tb, s := rand.New(rand.NewPCG(7, 8)), &table{n: blockedRows}, &schema.Schema{Name: "t"}
	var ix schema.IndexingConfig
	for i, c := range blockedColumns {
		v := column.New(c.value(0).Type, tb.n)
		for _, x := range rng.Perm(tb.n) {
			value := c.value(2 * int64(x))
			value.Null = x%1000 == 7
			v.Append(value)
		}
		s.Fields, tb.cols = append(s.Fields, schema.Field{ID: uint32(i + 1), Name: c.name, Type: v.Type}), append(tb.cols, v)
		ix.Dictionary = append(ix.Dictionary, c.name)
	}
	tb.cfg = build.Config{Table: &schema.Table{Name: "t", Schema: s, Config: &schema.TableConfig{Indexing: ix}}, Meta: &segment.Metadata{Name: "t"}}
	return fileOf(&testing.T{}, tb)
})

// TestDictionaryBlocks compares searches and reads of remote dictionaries with those of the local file.
func TestDictionaryBlocks(t *testing.T) {
	file, rng := blockedFile(), rand.New(rand.NewPCG(9, 10))
	local, err := open(vfs.NewMapping(file, nil), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer local.Release()
	if err := local.Check(); err != nil {
		t.Fatal(err)
	}
	for i, c := range blockedColumns {
		id := uint32(i + 1)
		v, _ := openRemoteView(file, 64<<20)
		want, _ := local.Column(id)
		blocks, all := v.pieces(id).blocks, want.Dictionary().Values()
		if blocks == nil || blocks.Packed != (c.name == "packed") {
			t.Fatalf("%s has the blocks %+v", c.name, blocks)
		}
		v.Expect(segment.Needs{Opened: []uint32{id}, Lookups: map[uint32][]column.Value{id: {c.value(2)}}})
		before := v.session.Fetched.Load()
		if err := v.Load(); err != nil {
			t.Fatal(err)
		}
		got, _ := v.Column(id)
		if _, ok := got.Dictionary().Lookup(c.value(2)); !ok || v.session.Fetched.Load()-before > format.StripeBytes*5/4 {
			t.Errorf("%s: found %v, after fetching %d bytes", c.name, ok, v.session.Fetched.Load()-before)
		}
		var sought []column.Value
		for b := range blocks.values {
			from, to := blocks.IDs(b)
			sought = append(sought, all.Value(from), all.Value(to-1), blocks.Separators.Values().Value(max(b-1, 0)))
		}
		for range 2000 {
			sought = append(sought, c.value(rng.Int64N(2*blockedRows+200)))
		}
		for _, x := range sought {
			id, ok := got.Dictionary().Lookup(x)
			wantID, wantOK := want.Dictionary().Lookup(x)
			if id != wantID || ok != wantOK || got.Dictionary().LowerBound(x) != want.Dictionary().LowerBound(x) {
				t.Fatalf("%s: %v has id %d (%v), want %d (%v)", c.name, x, id, ok, wantID, wantOK)
			}
		}
		var a, b column.Vector
		if err := errors.Join(got.Read(0, blockedRows, &a), want.Read(0, blockedRows, &b)); err != nil {
			t.Fatal(err)
		}
		for k, whole := 0, got.Dictionary().Values().Whole(); k < blockedRows; k++ {
			if !equalValues(a.Value(k), b.Value(k)) || k < all.N && !equalValues(whole.Value(k), all.Value(k)) {
				t.Fatalf("%s: row or id %d", c.name, k)
			}
		}
		if v.Release(); v.session.Cache().Stats().PinnedBytes != 0 {
			t.Errorf("%s: %+v", c.name, v.session.Cache().Stats())
		}
	}
}

// readBlocks prefetches, reads and searches column id of a remote file, without loading its dictionary whole.
func readBlocks(file []byte, id uint32) error {
	v, err := openRemoteView(file, 64<<20)
	if err != nil {
		return err
	}
	defer v.Release()
	x := blockedColumns[id-1].value(2)
	v.Expect(segment.Needs{Opened: []uint32{id}, Lookups: map[uint32][]column.Value{id: {x}}})
	return segment.Guard(func() error {
		rows := v.Fetch([]segment.Rows{{Column: id, Docs: []segment.DocRange{{To: 2000}}}})
		defer rows.Release()
		c, err := v.Column(id)
		if err := errors.Join(err, v.Load(), rows.Wait()); err != nil {
			return err
		}
		c.Dictionary().Lookup(x)
		return c.Read(0, 2000, new(column.Vector))
	})
}

func checkFile(file []byte) error {
	s, err := open(vfs.NewMapping(file, nil), nil)
	if err != nil {
		return err
	}
	defer s.Release()
	return segment.Guard(s.Check)
}

// withBlocks returns a copy of the test file in which edit has changed the dictionary of column id.
// It recomputes the checksums where possible.
func withBlocks(id uint32, edit func(b *format.Buffer, raw []byte, dir *format.DictionaryBlocks)) []byte {
	return withFooter(blockedFile(), func(file []byte, f *format.Footer) {
		c := &f.Columns[id-1]
		b := c.Dictionary()
		raw := file[b.Offset:][:b.Length]
		dir, _ := b.DictionaryBlocks(c.Meta.Cardinality)
		edit(b, raw, dir)
		b.CRC = crc32c.Sum(raw)
		if dir, _ = b.DictionaryBlocks(c.Meta.Cardinality); dir == nil {
			return
		}
		for i := range dir.Blocks {
			for _, e := range []*format.Extent{&dir.Blocks[i].Values, &dir.Blocks[i].Table} {
				e.CRC = crc32c.Sum(raw[e.Offset:][:e.Length])
			}
		}
		b.Params = dir.Params()
	})
}

func TestCorruptDictionaryBlock(t *testing.T) {
	file := slices.Clone(blockedFile())
	v, _ := openRemoteView(file, 0)
	for _, m := range v.Metadata().Columns {
		b := v.pieces(m.ID).blocks
		for _, piece := range appendNonNil(nil, &b.values[1], b.tables[1]) {
			file[piece.Offset+piece.Length/2] ^= 4
			if err := readBlocks(file, m.ID); !errors.Is(err, segment.ErrCorrupt) {
				t.Errorf("%s, at %d: %v", m.Name, piece.Offset, err)
			}
			file[piece.Offset+piece.Length/2] ^= 4
		}
		truncated := withBlocks(m.ID, func(b *format.Buffer, _ []byte, dir *format.DictionaryBlocks) {
			dir.Blocks[1].Values.Length -= 8
			b.Params = dir.Params()
		})
		if remote, local := readBlocks(truncated, m.ID), checkFile(truncated); !errors.Is(remote, segment.ErrCorrupt) || !errors.Is(local, segment.ErrCorrupt) {
			t.Errorf("%s, truncated: the read returned %v, and the check %v", m.Name, remote, local)
		}
	}
	// Only the verifier can notice a separator that sends searches to the wrong block.
	misleading := withBlocks(1, func(b *format.Buffer, _ []byte, dir *format.DictionaryBlocks) {
		dir.Separators[1]++
		b.Params = dir.Params()
	})
	if err := checkFile(misleading); !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("a wrong separator: %v", err)
	}
}

// FuzzDictionaryBlocks fuzzes the block directory and data of a dictionary, keeping checksums valid.
func FuzzDictionaryBlocks(f *testing.F) {
	for i := range uint8(len(blockedColumns)) {
		f.Add(i, uint16(2), []byte{0x41}, uint32(8), []byte{0xff})
		f.Add(i, uint16(0), []byte{}, uint32(76), []byte{0xff, 0xff, 0xff, 0x7f})
	}
	f.Fuzz(func(t *testing.T, col uint8, paramsAt uint16, params []byte, at uint32, patch []byte) {
		id := uint32(col)%uint32(len(blockedColumns)) + 1
		file := withBlocks(id, func(b *format.Buffer, raw []byte, _ *format.DictionaryBlocks) {
			copy(b.Params[int(paramsAt)%len(b.Params):], params)
			copy(raw[int(at)%len(raw):], patch)
		})
		for _, err := range []error{readBlocks(file, id), checkFile(file)} {
			if err != nil && !errors.Is(err, segment.ErrCorrupt) {
				t.Fatal(err)
			}
		}
	})
}
