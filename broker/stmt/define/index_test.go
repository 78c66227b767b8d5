package define

import "testing"

func TestUnusedNameBeyondNine(t *testing.T) {
	tried := 0
	if got := unusedName("idx", func(string) bool { tried++; return tried < 12 }); got != "idx11" {
		t.Errorf("the twelfth name is %s, want idx11", got)
	}
}
