package session

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/audit"
)

func TestAuditClassification(t *testing.T) {
	f := func(text string, kind audit.Kind, action string, tables ...string) {
		t.Helper()
		list, err := sql.Parse(text, false)
		if err != nil {
			t.Fatal(err)
		}
		if s := &list[0]; auditKind(s) != kind || actionOf(s) != action || !slices.Equal(tablesNamed(s), tables) {
			t.Errorf("%s: got %q, %q, %q", text, auditKind(s), actionOf(s), tablesNamed(s))
		}
	}
	f("select * from public.a, s.b", audit.Query, "SELECT", "a", "s.b")
	f("with x as (delete from a) select 1", audit.Write, "SELECT", "a")
	f("copy a from stdin", audit.Write, "COPY", "a")
	f("drop table a", audit.DDL, "DROP TABLE", "a")
	f("alter table a owner to r", audit.Privileges, "ALTER TABLE", "a")
	f("begin", "", "BEGIN")
}

func TestResultHash(t *testing.T) {
	hash := func(values ...float64) string {
		var h resultHash
		for _, v := range values {
			h.Add(&column.Batch{N: 1, Cols: []*column.Vector{column.NewConst(column.FloatValue(schema.Float64, v), 1)}})
		}
		return h.String()
	}
	if hash(1, 2) != hash(2, 1+1e-13) {
		t.Error("the hash depends on the row order or on rounding errors")
	}
	if hash(1, 1) == hash(2, 2) || hash(1) == hash(1, 1) {
		t.Error("different results have the same hash")
	}
}
