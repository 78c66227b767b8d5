package sketch

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// The library refuses a value after 1,024 collisions. A sketch without it would understate its error.
func TestCollidingFrequentLongsAreRejected(t *testing.T) {
	const mapSize = 4096
	values := column.New(schema.Int64, 0)
	for x := uint64(0); values.N < 1100; x++ {
		h := (x ^ x>>33) * 0xff51afd7ed558ccd // the finalizer of MurmurHash3
		if h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53; (h^h>>33)%mapSize == 0 {
			values.Append(column.IntValue(schema.Int64, int64(x)))
		}
	}
	addAll := func() (err error) {
		defer sqlerr.RecoverAbort(&err)
		s := NewFrequentLongs(mapSize)
		for i := range values.N {
			s.Add(values, i)
		}
		return nil
	}
	if err := addAll(); sqlerr.Code(err) != "54000" {
		t.Errorf("got %v", err)
	}
}

// The library would grow its table for any number of items, whatever size the header declares.
func TestOversizedFrequentSketchesAreRejected(t *testing.T) {
	for mapSize, ok := range map[int]bool{MaxMapSize: true, 2 * MaxMapSize: false} {
		encoded := counted(NewFrequentStrings(mapSize), 0, int64(mapSize)/4*3).Append(nil)
		encoded[4] = maxLgMapSize
		if err := NewFrequentStrings(MaxMapSize).Merge(encoded); (err == nil) != ok {
			t.Errorf("map size %d: %v", mapSize, err)
		}
	}
}
