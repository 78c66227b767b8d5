package dashboard

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestBind(t *testing.T) {
	f := func(sql, want string, names ...string) {
		t.Helper()
		got, gotNames, err := Bind(sql)
		if err != nil || got != want || !slices.Equal(gotNames, names) {
			t.Errorf("%s\nis  %s %q (%v)\nnot %s %q", sql, got, gotNames, err, want, names)
		}
	}
	f("SELECT 1", "SELECT 1")
	f("a = {x} OR {long_name} IS NULL OR b = {x}", "a = $1  OR $2          IS NULL OR b = $1 ", "x", "long_name")
	f("'{x}' || \"{x}\" /* {x} /* */ {x} */ || {x} -- {x}\n+ {y}", "'{x}' || \"{x}\" /* {x} /* */ {x} */ || $1  -- {x}\n+ $2 ", "x", "y")
	f("'it''s {x}' || {x}", "'it''s {x}' || $1 ", "x")
	f(`E'\' {x}' || {x}`, `E'\' {x}' || $1 `, "x")
	f(`'\' || {x}`, `'\' || $1 `, "x")
	f("$$ {x} $$ || $t$ $$ {x} $t$ || {x}", "$$ {x} $$ || $t$ $$ {x} $t$ || $1 ", "x")
	f("'{x}", "'{x}")
	bad := func(sql, want string) {
		t.Helper()
		if _, _, err := Bind(sql); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", sql, err, want)
		}
	}
	bad("a = {", "at byte 5")
	bad("a = {x y}", "at byte 5")
	bad("a = {1}", "at byte 5")
	bad("a = $1", "{name}")
}

// FuzzBind checks that Bind preserves positions and changes only filter references.
func FuzzBind(f *testing.F) {
	for _, s := range []string{"a = {x}", "'{x}' {y}", "$a$ {x} $a$", "/*/* {x} */", "E'\\'{x}'", "$", "$$", "{", "e'", "--{x}"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		got, names, err := Bind(sql)
		if err != nil {
			return
		}
		if len(names) < 10 && len(got) != len(sql) {
			t.Fatalf("%q and %q differ in length", got, sql)
		}
		if len(names) == 0 && got != sql {
			t.Fatalf("%q became %q without a filter", sql, got)
		}
	})
}

func TestParse(t *testing.T) {
	f := func(doc, want string) {
		t.Helper()
		_, err := Parse([]byte(doc))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%.80s: %v, want %q", doc, err, want)
		}
	}
	f(`{"title":"t","filters":[{"name":"x"}],"panels":[{"title":"<script>","sql":"SELECT {x}","view":"pie"}]}`, "")
	f(`{}`, "")
	f(`{"panels":[{"title":"p","sql":"SELECT {y}"}]}`, "panel 1 (p): the panel's SQL refers to undefined filter {y}")
	f(`{"panels":[{"title":"p","sql":""}]}`, "1 to")
	f(`{"panels":[{"title":"p","sql":"x","view":"map"}]}`, `not "map"`)
	f(`{"panels":[{"title":"p","sq":"x"}]}`, "sq")
	f(`{"filters":[{"name":"a b"}]}`, "a b")
	f(`{"filters":[{"name":"a"},{"name":"a"}]}`, "duplicate filter name")
	f(`{"refreshSeconds":-1}`, "refreshSeconds")
	f(`{"title":"`+strings.Repeat("x", 300)+`"}`, "title")
	f(`{"panels":[`+strings.Repeat(`{"title":"p","sql":"x"},`, 50)+`{"title":"p","sql":"x"}]}`, "at most 40")
	f(`{} {}`, "unexpected data after the end of the document")
	f(`[`, "document")
}

func TestValues(t *testing.T) {
	d := &Dashboard{Filters: []Filter{{Name: "a", Value: "1"}, {Name: "b", Options: []string{"x", "y"}}}}
	f := func(chosen map[string]string, want string) {
		t.Helper()
		values, err := d.Values([]string{"b", "a"}, Selection{Filters: chosen}, time.Time{})
		got := ""
		for _, v := range values {
			if v == nil {
				got += "null,"
			} else {
				got += *v + ","
			}
		}
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%v: %s, want %s", chosen, got, want)
		}
	}
	f(nil, "null,1,")
	f(map[string]string{"a": "", "b": "x"}, "x,null,")
	f(map[string]string{"b": "z"}, `filter b has no option "z"`)
	f(map[string]string{"c": ""}, `the dashboard has no filter "c"`)
}
