package dml

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

func TestVersionedUpdateOfIdentityColumn(t *testing.T) {
	table := &schema.Table{Name: "t", Schema: &schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Int32, Identity: "always"}}}}
	table.Config = &schema.TableConfig{Upsert: &schema.UpsertConfig{}, Temporal: &schema.Temporal{}}
	for value, valid := range map[string]bool{"1": false, "default": true} {
		list, err := sql.Parse("update t set id = "+value, false)
		if err != nil {
			t.Fatal(err)
		}
		set := list[0].Node.GetUpdateStmt().TargetList
		_, upsertErr := upsertStrategy{versionedStrategy{table}}.assignments(&list[0], set)
		_, temporalErr := temporalStrategy{versionedStrategy{table}}.assignments(&list[0], set)
		for kind, err := range map[string]error{"upsert": upsertErr, "temporal": temporalErr} {
			if (err == nil) != valid || err != nil && sqlerr.Code(err) != sqlerr.GeneratedAlways {
				t.Errorf("%s table, SET id = %s: error %v", kind, value, err)
			}
		}
	}
}
