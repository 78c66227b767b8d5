package sketch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/apache/datasketches-go/common"
	"github.com/apache/datasketches-go/frequencies"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Map sizes of frequent items sketches. They must be powers of two.
const (
	DefaultMapSize = 256
	MinMapSize     = 8
	MaxMapSize     = 1 << maxLgMapSize
	// The library's hash table has a fixed seed and linear probing, and cannot be canceled. Strings that
	// were chosen to collide take quadratic time, which is under a second at this size. Its 16-bit
	// probe distances would overflow in a table of more than 2^15 slots.
	maxLgMapSize = 14
)

const frequentKind = "frequent items sketch"

// checkFrequent validates sizes and counts before the library allocates for them.
func checkFrequent(b []byte) error {
	if len(b) < 8 || len(b) > 8 && len(b) < 32 {
		return malformed(b, frequentKind)
	}
	if b[4] > maxLgMapSize || len(b) > 8 && binary.LittleEndian.Uint32(b[8:]) > MaxMapSize/4*3 {
		return malformed(b, fmt.Sprintf("%s (its map size must be at most %d)", frequentKind, MaxMapSize))
	}
	if len(b) == 8 {
		return nil
	}
	le := binary.LittleEndian
	items, total := int(le.Uint32(b[8:])), le.Uint64(b[16:])
	ok := items <= (len(b)-32)/12 && total < 1<<56 && le.Uint64(b[24:]) <= total
	for i := 0; ok && i < items; i++ {
		count := le.Uint64(b[32+8*i:])
		ok, total = count <= total, total-count
	}
	if !ok {
		return malformed(b, frequentKind)
	}
	return nil
}

// FrequentLongs is the Apache DataSketches frequent items sketch for integers. The constructor
// ignores the library's error, because sizes are always valid.
type FrequentLongs struct{ s *frequencies.LongsSketch }

// NewFrequentLongs returns an empty sketch with the given maximum hash table size.
func NewFrequentLongs(mapSize int) *FrequentLongs {
	s, _ := frequencies.NewLongsSketchWithMaxMapSize(mapSize)
	return &FrequentLongs{s}
}

// Add implements Sketch. It calls sqlerr.Abort if the library gives up on values that were chosen for their equal hashes.
func (s *FrequentLongs) Add(v *column.Vector, i int) {
	if s.s.Update(v.Value(i).I) != nil {
		sqlerr.Abort(sqlerr.New("54000", "too many values of a %s have the same hash", frequentKind))
	}
}

// Merge implements Sketch.
func (s *FrequentLongs) Merge(b []byte) error {
	return mergeFrequent(b, func(b []byte) error {
		other, err := frequencies.NewLongsSketchFromSlice(b)
		if err == nil {
			_, err = s.s.Merge(other)
		}
		return err
	})
}

func mergeFrequent(b []byte, merge func([]byte) error) error {
	if len(b) == 0 {
		return nil
	}
	if err := checkFrequent(b); err != nil {
		return err
	}
	// The library allocates and scans a table of the declared size, which can be megabytes for one item.
	const slackBits = 4
	if enough := byte(bits.Len(uint(len(b))) + slackBits); b[4] > enough {
		b = bytes.Clone(b)
		b[4] = enough
	}
	return safeDecode(b, frequentKind, func() error { return merge(b) })
}

// Append implements Sketch.
func (s *FrequentLongs) Append(dst []byte) []byte { return append(dst, s.s.ToSlice()...) }

// Bytes implements Sketch.
func (s *FrequentLongs) Bytes() int64 { return 160 + 24*int64(s.s.GetCurrentMapCapacity()) }

// FrequentStrings is the Apache DataSketches frequent items sketch for strings.
type FrequentStrings struct {
	s *frequencies.ItemsSketch[string]
	// given is the total length of all input strings, and longest is the maximum length. Bytes
	// derives an upper bound on memory from them.
	given, longest int64
}

// NewFrequentStrings returns an empty sketch with the given maximum hash table size.
func NewFrequentStrings(mapSize int) *FrequentStrings {
	s, _ := frequencies.NewFrequencyItemsSketchWithMaxMapSize(mapSize, common.ItemSketchStringHasher{}, common.ItemSketchStringSerDe{})
	return &FrequentStrings{s: s}
}

func (s *FrequentStrings) recordLength(text int) {
	s.given, s.longest = s.given+int64(text), max(s.longest, int64(text))
}

// Add implements Sketch.
func (s *FrequentStrings) Add(v *column.Vector, i int) {
	s.recordLength(len(v.Bytes(i)))
	_ = s.s.Update(string(v.Bytes(i)))
}

// Merge implements Sketch.
func (s *FrequentStrings) Merge(b []byte) error {
	return mergeFrequent(b, func(b []byte) error {
		if len(b) > 8 {
			for texts := b[32+8*binary.LittleEndian.Uint32(b[8:]):]; len(texts) > 0; {
				n := int(binary.LittleEndian.Uint32(texts))
				texts = texts[4+n:]
				s.recordLength(n)
			}
		}
		other, err := frequencies.NewFrequencyItemsSketchFromSlice(b, common.ItemSketchStringHasher{}, common.ItemSketchStringSerDe{})
		if err == nil {
			_, err = s.s.Merge(other)
		}
		return err
	})
}

// Append implements Sketch.
func (s *FrequentStrings) Append(dst []byte) []byte {
	b, _ := s.s.ToSlice()
	return append(dst, b...)
}

// Bytes implements Sketch.
func (s *FrequentStrings) Bytes() int64 {
	room := int64(s.s.GetCurrentMapCapacity())
	return 200 + 36*room + min(s.given, room*s.longest)
}
