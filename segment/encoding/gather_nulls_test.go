package encoding

import (
	"math/rand/v2"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestGatherNullsMatchesContains(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		nulls, gap, step := roaring.New(), uint32(2)<<r.IntN(12), uint32(2)<<r.IntN(10)
		for doc := r.Uint32N(gap); doc < 140_000; doc += 1 + r.Uint32N(gap) {
			nulls.Add(doc)
		}
		nulls.AddRange(60_000, 60_000+r.Uint64N(70_000))
		nulls.RunOptimize()
		v := column.New(schema.Int32, 0)
		var docs []uint32
		for doc := r.Uint32N(140_000); len(docs) < 1000; doc += r.Uint32N(step) {
			docs = append(docs, doc)
			v.Append(column.IntValue(schema.Int32, 0))
		}
		GatherNulls(nulls, docs, v)
		for i, doc := range docs {
			if v.IsNull(i) != nulls.Contains(doc) {
				t.Fatalf("document %d: NULL is %v", doc, v.IsNull(i))
			}
		}
	}
}
