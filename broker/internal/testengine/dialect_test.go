package testengine

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Pinot's single-stage engine computes integer arithmetic in DOUBLE. A session that selects the
// Pinot dialect with SET can store its results, so it must keep integers exact instead.
func TestPinotDialectSettingKeepsIntegersExact(t *testing.T) {
	v := newVariants(t, []schema.Field{{ID: 1, Name: "id", Type: schema.Int64}}, schema.IndexingConfig{}, []string{"9007199254740992"})
	got, err := run(v.sessions["pinot"], "SELECT id + 1 FROM plain")
	if err != nil || !slices.Equal(got, []string{"9007199254740993"}) {
		t.Errorf("%v, %v", got, err)
	}
}
