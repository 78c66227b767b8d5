package scan

import (
	"bytes"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// slicedParts serves a vector in parts of ten values.
type slicedParts struct{ v *column.Vector }

func (p slicedParts) UnpackedBytes() int64 { return p.v.MemoryBytes() }

func (p slicedParts) Part(id uint32) (*column.Vector, uint32) {
	first := int(id - id%10)
	return p.v.Slice(first, min(first+10, p.v.N)), uint32(first)
}

func TestGatherPacked(t *testing.T) {
	r, v := rand.New(rand.NewPCG(1, 1)), column.New(schema.Text, 0)
	for i := range 95 {
		v.AppendString(strings.Repeat(strconv.Itoa(i), i%40))
	}
	var got column.Vector
	for _, n := range []int{ChunkRows, 0, 1, gatherBatch, gatherBatch + 1} {
		ids := make([]uint32, n)
		for i := range ids {
			ids[i] = r.Uint32N(uint32(v.N))
		}
		if Gather(segment.PackedValues(v.Type, v.N, slicedParts{v}), ids, &got); got.N != n {
			t.Fatalf("got %d rows, want %d", got.N, n)
		}
		for i, id := range ids {
			if want := v.Bytes(int(id)); !bytes.Equal(got.Bytes(i), want) {
				t.Fatalf("row %d of %d: got %q, want %q", i, n, got.Bytes(i), want)
			}
		}
	}
}
