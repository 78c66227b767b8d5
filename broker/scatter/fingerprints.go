package scatter

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"io"
	"math"
	"slices"
	"sort"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// fingerprint is a 128-bit hash of a row. Even among billions of rows, a collision is far less likely
// than an undetected hardware error. The seeds are random, so nobody can construct one.
type fingerprint [2]uint64

const fingerprintBytes = 16

var fingerprintSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func (f fingerprint) compare(other fingerprint) int {
	return cmp.Or(cmp.Compare(f[0], other[0]), cmp.Compare(f[1], other[1]))
}

// rowHasher computes fingerprints. It reuses its buffer between rows.
type rowHasher struct {
	row   []byte
	kinds []schema.Kind // of the columns of the current batch
}

// begin prepares h for the rows of b.
func (h *rowHasher) begin(b *column.Batch) {
	h.kinds = h.kinds[:0]
	for _, v := range b.Cols {
		h.kinds = append(h.kinds, v.Kind())
	}
}

func (h *rowHasher) of(b *column.Batch, i int) fingerprint {
	row := h.row[:0]
	for k, v := range b.Cols {
		row = appendIdentity(row, v, h.kinds[k], i)
	}
	h.row = row
	return fingerprint{maphash.Bytes(fingerprintSeeds[0], h.row), maphash.Bytes(fingerprintSeeds[1], h.row)}
}

// appendIdentity appends a self-delimiting encoding of row i of v. Unlike a grouping key, it tells apart
// values that are equal but print differently, such as 1.0 and 1.00.
func appendIdentity(dst []byte, v *column.Vector, kind schema.Kind, i int) []byte {
	if v.Const {
		i = 0
	}
	if v.Nulls.Get(i) {
		return append(dst, 0)
	}
	dst = append(dst, 1)
	switch kind {
	case schema.KindBool:
		return strconv.AppendBool(dst, v.Bools[i])
	case schema.KindInt32:
		return appendWords(dst, uint64(v.Int32s[i]))
	case schema.KindInt64:
		return appendWords(dst, uint64(v.Int64s[i]))
	case schema.KindFloat32:
		return appendWords(dst, uint64(math.Float32bits(v.Float32s[i])))
	case schema.KindFloat64:
		return appendWords(dst, math.Float64bits(v.Float64s[i]))
	case schema.KindDecimal:
		if d := v.Decimals[i]; !d.IsWide() {
			return appendWords(append(dst, 0, d.Scale), uint64(d.Coef.Hi), d.Coef.Lo)
		}
		n := v.Numeric(i)
		return fmt.Appendf(append(dst, 1), "%x %d %d;", n.Coef, n.Scale, n.Infinity)
	case schema.KindInterval:
		x := v.Intervals[i]
		return appendWords(dst, uint64(x.Months), uint64(x.Days), uint64(x.Micros))
	case schema.KindList:
		dst = appendWords(dst, uint64(v.Offsets[i+1]-v.Offsets[i]))
		for k := v.Offsets[i]; k < v.Offsets[i+1]; k++ {
			dst = appendIdentity(dst, v.Elems, v.Elems.Kind(), int(k))
		}
		return dst
	}
	return append(appendWords(dst, uint64(len(v.Bytes(i)))), v.Bytes(i)...)
}

func appendWords(dst []byte, words ...uint64) []byte {
	for _, w := range words {
		dst = binary.LittleEndian.AppendUint64(dst, w)
	}
	return dst
}

// fingerprintLog is a list of fingerprints that needs little memory until it is loaded.
type fingerprintLog struct {
	rowHasher
	log spillLog
	n   int
}

// add appends the fingerprints of b's rows.
func (l *fingerprintLog) add(b *column.Batch) error {
	l.log.tail = slices.Grow(l.log.tail, b.N*fingerprintBytes)
	l.begin(b)
	for i := range b.N {
		f := l.of(b, i)
		l.log.tail = appendWords(l.log.tail, f[0], f[1])
	}
	l.n += b.N
	return l.log.spillIfFull()
}

// load returns the fingerprints as a set that is charged to memory, or nil if there are none.
func (l *fingerprintLog) load(memory *resource.Account) (*fingerprintSet, error) {
	if l.n == 0 {
		return nil, nil
	}
	s := &fingerprintSet{left: l.n, memory: resource.Reservation{Account: memory}}
	if err := s.memory.Set(int64(l.n) * (fingerprintBytes + 1)); err != nil {
		return nil, err
	}
	s.sorted, s.removed = make([]fingerprint, l.n), make([]bool, l.n)
	in, raw := bufio.NewReaderSize(l.log.reader(), 64<<10), make([]byte, fingerprintBytes)
	for i := range s.sorted {
		if _, err := io.ReadFull(in, raw); err != nil {
			s.close()
			return nil, err
		}
		s.sorted[i] = fingerprint{binary.LittleEndian.Uint64(raw), binary.LittleEndian.Uint64(raw[8:])}
	}
	slices.SortFunc(s.sorted, fingerprint.compare)
	return s, nil
}

// fingerprintSet is a multiset of fingerprints that only shrinks.
type fingerprintSet struct {
	rowHasher
	sorted []fingerprint
	// removed marks elements of sorted. Among equal fingerprints, the removed ones come first.
	removed []bool
	left    int
	memory  resource.Reservation
}

// remove removes one fingerprint for each row of b, and returns the rows for which none was left.
func (s *fingerprintSet) remove(b *column.Batch) *column.Batch {
	s.begin(b)
	return b.Where(func(i int) bool {
		f := s.of(b, i)
		at := sort.Search(len(s.sorted), func(k int) bool {
			order := s.sorted[k].compare(f)
			return order > 0 || order == 0 && !s.removed[k]
		})
		if at == len(s.sorted) || s.sorted[at] != f {
			return true
		}
		s.removed[at] = true
		s.left--
		return false
	})
}

// close releases the set's memory. s may be nil.
func (s *fingerprintSet) close() {
	if s != nil {
		s.memory.Account.Release(s.memory.Held())
	}
}
