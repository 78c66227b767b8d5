package admincmd

import "testing"

func TestValuePatternMatchesWholeWords(t *testing.T) {
	pattern := valuePattern([]string{"id=47", "email=a.b"})
	for text, want := range map[string]bool{`{"id":47}`: true, "a.b": true, "4711": false, "axb": false} {
		if got := pattern.MatchString(text); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
}
