package pinotcmd

import (
	"strings"
	"testing"
)

func TestRowsDiffer(t *testing.T) {
	f := func(types, theirs, ours, want string) {
		t.Helper()
		var a, b [][]any
		if err := decodeExactly([]byte(theirs), &a); err != nil || decodeExactly([]byte(ours), &b) != nil {
			t.Fatal(theirs, ours)
		}
		got := (&comparer{tolerance: 1e-6}).rowsDiffer(a, b, strings.Fields(types))
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s and %s: %q, want %q", theirs, ours, got, want)
		}
	}
	f("DOUBLE STRING", `[[1.0,"a"],[1.0000001,"b"]]`, `[[1,"b"],[1.0000001,"a"]]`, "")
	f("DOUBLE_ARRAY", `[[[1.0E10,"NaN"]]]`, `[[[10000000000,"NaN"]]]`, "")
	f("DOUBLE", `[[1.0]]`, `[[1.001]]`, "[1.0], Alluvium returned [1.001]")
	f("DOUBLE", `[[0]]`, `[[null]]`, "null")
	f("LONG", `[[9007199254740993]]`, `[[9007199254740992]]`, "9007199254740993")
	f("STRING", `[["a"],["a"],["b"]]`, `[["a"],["b"],["b"]]`, `["a"]`)
	f("INT", `[[1]]`, `[]`, "1 row,")
	f("INT", `[[1]]`, `[[]]`, "column list")
}
