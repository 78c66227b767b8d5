// Package bloom implements the Bloom filter index, which lets equality predicates skip segments.
// Other packages use it only through the registry in segment/indextype.
package bloom

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// Type describes the Bloom filter index.
var Type = &segment.IndexType{
	Name: "bloom", OID: 14103, Title: "bloom filter", TableOption: "bloom", RESTName: "bloom_filter",
	ColumnsKey: "bloomFilterColumns", ConfigsKey: "bloomFilterConfigs",
	CheckType: checkType,
	Pruning:   &segment.PruningMethod{Role: 8, DefaultOptions: Options{}, ReadOptions: readOptions, Build: build, Open: open},
}

// Options configures the size of a column's filter.
type Options struct {
	FPP      float64 // false positive probability; 0 means 0.05
	MaxBytes int     // 0 means no bound
}

func readOptions(r segment.IndexOptionReader) any {
	r.Ignore("loadOnHeap")
	return Options{FPP: r.Fraction("fpp"), MaxBytes: r.Integer("maxSizeInBytes")}
}

func checkType(t schema.Type, _ bool) error {
	switch {
	case t.List:
		return errors.New("a bloom filter on a multi-value column is not supported")
	case t.Kind() == schema.KindBool:
		return errors.New("a bloom filter on BOOLEAN is not supported, because it would filter nothing")
	case t.ID == schema.TypeJSON || t.ID == schema.TypeJSONB || t.ID == schema.TypeInterval || t.ID == schema.TypeChar:
		return fmt.Errorf("a bloom filter on %s is not supported, because equal values can have different binary representations", schema.DataTypeName(t))
	}
	return nil
}

func build(values *column.Vector, distinct bool, options any) []byte {
	hashes := nonNullHashes(values)
	if !distinct {
		slices.Sort(hashes)
		hashes = slices.Compact(hashes)
	}
	o := options.(Options)
	return appendFilter(nil, hashes, filterSize(len(hashes), cmp.Or(o.FPP, defaultFPP), o.MaxBytes))
}

func nonNullHashes(values *column.Vector) []uint64 {
	hashes := make([]uint64, values.N)
	segment.ValueHashes(values, hashes)
	if values.Nulls == nil {
		return hashes
	}
	out := hashes[:0]
	for i, h := range hashes {
		if !values.Nulls.Get(i) {
			out = append(out, h)
		}
	}
	return out
}

// MayContain implements segment.PruningIndex.
func (f *filter) MayContain(v column.Value) bool { return f.mayContainHash(segment.ValueHash(v)) }

// Verify implements segment.PruningIndex.
func (f *filter) Verify(values *column.Vector) error {
	for _, h := range nonNullHashes(values) {
		if !f.mayContainHash(h) {
			return segment.Corruptf("bloom filter is missing a value that occurs in its column")
		}
	}
	return nil
}
