package tpch

import (
	"sync"

	"github.com/alluviumdb/alluvium/bench/data"
)

// poolBytes is the size of the random text from which comment columns take their substrings.
const poolBytes = 4 << 20

// pool is deterministic pseudo-text. Comment columns are random substrings of it.
var pool = sync.OnceValue(func() []byte {
	r := data.Rand(77)
	out := make([]byte, 0, poolBytes+200)
	word := func(list []string) { out = append(append(out, list[r.Below(len(list))]...), ' ') }
	for len(out) < poolBytes {
		word(adjectives)
		word(nouns)
		if r.Chance(2) {
			word(adverbs)
		}
		word(verbs)
		word(places)
		word([]string{"the"})
		if r.Chance(2) {
			word(adjectives)
		}
		word(nouns)
		out[len(out)-1] = '.'
		out = append(out, ' ')
	}
	return out
})

// comment returns a read-only slice of lo to hi bytes of text.
func comment(r *data.Rand, lo, hi int) []byte {
	p := pool()
	n := r.Between(lo, hi)
	at := r.Below(len(p) - n)
	return p[at : at+n]
}

const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789, "

// address returns random letters.
func address(r *data.Rand) string {
	b := make([]byte, r.Between(10, 40))
	for i := range b {
		b[i] = letters[r.Below(len(letters))]
	}
	b[0], b[len(b)-1] = letters[r.Below(62)], letters[r.Below(62)] // no space or comma at either end
	return string(b)
}
