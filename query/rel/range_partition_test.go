package rel

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestRangeBoundsMatchBinarySearch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	// Most bytes are zero, so that keys share long prefixes and are hard to tell from padding.
	randomKey := func() []byte {
		key := make([]byte, r.IntN(24))
		for i := range key {
			key[i] = byte(r.IntN(8) / 7 * 255)
		}
		return key
	}
	for range 500 {
		keys := make([][]byte, r.IntN(12))
		for i := range keys {
			keys[i] = randomKey()
		}
		slices.SortFunc(keys, bytes.Compare)
		bounds := newRangeBounds(keys)
		for range 50 {
			key := randomKey()
			if want, _ := slices.BinarySearchFunc(keys, key, bytes.Compare); bounds.find(key) != want {
				t.Fatalf("%x is in range %d of %x, want %d", key, bounds.find(key), keys, want)
			}
		}
	}
}
