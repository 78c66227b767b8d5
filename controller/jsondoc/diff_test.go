package jsondoc

import (
	"fmt"
	"strings"
	"testing"
)

func TestDiffJSON(t *testing.T) {
	f := func(from, to string, want ...string) {
		t.Helper()
		list, err := Diff("", []byte(from), []byte(to))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, d := range list {
			got = append(got, fmt.Sprint(d))
		}
		if strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Errorf("%s and %s: %q, want %q", from, to, got, want)
		}
	}
	f(`{"a":1,"b":null}`, ` { "a" : 1 } `)
	f(`{"a":1,"b":{"c":"x"}}`, `{"a":1.0,"b":{"c":"y","d":true}}`, `~ .a: 1 -> 1.0`, `~ .b.c: "x" -> "y"`, `+ .b.d: true`)
	f(`{"l":[{"name":"a"},{"name":"b","t":1}]}`, `{"l":[{"name":"b","t":2},{"name":"c"}]}`,
		`- .l[a]: {"name":"a"}`, `~ .l[b].t: 1 -> 2`, `+ .l[c]: {"name":"c"}`)
	f(`{"l":[1,2]}`, `{"l":[2,1]}`, `~ .l: [1,2] -> [2,1]`)
	f(`{"l":[{"name":"a"},{"name":"b"}]}`, `{"l":[{"name":"b"},{"name":"a"}]}`, `~ .l.order: ["a","b"] -> ["b","a"]`)
	f(``, `{"a":1}`, `+ : {"a":1}`)
	if _, err := Diff("", []byte("{"), nil); err == nil {
		t.Error("truncated JSON was accepted")
	}
}

// Each path repeats the name of the array element, so the differences are far larger than the documents.
func TestLongPaths(t *testing.T) {
	document := func(value int) []byte {
		element := map[string]any{"name": strings.Repeat("n", 100_000)}
		for key := range 100 {
			element[fmt.Sprint(key)] = value
		}
		return Encode([]any{element})
	}
	if list, err := Diff("", document(1), document(2)); err == nil {
		t.Errorf("Diff listed %d differences", len(list))
	}
	if Equal(document(1), document(2)) || !Equal(document(1), append(document(1), ' ')) {
		t.Error("Equal is wrong")
	}
}

// A table's owner chooses the documents, and no timeout can end a comparison.
func TestWorkDoesNotGrowWithDepth(t *testing.T) {
	allocations := func(depth int) float64 {
		document := func(last int) []byte {
			return fmt.Appendf(nil, "%s[%s%d]%s", strings.Repeat(`{"a":`, depth), strings.Repeat(`{"b":1},`, 1000), last, strings.Repeat("}", depth))
		}
		a, b := document(1), document(2)
		return testing.AllocsPerRun(1, func() { Equal(a, b) })
	}
	if shallow, deep := allocations(1), allocations(100); deep > 2*shallow {
		t.Errorf("%v allocations at depth 100, and %v at depth 1", deep, shallow)
	}
}
