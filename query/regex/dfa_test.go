package regex

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func randomPattern(r *rand.Rand, depth int) (pattern string) {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	for range 1 + r.IntN(3) {
		switch k := r.IntN(8); {
		case k == 0:
			pattern += pick("^", "$", `\y`, `\Y`, `\m`, `\M`, `\A`, `\Z`)
			continue
		case k <= 2 && depth > 0:
			pattern += "(" + randomPattern(r, depth-1) + pick("", "|") + randomPattern(r, depth-1) + ")"
		default:
			pattern += pick("a", "b", "ab", "aK", "K", ".", "[^a]", "[a-c1]", `\d`, `\s`, "é", "\u212a", " ")
		}
		pattern += pick("", "", "", "*", "+", "?", "*?", "+?", "{1,2}")
	}
	return pattern
}

func TestDFAAgreesWithGeneralEngine(t *testing.T) {
	r, alphabet, built := rand.New(rand.NewPCG(1, 2)), []rune("aaabbbkK11  \n-é"), 0
	for range 1500 {
		pattern, flags := randomPattern(r, r.IntN(3)), []string{"", "", "i", "n", "w"}[r.IntN(5)]
		fast, err := Compile(pattern, flags)
		if err != nil {
			continue
		}
		general, _ := Compile(pattern, flags)
		fast.searches.Store(hotSearches)
		general.required = func() []byte { return nil }
		general.transitions.Store(maxTransitions)
		for range 30 {
			text := make([]rune, r.IntN(9))
			for i := range text {
				text[i] = alphabet[r.IntN(len(alphabet))]
			}
			search := func(re *Regexp) (found bool, offsets []int) {
				found, _ = re.MatchUntil([]byte(string(text)), nil)
				re.All([]byte(string(text)), 0, nil, func(m []int) (bool, error) {
					offsets = append(offsets, m...)
					return true, nil
				})
				return found, offsets
			}
			found, got := search(fast)
			if wantFound, want := search(general); found != wantFound || !slices.Equal(got, want) {
				t.Fatalf("%q (%s) in %q: got %v %v, want %v %v", pattern, flags, string(text), found, got, wantFound, want)
			}
		}
		if fast.whole().dfa != nil {
			built++
		}
	}
	if built < 1000 {
		t.Errorf("only %d patterns used a DFA", built)
	}
}

func TestExponentialDFAFallsBack(t *testing.T) {
	re, err := Compile("a[ab]{20}c", "")
	if err != nil {
		t.Fatal(err)
	}
	re.searches.Store(hotSearches)
	if found, _ := re.MatchUntil([]byte("baababababababababababc"), nil); !found || re.unanchored() != nil {
		t.Errorf("found = %v; want a match without a DFA", found)
	}
}

func TestRequiredLiteral(t *testing.T) {
	for pattern, want := range map[string]string{
		`^.*(denied|failed).*/95[0-9]+:`: "/95", `ab.cdef?`: "cde", `\mab\M`: "ab", `(?i)abc.`: "", `ab|cd.`: "", `(?:abc)*.`: "",
	} {
		re, err := Compile(pattern, "")
		if err != nil {
			t.Fatal(err)
		}
		if got := string(re.required()); got != want {
			t.Errorf("%s requires %q, want %q", pattern, got, want)
		}
	}
}
