package fragcodec

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
)

// Every field of a leaf must be either encoded or listed as local. Other tests would miss a field
// that the codec forgets, because a server in the broker's process receives the leaf without
// encoding.
func TestLeafFieldsAreClassified(t *testing.T) {
	check := func(typ reflect.Type, encoded, local string) {
		known := strings.Fields(encoded + " " + local)
		for i := range typ.NumField() {
			if name := typ.Field(i).Name; !slices.Contains(known, name) {
				t.Errorf("%v.%s: encode the field and list it here, or list it as local", typ, name)
			}
		}
	}
	check(reflect.TypeFor[plan.Leaf](),
		"Table Temporal Sample Cols Filter HasPolicy Joins After Aggregate Output OrderBy Limit First GroupBy Aggs",
		"Out Offline TableOID AsOf Rules OutNames ManyGroups Of Senders") // fields that are not encoded; the decoder recomputes Out
	check(reflect.TypeFor[plan.LeafJoin](), "Kind Keys BuildKeys Residual NullAware", "Build SwapRows FewRows Table From")
}
