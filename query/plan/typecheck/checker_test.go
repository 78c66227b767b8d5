package typecheck_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestDeclaredParameterTypes(t *testing.T) {
	f := func(text string, declared []schema.Type, want ...schema.Type) {
		t.Helper()
		q, err := plantest.PrepareSQL(t, text, plan.Options{ParamTypes: declared})
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if len(q.ParamTypes) != len(want) {
			t.Fatalf("%s: %v", text, q.ParamTypes)
		}
		for i := range want {
			if q.ParamTypes[i] != want[i] {
				t.Errorf("%s: $%d is %v, want %v", text, i+1, q.ParamTypes[i], want[i])
			}
		}
	}
	f("select id from events where id = $1", []schema.Type{schema.Int16}, schema.Int16)
	f("select id from events where id = any($1)", []schema.Type{schema.Int16.AsList()}, schema.Int16.AsList())
	f("select id from events where product = $1", []schema.Type{schema.Varchar}, schema.Varchar)
	f("select id from events where amount = $1", []schema.Type{schema.Float64}, schema.Float64)
	f("select id from events where id = $1 and qty = $2", []schema.Type{{}, schema.Int64}, schema.Int64, schema.Int64)
	f("select id from events where product = $1", []schema.Type{schema.Unknown}, schema.Text)
}

func TestNestedRepetitionIsBounded(t *testing.T) {
	f := func(name, open, inner, end string, depth int, ok bool) {
		t.Helper()
		text := "select " + strings.Repeat(open, depth) + inner + strings.Repeat(end, depth) + " from events"
		_, err := plantest.PrepareSQL(t, text, plan.Options{})
		if ok && err != nil || !ok && sqlerr.Code(err) != sqlerr.StatementTooComplex {
			t.Errorf("%s, %d deep: %v", name, depth, err)
		}
	}
	f("coalesce", "coalesce(", "qty", ", 1)", 8, true)
	f("coalesce", "coalesce(", "qty", ", 1)", 200, false)
	f("nullif", "nullif(", "qty", ", 1)", 200, false)
	f("case", "case ", "qty", " when 1 then 2 when 3 then 4 end", 100, false)
	f("between", "(", "ok", " between false and true)", 100, false)
	f("distinct", "(", "ok", " is distinct from true)", 100, false)
	f("in", "(", "ok", " in (ok, true))", 200, false)
	f("in subquery", "coalesce((select ", "qty", "), 1)", 100, false)
	f("greatest", "greatest(", "qty", ", 1)", 200, true)
}
