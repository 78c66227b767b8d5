package jsonb

import (
	"bytes"
	"cmp"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestOrderKeyOfDeepDocumentDoesNotAllocate(t *testing.T) {
	if testutil.RaceEnabled {
		t.Skip("the race detector makes a sync.Pool drop items")
	}
	doc := append(bytes.Repeat([]byte("["), 3000), bytes.Repeat([]byte("]"), 3000)...)
	key := AppendOrderKey(nil, doc)
	if n := testing.AllocsPerRun(100, func() { key = AppendOrderKey(key[:0], doc) }); n > 0 {
		t.Errorf("%v allocations for each key", n)
	}
}

func TestOrderKey(t *testing.T) {
	// The values of a group are equal, and the groups ascend.
	groups := [][]string{
		{`[]`}, {`null`}, {`""`}, {`"\n"`}, {`"\""`}, {`"\": "`}, {`"1"`}, {`"1.0"`}, {`"a"`, `"\u0061"`}, {`"ab"`}, {`"b"`},
		{`-1e2000`}, {`-1e30`}, {`-10`, `-10.0`, `-1e1`}, {`-9.99`}, {`-2`}, {`-0.5`, `-0.50`, `-5e-1`}, {`-1e-30`},
		{`0`, `0.00`, `-0`, `0e5`}, {`1e-30`}, {`0.05`}, {`0.5`}, {`1`, `1.0`, `1.000`, `10e-1`}, {`1.01`}, {`2`}, {`9.99`},
		{`10`, `1e1`}, {`100`, `1e2`, `0.1e3`}, {`1e30`}, {`1e2000`, `10e1999`}, {`1e99999999999999999999`},
		{`false`}, {`true`},
		{`[null]`}, {`[1]`, `[1.0]`}, {`[2]`}, {`[[]]`}, {`[[1, 2, 3]]`}, {`[0, 5]`}, {`[1, 2]`}, {`[1, 10]`}, {`[[1], 2]`},
		{`{}`}, {`{"a": 2}`, `{"a": 2.0}`}, {`{"a": 10}`}, {`{"a": {"x": 1, "y": 1}}`}, {`{"b": 1}`}, {`{"a": 1, "b": 2}`, `{"b": 2.0, "a": 1}`},
	}
	ranks, keys := map[string]int{}, map[string][]byte{}
	for rank, group := range groups {
		for _, text := range group {
			doc, err := Canonical([]byte(text))
			if err != nil {
				t.Fatal(err)
			}
			ranks[text], keys[text] = rank, AppendOrderKey(nil, doc)
			for n := range doc {
				AppendOrderKey(nil, doc[:n]) // Damaged input must not cause a panic.
				AppendOrderKey(nil, doc[n:])
			}
		}
	}
	for a := range keys {
		for b := range keys {
			want := cmp.Compare(ranks[a], ranks[b])
			if got := bytes.Compare(keys[a], keys[b]); got != want {
				t.Errorf("comparing %s with %s = %d, want %d", a, b, got, want)
			}
			if want != 0 && bytes.HasPrefix(keys[a], keys[b]) {
				t.Errorf("the key of %s is a prefix of the key of %s", b, a)
			}
		}
	}
}
