package regex

import (
	"reflect"
	"testing"
)

func TestLeftmostFirstAgreesWithGo(t *testing.T) {
	for _, pattern := range []string{"", "a|ab", "ab(c)?", "a*", "^a", "(^|b)a*", "$", `\ya`, `\Y`, `\y(.)`, `\Aa|é`, `\ma`, `b\M`, ".*?"} {
		for _, flags := range []string{"", "i", "n"} {
			re, err := Compile(pattern, flags)
			if err != nil {
				t.Fatal(err)
			}
			// These costs force each search strategy in turn: one call to Go's regexp for all
			// matches, one call per match, and a search through a cancelable reader.
			for _, re.cost = range []int{1, maxUncheckedSteps / 20, maxUncheckedSteps} {
				for _, src := range []string{"", "aaaaa", "ab abc\nAab\na", "éaé a\xc3a\xa9ab😀"} {
					var got [][]int
					err := re.AllLeftmostFirst([]byte(src), nil, func(m []int) error { got = append(got, m); return nil })
					if want := re.test.FindAllStringSubmatchIndex(src, -1); err != nil || !reflect.DeepEqual(got, want) {
						t.Errorf("%q with flags %q and cost %d in %q: got %v, %v, want %v", pattern, flags, re.cost, src, got, err, want)
					}
				}
			}
		}
	}
}
