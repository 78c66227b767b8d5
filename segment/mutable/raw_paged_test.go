package mutable

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"weak"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/frame"
)

// TestPages covers empty, page-aligned and multi-page values, half of them compressible.
func TestPages(t *testing.T) {
	for _, sizes := range [][]int{{0, 0}, {3, 2000, 0, 70_000}, {pageBytes, 0, pageBytes, pageBytes}, {1, pageBytes - 1, 5, 3*pageBytes + 7, 0, 9}} {
		for _, compresses := range []bool{false, true} {
			all, w, random := column.New(schema.Bytea, 0), newBytesWriter(compresses), rand.NewChaCha8([32]byte{})
			var readers []values
			for i, size := range sizes {
				value := bytes.Repeat([]byte("abcdefg"), size)[:size]
				if i%2 == 0 {
					random.Read(value)
				}
				all.AppendBytes(value)
				w.append(all, i, 1)
				readers = append(readers, w.values())
			}
			for all.N < segment.BlockRows {
				all.AppendBytes(nil)
			}
			w.append(all, len(sizes), all.N-len(sizes))
			closed, _ := w.close()
			w.append(all, 1, 1) // starting the next block must not affect existing readers
			image := imageOf(closed)
			stored, err := readImage(image)
			if err != nil {
				t.Fatal(err)
			}
			for rows, r := range append(readers, closed, stored) {
				for i := range min(rows+1, len(sizes)) {
					got := column.New(schema.Bytea, 0)
					r.read(0, i+1, got)
					r.gather([]uint32{uint32(i) + 7}, 7, got)
					if got.N != i+2 || !bytes.Equal(got.Bytes(i), all.Bytes(i)) || !bytes.Equal(got.Bytes(i+1), all.Bytes(i)) {
						t.Errorf("sizes %v, compressed %v: reader %d has another value %d", sizes, compresses, rows, i)
					}
				}
			}
			plain := imageOf(&bytesValues{offsets: all.Offsets, data: all.Data})
			if shrinks := compresses && len(all.Data) > 0; shrinks && len(image) >= len(plain) || !shrinks && !bytes.Equal(image, plain) {
				t.Errorf("sizes %v, compressed %v: a frame of %d bytes, that of a vector has %d", sizes, compresses, len(image), len(plain))
			}
		}
	}
}

func imageOf(v values) []byte {
	var w frame.Writer
	v.(closedValues).put(&w)
	return encoding.AlignedCopy(w.Bytes())
}

func readImage(image []byte) (values, error) {
	r, _, err := frame.Next(image, false)
	if err != nil {
		return nil, err
	}
	return readValues(r, schema.JSON, false)
}

// A corrupted block must be either rejected or readable without a panic.
func TestDamagedPages(t *testing.T) {
	all, w := column.New(schema.JSON, 0), newBytesWriter(true)
	for i := range segment.BlockRows {
		all.AppendString("10"[:1+i/60_000])
	}
	w.append(all, 0, all.N)
	closed, _ := w.close()
	image, refused := imageOf(closed), 0
	rest := len(closed.(*pagedValues).last)
	for at := range len(image) - rest {
		if at > 64 && at < 4*all.N {
			continue // skip the offsets array
		}
		image[at] ^= 0x11
		if v, err := readImage(image); err == nil {
			v.read(0, all.N, column.New(schema.JSON, 0))
		} else {
			refused++
		}
		image[at] ^= 0x11
	}
	if refused < 100 {
		t.Errorf("only %d corruptions were detected", refused)
	}
}

func TestPagesCompressDocuments(t *testing.T) {
	table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "doc", Type: schema.JSON}}}}
	docs := column.New(schema.JSON, 0)
	for i := range 1000 {
		docs.AppendBytes(fmt.Appendf(nil, `{"n": %01000d}`, i))
	}
	docs.AppendNull()
	s, err := New(Config{Table: table})
	if err == nil {
		err = cmp.Or(s.Append(&column.Batch{N: docs.N, Cols: []*column.Vector{docs}}), s.Commit(Commit{}))
	}
	size := int64(len(docs.Data))
	if err != nil || s.Bytes() >= size/2 || s.PackedBytes() < size {
		t.Errorf("%d bytes held and %d counted of %d: %v", s.Bytes(), s.PackedBytes(), size, err)
	}
	var w frame.Writer
	if err := s.Snapshot().PutRows(&w, 0, new(Rows)); err != nil || w.Size() >= size/2 {
		t.Errorf("a frame of %d bytes: %v", w.Size(), err)
	}
	// The second config needs the documents in a dictionary, which happens if rows are carried over to a new segment.
	inverted := *table
	inverted.Config = &schema.TableConfig{Indexing: schema.IndexingConfig{Inverted: []string{"doc"}}}
	for _, target := range []*schema.Table{table, &inverted} {
		next, err := New(Config{Table: target})
		if err != nil {
			t.Fatal(err)
		}
		for rows := range openRows(t, s, s.Snapshot()) {
			err = next.AppendRows(*rows)
		}
		var got column.Vector
		if err := cmp.Or(err, next.Commit(Commit{}), next.Snapshot().st.column(0).Read(0, docs.N, &got)); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got.Data, docs.Data) || !slices.Equal(got.Offsets, docs.Offsets) || !got.IsNull(1000) || got.IsNull(999) {
			t.Error("rows did not round-trip through the frame")
		}
	}
}

// Cut no longer uses its view when it copies the rows, so the rows must keep their block's file mapped.
func TestRowsKeepTheirFileMapped(t *testing.T) {
	s, err := New(Config{Table: &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "doc", Type: schema.JSON}}}}})
	if err != nil {
		t.Fatal(err)
	}
	docs := column.New(schema.JSON, 0)
	for range segment.BlockRows {
		docs.AppendString("{}")
	}
	mustAppend(t, s, &column.Batch{N: docs.N, Cols: []*column.Vector{docs}})
	mustCommit(t, s, Commit{})
	block, file := images(t, s, s.Snapshot())[0], new([64]byte)
	block.parts[0].file = file
	s.Adopt(map[int]*Block{0: block})
	mapped := weak.Make(file)
	var rows Rows
	if err := s.Snapshot().ReadRows(0, docs.N, &rows); err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	if mapped.Value() == nil {
		t.Error("the file can be unmapped while the rows point into it")
	}
	runtime.KeepAlive(rows)
}

func TestRangesOfOpenIDs(t *testing.T) {
	narrow, wide := make(openIDs16, 200), make(openIDs32, 200)
	for i := range narrow {
		narrow[i] = uint16(65535 - i*331)
		wide[i] = uint32(narrow[i])
	}
	bounds := []uint32{0, 1, 32767, 32768, wide[70], 65535, 65536, 1 << 31, 1<<32 - 1}
	for _, ids := range []idReader{narrow, wide} {
		for _, lo := range bounds {
			for _, hi := range bounds {
				got := column.Bitmap{5, 5, 5, 0}
				ids.Match(3, 197, segment.IDSet{Lo: lo, Hi: hi}, got)
				for i, id := range wide[3:] {
					if got.Get(i) != (lo <= id && id <= hi) {
						t.Fatalf("%T: %d between %d and %d: %v", ids, id, lo, hi, got.Get(i))
					}
				}
			}
		}
	}
}
