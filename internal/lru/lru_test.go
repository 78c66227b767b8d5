package lru

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestEvictsLeastRecentlyUsed(t *testing.T) {
	c := New[string, int](2, 100)
	c.Put("a", 1, 1)
	c.Put("b", 2, 1)
	c.Get("a")
	if c.Put("c", 3, 1); c.Get("a") != 1 || c.Get("b") != 0 {
		t.Error("the least recently used entry was not evicted")
	}
	if c.Put("a", 4, 1); c.Get("a") != 4 || c.order.Len() != 2 || c.bytes != 2 {
		t.Error("an entry was not replaced")
	}
	if c.DeleteFunc(func(v int) bool { return v == 3 }); c.Get("c") != 0 || c.bytes != 1 {
		t.Error("an entry was not deleted")
	}
	if c.StartEpoch(0); c.Get("a") == 0 {
		t.Error("an entry of the current epoch was dropped")
	}
	if c.StartEpoch(1); c.Get("a") != 0 || c.order.Len() != 0 || c.bytes != 0 {
		t.Error("an entry of an earlier epoch was kept")
	}
}

func TestLimitsBytes(t *testing.T) {
	c := New[int, bool](1000, 100)
	for i := range 10 {
		c.Put(i, true, 20)
	}
	if c.PutIfSmall(10, true, 60); c.Get(4) || !c.Get(5) || c.Get(10) || c.bytes != 100 {
		t.Errorf("the cache holds %d entries with %d bytes", c.order.Len(), c.bytes)
	}
	if c.SetMaxBytes(50); c.bytes != 40 {
		t.Errorf("the smaller cache holds %d bytes", c.bytes)
	}
	if c.Put(10, true, 60); !c.Get(10) || c.bytes != 60 {
		t.Errorf("the cache holds %d bytes instead of only the large entry", c.bytes)
	}
}

func TestDoesNotReturnIdleEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New[int, bool](10, 100)
		c.Put(1, true, 1)
		c.Put(2, true, 1)
		time.Sleep(maxIdle - time.Minute)
		c.Get(2)
		time.Sleep(2 * time.Minute)
		if c.Get(1) || !c.Get(2) {
			t.Error("only the entry that was used within maxIdle should remain")
		}
	})
}
