package shred

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestSubColumnNamesAreShort(t *testing.T) {
	keys := append(slices.Repeat([]string{strings.Repeat("é", 120)}, MaxDepth-1), "last")
	if got := namePrefix(keys); len(got) > 140 || !utf8.ValidString(got) || !strings.HasSuffix(got, ".last$") {
		t.Errorf("got %q", got)
	}
}
