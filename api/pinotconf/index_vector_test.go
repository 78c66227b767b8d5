package pinotconf

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestVectorIndexConfig(t *testing.T) {
	f := func(field string, want schema.VectorIndexConfig, warned string) {
		t.Helper()
		ix, warnings, fault := readIndexed("", field)
		if fault != "" || ix.Vector["v"] != want || !strings.Contains(warnings, warned) || warned == "" && warnings != "" {
			t.Errorf("%s: %+v, warnings %q, error %q", field, ix.Vector, warnings, fault)
		}
	}
	f(`{"name":"v","indexTypes":["VECTOR"]}`, schema.VectorIndexConfig{Distance: schema.DistanceCosine, Dimensions: 0, Links: 16, Breadth: 100}, "")
	f(`{"name":"v","encodingType":"RAW","indexType":"VECTOR","properties":{"vectorIndexType":"HNSW","vectorDimension":1536,
		"vectorDistanceFunction":"DOT_PRODUCT","version":1,"commitDocs":"1"}}`, schema.VectorIndexConfig{
		Distance:   schema.DistanceInnerProduct,
		Dimensions: 1536,
		Links:      16,
		Breadth:    100,
	}, "commitDocs: has no effect")
	f(`{"name":"v","indexes":{"vector":{"vectorDimension":3,"vectorDistanceFunction":"L2","properties":{"maxCon":"8","beamWidth":"40"}}}}`,
		schema.VectorIndexConfig{Distance: schema.DistanceL2, Dimensions: 3, Links: 8, Breadth: 40}, "")
	f(`{"name":"v","indexes":{"vector":{"vectorIndexType":"IVF_PQ"}}}`, schema.VectorIndexConfig{
		Distance:   schema.DistanceCosine,
		Dimensions: 0,
		Links:      16,
		Breadth:    100,
	}, "uses HNSW")
	f(`{"name":"v","indexType":"VECTOR","indexes":{"vector":{"disabled":true}}}`, schema.VectorIndexConfig{}, "")

	refused := func(field string, reasons ...string) {
		t.Helper()
		_, _, fault := readIndexed("", field)
		for _, r := range reasons {
			if !strings.Contains(fault, r) {
				t.Errorf("%s: error %q, want %q", field, fault, r)
			}
		}
	}
	refused(`{"name":"v","indexType":"VECTOR","properties":{"vectorIndexType":"x","vectorDimension":0,"vectorDistanceFunction":"L1","maxCon":513}}`,
		`unknown type "x"`, "vectorDimension: must be an integer of at least 1", `unknown distance function "L1"`, "maxCon: must be at most 512")
	refused(`{"name":"tags","indexType":"VECTOR"}`, "a vector index is not supported on type")
	refused(`{"name":"w","indexType":"VECTOR"}`, `"w"`)
}
