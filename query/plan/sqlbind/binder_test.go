package sqlbind_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestResultOrigins(t *testing.T) {
	q, err := plantest.PrepareSQL(t, "select e.qty, x.n, qty + 1 from events e join (select id, name n from users) x on e.id = x.id", plan.Options{})
	if err != nil {
		t.Fatal(err)
	}
	f := func(i int, oid uint32, att int16) {
		t.Helper()
		if c := q.Columns[i]; c.TableOID != oid || c.AttNum != att {
			t.Errorf("column %d: %d.%d, want %d.%d", i, c.TableOID, c.AttNum, oid, att)
		}
	}
	f(0, 16385, 8)
	f(1, 16386, 2)
	f(2, 0, 0)
}

func TestDefaultLimit(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		q, err := plantest.PrepareSQL(t, text, plan.Options{DefaultLimit: 10})
		if err != nil {
			t.Fatal(err)
		}
		if got := plantest.ExplainText(q.Root); !strings.Contains(got, want) {
			t.Errorf("%s: no %q in\n%s", text, want, got)
		}
	}
	f("select id from events", "Count: 10")
	f("select id from events limit 3", "Count: 3")
	f("select id from events union all select id from users", "Count: 10")
}
