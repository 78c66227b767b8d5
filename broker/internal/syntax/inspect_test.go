package syntax

import (
	"strings"
	"testing"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/query/sql"
)

func TestInspect(t *testing.T) {
	f := func(text string, property func(*pg.Node) bool, want bool) {
		t.Helper()
		list, err := sql.Parse(text, false)
		if err != nil {
			t.Fatal(err)
		}
		if got := property(list[0].Node); got != want {
			t.Errorf("%s: got %t", text, got)
		}
	}
	f("with x as (delete from t) select 1", WritesInWith, true)
	f("with x as (select 1) delete from t", WritesInWith, false)
	f("rollback to s", EndsFailedBlock, true)
	f("release s", EndsFailedBlock, false)
	f("select * from t for share", HasLockingClause, true)
	f("select * from (select * from t for share) x", HasLockingClause, false)
}

func TestClipKeepsValidUTF8(t *testing.T) {
	prefix := strings.Repeat("x", 499)
	if got := Clip(prefix + "éé"); got != prefix+"…" {
		t.Errorf("got %q", got)
	}
}
