package sqlbind_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
	"github.com/alluviumdb/alluvium/query/sql"
)

// outputColumns plans a query on a view v. The temporal table prices has the key k and the value v.
func outputColumns(t *testing.T, view, from string) (string, error) {
	t.Helper()
	stmts, err := sql.Parse(view, false)
	if err != nil {
		t.Fatal(err)
	}
	tables := plantest.NewTemporalCatalog()
	views := map[string]*plan.Relation{"v": {View: &plan.View{Name: "v", Stmt: &stmts[0], Catalog: tables}}}
	q, err := plantest.PrepareSQL(t, "SELECT * FROM "+from, plan.Options{Catalog: plan.Overlay{Base: tables, Relations: views}})
	if err != nil {
		return "", err
	}
	var names []string
	for _, c := range q.Columns {
		names = append(names, c.Name)
	}
	return strings.Join(names, " "), nil
}

const diff = "DIFF(v, VERSION 1, VERSION 2)"

// DIFF returns each key column once, and every other column as an old and a new value.
func TestDiffInfersKey(t *testing.T) {
	for view, want := range map[string]string{
		"SELECT k, day, v FROM prices":                                     "k day change old_v new_v",
		"SELECT v, sum(k) AS n FROM prices GROUP BY v":                     "v change old_n new_n",
		"SELECT count(*) AS n FROM prices":                                 "change old_n new_n",
		"SELECT DISTINCT ON (v) k, v FROM prices":                          "v change old_k new_k",
		"WITH p AS (SELECT k AS id, v FROM prices) SELECT * FROM p":        "id change old_v new_v",
		"SELECT 1 AS side, v FROM prices UNION ALL SELECT 2, v FROM rates": "side change old_v new_v",
		"SELECT k AS net, v AS sign FROM prices":                           "net change old_sign new_sign",
	} {
		want += " changed_columns"
		if got, err := outputColumns(t, view, diff); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", view, got, err, want)
		}
	}
}

func TestHistoryColumnsDoNotCollideWithGeneratedNames(t *testing.T) {
	got, err := outputColumns(t, "SELECT k AS step, v AS island FROM prices", "HISTORY(v)")
	if want := "step island sys_from sys_to asserted_at author message"; err != nil || got != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestViewMustReadTemporalTable(t *testing.T) {
	for _, from := range []string{diff, "HISTORY(v)"} {
		if _, err := outputColumns(t, "SELECT id FROM users", from); sqlerr.Code(err) != sqlerr.WrongObjectType {
			t.Errorf("%s: got %v, want SQLSTATE %s", from, err, sqlerr.WrongObjectType)
		}
	}
}
