package sql

import (
	"strings"
	"testing"
)

func TestShape(t *testing.T) {
	f := func(in, want string) {
		t.Helper()
		if got := Shape(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
	f("select 1", "select ?")
	f("  SELECT a1,\n\tb FROM t1 -- the table\n WHERE c = 'it''s' AND d>=-1.5e-3 /* x */", "SELECT a1, b FROM t1 WHERE c = ? AND d>=-?")
	f("select a from t where b in (1, 2,3) limit 10", "select a from t where b in (?…) limit ?")
	f("select a from t where b in (7) limit 10", "select a from t where b in (?) limit ?")
	f("values (1,'a'),(2,'b')", "values (?…),(?…)")
	f(`select "x 1", $1, E'a\'b', $$it's$$, $q$ $$ $q$, 1, c`, `select "x 1", $1, ?…, c`)
	f("select /* a /* b */ secret */ 1", "select ?")
	f("select /* a /* b */ it's */ 'secret'", "select ?")
	f("select E'a'\n'b\\' secret' -- c\n 'd\\' secret', x", "select ?, x")
	f(`select E'a', 'b\', x`, "select ?…, x")
	f("select -- a\r'b\nsecret'", "select ?")
	f("select\f1", "select ?")
	f("select 'open", "select ?")
	f("select 1::numeric(50,10)", "select ?::numeric(?…)")
	f("", "")
	long := "select a from t where b in (" + strings.Repeat("12345, ", 50_000) + "1)"
	f(long, "select a from t where b in (?…)")
}

func FuzzShape(f *testing.F) {
	f.Add("select 'a', $$b$$ -- c")
	f.Fuzz(func(t *testing.T, text string) {
		// Placeholders can expand the text only by a bounded factor.
		if once := Shape(text); len(once) > len(text)+3*len(text)+3 {
			t.Errorf("%q grew to %q", text, once)
		}
	})
}
