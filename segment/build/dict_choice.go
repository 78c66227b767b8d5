package build

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/index"
)

// useDictionary decides whether to dictionary-encode d. It converts d to a sorted dictionary if so,
// and to plain values otherwise.
func useDictionary(d *data, p *plan) (bool, error) {
	// p.noDict alone is not enough. For array elements it can be false even if the type, such as
	// interval, does not support a dictionary.
	if p.noDict || noDictKind(d.typ.Kind()) {
		d.materialise()
		return false, nil
	}
	if p.lookedUp && !p.dict && !d.allNull && !d.ascendingIntegers() {
		// A key check searches the dictionary instead of scanning the column.
		forced := *p
		forced.dict, d.manyValues = true, false
		p = &forced
	}
	if d.dict == nil && !d.manyValues {
		if needless, err := d.skipDictionary(p); needless || err != nil {
			return false, err
		}
	}
	limit := p.cardinalityLimit(d.n)
	var plain vector // spares preferDictionary from decoding numbers; strings are too large to keep
	if d.typ.Kind() != schema.KindBytes && !p.dict {
		plain = d.values
	}
	if d.manyValues || d.dict == nil && !d.buildDictionary(p, limit) {
		return false, nil
	}
	if d.dict.N == 1 {
		return true, nil
	}
	if !d.sortDictionary() {
		// A dictionary would merge values that compare equal but print differently, such as 2.5 and
		// 2.50, so store plain values even if the config asks for a dictionary. The segment then
		// lacks the indexes that need a dictionary, and queries scan the column instead.
		d.materialise()
		return false, nil
	}
	size, fits := index.DictionarySize(d.dict)
	switch {
	case p.dict && !fits:
		return false, segment.Unsupportedf("dictionary of more than 4 GiB for column %q", p.field.Name)
	case p.dict:
		return true, nil
	case !fits || d.dict.N > limit:
		d.materialise()
		return false, nil
	}
	if d.typ.Kind() == schema.KindBytes && !p.sorted && d.dict.N >= max(minUniqueStrings, d.n-d.n/8) {
		if pays, err := d.uniqueStringsPay(p, size); !pays {
			d.materialise()
			d.packed, d.packedOf = nil, nil
			return false, err
		}
	}
	return preferDictionary(d, p, plain, size+d.idBytes())
}

// minUniqueStrings is the cardinality from which the dictionary of nearly unique strings must pay
// for itself. It is also the number of rows from which their size without a dictionary is estimated.
const minUniqueStrings = 8192

// uniqueStringsPay reports whether nearly unique strings are worth a dictionary, which has size bytes
// before packing. It does not speed up their scans and groups, so it must save space. Short strings
// are probably identifiers, and may take half as much again: a lookup then reads one dictionary block
// instead of the whole column.
func (d *data) uniqueStringsPay(p *plan, size int) (bool, error) {
	packed, err := d.packedDictionary()
	if err != nil {
		return false, err
	}
	if packed != nil {
		size = len(packed)
	}
	sample, err := encoding.AppendChunked(nil, gatherRows(d.dict, d.ids[:minUniqueStrings]), p.codec, p.chunkBytes, p.yield)
	if err != nil {
		return false, err
	}
	limit := len(sample) * d.n / minUniqueStrings
	if len(d.dict.Data) <= shortText*d.dict.N {
		limit += limit / 2
	}
	return size+d.idBytes() <= limit, nil
}

// ascendingIntegers reports whether d holds integers in ascending order and no NULL. Such a column
// can be searched without a dictionary.
func (d *data) ascendingIntegers() bool {
	if d.typ.Kind() == schema.KindBytes || d.nulls != nil {
		return false
	}
	rows := *d
	rows.materialise()
	if d.typ.Kind() == schema.KindInt32 {
		return slices.IsSorted(rows.values.Int32s[:d.n])
	}
	return slices.IsSorted(rows.values.Int64s[:d.n])
}

// idBytes returns the size of the ids as they will be stored.
func (d *data) idBytes() int {
	_, size := d.idRuns()
	if runs := 4 * (d.dict.N + 1); runs < size && d.nulls == nil && slices.IsSorted(d.ids) {
		return runs
	}
	return size
}

const (
	// smallCardinality is the cardinality up to which a dimension with repeated values gets a
	// dictionary regardless of size, because one-byte ids make filters and GROUP BY cheap.
	smallCardinality = 256
	// shortText is the mean length in bytes up to which strings get a dictionary even if it is
	// larger, to speed up point lookups. It does not apply to JSON and bytea.
	shortText = 64
)

// preferDictionary compares the dictionary-encoded size with the raw size. A dictionary speeds up
// filters and GROUP BY, so it may be somewhat larger. Metrics are only aggregated, so their
// dictionary must halve the size. plain holds the values of the rows, or is nil.
func preferDictionary(d *data, p *plan, plain vector, size int) (bool, error) {
	kind, metric := d.typ.Kind(), p.field.Role == schema.Metric && !p.sorted
	switch {
	case d.dict.N <= min(smallCardinality, d.n/4) && !metric:
		return true, nil
	case kind == schema.KindBytes && d.dict.N <= d.n/2:
		return true, nil
	case kind == schema.KindBytes && !isDocument(d.typ) && len(d.dict.Data) <= shortText*d.dict.N:
		return true, nil
	}
	rows := *d
	if plain != nil {
		rows.values, rows.dict, rows.sortedDict, rows.ids = plain, nil, nil, nil
	}
	rows.materialise()
	raw, err := rawSize(&rows, p)
	if err != nil {
		return false, err
	}
	pays := false
	switch {
	case kind == schema.KindBytes && isDocument(d.typ):
		pays = size <= raw
	case kind == schema.KindBytes:
		pays = size < 2*raw
	case metric:
		pays = size <= raw/2
	default:
		pays = size <= raw+raw/8
	}
	if !pays {
		*d = rows
	}
	return pays, nil
}

// isDocument reports whether t holds payloads that queries typically return rather than compare.
func isDocument(t schema.Type) bool {
	return t.ID == schema.TypeJSON || t.ID == schema.TypeJSONB || t.ID == schema.TypeBytea
}

// rawSize returns the encoded size of the column without a dictionary.
func rawSize(d *data, p *plan) (int, error) {
	v := d.values
	switch d.typ.Kind() {
	case schema.KindInt32:
		return intSize(v.Int32s), nil
	case schema.KindInt64:
		return intSize(v.Int64s), nil
	case schema.KindFloat32:
		return floatSize(v.Float32s, d, p), nil
	case schema.KindFloat64:
		return floatSize(v.Float64s, d, p), nil
	case schema.KindDecimal:
		if ints, _, ok := scaledInts(d); ok {
			return encoding.SizeFOR(ints), nil
		}
		return encoding.DecimalBytes * d.n, nil
	case schema.KindBytes:
		b, err := d.chunked(p)
		return len(b), err
	}
	return 0, nil
}

// intSize returns the encoded size of integers without a dictionary.
func intSize[T int32 | int64](v []T) int {
	size := min(encoding.SizeFOR(v), encoding.SizeDelta(v), encoding.SizeRaw(v))
	if runs := intRuns(v, size); runs != nil {
		size = runs.MapBytes() + encoding.SizeFOR(runs.Values)
	}
	return size
}
