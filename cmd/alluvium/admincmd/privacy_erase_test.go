package admincmd

import "testing"

func TestWithErased(t *testing.T) {
	const (
		before = `{"ingestionConfig":{"privacyConfigs":[{"columnName":"id","erased":["a"]}]},"n":9007199254740993}`
		after  = `{"ingestionConfig":{"privacyConfigs":[{"columnName":"id","erased":["a","b"]},{"columnName":"email","erased":["c"]}]},"n":9007199254740993}`
	)
	for config, want := range map[string]string{before: after, after: ""} {
		if got, err := withErased([]byte(config), map[string]string{"id": "b", "email": "c"}); err != nil || string(got) != want {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
	}
}

func TestValuePatternMatchesWholeWords(t *testing.T) {
	pattern := valuePattern([]string{"id=47", "email=a.b"})
	for text, want := range map[string]bool{`{"id":47}`: true, "a.b": true, "4711": false, "axb": false} {
		if got := pattern.MatchString(text); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
}
