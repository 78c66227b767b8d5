package feed

import (
	"strconv"
	"testing"
)

func TestKeyRangesCoverEachKeyOnceWithinTheLimit(t *testing.T) {
	const keys, limit = 5000, 10_000
	passes, found := 0, map[string]int{}
	for r := newKeyRange(0); r != nil; r = r.next() {
		passes++
		for i := range 2 * keys {
			r.add(strconv.Itoa(i % keys))
			if r.narrowWhile(func(bytes int64) bool { return bytes > limit }); int64(len(r.keys))*keyBytes("0") > limit {
				t.Fatalf("the set has %d keys", len(r.keys))
			}
		}
		for key := range r.keys {
			found[key]++
		}
	}
	for i := range keys {
		if n := found[strconv.Itoa(i)]; n != 1 {
			t.Fatalf("key %d is in %d ranges", i, n)
		}
	}
	if fewest := int(keys * keyBytes("1000") / limit); passes > 2*fewest {
		t.Errorf("%d passes, although %d would do", passes, fewest)
	}
}
