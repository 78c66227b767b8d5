package match

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// The predicate selects rows for permanent deletion, so injected clauses must be rejected.
func TestCheck(t *testing.T) {
	def := schema.NewTable(1, 1, "t", schema.Realtime, &schema.Schema{Name: "t", Fields: []schema.Field{
		{ID: 1, Name: "a", Type: schema.Int64},
	}}, &schema.TableConfig{})
	f := func(where, fault string) {
		t.Helper()
		err := Check(def, where)
		if fault == "" && err != nil || fault != "" && (err == nil || !strings.Contains(err.Error(), fault)) {
			t.Errorf("%s: %v, want %q", where, err, fault)
		}
	}
	f("a = 5", "")
	f("a IN (5, 6) OR a IS NULL -- both", "")
	f("b = 5", `"b" does not exist`)
	f("true", "matches every row")
	f("a = 5) LIMIT (3", "must be a single predicate")
	f("a = 5) GROUP BY (a", "GROUP BY")
	f("a = 5) UNION ALL SELECT a FROM t WHERE (a = 7", "must be a single predicate")
	f("a = $1", "must be a single predicate")
	f("a = 5); SELECT 1 FROM t WHERE (a = 1", "must be a single predicate")
}
