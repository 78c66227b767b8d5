package mutable

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/frame"
)

// TestPages has values that end with a page, lie in several, and are empty.
func TestPages(t *testing.T) {
	for _, sizes := range [][]int{{0, 0}, {3, 2000, 0, 70_000}, {pageBytes, 0, pageBytes}, {1, pageBytes - 1, 5, 3*pageBytes + 7, 0, 9}} {
		all, w, random := column.New(schema.Bytea, 0), newBytesWriter(), rand.NewChaCha8([32]byte{})
		var readers []values
		for i, size := range sizes {
			value := make([]byte, size)
			random.Read(value)
			all.AppendBytes(value)
			w.append(all, i, 1)
			readers = append(readers, w.values())
		}
		closed, _ := w.close()
		w.append(all, all.N-1, 1) // the next block
		for rows, r := range append(readers, closed) {
			for i := range min(rows+1, all.N) {
				got := column.New(schema.Bytea, 0)
				r.read(0, i+1, got)
				r.gather([]uint32{uint32(i) + 7}, 7, got)
				if got.N != i+2 || !bytes.Equal(got.Bytes(i), all.Bytes(i)) || !bytes.Equal(got.Bytes(i+1), all.Bytes(i)) {
					t.Errorf("sizes %v: reader %d has another value %d", sizes, rows, i)
				}
			}
		}
		var got, want frame.Writer
		closed.(closedValues).put(&got)
		if putVector(&want, all); !bytes.Equal(got.Bytes(), want.Bytes()) {
			t.Errorf("sizes %v: the frame differs from that of a vector", sizes)
		}
	}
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
