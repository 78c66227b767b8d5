package build

import (
	"bytes"
	"hash/maphash"
	"math/bits"
	"math/rand/v2"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// dictEncoder assigns ids to values in order of first occurrence. It is an open-addressing hash
// table with inline keys, so a hit on a value of up to 64 bits takes one memory access.
type dictEncoder struct {
	values vector
	slots  []slot
	exact  bool // true if a slot's key is the value itself instead of a hash, so keys cannot collide
	warm   byte // keeps the loads in prefetch from being optimized away
}

// slot is a hash table entry. next is the dictionary id plus one, or 0 if the slot is empty.
type slot struct {
	key  uint64
	next uint32
}

func newDictEncoder(t schema.Type) *dictEncoder {
	k := t.Kind()
	return &dictEncoder{
		values: column.New(t, 0),
		slots:  make([]slot, 64),
		exact:  k != schema.KindBytes && k != schema.KindDecimal && k != schema.KindInterval && k != schema.KindList,
	}
}

// keyStep is the batch size for hashing.
const keyStep = 512

// encode appends the dictionary id of each row of part to ids. Row i is NULL, and gets id 0, if
// nulls contains base+i.
func (e *dictEncoder) encode(part vector, nulls column.Bitmap, base int, ids []uint32) []uint32 {
	var keys [keyStep]uint64
	ids = grow(ids, part.N)
	isText := part.Kind() == schema.KindBytes
	for from := 0; from < part.N; from += keyStep {
		n := min(keyStep, part.N-from)
		seededKeys(part, from, keys[:n])
		e.prefetch(keys[:n])
		for i, key := range keys[:n] {
			switch s := &e.slots[slotHash(key)&uint64(len(e.slots)-1)]; {
			case nulls != nil && nulls.Get(base+from+i):
				ids = append(ids, 0)
			case s.key == key && s.next != 0 && (e.exact || isText && key < hashedText):
				ids = append(ids, s.next-1)
			default:
				ids = append(ids, e.id(part, from+i, key))
			}
		}
	}
	return ids
}

// hashedText is set in the keys of strings that are too long to be their own key.
const hashedText = 1 << 63

// textKey returns the hash table key of a string. A string of up to seven bytes is packed into the
// key together with its length. A longer string is hashed.
func textKey(v vector, row int) uint64 {
	from, to := v.Offsets[row], v.Offsets[row+1]
	n := uint64(to - from)
	if n >= 8 {
		return xxhash.Sum64(v.Data[from:to]) | hashedText
	}
	return prefixKey(v.Data[from:])>>(64-8*n)<<3 | n
}

// hashKeys computes the hash table keys of len(keys) rows, starting at row from. The key is the
// value itself for kinds of up to 64 bits, and otherwise a hash that is the same in every process.
func hashKeys(v vector, from int, keys []uint64) {
	const sign = 1 << 63
	n := len(keys)
	switch v.Kind() {
	case schema.KindInt32:
		for i, x := range v.Int32s[from : from+n] {
			keys[i] = uint64(int64(x)) ^ sign
		}
	case schema.KindInt64:
		for i, x := range v.Int64s[from : from+n] {
			keys[i] = uint64(x) ^ sign
		}
	case schema.KindFloat64:
		for i, x := range v.Float64s[from : from+n] {
			keys[i] = floatIdentity(x)
		}
	case schema.KindFloat32:
		for i, x := range v.Float32s[from : from+n] {
			keys[i] = floatIdentity(float64(x))
		}
	case schema.KindBytes:
		for i := range keys {
			keys[i] = textKey(v, from+i)
		}
	case schema.KindDecimal:
		for i, d := range v.Decimals[from : from+n] {
			keys[i] = d.Coef.Lo ^ uint64(d.Coef.Hi)*31 ^ uint64(d.Scale)<<56
		}
	case schema.KindInterval, schema.KindList:
		h := segment.NewCellHasher(0)
		for i := range keys {
			keys[i] = h.Value(v.Value(from + i))
		}
	default:
		key, _ := sortKey(v)
		for i := range keys {
			keys[i] = key(from + i)
		}
	}
}

// seededKeys is like hashKeys, but a writer cannot choose values with equal keys, for which building a
// dictionary would take quadratic time.
func seededKeys(v vector, from int, keys []uint64) {
	switch v.Kind() {
	case schema.KindBytes:
		for i := range keys {
			if start, end := v.Offsets[from+i], v.Offsets[from+i+1]; end-start >= 8 {
				keys[i] = maphash.Bytes(textSeed, v.Data[start:end]) | hashedText
			} else {
				keys[i] = textKey(v, from+i)
			}
		}
	case schema.KindDecimal, schema.KindInterval, schema.KindList:
		for i := range keys {
			keys[i] = seededHash(v, from+i)
		}
	default:
		hashKeys(v, from, keys)
	}
}

var textSeed = maphash.MakeSeed()

// seededHash hashes one value, such that identical values have equal hashes.
func seededHash(v vector, row int) uint64 {
	switch v.Kind() {
	case schema.KindBytes:
		return maphash.Bytes(textSeed, v.Bytes(row))
	case schema.KindDecimal:
		d := v.Decimals[row]
		return slotHash(slotHash(d.Coef.Lo)^uint64(d.Coef.Hi)) + uint64(d.Scale)
	case schema.KindInterval:
		x := v.Intervals[row]
		return slotHash(uint64(x.Micros)) ^ uint64(x.Months)<<32 ^ uint64(uint32(x.Days))
	case schema.KindList:
		h := uint64(0)
		for i := int(v.Offsets[row]); i < int(v.Offsets[row+1]); i++ {
			if h = slotHash(h); !v.Elems.IsNull(i) {
				h ^= slotHash(seededHash(v.Elems, i))
			}
		}
		return h
	}
	return segment.NewCellHasher(0).Value(v.Value(row))
}

// encodeSelected appends the ids of the selected rows of part to ids.
func (e *dictEncoder) encodeSelected(part vector, rows, ids []uint32) []uint32 {
	var keys [keyStep]uint64
	for len(rows) > 0 {
		n := min(keyStep, len(rows))
		for i, row := range rows[:n] {
			seededKeys(part, int(row), keys[i:i+1])
		}
		e.prefetch(keys[:n])
		for i, row := range rows[:n] {
			ids = append(ids, e.id(part, int(row), keys[i]))
		}
		rows = rows[n:]
	}
	return ids
}

// cachedSlots is the table size that fits in the CPU cache and needs no prefetching.
const cachedSlots = 1 << 13

// prefetch loads the slots and strings of up to keyStep keys, so that their cache misses overlap.
func (e *dictEncoder) prefetch(keys []uint64) {
	if len(e.slots) <= cachedSlots {
		return
	}
	var found [keyStep]uint32
	mask := uint64(len(e.slots) - 1)
	for i, key := range keys {
		found[i] = e.slots[slotHash(key)&mask].next
	}
	if e.values.Kind() != schema.KindBytes {
		e.warm = byte(found[0])
		return
	}
	for i, next := range found[:len(keys)] {
		if next > 0 {
			found[i] = e.values.Offsets[next-1]
		}
	}
	for _, at := range found[:len(keys)] {
		if int(at) < len(e.values.Data) {
			e.warm += e.values.Data[at]
		}
	}
}

// id returns the dictionary id of row i of part, adding the value if it is new. key is the row's
// key from seededKeys.
func (e *dictEncoder) id(part vector, i int, key uint64) uint32 {
	mask := uint64(len(e.slots) - 1)
	for at := slotHash(key) & mask; ; at = (at + 1) & mask {
		s := &e.slots[at]
		if s.next == 0 {
			return e.insert(s, part, i, key)
		}
		if s.key == key && (e.exact || identical(part, i, e.values, int(s.next-1))) {
			return s.next - 1
		}
	}
}

// slotSeed keeps a writer from choosing keys that fill adjacent slots. The ids do not depend on it.
var slotSeed = rand.Uint64()

func slotHash(key uint64) uint64 { return spreadHash(key ^ slotSeed) }

func spreadHash(k uint64) uint64 {
	hi, lo := bits.Mul64(k, 0x9e3779b97f4a7c15)
	return hi ^ lo ^ lo>>32
}

// insert adds the value in row i of part to the dictionary under key and assigns it the next id.
func (e *dictEncoder) insert(s *slot, part vector, i int, key uint64) uint32 {
	appendRow(e.values, part, i)
	n := e.values.N
	*s = slot{key: key, next: uint32(n)}
	if 2*(n+1) > len(e.slots) {
		e.grow(4 * len(e.slots))
	}
	return uint32(n) - 1
}

// appendRow appends row i of src, which is not NULL, to dst.
func appendRow(dst, src vector, i int) {
	switch src.Kind() {
	case schema.KindInt32:
		dst.Int32s = append(dst.Int32s, src.Int32s[i])
	case schema.KindInt64:
		dst.Int64s = append(grow(dst.Int64s, 1), src.Int64s[i])
	case schema.KindFloat64:
		dst.Float64s = append(grow(dst.Float64s, 1), src.Float64s[i])
	case schema.KindDecimal:
		dst.Decimals = grow(dst.Decimals, 1)
		dst.AppendFrom(src, i)
		return
	case schema.KindBytes:
		b := src.Bytes(i)
		dst.Data, dst.Offsets = grow(dst.Data, len(b)), grow(dst.Offsets, 1)
		dst.AppendBytes(b)
		return
	default:
		dst.AppendFrom(src, i)
		return
	}
	dst.N++
}

// identical reports whether row i of a and row j of b, neither of which is NULL, have the same
// representation. Values that only compare equal, such as 2.5 and 2.50, are not identical.
func identical(a vector, i int, b vector, j int) bool {
	switch a.Kind() {
	case schema.KindBytes:
		return bytes.Equal(a.Bytes(i), b.Bytes(j))
	case schema.KindDecimal:
		return a.Decimals[i] == b.Decimals[j]
	case schema.KindInterval:
		return a.Intervals[i] == b.Intervals[j]
	case schema.KindList:
		x, y, n := int(a.Offsets[i]), int(b.Offsets[j]), a.Offsets[i+1]-a.Offsets[i]
		if n != b.Offsets[j+1]-b.Offsets[j] {
			return false
		}
		for k := range int(n) {
			null := a.Elems.IsNull(x + k)
			if null != b.Elems.IsNull(y+k) || !null && !identical(a.Elems, x+k, b.Elems, y+k) {
				return false
			}
		}
		return true
	}
	return segment.Compare(a.Value(i), b.Value(j)) == 0
}

// reserve grows the hash table to hold n values.
func (e *dictEncoder) reserve(n int) {
	size := len(e.slots)
	for 2*(n+1) > size {
		size *= 2
	}
	if size > len(e.slots) {
		e.grow(size)
	}
}

func (e *dictEncoder) grow(size int) {
	old := e.slots
	e.slots = touched[slot](size)
	mask := uint64(len(e.slots) - 1)
	for _, s := range old {
		if s.next == 0 {
			continue
		}
		at := slotHash(s.key) & mask
		for e.slots[at].next != 0 {
			at = (at + 1) & mask
		}
		e.slots[at] = s
	}
}
