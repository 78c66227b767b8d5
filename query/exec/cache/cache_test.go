package cache

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
)

// testOwner indexes cache items by name.
type testOwner struct {
	c     *Cache
	mu    sync.Mutex
	items map[string]*Item
}

func (s *testOwner) put(name string, k Kind, size int64) {
	x := NewItem(k, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.items, name)
	})
	s.mu.Lock()
	s.items[name] = x
	s.mu.Unlock()
	s.c.Put(x, size)
}

func (s *testOwner) names() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []string
	for n := range s.items {
		out = append(out, n)
	}
	slices.Sort(out)
	return fmt.Sprint(out)
}

func TestEvictionOrder(t *testing.T) {
	s := &testOwner{c: New(100), items: map[string]*Item{}}
	f := func(want string) {
		t.Helper()
		if got := s.names(); got != want {
			t.Errorf("%s are left, want %s", got, want)
		}
	}
	s.put("a", Results, 30)
	s.c.Hit(s.items["a"])
	s.put("b", Matches, 30)
	s.put("c", PartialResults, 30)
	s.put("d", Dictionaries, 30)
	f("[a c d]") // b is the oldest item without a hit
	s.c.Put(s.items["d"], 60)
	f("[a d]")
	s.put("e", Results, 101) // exceeds the capacity
	f("[a d]")
	s.c.SetCapacity(50)
	f("[a]") // d never had a hit, so it is evicted first
	s.c.SetCapacity(-1)
	f("[]")
	for _, st := range s.c.Stats() {
		if st.Entries != 0 || st.Bytes != 0 {
			t.Errorf("%s: %d items of %d bytes are counted", st.Kind, st.Entries, st.Bytes)
		}
	}
}

func TestRemovedItemsStayOut(t *testing.T) {
	c := New(0)
	x := NewItem(PartialResults, func() { t.Error("a removed item was evicted") })
	c.Remove(x)
	c.Put(x, 10)
	if st := c.Stats()[PartialResults]; st.Entries != 0 || st.Bytes != 0 {
		t.Errorf("got %+v", st)
	}
}

// TestCacheConcurrently evicts items while owners hold their own locks.
func TestCacheConcurrently(t *testing.T) {
	s := &testOwner{c: New(1000), items: map[string]*Item{}}
	var wg sync.WaitGroup
	for g := range 4 {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(g), 1))
			for i := range 500 {
				s.put(fmt.Sprint(g, i), Kind(r.IntN(int(kinds))), int64(r.IntN(100)))
				s.mu.Lock()
				for _, x := range s.items {
					s.c.Hit(x)
					break
				}
				s.mu.Unlock()
			}
		})
	}
	wg.Wait()
	var bytes, entries int64
	for _, st := range s.c.Stats() {
		bytes, entries = bytes+st.Bytes, entries+st.Entries
	}
	if bytes > 1000 || entries != int64(len(s.items)) {
		t.Errorf("%d bytes and %d items are counted, there are %d", bytes, entries, len(s.items))
	}
}
