package dml

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

func TestMergeIntoIdentityColumn(t *testing.T) {
	table := &schema.Table{Name: "t", Config: &schema.TableConfig{}, Schema: &schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Int32, Identity: "always"}}}}
	for action, want := range map[string]string{
		"values (7)":                         sqlerr.GeneratedAlways,
		"values (default)":                   "0 values",
		"overriding user value values (7)":   "0 values",
		"overriding system value values (7)": "1 values",
	} {
		list, err := sql.Parse("merge into t using s on false when not matched then insert "+action, false)
		if err != nil {
			t.Fatal(err)
		}
		when := list[0].Node.GetMergeStmt().MergeWhenClauses[0].GetMergeWhenClause()
		values, err := (&mergePlan{table: table}).clause(t.Context(), &stmt.Env{}, &stmt.Prepared{Parsed: &list[0]}, "t", when, new([]schema.Type))
		got := fmt.Sprint(len(values), " values")
		if err != nil {
			got = sqlerr.Code(err)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", action, got, want)
		}
	}
}
