package match

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// The predicate selects rows for permanent deletion, so injected clauses must be rejected.
func TestInvalidPredicates(t *testing.T) {
	def := schema.NewTable(1, 1, "t", schema.Realtime, &schema.Schema{Name: "t", Fields: []schema.Field{
		{ID: 1, Name: "a", Type: schema.Int64},
	}}, &schema.TableConfig{})
	f := func(where, fault string) {
		t.Helper()
		_, err := Columns(def, where)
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

func TestCheckColumns(t *testing.T) {
	table := func(email, other uint32) *schema.Table {
		fields := []schema.Field{{ID: email, Name: "email", Type: schema.Text}, {ID: other, Name: "other", Type: schema.Text}}
		return schema.NewTable(1, 1, "t", schema.Offline, &schema.Schema{Fields: fields}, &schema.TableConfig{})
	}
	const where = "email IS NULL"
	earlier, err := Columns(table(1, 2), where)
	if err != nil {
		t.Fatal(err)
	}
	for later, wantErr := range map[*schema.Table]bool{table(1, 2): false, table(1, 3): false, table(3, 2): true, table(2, 1): true} {
		cond, err := Compile(later, where, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := cond.CheckColumns(earlier); (err != nil) != wantErr {
			t.Errorf("%v: got %v", later.Schema.Fields, err)
		}
	}
}
