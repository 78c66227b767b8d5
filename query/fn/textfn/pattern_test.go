package textfn

import (
	"strings"
	"testing"
)

func TestLikeNeedle(t *testing.T) {
	f := func(pattern, want string) {
		t.Helper()
		p, err := CompileLike(pattern, '\\', false)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Needle(); string(got) != want {
			t.Errorf("%s: %q, want %q", pattern, got, want)
		}
	}
	f("%green%", "green")
	f(`%50\%%`, "50%")
	f("%gr_en%", "")
	f("%%", "")
	f("green%", "")
	f("%green", "")
	f("%a%b%", "")
}

func TestRegexpLiterals(t *testing.T) {
	f := func(pattern, flags, prefix, needle string, only bool) {
		t.Helper()
		re, err := CompileRegexp(nil, pattern, flags)
		if err != nil {
			t.Fatal(err)
		}
		l := RegexpLiterals(re)
		if string(l.Prefix) != prefix || string(l.Needle) != needle || l.PrefixOnly != only {
			t.Errorf("%s: %q %q %v", pattern, l.Prefix, l.Needle, l.PrefixOnly)
		}
	}
	f("green", "", "", "green", false)
	f("^green", "", "green", "", true)
	f("^green.*x$", "", "green", "", false)
	f("^green$", "", "green", "", false)
	f("^gre+n", "", "gr", "", false)
	f(`^a\.b`, "", "a.b", "", true)
	f("^green|red", "", "", "", false)
	f("^green", "i", "", "", false)
	f("green", "i", "", "", false)
	f("^(green)", "", "", "", false)
	f("^green", "n", "", "", false) // no prefix: with flag n, ^ matches at the start of any line
	f("gr.en", "", "", "", false)
}

// FuzzLike compares the matcher with a naive implementation.
func FuzzLike(f *testing.F) {
	f.Add("hello", "h%o")
	f.Add("héllo", "h_llo")
	f.Add("aab", "%a_")
	f.Add("a%b", `a\%b`)
	f.Fuzz(func(t *testing.T, s, pattern string) {
		if len(s) > 30 || len(pattern) > 12 || strings.ContainsRune(s, '\uFFFD') || strings.ContainsRune(pattern, '\uFFFD') {
			return
		}
		p, err := CompileLike(pattern, '\\', false)
		if err != nil {
			return
		}
		got, _ := p.MatchUntil([]byte(s), func() error { return nil })
		if want := plainLike([]rune(s), []rune(pattern)); got != want {
			t.Fatalf("%q like %q: %v", s, pattern, got)
		}
	})
}

func plainLike(s, p []rune) bool {
	switch {
	case len(p) == 0:
		return len(s) == 0
	case p[0] == '%':
		for i := range len(s) + 1 {
			if plainLike(s[i:], p[1:]) {
				return true
			}
		}
		return false
	case len(s) == 0:
		return false
	case p[0] == '\\':
		return len(p) > 1 && s[0] == p[1] && plainLike(s[1:], p[2:])
	}
	return (p[0] == '_' || p[0] == s[0]) && plainLike(s[1:], p[1:])
}

// FuzzRegexp checks that compiling and matching a pattern never panics.
func FuzzRegexp(f *testing.F) {
	f.Add(`^(a|b)*[[:alpha:]]\d{2,3}$`, "i")
	f.Add(`[]a-]\m\M(?:x)`, "")
	f.Fuzz(func(t *testing.T, pattern, flags string) {
		if re, err := CompileRegexp(nil, pattern, flags); err == nil {
			re.MatchUntil([]byte("abc"), nil)
		}
	})
}
