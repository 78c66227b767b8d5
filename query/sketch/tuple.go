package sketch

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// DefaultTupleEntries is a Tuple's default nominal size.
const DefaultTupleEntries = 1 << 14

// Tuple is the Apache DataSketches integer tuple sketch: a theta sketch with a value per hash. It
// is encoded in compact format version 3, where an entry is the hash, an int32 and an update mode
// byte.
type Tuple struct {
	maxEntries int
	combine    func(a, b int32) int32
	theta      uint64
	entries    []tupleEntry
	// entries[:compacted] is sorted and distinct, and was below theta at the last compaction.
	compacted int
}

type tupleEntry struct {
	hash  uint64
	value int32
}

const (
	tupleFamily = 9
	tupleWidth  = 8 + 4 + 1
	// Current and legacy type codes of the compact format.
	tupleCompact, tupleEarlyCompact = 1, 5
)

// Sum combines the values of a Tuple by adding them. They overflow as they do in Java.
func Sum(a, b int32) int32 { return a + b }

// NewTuple returns an empty sketch that retains up to entries hashes and merges values with
// combine.
func NewTuple(entries int, combine func(a, b int32) int32) *Tuple {
	return &Tuple{maxEntries: entries, combine: combine, theta: noThreshold}
}

// Add implements Sketch. It adds row i of v as a key with the value 1.
func (s *Tuple) Add(v *column.Vector, i int) { s.AddValue(v, i, 1) }

// AddValue adds row i of keys to the sketch, with the given value.
func (s *Tuple) AddValue(keys *column.Vector, i int, value int32) {
	s.insert(tupleEntry{thetaHash(keys, i), value})
}

func (s *Tuple) insert(e tupleEntry) {
	if e.hash >= s.theta || e.hash == 0 {
		return
	}
	if s.entries = append(s.entries, e); len(s.entries) > 2*s.compacted+64 {
		s.compact()
	}
}

func byHash(e tupleEntry, hash uint64) int { return cmp.Compare(e.hash, hash) }

// compact sorts the entries by hash and combines the values of equal hashes. It keeps at most the
// maxEntries smallest hashes, and lowers the sampling threshold theta to match.
func (s *Tuple) compact() {
	if s.compacted < len(s.entries) {
		slices.SortFunc(s.entries, func(a, b tupleEntry) int { return byHash(a, b.hash) })
		out := s.entries[:1]
		for _, e := range s.entries[1:] {
			if last := &out[len(out)-1]; last.hash == e.hash {
				last.value = s.combine(last.value, e.value)
			} else {
				out = append(out, e)
			}
		}
		s.entries = out
	}
	if len(s.entries) > s.maxEntries {
		s.theta = min(s.theta, s.entries[s.maxEntries].hash)
	}
	s.compacted, _ = slices.BinarySearchFunc(s.entries, s.theta, byHash)
	s.entries = s.entries[:s.compacted]
}

// Merge implements Sketch.
func (s *Tuple) Merge(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	if len(b) < 8 || b[1] != thetaVersion || b[2] != tupleFamily || b[3] != tupleCompact && b[3] != tupleEarlyCompact {
		return malformed(b, "compact tuple sketch of version 3")
	}
	theta, entries, err := readEntries(b, tupleWidth)
	if err != nil {
		return err
	}
	le := binary.LittleEndian
	for s.theta = min(s.theta, theta); len(entries) > 0; entries = entries[tupleWidth:] {
		s.insert(tupleEntry{le.Uint64(entries), int32(le.Uint32(entries[8:]))})
	}
	return nil
}

// Keep intersects s with an encoded sketch, combining values, if shared is true. Otherwise it
// subtracts the sketch.
func (s *Tuple) Keep(encoded []byte, shared bool) error {
	other := NewTuple(math.MaxInt32, s.combine)
	if err := other.Merge(encoded); err != nil {
		return err
	}
	s.theta = min(s.theta, other.theta)
	s.compact()
	other.compact()
	kept := s.entries[:0]
	for _, e := range s.entries {
		at, found := slices.BinarySearchFunc(other.entries, e.hash, byHash)
		if found {
			e.value = s.combine(e.value, other.entries[at].value)
		}
		if found == shared {
			kept = append(kept, e)
		}
	}
	s.entries, s.compacted = kept, len(kept)
	return nil
}

// Append implements Sketch.
func (s *Tuple) Append(dst []byte) []byte {
	s.compact()
	flags := len(dst) + 5
	dst = appendPreamble(dst, tupleFamily, tupleCompact, s.theta, len(s.entries))
	dst[flags] &^= flagOrdered // the library never marks tuple sketches as ordered
	le := binary.LittleEndian
	for _, e := range s.entries {
		dst = append(le.AppendUint32(le.AppendUint64(dst, e.hash), uint32(e.value)), 0) // the trailing 0 encodes the update mode Sum
	}
	return dst
}

// Sample returns the number of retained keys, the sum of their values and the sampling fraction.
func (s *Tuple) Sample() (keys int, sum int64, part float64) {
	s.compact()
	for _, e := range s.entries {
		sum += int64(e.value)
	}
	return len(s.entries), sum, float64(s.theta) / noThreshold
}

// Estimate implements Counter.
func (s *Tuple) Estimate() int64 {
	keys, _, part := s.Sample()
	return rounded(float64(keys) / part)
}

// Bytes implements Sketch.
func (s *Tuple) Bytes() int64 { return 56 + 16*int64(cap(s.entries)) }
