package encoding

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
)

// sortedStrings returns n sorted, distinct strings, many with shared prefixes and some long.
func sortedStrings(r *rand.Rand, n, long int) *column.Vector {
	seen := map[string]bool{}
	for len(seen) < n {
		s := fmt.Sprintf("http://site%d.org/%s/%d", r.IntN(1+n/50), strings.Repeat("path/", r.IntN(4)), r.IntN(10*n))
		switch r.IntN(40) {
		case 0:
			s = strings.Repeat(string(rune('a'+r.IntN(26))), r.IntN(long))
		case 1:
			s = string([]byte{byte(r.IntN(256)), 0, byte(r.IntN(256)), byte(r.IntN(256))})
		}
		seen[s] = true
	}
	all := make([]string, 0, n)
	for s := range seen {
		all = append(all, s)
	}
	slices.Sort(all)
	v := column.New(schema.Text, n)
	for _, s := range all {
		v.AppendString(s)
	}
	return v
}

func packTexts(t testing.TB, v *column.Vector) *PackedStrings {
	t.Helper()
	b, ok, err := AppendPackedStrings(nil, v)
	if err != nil || !ok {
		t.Fatal(ok, err)
	}
	s, err := NewPackedStrings(AlignedCopy(b), v.N, schema.Text)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Clear)
	return s
}

func TestPackedStrings(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 7))
	for _, c := range []struct{ n, long int }{{1, 5}, {2, 5}, {1023, 300}, {1024, 3}, {1025, 70_000}, {5000, 400}} {
		v := sortedStrings(r, c.n, c.long)
		s := packTexts(t, v)
		if err := s.Check(); err != nil {
			t.Fatalf("%d texts: %v", c.n, err)
		}
		all := segment.PackedValues(schema.Text, v.N, s)
		if got := all.Whole(); !slices.Equal(got.Offsets, v.Offsets) || !bytes.Equal(got.Data, v.Data) {
			t.Fatalf("%d strings did not round-trip", c.n)
		}
		for range 200 {
			id := r.IntN(v.N)
			b := v.Bytes(id)
			if !bytes.Equal(all.Bytes(id), b) {
				t.Fatalf("string %d is %q, want %q", id, all.Bytes(id), b)
			}
			if at := s.LowerBound(b); at != uint32(id) {
				t.Fatalf("%q is found at %d, not %d", b, at, id)
			}
			if at := s.LowerBound(append(slices.Clone(b), 0)); at != uint32(id+1) {
				t.Fatalf("lower bound after %q is %d, want %d", b, at, id+1)
			}
		}
		if at := s.LowerBound([]byte{255, 255, 255, 255, 255}); at != uint32(v.N) {
			t.Fatalf("lower bound past the last string is %d", at)
		}
		lo := r.IntN(v.N)
		hi := lo + r.IntN(v.N-lo+1)
		next := lo
		_ = all.Each(lo, hi, func(first int, part *column.Vector) error {
			if first != next {
				t.Fatalf("a piece begins at %d, not %d", first, next)
			}
			for i := range part.N {
				if !bytes.Equal(part.Bytes(i), v.Bytes(first+i)) {
					t.Fatalf("text %d differs", first+i)
				}
			}
			next = first + part.N
			return nil
		})
		if next != hi {
			t.Fatalf("pieces end at %d, not %d", next, hi)
		}
	}
}

// TestStringCache concurrently reads more strings than fit in the cache.
func TestStringCache(t *testing.T) {
	defer SetStringCacheLimit(stringCache.limit)
	const limit = 1 << 20
	SetStringCacheLimit(limit)
	v := sortedStrings(rand.New(rand.NewPCG(3, 7)), 40_000, 100)
	s := packTexts(t, v)
	var readers sync.WaitGroup
	for w := range uint64(4) {
		readers.Go(func() {
			r := rand.New(rand.NewPCG(w, 9))
			for range 3000 {
				id := r.Uint32N(uint32(v.N))
				part, first := s.Part(id)
				if !bytes.Equal(part.Bytes(int(id-first)), v.Bytes(int(id))) {
					t.Errorf("text %d differs", id)
					return
				}
			}
		})
	}
	readers.Wait()
	if blocks, held := StringCacheUsage(); held > limit || held < limit/2 || blocks == 0 {
		t.Errorf("cache holds %d blocks, %d bytes", blocks, held)
	}
	s.Clear()
	if blocks, held := StringCacheUsage(); held != 0 || blocks != 0 {
		t.Errorf("cache holds %d blocks, %d bytes after Clear", blocks, held)
	}
}

func TestStringCacheHitsDoNotAllocate(t *testing.T) {
	v := sortedStrings(rand.New(rand.NewPCG(4, 7)), 10_000, 100)
	s := packTexts(t, v)
	all := segment.PackedValues(schema.Text, v.N, s)
	read := func() {
		for id := 0; id < v.N; id += 97 {
			_ = all.Bytes(id)
		}
		s.LowerBound(v.Bytes(7777))
	}
	read()
	if n := testing.AllocsPerRun(10, read); n > 0 && !testutil.RaceEnabled {
		t.Errorf("%v allocations", n)
	}
}

func FuzzTexts(f *testing.F) {
	r := rand.New(rand.NewPCG(5, 7))
	for _, n := range []int{1, 40, 1500} {
		b, _, _ := AppendPackedStrings(nil, sortedStrings(r, n, 300))
		f.Add(b, uint32(n))
	}
	f.Fuzz(func(t *testing.T, b []byte, n uint32) {
		s, err := NewPackedStrings(AlignedCopy(b), int(n%100_000), schema.Text)
		if err != nil {
			if !errors.Is(err, segment.ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		defer s.Clear()
		if err := s.Check(); err != nil && !errors.Is(err, segment.ErrCorrupt) {
			t.Fatal(err)
		}
		err = segment.Guard(func() error {
			for id := range uint32(s.n) {
				part, first := s.Part(id)
				s.LowerBound(part.Bytes(int(id - first)))
			}
			return nil
		})
		if err != nil && !errors.Is(err, segment.ErrCorrupt) {
			t.Fatal(err)
		}
	})
}
