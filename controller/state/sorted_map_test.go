package state

import (
	"slices"
	"testing"
)

func TestPrefixScanOfCopy(t *testing.T) {
	var m sortedMap[uint64]
	for _, n := range []uint64{256, 1, 2} {
		m.Set(key32(1)+key64(n), n)
		m.Set(key32(2)+key64(n), 0)
	}
	before := m
	m.Delete(key32(1) + key64(2))
	if got := slices.Collect(valuesWithPrefix(before, key32(1))); !slices.Equal(got, []uint64{1, 2, 256}) {
		t.Errorf("the copy has %v", got)
	}
	if _, ok := m.Get(key32(1) + key64(2)); ok || m.Len() != 5 {
		t.Errorf("after Delete: found %v, %d entries", ok, m.Len())
	}
}
