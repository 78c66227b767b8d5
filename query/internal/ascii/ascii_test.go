package ascii

import "testing"

func TestScanning(t *testing.T) {
	if got := SkipWhile("1aé2", 1, IsAlpha); got != 4 {
		t.Errorf("the letters end at %d, want 4", got)
	}
	for s, want := range map[string]bool{"": false, "09": true, "-1": false, "1 ": false} {
		if AllDigits(s) != want {
			t.Errorf("AllDigits(%q) = %t", s, !want)
		}
	}
}
