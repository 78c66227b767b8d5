package sketch

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/murmur3"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// DefaultEntries is a Theta's default nominal size.
const DefaultEntries = 4096

// Theta is the theta sketch of Apache DataSketches, which retains the 63-bit hashes that are below
// a threshold. It is encoded as that library's compact sketch, version 3, with the default seed.
type Theta struct {
	entries int
	theta   uint64
	hashes  []uint64
	// hashes[:compacted] is sorted and distinct, and was below theta at the last compaction.
	compacted int
}

const (
	thetaSeed     = 9001
	thetaSeedHash = 0x93cc
	thetaVersion  = 3
	thetaFamily   = 3 // DataSketches family ID of a compact sketch
	noThreshold   = math.MaxInt64

	flagReadOnly, flagEmpty, flagCompact, flagOrdered = 2, 4, 8, 16
)

// NewTheta returns an empty sketch that retains up to entries hashes.
func NewTheta(entries int) *Theta { return &Theta{entries: entries, theta: noThreshold} }

// Add implements Sketch. Empty strings are ignored.
func (s *Theta) Add(v *column.Vector, i int) { s.insert(thetaHash(v, i)) }

// thetaHash returns the hash of row i, or 0 for an empty string.
func thetaHash(v *column.Vector, i int) uint64 {
	var word [8]byte
	b := hashedBytes(&word, v.Value(i))
	if len(b) == 0 {
		return 0
	}
	h, _ := murmur3.SeedSum128(thetaSeed, thetaSeed, b)
	return h >> 1
}

// hashedBytes returns the bytes that Apache DataSketches hashes for a value.
func hashedBytes(word *[8]byte, x column.Value) []byte {
	switch x.Type.Kind() {
	case schema.KindBytes:
		return x.B
	case schema.KindFloat32, schema.KindFloat64:
		if x.I = int64(math.Float64bits(x.F + 0)); math.IsNaN(x.F) { // adding 0 normalizes -0 to +0
			x.I = 0x7ff8 << 48
		}
	}
	return binary.LittleEndian.AppendUint64(word[:0], uint64(x.I))
}

func (s *Theta) insert(h uint64) {
	if h >= s.theta || h == 0 {
		return
	}
	if s.hashes = append(s.hashes, h); len(s.hashes) > 2*s.compacted+64 {
		s.compact()
	}
}

// compact retains the smallest distinct hashes and lowers theta to match.
func (s *Theta) compact() {
	if s.compacted < len(s.hashes) {
		slices.Sort(s.hashes)
		s.hashes = slices.Compact(s.hashes)
	}
	if len(s.hashes) > s.entries {
		s.theta = min(s.theta, s.hashes[s.entries])
	}
	s.compacted, _ = slices.BinarySearch(s.hashes, s.theta)
	s.hashes = s.hashes[:s.compacted]
}

// readTheta returns an encoded sketch's theta and raw hash bytes.
func readTheta(b []byte) (theta uint64, hashes []byte, err error) {
	if len(b) == 0 {
		return noThreshold, nil, nil
	}
	if len(b) < 8 || b[1] != thetaVersion || b[2] != thetaFamily {
		return 0, nil, fmt.Errorf("%w: the value (%d bytes) is not a compact theta sketch in format version %d", ErrMalformed, len(b), thetaVersion)
	}
	return readEntries(b, 8)
}

// readEntries parses the layout shared by compact theta and tuple sketches.
func readEntries(b []byte, width int) (theta uint64, entries []byte, err error) {
	if b[5]&flagEmpty != 0 {
		return noThreshold, nil, nil
	}
	head, n := 8*int(b[0]&0x3f), 1
	if theta = noThreshold; head >= 16 && len(b) >= head {
		n = int(binary.LittleEndian.Uint32(b[8:]))
	}
	if head == 24 && len(b) >= head {
		theta = binary.LittleEndian.Uint64(b[16:])
	}
	if head < 8 || head > 24 || len(b) < head+width*n || theta == 0 || theta > noThreshold || binary.LittleEndian.Uint16(b[6:]) != thetaSeedHash {
		return 0, nil, fmt.Errorf("%w: the sketch is truncated or was built with an unsupported hash seed", ErrMalformed)
	}
	return theta, b[head : head+width*n], nil
}

// Merge implements Sketch.
func (s *Theta) Merge(b []byte) error {
	theta, hashes, err := readTheta(b)
	if err != nil {
		return err
	}
	for s.theta = min(s.theta, theta); len(hashes) > 0; hashes = hashes[8:] {
		s.insert(binary.LittleEndian.Uint64(hashes))
	}
	return nil
}

// Keep intersects s with an encoded sketch if shared is true, and subtracts the sketch otherwise.
func (s *Theta) Keep(encoded []byte, shared bool) error {
	other := NewTheta(math.MaxInt32)
	if err := other.Merge(encoded); err != nil {
		return err
	}
	s.theta = min(s.theta, other.theta)
	s.compact()
	other.compact()
	s.hashes = slices.DeleteFunc(s.hashes, func(h uint64) bool {
		_, found := slices.BinarySearch(other.hashes, h)
		return found != shared
	})
	s.compacted = len(s.hashes)
	return nil
}

// Append implements Sketch.
func (s *Theta) Append(dst []byte) []byte {
	s.compact()
	dst = appendPreamble(dst, thetaFamily, 0, s.theta, len(s.hashes))
	for _, h := range s.hashes {
		dst = binary.LittleEndian.AppendUint64(dst, h)
	}
	return dst
}

// appendPreamble begins a compact theta or tuple sketch of n entries.
func appendPreamble(dst []byte, family, form byte, theta uint64, n int) []byte {
	words, flags := byte(1), byte(flagReadOnly|flagCompact|flagOrdered)
	switch {
	case theta != noThreshold:
		words = 3
	case n == 0:
		flags |= flagEmpty
	case n > 1:
		words = 2
	}
	le := binary.LittleEndian
	dst = le.AppendUint16(append(dst, words, thetaVersion, family, form, 0, flags), thetaSeedHash)
	if words > 1 {
		dst = le.AppendUint64(dst, uint64(n))
	}
	if words > 2 {
		dst = le.AppendUint64(dst, theta)
	}
	return dst
}

// Estimate implements Counter.
func (s *Theta) Estimate() int64 {
	s.compact()
	return rounded(float64(len(s.hashes)) * (noThreshold / float64(s.theta)))
}

// Bytes implements Sketch.
func (s *Theta) Bytes() int64 { return 48 + 8*int64(cap(s.hashes)) }
