package scan

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// partsOfTen is a packed dictionary with ten values per part.
type partsOfTen struct{ all *column.Vector }

func (p partsOfTen) UnpackedBytes() int64 { return p.all.MemoryBytes() }

func (p partsOfTen) Part(id uint32) (*column.Vector, uint32) {
	first := id / 10 * 10
	return p.all.Slice(int(first), int(first)+10), first
}

func TestGatherPackedStrings(t *testing.T) {
	r, all := rand.New(rand.NewPCG(1, 2)), column.New(schema.Text, 0)
	for i := range 50 {
		all.AppendBytes(bytes.Repeat([]byte{byte('A' + i)}, i%(shortCopy+5)))
	}
	var got column.Vector
	for range 20 {
		ids := make([]uint32, r.IntN(200))
		for i := range ids {
			ids[i] = r.Uint32N(50)
		}
		Gather(segment.PackedValues(schema.Text, all.N, partsOfTen{all}), ids, &got)
		for i, id := range ids {
			if want := all.Bytes(int(id)); got.N != len(ids) || !bytes.Equal(got.Bytes(i), want) {
				t.Fatalf("row %d of %d: got %q, want %q", i, got.N, got.Bytes(i), want)
			}
		}
	}
}
