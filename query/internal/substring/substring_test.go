package substring

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestAgreesWithBytes(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		s := bytes.Repeat([]byte("\xffa\x00")[:1+rng.IntN(3)], 4*MaxShort)
		s[rng.IntN(len(s))]++
		part := bytes.Clone(s[rng.IntN(2*MaxShort):][:MaxShort-5+rng.IntN(MaxShort)])
		part[len(part)-1] += byte(rng.IntN(2))
		s = s[:max(len(part)-rng.IntN(2), rng.IntN(len(s)))]
		got := [...]int{Index(s, part), LastIndex(s, part), Count(s, part)}
		if want := [...]int{bytes.Index(s, part), bytes.LastIndex(s, part), bytes.Count(s, part)}; got != want {
			t.Fatalf("%q in %q: got %v, want %v", part, s, got, want)
		}
	}
}
