package regex

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// show prints a match with its groups.
func show(re *Regexp, src string) string {
	m := make([]int, 2*(re.Groups()+1))
	if ok, _ := re.Find([]byte(src), 0, m, nil); !ok {
		return "none"
	}
	var parts []string
	for i := 0; i < len(m); i += 2 {
		if m[i] < 0 {
			parts = append(parts, "NULL")
		} else {
			parts = append(parts, src[m[i]:m[i+1]])
		}
	}
	return strings.Join(parts, "|")
}

// The expected results come from PostgreSQL 15.
func TestFind(t *testing.T) {
	f := func(pattern, src, want string) {
		t.Helper()
		re, err := Compile(pattern, "")
		if err != nil {
			t.Errorf("%s: %v", pattern, err)
			return
		}
		if got := show(re, src); got != want {
			t.Errorf("%s in %q: %s, want %s", pattern, src, got, want)
		}
	}
	f("foo|foobar", "foobar", "foobar")
	f("^/(shop|shop/cart)", "/shop/cart/12", "/shop/cart|shop/cart")
	f("Y*?([0-9]{1,3})", "XY1234Z", "Y1|1")
	f("Y*([0-9]{1,3})", "XY1234Z", "Y123|123")
	f("(a|ab)(c|bcd)(d*)", "abcd", "abcd|ab|c|d")
	f("(a+?)(b*)", "aabb", "a|a|")
	f("(a*)*", "b", "|")
	f("(a*)+", "aab", "aa|")
	f("(a|b)*", "ab", "ab|b")
	f("((a)|(b))*", "ab", "ab|b|NULL|b")
	f("(a)?(b)?(x)?", "ab", "ab|a|b|NULL")
	f(`\w+`, "é b", "é")
	f(`\w+\M`, "é b", "é")
	f("(.*?)(b+)", "aabb", "aab|aa|b")
	f(`.\m.`, "ab é", " é")
	f(`(.)\M(.)`, " ab c", "b |b| ")
	f("[[:print:]]+", "\tZoë 中\n", "Zoë 中")
	f(`\x61aaaa|[\x61aaaa]|[b-\x61aaaa]+`, "ab😀", "b😀")
	f(`\s+`, "a\u00a0\u2003\vb", "\u2003\v")
	f(`[\W_]+`, "é, _²b", ", _²")
	f(`[^\S\n]`, "a\n\t", "\t")
	f(`[^\s\S]`, "a", "none")
	f("(?i)[^É]", "éÉx", "x")
	f("(?n)[^x]+", "a\nb", "a")
	f(`\141(?#comment)\cI`, "a\t", "a\t")
}

func TestCompileRejectsInvalidPatterns(t *testing.T) {
	for _, pattern := range []string{"(a", "a)", "*a", "a**", "a{2", "a{300}", "a{2,1}", "[a", `a\`, "a(?=b)", `(a)\1`, "[[.x.]]",
		"{2}", "[[:x:]]", "[z-a]", `[a-\d]`, strings.Repeat(`\w`, 2000), strings.Repeat("(", 600)} {
		if _, err := Compile(pattern, ""); err == nil {
			t.Errorf("%s was accepted", pattern)
		}
	}
}

// FuzzFind checks that submatches are within their match and that All agrees with MatchUntil.
func FuzzFind(f *testing.F) {
	f.Add("(a|ab)(c|bcd)*?", "abcd")
	f.Add(`^(\w+?)(\d*)$`, "abc12")
	f.Fuzz(func(t *testing.T, pattern, src string) {
		if len(pattern) > 40 || len(src) > 60 {
			return
		}
		re, err := Compile(pattern, "")
		if err != nil {
			return
		}
		matches := 0
		re.All([]byte(src), 0, nil, func(m []int) (bool, error) {
			matches++
			for i := 0; i < len(m); i += 2 {
				if m[i] >= 0 && (m[i] > m[i+1] || m[i] < m[0] || m[i+1] > m[1]) {
					t.Fatalf("%q in %q: %v", pattern, src, m)
				}
			}
			return true, nil
		})
		if ok, _ := re.MatchUntil([]byte(src), nil); ok != (matches > 0) {
			t.Fatalf("%q in %q: %d matches", pattern, src, matches)
		}
	})
}

// TestStop cancels long searches.
func TestStop(t *testing.T) {
	stopped := errors.New("stopped")
	src := []byte(strings.Repeat("ab", largeText))
	for _, pattern := range []string{"(a|b)*c", "x", `\mx`, "(a|b)*?(b|a)*$"} {
		re, err := Compile(pattern, "")
		if err != nil {
			t.Fatal(err)
		}
		m := make([]int, 2*(re.Groups()+1))
		if _, err := re.Find(src, 0, m, func() error { return stopped }); err != stopped {
			t.Errorf("%s: %v", pattern, err)
		}
		if _, err := re.MatchUntil(src, func() error { return stopped }); err != stopped {
			t.Errorf("%s: %v", pattern, err)
		}
	}
}

// Each character can cost a large expression thousands of steps.
func TestStopIsCalledOftenForALargeExpression(t *testing.T) {
	re, err := Compile(strings.Repeat("[ab]{200}", 10)+"c", "")
	if err != nil {
		t.Fatal(err)
	}
	src, calls := []byte(strings.Repeat("a", 4000)), 0
	if _, err := re.MatchUntil(src, func() error { calls++; return nil }); err != nil {
		t.Fatal(err)
	}
	if want := len(src) / 50; calls < want {
		t.Errorf("got %d calls of stop, want at least %d", calls, want)
	}
}

func TestStopBetweenMatches(t *testing.T) {
	re, err := Compile("a", "")
	if err != nil {
		t.Fatal(err)
	}
	stopped := errors.New("stopped")
	err = re.All([]byte(strings.Repeat("a", 1000)), 0, func() error { return stopped }, func([]int) (bool, error) { return true, nil })
	if err != stopped {
		t.Errorf("got %v", err)
	}
}

func TestLargeExpressions(t *testing.T) {
	if _, err := Compile(strings.Repeat("(a|b)", 4000), ""); err == nil || sqlerr.Code(err) != sqlerr.InvalidRegexp {
		t.Errorf("4,000 groups: got %v, want SQLSTATE 2201B", err)
	}
	re, err := Compile(strings.Repeat("[ab]{200}", 10)+"c", "")
	if err != nil {
		t.Fatal(err)
	}
	stopped := errors.New("stopped")
	if _, err := re.MatchUntil([]byte(strings.Repeat("x", largeText/2)), func() error { return stopped }); !errors.Is(err, stopped) {
		t.Errorf("a large expression on a short text: got %v, want it to be stopped", err)
	}
}

func TestSearchDoesNotAllocatePerPosition(t *testing.T) {
	re, err := Compile("$a", "")
	if err != nil {
		t.Fatal(err)
	}
	src, m := []byte(strings.Repeat("x", 1000)), make([]int, 2)
	if n := testing.AllocsPerRun(1, func() { re.Find(src, 1, m, nil) }); n > 20 {
		t.Errorf("got %v allocations, want at most 20", n)
	}
}

func TestLeftmostFirstLazyQuantifiers(t *testing.T) {
	for pattern, want := range map[string]int{"a.*?b": 2, "a.+?b": 4, "a.{1,9}?b": 4, "ab??": 1, "a.*b": 6} {
		re, err := Compile(pattern, "")
		if err != nil {
			t.Fatal(err)
		}
		if m, err := re.FindLeftmostFirst([]byte("ababab"), func() error { return nil }); err != nil || !slices.Equal(m, []int{0, want}) {
			t.Errorf("%s: got %v, %v, want [0 %d]", pattern, m, err, want)
		}
	}
}

func TestLaterFlagsOverrideEarlierOnes(t *testing.T) {
	// Each value says whether . matches a newline, ^ matches after one, and blanks are ignored.
	for flags, want := range map[string][3]bool{
		"": {true, false, false}, "n": {false, true, false}, "p": {false, false, false}, "w": {true, true, false},
		"ns": {true, false, false}, "sn": {false, true, false}, "np": {false, false, false}, "nw": {true, true, false},
		"x": {true, false, true}, "xt": {true, false, false},
	} {
		for i, pattern := range []string{"a.b", "^b", "b c"} {
			re, err := Compile(pattern, flags)
			if err != nil {
				t.Fatal(err)
			}
			if got := show(re, "a\nbc") != "none"; got != want[i] {
				t.Errorf("%q with flags %q: match is %v", pattern, flags, got)
			}
		}
	}
}

func TestEmbeddedJavaFlags(t *testing.T) {
	if re, err := Compile("(?ms)^b.c$", ""); err != nil || show(re, "a\nb\nc\nd") != "b\nc" {
		t.Errorf("(?ms) does not combine line anchors with a dot that matches newlines: error %v", err)
	}
}

func TestPOSIXSyntaxFlagsAreRejected(t *testing.T) {
	for _, c := range [][2]string{{"a+", "b"}, {`\d`, "e"}, {"(?b)a+", ""}, {`(?ie)\d`, ""}} {
		if _, err := Compile(c[0], c[1]); err == nil || sqlerr.Code(err) != sqlerr.FeatureNotSupported {
			t.Errorf("%q with flags %q: error %v", c[0], c[1], err)
		}
	}
	for _, c := range [][2]string{{"***=(?b)a", ""}, {"(?b)a", "q"}} {
		if re, err := Compile(c[0], c[1]); err != nil || show(re, "(?b)a") != "(?b)a" {
			t.Errorf("%q with flags %q is not a literal: error %v", c[0], c[1], err)
		}
	}
}
