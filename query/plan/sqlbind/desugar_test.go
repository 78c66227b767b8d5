package sqlbind_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestExpansions(t *testing.T) {
	f := func(d fn.Dialect, sugar, expanded string) {
		t.Helper()
		describe := func(e string) string {
			return plantest.Describe(t, "SELECT "+e+" AS x FROM events", plan.Options{Dialect: d})
		}
		if got, want := describe(sugar), describe(expanded); got != want || strings.HasPrefix(got, "error") {
			t.Errorf("%s is planned as\n%s\nwant\n%s", sugar, got, want)
		}
	}
	f(fn.Pinot, "add(qty, id, 1)", "qty + id + 1")
	f(fn.Pinot, "negate(qty)", "-qty")
	f(fn.Pinot, "notIn(qty, 1, 2)", "qty NOT IN (1, 2)")
	f(fn.Pinot, "isNotNull(qty)", "qty IS NOT NULL")
	f(fn.Pinot, "isDistinctFrom(qty, 1)", "qty IS DISTINCT FROM 1")
	f(fn.Pinot, "caseWhen(ok, 1, 2)", "CASE WHEN ok THEN 1 ELSE 2 END")
	f(fn.Postgres, "rank(3) WITHIN GROUP (ORDER BY qty)", "1 + count(*) FILTER (WHERE qty < 3)")
	f(fn.Postgres, "rank(3) WITHIN GROUP (ORDER BY qty DESC)", "1 + count(*) FILTER (WHERE qty > 3 OR qty IS NULL)")
	f(fn.Postgres, "dense_rank(3) WITHIN GROUP (ORDER BY qty)", "1 + count(DISTINCT qty) FILTER (WHERE qty < 3)")
}

func TestDiffColumns(t *testing.T) {
	q, err := plantest.PrepareSQL(t, "SELECT * FROM DIFF(prices, VERSION 1, VERSION 2)", plan.Options{Catalog: plantest.NewTemporalCatalog()})
	if err != nil {
		t.Fatal(err)
	}
	const want = "k integer, valid_from date, valid_to date, change text, old_v integer, new_v integer, changed_columns text[], commits bigint[]"
	if got := plantest.ColumnsText(q.Columns); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
