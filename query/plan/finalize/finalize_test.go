package finalize_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestBindSubstitutes(t *testing.T) {
	q, err := plantest.PrepareSQL(t, "select id from events where id in ($1, $2) and country = any($3) order by ts limit $4 offset $5", plan.Options{})
	if err != nil {
		t.Fatal(err)
	}
	before := plantest.ExplainText(q.Root)
	list := column.New(schema.Text, 2)
	list.AppendString("de")
	list.AppendString("fr")
	params := []column.Value{
		column.IntValue(schema.Int64, 1), column.IntValue(schema.Int64, 2),
		{Type: schema.Text.AsList(), List: list}, column.IntValue(schema.Int64, 3), column.IntValue(schema.Int64, 4),
	}
	n, err := q.Bind(plantest.NewContext(), params)
	if err != nil {
		t.Fatal(err)
	}
	got := plantest.ExplainText(n)
	for _, want := range []string{"id IN (1, 2)", "country IN ('de'::text, 'fr'::text)", "Limit: 7", "Top: 7", "Count: 3", "Offset: 4", "Order By: ts"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	if plantest.ExplainText(q.Root) != before {
		t.Error("Bind changed the query")
	}
}

func TestBindChecksParameters(t *testing.T) {
	q, err := plantest.PrepareSQL(t, "select id from events where id = $1 limit $2", plan.Options{})
	if err != nil {
		t.Fatal(err)
	}
	f := func(code string, params ...column.Value) {
		t.Helper()
		_, err := q.Bind(plantest.NewContext(), params)
		if (err == nil) != (code == "") || err != nil && sqlerr.Code(err) != code {
			t.Errorf("%v: %v", params, err)
		}
	}
	one := column.IntValue(schema.Int64, 1)
	f("", one, one)
	f("", column.NullValue(schema.Int64), column.NullValue(schema.Int64))
	f("", column.IntValue(schema.Int16, 1), one)
	f("", column.DecimalValue(column.DecimalFromInt64(10, 1)), one)
	f(sqlerr.ProtocolViolation, one)
	f(sqlerr.InvalidRowCountInLimit, one, column.IntValue(schema.Int64, -1))
}
