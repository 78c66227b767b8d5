package agg

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
)

type groupValue struct {
	group uint32
	value string
}

// TestUnhashedSets adds values in every way and in any order, and compares the sets with a map.
func TestUnhashedSets(t *testing.T) {
	const groups = 6
	r := rand.New(rand.NewPCG(1, 2))
	for round := range 300 {
		typ := []schema.Type{schema.Int32, schema.Int64, schema.Text}[round%3]
		s, want := resolve(t, "count", true, fn.Postgres, typ), map[groupValue]bool{}
		open := func() *distinct {
			a := s.New().(*distinct)
			a.Grow(groups)
			return a
		}
		// fill adds random values to some of the groups of a. If seen is not nil, it uses UpdateFresh.
		fill := func(a *distinct, seen map[groupValue]bool) {
			v, ids, first, step := column.New(typ, 0), []uint32{}, r.IntN(groups), []int64{1, 150, 1001}[r.IntN(3)]
			for range r.IntN(150) {
				x := step * (r.Int64N(100) - 50)
				value := column.Value{Type: typ, I: x, B: fmt.Appendf(nil, "%0*d", int(x&3)*50, x)}
				pair := groupValue{uint32(first+r.IntN(2)) % groups, show(value)}
				if !seen[pair] {
					v.Append(value)
					ids, want[pair] = append(ids, pair.group), true
				}
				if seen != nil {
					seen[pair] = true
				}
			}
			update := a.Update
			if seen != nil {
				update = a.UpdateFresh
			}
			if err := update(ids, v.N, []*column.Vector{v}); err != nil {
				t.Fatal(err)
			}
		}
		a, fresh := open(), map[groupValue]bool{}
		for range r.IntN(6) {
			other := open()
			switch r.IntN(5) {
			case 0:
				fill(a, nil)
			case 1:
				fill(a, fresh)
			case 2:
				fill(other, map[groupValue]bool{})
				absorbInto(t, s, a, other, groups)
			case 3:
				fill(other, nil)
				mergeInto(t, s, a, other, groups)
			default:
				mergeInto(t, s, other, a, groups)
				a = other
			}
		}
		counts := make([]uint32, groups)
		for pair := range want {
			counts[pair.group]++
		}
		if fmt.Sprint(a.n) != fmt.Sprint(counts) || a.Entries() != len(want) {
			t.Fatalf("round %d: counts %v and %d entries, want %v", round, a.n, a.Entries(), counts)
		}
		got := map[groupValue]bool{}
		err := a.Evict(7, func(ids []uint32, cols []*column.Vector) error {
			for i, g := range ids {
				got[groupValue{g, show(cols[0].Value(i))}] = true
			}
			return nil
		})
		if err != nil || !maps.Equal(got, want) {
			t.Fatalf("round %d: evicted %d values, want %d: %v", round, len(got), len(want), err)
		}
	}
}

func TestSingleStateIsNotHashed(t *testing.T) {
	for _, v := range []*column.Vector{vec(schema.Int64, 1, 2, 3), vec(schema.Text, "a", "", "b")} {
		s := resolve(t, "count", true, fn.Postgres, v.Type)
		scan, merger := s.New().(*distinct), s.New().(*distinct)
		scan.Grow(1)
		merger.Grow(1)
		if err := scan.UpdateFresh(nil, v.N, []*column.Vector{v}); err != nil {
			t.Fatal(err)
		}
		mergeInto(t, s, merger, scan, 1)
		if hashed := scan.pairs.Len() + merger.pairs.Len(); hashed != 0 || merger.n[0] != 3 {
			t.Errorf("%s: counted %d values and hashed %d, want 3 and 0", v.Type, merger.n[0], hashed)
		}
	}
}

func TestStringSetCorrupt(t *testing.T) {
	s := resolve(t, "count", true, fn.Postgres, schema.Text)
	if err := mergeBytes(s, []byte("\x01\x00\x01\x01\x00\x01a")); err != nil {
		t.Fatal(err)
	}
	for _, set := range []string{"\x02\x00\x01a", "\x01\x00\x02a", "\x01\x00\x01ab", "\x01\x01", "\x01\x00", "\x00\x00\x00"} {
		if err := mergeBytes(s, []byte("\x01\x00\x01"+set)); !errors.Is(err, accum.ErrCorruptState) {
			t.Errorf("%x: %v", set, err)
		}
	}
}

// The sets that scans produce, sorted strings and dense integers, are united without a hash table.
func TestScannedSetsAreUnited(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for round := range 60 {
		typ := []schema.Type{schema.Int32, schema.Int64, schema.Text}[round%3]
		s, want := resolve(t, "count", true, fn.Postgres, typ), map[int64]bool{}
		merger := s.New().(*distinct)
		merger.Grow(1)
		for range 4 {
			scan, v := s.New().(*distinct), column.New(typ, 0)
			scan.Grow(1)
			for x, gap := r.Int64N(200)-100, 1+r.Int64N(80); v.N < 100; x += 1 + r.Int64N(gap) {
				v.Append(column.Value{Type: typ, I: x, B: fmt.Appendf(nil, "%0*d", 5+5*round, x+100)})
				want[x] = true
			}
			if err := scan.UpdateFresh(nil, v.N, []*column.Vector{v}); err != nil {
				t.Fatal(err)
			}
			mergeInto(t, s, merger, scan, 1)
		}
		if int(merger.n[0]) != len(want) || merger.pairs.Len() > 0 {
			t.Fatalf("round %d: counted %d values and hashed %d, want %d and 0", round, merger.n[0], merger.pairs.Len(), len(want))
		}
	}
}

// Sets that are too sparse to be sent as bitmaps are united without a hash table too, also at the ends of a type.
func TestSparseIntegersAreUnited(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for round := range 60 {
		typ, limit := schema.Int64, int64(math.MaxInt64)
		if round%2 == 0 {
			typ, limit = schema.Int32, math.MaxInt32
		}
		step := []int64{1, 3, 17, 101, 151}[round%5]
		first := []int64{-limit - 1, -100 * step, limit - 199*step}[round%3]
		s, want, got := resolve(t, "count", true, fn.Postgres, typ), map[int64]bool{}, map[int64]bool{}
		merger := s.New().(*distinct)
		merger.Grow(1)
		for range 8 {
			v := column.New(typ, 0)
			for _, i := range r.Perm(200)[:100] {
				x := first + int64(i)*step
				v.Append(column.IntValue(typ, x))
				want[x] = true
			}
			scan := s.New().(*distinct)
			scan.Grow(1)
			if err := scan.UpdateFresh(nil, v.N, []*column.Vector{v}); err != nil {
				t.Fatal(err)
			}
			mergeInto(t, s, merger, scan, 1)
		}
		merger.each(0, 1, func(_ uint32, w uint64) { got[int64(w)] = true })
		if !maps.Equal(got, want) || merger.Entries() != len(want) || merger.pairs.Len() > 0 || merger.unhashed.bytes > int64(32*len(want)) {
			t.Errorf("%s: %d of %d values in %d bytes, %d hashed", typ, len(got), len(want), merger.unhashed.bytes, merger.pairs.Len())
		}
	}
}

// Integers that are too sparse for any bitmap are united without a hash table too.
func TestSortedListsAreUnited(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	for round := range 40 {
		typ, step := schema.Int64, int64(math.MaxInt64/100)
		if round%2 == 0 {
			typ, step = schema.Int32, math.MaxInt32/100
		}
		s, want, got := resolve(t, "count", true, fn.Postgres, typ), map[int64]bool{}, map[int64]bool{}
		merger := s.New().(*distinct)
		merger.Grow(1)
		for range 4 {
			v := column.New(typ, 0)
			for _, i := range r.Perm(200)[:20+r.IntN(80)] {
				v.Append(column.IntValue(typ, int64(i-100)*step))
				want[int64(i-100)*step] = true
			}
			scan := s.New().(*distinct)
			scan.Grow(1)
			if err := scan.UpdateFresh(nil, v.N, []*column.Vector{v}); err != nil {
				t.Fatal(err)
			}
			mergeInto(t, s, merger, scan, 1)
		}
		merger.each(0, 1, func(_ uint32, w uint64) { got[int64(w)] = true })
		if !maps.Equal(got, want) || int(merger.n[0]) != len(want) || merger.pairs.Len() > 0 {
			t.Errorf("round %d: counted %d of %d values, and hashed %d", round, merger.n[0], len(want), merger.pairs.Len())
		}
	}

	sorted, unsorted := wordSet{[]byte{distinctWords, 1, 0, 0, 0}, 1}, wordSet{[]byte{distinctWords, 2, 0, 0, 0, 1, 0, 0, 0}, 2}
	if union, n := uniteLists(sorted, unsorted, 4); union != nil {
		t.Errorf("merged an unsorted list, and counted %d values", n)
	}
}
