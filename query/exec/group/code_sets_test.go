package group

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// The groups have very different sizes, so that every kind of set is merged into every other.
func TestCodeSets(t *testing.T) {
	const groups = 60
	r := rand.New(rand.NewPCG(1, 2))
	for _, size := range []int{2, 100, 5000, 1 << 20} {
		want := map[[2]uint32]bool{}
		fill := func(numbers []uint32) *codeSets {
			s := newCodeSets(size)
			s.grow(groups)
			for g := range uint32(groups) {
				for n, limit := r.IntN(1<<r.IntN(12)), 1+r.IntN(size); n > 0; n-- {
					code, bound := uint32(r.IntN(limit)), s.bytes()+s.growth(1)
					if s.add(g, code); s.bytes() > bound {
						t.Fatalf("the sets grew to %d bytes, but had announced %d", s.bytes(), bound)
					}
					want[[2]uint32{numbers[g], code}] = true
				}
			}
			return s
		}
		numbers := groupRange(0, groups)
		s := fill(numbers)
		for range 2 {
			r.Shuffle(groups, func(i, k int) { numbers[i], numbers[k] = numbers[k], numbers[i] })
			s.absorb(fill(numbers), numbers)
		}

		counted, capacity := 0, int64(0)
		for g := range groups / 2 {
			counted += s.count(g)
		}
		var got [][2]uint32
		s.each(func(g, code uint32) {
			if got = append(got, [2]uint32{g, code}); g >= groups/2 {
				counted++
			}
		})
		sorted := slices.SortedFunc(maps.Keys(want), func(a, b [2]uint32) int { return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1])) })
		if !slices.Equal(got, sorted) || counted != len(want) || s.n != len(want) {
			t.Errorf("%d codes: listed %d pairs, counted %d and tracked %d, want %d in order", size, len(got), counted, s.n, len(want))
		}
		for _, set := range s.sets {
			capacity += 4 * int64(cap(set))
		}
		if reported := s.listBytes + 4*int64(s.bitmaps*s.bitmapWords); reported != capacity {
			t.Errorf("%d codes: the sets report %d bytes, but have %d", size, reported, capacity)
		}
	}
}

// Workers choose their representations independently, so each can be merged into each.
func TestCollectorsSwitchToSets(t *testing.T) {
	const groups, size, rows = 100, 1 << 20, 60_000
	r, want := rand.New(rand.NewPCG(3, 4)), map[[2]uint32]bool{}
	kinds := map[collectorMode]func(i int) int{
		collectSets:  func(int) int { return r.IntN(size - 1) },
		collectPairs: func(i int) int { return i / groups }, // clustered
	}
	fill := func(mode collectorMode) *codeCollector {
		c := &codeCollector{codeSpace: &codeSpace{size: size}, mode: collectPairs}
		c.grow(groups)
		for i := range rows {
			if c.prefersSets() {
				c.switchToSets()
			}
			pair := [2]uint32{uint32(i % groups), uint32(1 + kinds[mode](i))}
			c.set(pair[0], pair[1])
			want[pair] = true
		}
		if c.mode != mode {
			t.Fatalf("the collector has the mode %d, want %d", c.mode, mode)
		}
		return c
	}
	for into := range kinds {
		for from := range kinds {
			clear(want)
			c, o, got := fill(into), fill(from), map[[2]uint32]bool{}
			bound := c.bytes() + c.mergeGrowth(o)
			c.absorb(o, groupRange(0, groups))
			if c.each(func(g, code uint32) { got[[2]uint32{g, code}] = true }); !maps.Equal(got, want) || c.bytes() > bound {
				t.Errorf("mode %d into %d: %d of %d pairs in %d bytes, with %d reserved", from, into, len(got), len(want), c.bytes(), bound)
			}
		}
	}
}
