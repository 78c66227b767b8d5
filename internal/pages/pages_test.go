package pages

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestBlocks(t *testing.T) {
	const page = "# A\n```sql\nSELECT 1;\n```\n```\n1\n```\nText.\n```sh\nls\n```\n\nMore.\n```\nnot its answer\n```\n```json\n{}\n```\n```sh\nls\n```\n"
	got := Blocks(page)
	want := []Block{{"sql", "SELECT 1;\n", "1\n", true}, {"sh", "ls\n", "", false}, {"json", "{}\n", "", false}, {"sh", "ls\n", "", false}}
	if len(got) != len(want) {
		t.Fatalf("%+v", got)
	}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("%+v, want %+v", got[i], want[i])
		}
	}
}

func TestRight(t *testing.T) {
	f := func(want, got string, right bool) {
		t.Helper()
		if b := (Block{Want: want, HasWant: true}); b.Matches(got) != right {
			t.Errorf("%q for %q is right: %v", got, want, !right)
		}
	}
	f("a\n", "a\n", true)
	f("a\n", "ab\n", false)
	f("…\n", "anything\n", true)
	f("a … b\n", "a 17 b\n", true)
	f("a … b …\n", "a 17 b 18\n", true)
	f("a … b\n", "a 17 c\n", false)
	f("a …", "b", false)
	if b := (Block{}); !b.Matches("what it may be") {
		t.Error("a block without expected output must match any output")
	}
}

func TestRunRetriesUntilMatch(t *testing.T) {
	n := 0
	a := Action{RetryFor: time.Minute, Do: func(context.Context, string) (string, error) {
		if n++; n < 2 {
			return "", errors.New("not yet")
		}
		return string(rune('0' + n)), nil
	}}
	if got, err := a.Run(t.Context(), &Block{Want: "3", HasWant: true}); got != "3" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
	a.RetryFor = 0
	if _, err := a.Run(t.Context(), &Block{Want: "3", HasWant: true}); err == nil {
		t.Error("an output mismatch was not reported")
	}
}
