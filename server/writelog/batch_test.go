package writelog

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestArrayOfEqualElementsMayBeLarge(t *testing.T) {
	for elements, want := range map[int]bool{10: false, 100_000: true} {
		array := column.Value{Type: schema.Int64.AsList(), List: &column.Vector{Type: schema.Int64, N: elements, Int64s: make([]int64, elements)}}
		v := column.New(array.Type, 1)
		v.Append(array)
		block, err := rowblock.Append(nil, &column.Batch{N: 1, Cols: []*column.Vector{v}})
		if err != nil {
			t.Fatal(err)
		}
		b := &ingest.RawBatch{
			Records: []ingest.Record{{Value: block}}, Next: ingest.Offset(clusterstate.WriteOffset(1)),
			Offset: func(int) ingest.Offset { return ingest.Offset(clusterstate.WriteOffset(0)) },
		}
		if MayBeLarge(b) != want || MaxDecodedBytes(b) < 8*elements {
			t.Errorf("%d elements in a block of %d bytes count as %d bytes", elements, len(block), MaxDecodedBytes(b))
		}
	}
}
