package sql

import "testing"

func TestUnescape(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		got := Unescape(text)
		if got != want {
			t.Errorf("%s gives %q, want %q", text, got, want)
		}
		if len(got) != len(text) {
			t.Errorf("%s: positions moved", text)
		}
	}
	f(`select 1`, `select 1`)
	f(`select 'it\'s', 2`, `select 'it''s', 2`)
	f(`select 'a\\b', 2`, `select 'a\b' , 2`)
	f(`select 'a\nb', 'c'`, "select 'a\nb' , 'c'")
	f(`select '\101\x42\u0043'`, `select 'ABC'           `)
	f(`select '\x27'`, `select ''''  `)
	f(`select 'a''\'b'`, `select 'a''''b'`)
	f(`select E'\\', "\n", $$\n$$ -- '\n'`, `select E'\\', "\n", $$\n$$ -- '\n'`)
	f(`select 'open\`, `select 'open\`)
	f(`select '\é'`, `select 'é' `)
}

func TestEnd(t *testing.T) {
	f := func(text string, want int) {
		t.Helper()
		if got := End(text); got != want {
			t.Errorf("%q ends at %d, want %d", text, got, want)
		}
	}
	f("select 1", -1)
	f("select 1; select 2;", 9)
	f("select ';', \";\", $$;$$ /* ; */ -- ;\n;", 37)
	f("select 'open;", -1)
	f("create rule r as (a; b);", 24)
}

func TestOpen(t *testing.T) {
	f := func(text string, want bool) {
		t.Helper()
		if got := EndsUnquoted(text); got != want {
			t.Errorf("Open(%q) = %t", text, got)
		}
	}
	f("select 1 ", true)
	f("", true)
	f("select 'it", false)
	f("select 'it'", true)
	f("select \"a", false)
	f("select 1 -- so", false)
	f("select 1 /* so", false)
	f("select $$a", false)
}
