package rowblock

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"math/rand/v2"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

const (
	// minDictionaryRows is the row count from which dictionary encoding is tried.
	minDictionaryRows = 1024
	// A column is written plain if over half of its first sampleRows values are distinct, or it has
	// more than maxDistinct values.
	sampleRows  = 4096
	maxDistinct = 1 << 16
)

// dictionary dictionary-encodes string columns, reusing its buffers.
type dictionary struct {
	slots []uint64 // hash table; upper 32 bits: hash; lower 32 bits: ID + 1, or 0 if free
	ids   []uint32
	vals  column.Vector
	known []uint32 // input dictionary ID to output ID + 1; 0 if unseen
}

// Random seeds prevent hash flooding.
var (
	seeds    = [2]uint64{rand.Uint64(), rand.Uint64()}
	longSeed = maphash.MakeSeed()
)

func hash(b []byte) uint64 {
	var x, y uint64
	switch n := len(b); {
	case n > 16:
		return maphash.Bytes(longSeed, b)
	case n >= 8:
		x, y = binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[n-8:])
	case n >= 4:
		x, y = uint64(binary.LittleEndian.Uint32(b)), uint64(binary.LittleEndian.Uint32(b[n-4:]))
	case n > 0:
		x = uint64(b[0])<<16 | uint64(b[n>>1])<<8 | uint64(b[n-1])
	}
	high, low := bits.Mul64(x^seeds[0], y^seeds[1]^uint64(len(b))<<56)
	return high ^ low
}

// encode returns the IDs and dictionary of the first n rows, valid until the next call. values is
// nil if cardinality is too high.
func (d *dictionary) encode(c *column.Encoded, n int) (ids []uint32, values *column.Vector) {
	if len(d.slots) == 0 {
		d.slots = make([]uint64, 4*sampleRows)
	}
	clear(d.slots)
	v, nulls := c.Values, c.Values.Nulls
	if c.IDs != nil {
		nulls = c.Nulls
		d.known = slices.Grow(d.known[:0], v.N)[:v.N]
		clear(d.known)
	}
	d.vals.Reset(v.Type)
	d.ids = slices.Grow(d.ids[:0], n)[:n]
	some := nulls.Any()
	for i := range d.ids {
		switch {
		case some && nulls.Get(i):
			d.ids[i] = 0
			continue
		case c.IDs == nil:
			d.ids[i] = d.id(v.Data[v.Offsets[i]:v.Offsets[i+1]])
		default:
			d.ids[i] = d.remap(v, c.IDs[i])
		}
		if d.vals.N > maxDistinct || i == sampleRows && d.vals.N > sampleRows/2 {
			return nil, nil
		}
	}
	return d.ids, &d.vals
}

// remap returns the ID in d of the string at index at of the input dictionary v. It caches the ID,
// so that each input entry is looked up only once.
func (d *dictionary) remap(v *column.Vector, at uint32) uint32 {
	if d.known[at] == 0 {
		d.known[at] = d.id(v.Bytes(int(at))) + 1
	}
	return d.known[at] - 1
}

func (d *dictionary) id(text []byte) uint32 {
	h := hash(text)
	mask := uint64(len(d.slots) - 1)
	for at := h & mask; ; at = (at + 1) & mask {
		s := d.slots[at]
		if s == 0 {
			id := uint32(d.vals.N)
			d.slots[at] = h&^(1<<32-1) | uint64(id+1)
			d.vals.AppendBytes(text)
			if 2*d.vals.N > len(d.slots) {
				d.grow()
			}
			return id
		}
		if (s^h)>>32 == 0 {
			if id := uint32(s) - 1; string(d.vals.Bytes(int(id))) == string(text) {
				return id
			}
		}
	}
}

// grow doubles the size of the hash table and reinserts the entries.
func (d *dictionary) grow() {
	d.slots = make([]uint64, 2*len(d.slots))
	mask := uint64(len(d.slots) - 1)
	for id := range d.vals.N {
		h := hash(d.vals.Bytes(id))
		at := h & mask
		for d.slots[at] != 0 {
			at = (at + 1) & mask
		}
		d.slots[at] = h&^(1<<32-1) | uint64(id+1)
	}
}
