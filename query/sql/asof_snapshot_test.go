package sql

import (
	"testing"

	pg "github.com/sqlc-dev/oliphant"
)

func TestAsOfSnapshot(t *testing.T) {
	f := func(text string, tables map[int]string, all string) {
		t.Helper()
		stmts, err := Parse(text, false)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		st := &stmts[0]
		for at, want := range tables {
			if got := st.SnapshotOf(&pg.RangeVar{Location: int32(at)}); got != want {
				t.Errorf("%s: the table at %d is read as of %q, not %q", text, at, got, want)
			}
		}
		if got := st.DefaultSnapshot(); got != all {
			t.Errorf("%s: all tables are read as of %q, not %q", text, got, all)
		}
	}
	f("select a from t as of snapshot 'x' where a > 1", map[int]string{14: "x"}, "")
	f("select a from t as of snapshot 'x'", map[int]string{14: ""}, "x")
	f("select a from t union select a from t as of snapshot 'x';", map[int]string{14: "", 36: "x"}, "")
	f("select a from t as of snapshot 'x' b where b.a > 1", map[int]string{14: "x"}, "")
	f("select a from s.t as b as of snapshot 'x''y' limit 1", map[int]string{14: "x'y"}, "")
	f(`select a from "s"."t" b as of snapshot 'x' except select a from t`, map[int]string{14: "x", 64: ""}, "")
	f("select a from r, t as of snapshot 'x', u", map[int]string{14: "", 17: "x", 39: ""}, "")
	f("select a from r join t as of snapshot 'x' on true", map[int]string{14: "", 21: "x"}, "")
	f("select a from (r as of snapshot 'x' cross join t)", map[int]string{15: "x"}, "")
	f("select a from t where a = b as of snapshot 'x'", map[int]string{14: ""}, "x")
	f("select a from t order by b, c as of snapshot 'x'", map[int]string{14: ""}, "x")
	f("select a from t limit 5 as of snapshot 'x'", map[int]string{14: ""}, "x")
	f("select a from (select a from t) s as of snapshot 'x'", map[int]string{29: ""}, "x")
	f("select snapshot as of from t", map[int]string{26: ""}, "")
}
