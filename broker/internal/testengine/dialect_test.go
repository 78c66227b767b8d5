package testengine

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// A session that may write the result must not lose digits to the DOUBLEs of Pinot's first engine.
func TestPinotBySettingKeepsWholeNumbers(t *testing.T) {
	w := newVariants(t, []schema.Field{{ID: 1, Name: "id", Type: schema.Int64}}, schema.IndexingConfig{}, []string{"9007199254740992"})
	got, err := run(w.sessions["pinot"], "SELECT id + 1 FROM plain")
	if err != nil || !slices.Equal(got, []string{"9007199254740993"}) {
		t.Errorf("%v, %v", got, err)
	}
}
