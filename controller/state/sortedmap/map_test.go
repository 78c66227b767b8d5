package sortedmap

import (
	"slices"
	"testing"
)

func TestPrefixScanOfCopy(t *testing.T) {
	var m Map[uint64]
	for _, n := range []uint64{256, 1, 2} {
		m.Set(Key32(1)+Key64(n), n)
		m.Set(Key32(2)+Key64(n), 0)
	}
	before := m
	m.Delete(Key32(1) + Key64(2))
	if got := slices.Collect(Values(before, Key32(1))); !slices.Equal(got, []uint64{1, 2, 256}) {
		t.Errorf("the copy has %v", got)
	}
	if _, ok := m.Get(Key32(1) + Key64(2)); ok || m.Len() != 5 {
		t.Errorf("after Delete: found %v, %d entries", ok, m.Len())
	}
}
