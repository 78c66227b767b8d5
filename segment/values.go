package segment

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Values holds the values of a dictionary, indexed by id. Only computed dictionaries can contain
// NULLs. Most dictionaries are a single vector; large string dictionaries may be packed into
// compressed parts, which are decompressed on demand and cached. A large remote dictionary of any type
// may consist of parts too, which are fetched on demand.
//
// Values is read-only and safe for concurrent use. Returned values are valid while the segment is
// retained.
type Values struct {
	Type schema.Type
	N    int

	whole *column.Vector // nil if the values are stored in compressed parts
	parts Parts
}

// Parts provides access to a dictionary that is stored as separately compressed parts.
type Parts interface {
	// Part returns the decompressed part that contains id, and the id of its first value. It panics
	// with *CorruptionPanic if decompression fails, or with *FetchPanic; see Guard.
	Part(id uint32) (part *column.Vector, first uint32)
	// UnpackedBytes is the memory that all values would take in one vector.
	UnpackedBytes() int64
}

// ValuesOf wraps an uncompressed vector as Values.
func ValuesOf(v *column.Vector) *Values { return &Values{Type: v.Type, N: v.N, whole: v} }

// PackedValues returns n values backed by p.
func PackedValues(t schema.Type, n int, p Parts) *Values { return &Values{Type: t, N: n, parts: p} }

// Packed reports whether the values are stored in compressed parts.
func (v *Values) Packed() bool { return v.whole == nil }

// Kind returns the storage kind of the values.
func (v *Values) Kind() schema.Kind { return v.Type.Kind() }

// Part returns the vector that contains id, and the id of its first value. Values that are not
// packed form a single part.
func (v *Values) Part(id int) (part *column.Vector, first int) {
	if v.whole != nil {
		return v.whole, 0
	}
	part, from := v.parts.Part(uint32(id))
	return part, int(from)
}

// Whole returns all values as one vector. Packed values are decompressed and copied, so prefer
// Each.
func (v *Values) Whole() *column.Vector {
	if v.whole != nil {
		return v.whole
	}
	out := column.New(v.Type, v.N)
	_ = v.Each(0, v.N, func(_ int, part *column.Vector) error { // the callback never fails
		out.Extend(part)
		return nil
	})
	return out
}

// Each calls f in order for consecutive slices of the ids [lo, hi), passing the first id of each
// slice. It stops at the first error.
func (v *Values) Each(lo, hi int, f func(first int, values *column.Vector) error) error {
	for lo < hi {
		part, first := v.Part(lo)
		end := min(hi, first+part.N)
		if lo > first || end < first+part.N {
			part = part.Slice(lo-first, end-first)
		}
		if err := f(lo, part); err != nil {
			return err
		}
		lo = end
	}
	return nil
}

// Bytes returns the string with the given id, without copying.
func (v *Values) Bytes(id int) []byte {
	if v.whole != nil {
		return v.whole.Bytes(id)
	}
	part, first := v.parts.Part(uint32(id))
	return part.Bytes(id - int(first))
}

// Value returns the value of an id.
func (v *Values) Value(id int) column.Value {
	part, first := v.Part(id)
	return part.Value(id - first)
}

// HasNulls reports whether any value is NULL.
func (v *Values) HasNulls() bool { return v.whole != nil && v.whole.HasNulls() }

// MemoryBytes returns the uncompressed size of all values.
func (v *Values) MemoryBytes() int64 {
	if v.whole != nil {
		return v.whole.MemoryBytes()
	}
	return v.parts.UnpackedBytes()
}
