package upsert

import (
	"cmp"
	"slices"
	"testing"
)

// indexOfKeys returns an index of the keys from to to-1, in which each key's row is the key itself.
func indexOfKeys(t *testing.T, from, to uint64) *Index {
	x := New(Rule{Key: []uint32{1}}, 0, nil, nil)
	t.Cleanup(x.Close)
	x.keys.splitSlots = 1 << 8
	for key := from; key < to; key++ {
		h := hash{a: mix(key)}
		if err := x.keys.put(x.keys.find(h), h, key); err != nil {
			t.Fatal(err)
		}
	}
	return x
}

// A sample holds the next 64 keys in hash order from the round's starting hash, across shards and wrapping at the end.
func TestSampleKeys(t *testing.T) {
	for _, keys := range []uint64{0, 1, 64, 65, 950} {
		x := indexOfKeys(t, 0, keys)
		x.Begin(keys / 4)
		for round := range uint64(100) {
			distance := func(key uint64) uint64 { return mix(key) - round*golden }
			var ring, want []uint64
			for key := range keys {
				ring = append(ring, key)
			}
			slices.SortFunc(ring, func(a, b uint64) int { return cmp.Compare(distance(a), distance(b)) })
			for _, key := range ring[:min(keys, 64)] {
				if key >= keys/4 {
					want = append(want, mix(mix(key)))
				}
			}
			if got := x.SampleKeys(round, 64); !slices.Equal(got, want) {
				t.Fatalf("%d keys, round %d: got %x, want %x", keys, round, got, want)
			}
		}
	}
}

func TestSampleOmitsNullKey(t *testing.T) {
	x := indexOfKeys(t, 0, 0)
	if err := x.keys.put(x.keys.find(x.truncateKey), x.truncateKey, 0); err != nil {
		t.Fatal(err)
	}
	if got := x.SampleKeys(0, 64); len(got) > 0 {
		t.Errorf("got %x", got)
	}
}

func TestSamplesFindSingleSharedKey(t *testing.T) {
	const keys, n, rounds = 6400, 64, 1000
	x, y := indexOfKeys(t, 0, keys), indexOfKeys(t, keys-1, 2*keys-1)
	found := 0
	for round := range uint64(rounds) {
		other := y.SampleKeys(round, n)
		if slices.ContainsFunc(x.SampleKeys(round, n), func(h uint64) bool { return slices.Contains(other, h) }) {
			found++
		}
	}
	if want := rounds * n / keys; found < want/2 || found > want*2 {
		t.Errorf("%d of %d rounds found the key, want about %d", found, rounds, want)
	}
}
