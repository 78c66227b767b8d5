package jsonscan

import (
	"encoding/json"
	"slices"
	"testing"
)

const sample = `{"a\n" : [1, -0.5e+3, true, false, null, [], {}], "a longer key": "x \"\u00e9\\"}`

func TestSkipAgreesWithEncodingJSON(t *testing.T) {
	for i := range len(sample) {
		for _, text := range []string{sample[:i+1], sample[:i] + sample[i+1:], sample[:i] + "0" + sample[i:]} {
			s, b := Scanner{MaxDepth: 8}, []byte(text)
			if valid := s.Skip(b, 0, 0) == len(b); valid != json.Valid(b) {
				t.Errorf("%s: valid is %v (%s)", text, valid, s.ErrMsg)
			}
		}
	}
}

func TestSkipRejects(t *testing.T) {
	for _, text := range []string{"\"\xff\"", `"\ud800"`, `[[[[1]]]]`} {
		if s := (Scanner{MaxDepth: 2}); s.Skip([]byte(text), 0, 0) >= 0 || s.ErrMsg == "" {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestMembers(t *testing.T) {
	var got []string
	s := Scanner{MaxDepth: 8}
	end := s.Members([]byte(sample), 0, func(key, value []byte) bool {
		got = append(got, string(key), string(Compact(nil, value)))
		return true
	})
	want := []string{"a\n", `[1,-0.5e+3,true,false,null,[],{}]`, "a longer key", `"x \"\u00e9\\"`}
	if end != len(sample) || !slices.Equal(got, want) {
		t.Errorf("got %q, end %d", got, end)
	}
}
