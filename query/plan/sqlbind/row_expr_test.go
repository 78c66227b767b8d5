package sqlbind_test

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan/sqlbind"
)

func TestBindInfersFieldTypes(t *testing.T) {
	f := func(text string, want ...schema.Type) {
		t.Helper()
		e, err := sqlbind.ParseRowExpr(text, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		types := make([]schema.Type, len(e.Names))
		if _, err := e.Bind(t.Context(), types, schema.Type{}); err != nil || !slices.Equal(types, want) {
			t.Errorf("%s: got %v, %v, want %v", text, types, err, want)
		}
	}
	f("lower(a.b) || a.b", schema.Text)
	f("a < b", schema.Float64, schema.Float64)
	f("a = 'x'", schema.Text)
	f("a = 10000000000", schema.Numeric)
	f("NOT a", schema.Bool)
}

func TestRejectsNondeterministicExpressions(t *testing.T) {
	for text, code := range map[string]string{
		"random()": "42P17", "now()": "42P17", "(SELECT 1)": sqlerr.FeatureNotSupported, "$1": sqlerr.FeatureNotSupported,
	} {
		e, err := sqlbind.ParseRowExpr(text, fn.Postgres)
		if err == nil {
			_, err = e.Bind(t.Context(), nil, schema.Type{})
		}
		if err == nil || sqlerr.Code(err) != code {
			t.Errorf("%s: got %v, want SQLSTATE %s", text, err, code)
		}
	}
}
