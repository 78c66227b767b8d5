package costmodel

import "testing"

func TestKeysWithin(t *testing.T) {
	dimension := KeyDomain{lo: 0, hi: 1000, keys: 1000}
	for foreign, want := range map[KeyDomain]float64{{lo: -5, hi: 2000}: 1000, {lo: 250, hi: 500}: 250, {lo: 2000, hi: 3000}: 0, {}: 0} {
		if got := dimension.KeysWithin(foreign); got != want || foreign.KeysWithin(dimension) != 0 {
			t.Errorf("%v: got %v, want %v", foreign, got, want)
		}
	}
}
