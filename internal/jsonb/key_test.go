package jsonb

import (
	"bytes"
	"cmp"
	"testing"
)

func TestOrderKey(t *testing.T) {
	// The values of a group are equal, and the groups ascend.
	groups := [][]string{
		{`[]`}, {`null`}, {`""`}, {`"\n"`}, {`"\""`}, {`"\": "`}, {`"1"`}, {`"1.0"`}, {`"a"`, `"\u0061"`},
		{`-1e2000`}, {`-10`}, {`-9.5`, `-9.50`}, {`-9`}, {`0`, `-0.0`}, {`0.05`, `5e-2`}, {`1`, `1.0`}, {`9`}, {`10`}, {`1e2000`, `10e1999`},
		{`false`}, {`true`}, {`[9]`, `[9.0]`}, {`[[]]`}, {`[[1, 2, 3]]`}, {`[1, 2]`}, {`[[1], 2]`},
		{`{}`}, {`{"a": 2}`}, {`{"a": {"x": 1, "y": 1}}`}, {`{"b": 1}`}, {`{"a": 1, "b": 2}`, `{"b": 2.0, "a": 1}`},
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
