package answer

import (
	"strings"
	"testing"
)

// rows parses lines of space-separated values; - is NULL.
func rows(lines ...string) (out Rows) {
	for _, l := range lines {
		var row []*string
		for _, v := range strings.Fields(l) {
			if v == "-" {
				row = append(row, nil)
				continue
			}
			row = append(row, &v)
		}
		out = append(out, row)
	}
	return out
}

func TestSame(t *testing.T) {
	f := func(a, b Rows, same bool) {
		t.Helper()
		if err := Same(a, b); (err == nil) != same {
			t.Errorf("%v", err)
		}
	}
	f(rows("1 a", "2 b"), rows("1 a", "2 b"), true)
	f(rows("1 a", "2 b"), rows("2 b", "1 a"), true)
	f(rows("1 a"), rows("1 a", "1 a"), false)
	f(rows("1 a", "1 a"), rows("1 a", "2 b"), false)
	f(rows("0.30000000000000004"), rows("0.3"), true)
	f(rows("0.3001"), rows("0.3"), false)
	f(rows("12.0000"), rows("12"), true)
	f(rows("9007199254740993"), rows("9007199254740992"), false)
	f(rows("-"), rows("-"), true)
	f(rows("-"), rows("0"), false)
	f(nil, rows(), true)
}

func TestSameRounded(t *testing.T) {
	f := func(a, b string, same bool) {
		t.Helper()
		if err := SameRounded(rows(a), rows(b)); (err == nil) != same {
			t.Errorf("%s and %s: %v", a, b, err)
		}
	}
	f("a 0.112", "a 0.1120275", true)
	f("a 16.988682", "a 16.98868185", true)
	f("a 0.113", "a 0.1120275", true)
	f("a 0.114", "a 0.1120275", false)
	f("a 12", "a 12.5", false)
	f("b 0.112", "a 0.1120275", false)
}

func TestSameExceptTies(t *testing.T) {
	for a, same := range map[string]bool{"0.57": true, "0.58": true, "0.56": false, "0.59": false, "0.575": false, "0.6": false} {
		if err := SameExceptTies(rows(a), rows("0.57")); (err == nil) != same {
			t.Errorf("%s: %v", a, err)
		}
	}
}

func TestParseReadsFormat(t *testing.T) {
	want := map[string]Rows{"q1": rows("1 a],[", "- 2.5"), "q2": {}}
	doc, err := Format(want)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Parse(doc)
	if err != nil || len(got) != 2 || Same(got["q1"], want["q1"]) != nil || len(got["q2"]) != 0 {
		t.Fatalf("%v %v\n%s", got, err, doc)
	}
}
