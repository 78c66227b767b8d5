package mutable

import (
	"math/bits"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// part is the immutable reader of one block of one column. For an open block it spans the full
// capacity of the writer's arrays, and the view's row count limits access. The writer creates a new
// part whenever it reallocates an array.
type part struct {
	ids  idReader // set if the block is dictionary-encoded
	vals values   // set if the block holds raw values
	// nulls has a bit per row, nil when no row is NULL. Its words are read
	// atomically because those of an open block are still written.
	nulls []uint64
	// lo and hi bound the ids of a closed block.
	lo, hi uint32
	closed bool
	post   *postings // the block's inverted index, or nil
	zone   *zone     // min and max, for a closed block of raw numbers

	// These fields are set when the block is closed. dictSize is the number of dictionary values at
	// that time, held is the block's memory usage, and packed is its size in a sealed segment.
	dictSize     int
	held, packed int64
	// file keeps the backing file mapping alive. See Block.
	file any
}

// idReader reads the dictionary ids of one block.
type idReader = encoding.IDs

// values reads the raw values of one block. The values of NULL rows are unspecified.
type values interface {
	// read appends the values of rows [from, from+n) to dst.
	read(from, n int, dst *column.Vector)
	// gather appends the values of rows docs[i]-base to dst.
	gather(docs []uint32, base uint32, dst *column.Vector)
	// match sets bit i of dst, for each i < n, to whether the value of row from+i is in r. It
	// returns false if the type does not support range matching.
	match(from uint32, n int, r segment.ValueRange, dst column.Bitmap) bool
}

const nullWords = segment.BlockRows / 64

// nullWord returns a word of the null bitmap. The bitmap of an open block may end after its last NULL.
func (p *part) nullWord(i int) uint64 {
	if i >= len(p.nulls) {
		return 0
	}
	return atomic.LoadUint64(&p.nulls[i])
}

// isNull reports whether a row is NULL.
func (p *part) isNull(row int) bool {
	return p.nulls != nil && p.nullWord(row>>6)>>(uint(row)&63)&1 != 0
}

// setNulls copies the NULL flags of the block's rows [from, from+n) to dst, starting at row index
// at.
func (p *part) setNulls(from, n int, dst *column.Vector, at int) {
	if p.nulls == nil {
		return
	}
	for w := from >> 6; w <= (from+n-1)>>6; w++ {
		for word := p.nullWord(w); word != 0; word &= word - 1 {
			row := w<<6 + bits.TrailingZeros64(word)
			if row >= from && row < from+n {
				dst.SetNull(at + row - from)
			}
		}
	}
}

// countNulls counts the NULLs among the first n rows.
func (p *part) countNulls(n int) uint32 {
	if p.nulls == nil {
		return 0
	}
	count := 0
	for w := range column.Words(n) {
		count += bits.OnesCount64(p.nullWord(w) & prefixMask(n-w<<6))
	}
	return uint32(count)
}

// prefixMask returns a word whose lowest n bits are set; n may be beyond 64.
func prefixMask(n int) uint64 {
	if n >= 64 {
		return ^uint64(0)
	}
	return 1<<uint(n) - 1
}

// openIDs16 and openIDs32 read the unpacked IDs of an open block. 16 bits are used for dictionaries
// of up to 65,536 values.
type (
	openIDs16 []uint16
	openIDs32 []uint32
)

// Read implements encoding.IDs.
func (ids openIDs16) Read(from uint32, dst []uint32) {
	for i, id := range ids[from:][:len(dst)] {
		dst[i] = uint32(id)
	}
}

// Gather implements encoding.IDs.
func (ids openIDs16) Gather(docs []uint32, dst []uint32) {
	for i, doc := range docs {
		dst[i] = uint32(ids[doc])
	}
}

// Match implements encoding.IDs.
func (ids openIDs16) Match(from uint32, n int, set segment.IDSet, dst column.Bitmap) {
	matchOpen(ids[from:][:n], set, dst)
}

// Read implements encoding.IDs.
func (ids openIDs32) Read(from uint32, dst []uint32) { copy(dst, ids[from:][:len(dst)]) }

// Gather implements encoding.IDs.
func (ids openIDs32) Gather(docs []uint32, dst []uint32) {
	for i, doc := range docs {
		dst[i] = ids[doc]
	}
}

// Match implements encoding.IDs.
func (ids openIDs32) Match(from uint32, n int, set segment.IDSet, dst column.Bitmap) {
	matchOpen(ids[from:][:n], set, dst)
}

// matchOpen matches the unpacked IDs of an open block, producing one bitmap word at a time.
func matchOpen[T uint16 | uint32](ids []T, set segment.IDSet, dst column.Bitmap) {
	w := 0
	if set.Bits == nil {
		w = len(ids) / 64
		encoding.MatchPlainIDs(ids, set.Lo, set.Hi, dst[:w])
	}
	for ids = ids[w*64:]; len(ids) > 0; w++ {
		n := min(64, len(ids))
		var word uint64
		if set.Bits == nil {
			word = rangeWord(ids[:n], set.Lo, set.Hi)
		} else {
			word = setWord(ids[:n], set.Bits)
		}
		mask := prefixMask(n)
		dst[w] = dst[w]&^mask | word
		ids = ids[n:]
	}
}

func rangeWord[T uint16 | uint32](ids []T, lo, hi uint32) (word uint64) {
	for i, id := range ids {
		var b uint64
		if lo <= uint32(id) && uint32(id) <= hi {
			b = 1
		}
		word |= b << (uint(i) & 63)
	}
	return word
}

func setWord[T uint16 | uint32](ids []T, set column.Bitmap) (word uint64) {
	for i, id := range ids {
		if set.Get(int(id)) {
			word |= 1 << (uint(i) & 63)
		}
	}
	return word
}

// packedIDs reads the bit-packed IDs of a closed block. They are stored relative to base, a
// multiple of 64, because increasing values such as timestamps give each block a narrow ID range.
type packedIDs struct {
	ids  *encoding.Packed
	base uint32
	buf  []byte
}

// packIDs packs the ids of a block, which lie in [lo, hi].
func packIDs(ids []uint32, lo, hi uint32) (packedIDs, int64) {
	base := lo &^ 63
	if base > 0 {
		for i := range ids {
			ids[i] -= base
		}
	}
	buf := encoding.AppendPacked(nil, ids, encoding.Width(int(hi-base)+1))
	packed, _ := openIDs(buf, base, hi, true)
	return packed, int64(cap(buf))
}

// openIDs opens a full block of packed IDs in [base, hi], validating them unless trusted is true.
func openIDs(buf []byte, base, hi uint32, trusted bool) (packedIDs, error) {
	cardinality := int(hi-base) + 1
	width := encoding.Width(cardinality)
	if trusted {
		return packedIDs{ids: encoding.TrustPacked(buf, width), base: base, buf: buf}, nil
	}
	packed, err := encoding.NewPacked(buf, segment.BlockRows, width, cardinality)
	return packedIDs{ids: packed, base: base, buf: buf}, err
}

// Read implements encoding.IDs.
func (p packedIDs) Read(from uint32, dst []uint32) {
	p.ids.Read(from, dst)
	p.rebase(dst)
}

// Gather implements encoding.IDs.
func (p packedIDs) Gather(docs []uint32, dst []uint32) {
	p.ids.Gather(docs, dst)
	p.rebase(dst[:len(docs)])
}

func (p packedIDs) rebase(ids []uint32) {
	if p.base == 0 {
		return
	}
	for i := range ids {
		ids[i] += p.base
	}
}

// Match implements encoding.IDs. It shifts the ID set by the block's base once, instead of adding
// the base to every stored ID.
func (p packedIDs) Match(from uint32, n int, set segment.IDSet, dst column.Bitmap) {
	switch {
	case p.base == 0:
	case set.Bits != nil:
		skip := min(int(p.base/64), len(set.Bits))
		set.Bits = set.Bits[skip:]
	case set.Hi < p.base || set.Lo > set.Hi:
		set.Lo, set.Hi = 1, 0
	default:
		set.Lo, set.Hi = max(set.Lo, p.base)-p.base, set.Hi-p.base
	}
	p.ids.Match(from, n, set, dst)
}
