package sqltree_test

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

func TestTableNames(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		got, err := sqltree.TableNames(text)
		if fmt.Sprint(got, err) != want {
			t.Errorf("%s: %v, %v; want %s", text, got, err, want)
		}
	}
	f("select 1", "[] <nil>")
	f("with x as (select * from b) select * from x join A on true where c in (select d from \"E\") limit 1, 2; select 1 from b", "[E a b] <nil>")
	f("select lookUp('s.teams', 'name', 'id', team) from games", "[games teams] <nil>")
	if _, err := sqltree.TableNames("select from from"); err == nil {
		t.Error("found tables in invalid SQL")
	}
}
