package textfn

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestAppendFlippedCase(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		src := make([]byte, 1+r.IntN(30))
		for i := range src {
			src[i] = byte(r.IntN(130))
		}
		for first, want := range map[byte][]byte{'A': bytes.ToLower(src), 'a': bytes.ToUpper(src)} {
			if got, ok := appendFlippedCase(nil, src, first); ok != (slices.Max(src) < 128) || ok && !bytes.Equal(got, want) {
				t.Fatalf("%q: got %q, %v; want %q", src, got, ok, want)
			}
		}
	}
}
