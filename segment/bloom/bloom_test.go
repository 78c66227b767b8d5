package bloom

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// A change to these hashes would make servers rebuild their segments after an upgrade.
func TestLayoutIsStable(t *testing.T) {
	for want, ix := range map[string]schema.IndexingConfig{
		"f42eb47b4bc373ff": {},
		"abb3bd285709a53d": {Pruning: map[string]schema.IndexOptions{Type.Name: {}}},
		"e29b08573d0befe9": {
			SortedColumn: "s", Inverted: []string{"i"}, NoDictionary: []string{"n"}, Dictionary: []string{"d"}, Range: []string{"r"}, Text: []string{"t"},
			Pruning: map[string]schema.IndexOptions{Type.Name: {"a": Type.Pruning.DefaultOptions, "b": Options{FPP: 0.01, MaxBytes: 64}}},
		},
	} {
		table := &schema.Table{Config: &schema.TableConfig{Indexing: ix}}
		if got := table.Layout(); got != want {
			t.Errorf("%+v has layout %s, want %s", ix, got, want)
		}
	}
}
