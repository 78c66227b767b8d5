package pgtype_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/query/pgtype"
)

func TestRuneCount(t *testing.T) {
	for _, s := range []string{"", "a", "äöü", "日本語のテキスト", "abcdefgh", "abcdefghi", "0123456ä", "01234567€x", strings.Repeat("a€𝄞ß", 9)} {
		for from := range len(s) + 1 {
			if !utf8.ValidString(s[from:]) {
				continue
			}
			if got, want := pgtype.RuneCount([]byte(s[from:])), utf8.RuneCountInString(s[from:]); got != want {
				t.Errorf("%q has %d characters, not %d", s[from:], want, got)
			}
		}
	}
}
