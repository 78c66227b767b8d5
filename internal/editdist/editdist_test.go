package editdist

import "testing"

func TestDistances(t *testing.T) {
	for _, c := range []struct {
		a, b         string
		plain, swaps int
	}{
		{"", "", 0, 0}, {"", "abc", 3, 3}, {"kitten", "sitting", 3, 3}, {"table", "tabel", 2, 1}, {"ca", "abc", 3, 3},
	} {
		if plain, swaps := Levenshtein(c.a, c.b), WithTranspositions(c.a, c.b); plain != c.plain || swaps != c.swaps {
			t.Errorf("%q to %q: got %d and %d, want %d and %d", c.a, c.b, plain, swaps, c.plain, c.swaps)
		}
	}
}
