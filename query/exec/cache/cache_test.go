package cache

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// testOwner indexes cache items by name.
type testOwner struct {
	c     *Cache
	mu    sync.Mutex
	items map[string]*Item
}

func (o *testOwner) put(name string, k Kind, size int64) {
	x := NewItem(k, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.items, name)
	})
	o.mu.Lock()
	o.items[name] = x
	o.mu.Unlock()
	o.c.Put(x, size)
}

func (o *testOwner) names() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	var out []string
	for n := range o.items {
		out = append(out, n)
	}
	slices.Sort(out)
	return fmt.Sprint(out)
}

func TestIdleItemsAreEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &testOwner{c: New(100), items: map[string]*Item{}}
		for _, name := range []string{"never hit", "hit early", "hit late", "updated"} {
			o.put(name, Results, 1)
		}
		o.c.Hit(o.items["hit early"])
		time.Sleep(maxIdle)
		o.c.Hit(o.items["hit late"])
		o.c.Put(o.items["updated"], 2)
		time.Sleep(time.Second)
		if o.put("new", Results, 1); o.names() != "[hit late new updated]" {
			t.Errorf("%s are left", o.names())
		}
	})
}

func TestEvictionOrder(t *testing.T) {
	o := &testOwner{c: New(100), items: map[string]*Item{}}
	f := func(want string) {
		t.Helper()
		if got := o.names(); got != want {
			t.Errorf("%s are left, want %s", got, want)
		}
	}
	o.put("a", Results, 30)
	o.c.Hit(o.items["a"])
	o.put("b", Matches, 30)
	o.put("c", PartialResults, 30)
	o.put("d", Dictionaries, 30)
	f("[a c d]") // b is the oldest item without a hit
	o.c.Put(o.items["d"], 60)
	f("[a d]")
	o.put("e", Results, 101) // exceeds the capacity
	f("[a d]")
	o.c.SetCapacity(50)
	f("[a]") // d never had a hit, so it is evicted first
	o.c.SetCapacity(-1)
	f("[]")
	for _, st := range o.c.Stats() {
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
	o := &testOwner{c: New(1000), items: map[string]*Item{}}
	var wg sync.WaitGroup
	for g := range 4 {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(g), 1))
			for i := range 500 {
				o.put(fmt.Sprint(g, i), Kind(r.IntN(int(kinds))), int64(r.IntN(100)))
				o.mu.Lock()
				for _, x := range o.items {
					o.c.Hit(x)
					break
				}
				o.mu.Unlock()
			}
		})
	}
	wg.Wait()
	var bytes, entries int64
	for _, st := range o.c.Stats() {
		bytes, entries = bytes+st.Bytes, entries+st.Entries
	}
	if bytes > 1000 || entries != int64(len(o.items)) {
		t.Errorf("%d bytes and %d items are counted, there are %d", bytes, entries, len(o.items))
	}
}
