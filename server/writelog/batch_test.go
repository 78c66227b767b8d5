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
	for _, tc := range []struct {
		rows, elements int
		large          bool
	}{{1, 10, false}, {1, 100_000, true}, {100, 1000, true}} {
		elements := &column.Vector{Type: schema.Int64, N: tc.elements, Int64s: make([]int64, tc.elements)}
		v := column.NewConst(column.Value{Type: schema.Int64.AsList(), List: elements}, tc.rows)
		if tc.rows == 1 {
			v = v.Flatten()
		}
		block, err := rowblock.Append(nil, &column.Batch{N: tc.rows, Cols: []*column.Vector{v}})
		if err != nil {
			t.Fatal(err)
		}
		b := &ingest.RawBatch{
			Records: []ingest.Record{{Value: block}}, Next: ingest.Offset(clusterstate.WriteOffset(uint64(tc.rows))),
			Offset: func(int) ingest.Offset { return ingest.Offset(clusterstate.WriteOffset(0)) },
		}
		if MayBeLarge(b) != tc.large || MaxDecodedBytes(b) < 8*tc.rows*tc.elements {
			t.Errorf("%+v: a block of %d bytes counts as %d bytes", tc, len(block), MaxDecodedBytes(b))
		}
	}
}
