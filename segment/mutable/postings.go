package mutable

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// postings holds the posting lists of one closed block as Roaring containers: an array for up to
// maxListed rows and a bitmap otherwise. A segment-wide bitmap can thus be assembled by copying.
//
// ID ids[i] has counts[i] rows, stored from rows[starts[i]] for an array or from words[starts[i]]
// for a bitmap.
type postings struct {
	ids, counts, starts []uint32 // one entry per distinct dictionary ID in the block, in ID order
	rows                []uint16
	words               []uint64
}

// posting locates the posting list of one ID: its row count, and its offset in postings.rows or
// postings.words.
type posting struct{ count, at uint32 }

const (
	// maxListed is the size of roaring's largest array container.
	maxListed      = 4096
	containerWords = segment.BlockRows / 64
	// maxPostings is the largest number of distinct IDs for which a block gets posting lists.
	// Beyond it, the lists would be larger than the packed IDs that a scan reads.
	maxPostings = segment.BlockRows / 32
	// maxSpan limits the ID range of a block with posting lists, because buildPostings allocates a
	// counter per ID.
	maxSpan = 1 << 20
)

// buildPostings builds the posting lists of a block whose IDs are in [lo, hi], skipping NULL rows.
// It returns nil if the block has too many distinct IDs, or too wide an ID range, for posting lists
// to pay off.
func buildPostings(ids []uint32, nulls []uint64, lo, hi uint32) *postings {
	if hi < lo || hi-lo >= maxSpan {
		return nil
	}
	p := part{nulls: nulls}
	counts := make([]uint32, hi-lo+1)
	for row, id := range ids {
		if !p.isNull(row) {
			counts[id-lo]++
		}
	}
	post := layOut(counts, lo)
	if post == nil {
		return nil
	}
	// From here on, counts[id-lo] is the index of id in post.ids, and next[i] is where the next row
	// of posting list i is written.
	next := slices.Clone(post.starts)
	for i, id := range post.ids {
		counts[id-lo] = uint32(i)
	}
	for row, id := range ids {
		if p.isNull(row) {
			continue
		}
		i := counts[id-lo]
		if post.counts[i] > maxListed {
			post.words[next[i]+uint32(row>>6)] |= 1 << (row & 63)
			continue
		}
		post.rows[next[i]] = uint16(row)
		next[i]++
	}
	return post
}

// layOut allocates unfilled posting lists, given that dictionary ID lo+i has counts[i] rows. It
// returns nil if more than maxPostings IDs have rows.
func layOut(counts []uint32, lo uint32) *postings {
	used, rows, words := 0, uint32(0), uint32(0)
	for _, c := range counts {
		if c > 0 {
			used++
		}
	}
	if used > maxPostings {
		return nil
	}
	room := make([]uint32, 3*used)
	post := &postings{ids: room[:0:used], counts: room[used : used : 2*used], starts: room[2*used : 2*used]}
	for i, c := range counts {
		at := rows
		switch {
		case c == 0:
			continue
		case c > maxListed:
			at = words
			words += containerWords
		default:
			rows += c
		}
		post.ids, post.counts, post.starts = append(post.ids, lo+uint32(i)), append(post.counts, c), append(post.starts, at)
	}
	post.rows, post.words = make([]uint16, rows), make([]uint64, words)
	return post
}

func (p *postings) bytes() int64 {
	return int64(len(p.ids))*12 + int64(cap(p.rows))*2 + int64(cap(p.words))*8
}

// find returns the entry of an id; false means that the block has no such row.
func (p *postings) find(id uint32) (posting, bool) {
	i, ok := slices.BinarySearch(p.ids, id)
	if !ok {
		return posting{}, false
	}
	return posting{count: p.counts[i], at: p.starts[i]}, true
}

// set sets the bit in dst for each row in posting list e.
func (p *postings) set(e posting, dst column.Bitmap) {
	if e.count > maxListed {
		for i, w := range p.words[e.at:][:len(dst)] {
			dst[i] |= w
		}
		return
	}
	for _, row := range p.rows[e.at : e.at+e.count] {
		dst[row>>6] |= 1 << (row & 63)
	}
}

// containerBuilder writes a bitmap in roaring's portable format: a header of
// keys and cardinalities, the offsets, the containers.
type containerBuilder struct {
	keys []byte // uint16 key and cardinality-1 of each container
	ends []uint32
	body []byte
}

const roaringCookie = 12346

func (b *containerBuilder) addHeader(key uint16, count int) {
	b.keys = binary.LittleEndian.AppendUint16(b.keys, key)
	b.keys = binary.LittleEndian.AppendUint16(b.keys, uint16(count-1))
	b.ends = append(b.ends, uint32(len(b.body)))
}

func (b *containerBuilder) addPosting(key uint16, p *postings, e posting) {
	if e.count > maxListed {
		b.addWords(key, p.words[e.at:e.at+containerWords], int(e.count))
		return
	}
	b.addHeader(key, int(e.count))
	for _, row := range p.rows[e.at : e.at+e.count] {
		b.body = binary.LittleEndian.AppendUint16(b.body, row)
	}
}

// addWords adds a block's rows given as a bitmap with count bits set.
func (b *containerBuilder) addWords(key uint16, words []uint64, count int) {
	b.addHeader(key, count)
	if count > maxListed {
		for _, w := range words {
			b.body = binary.LittleEndian.AppendUint64(b.body, w)
		}
		return
	}
	for i, w := range words {
		for ; w != 0; w &= w - 1 {
			b.body = binary.LittleEndian.AppendUint16(b.body, uint16(i<<6+bits.TrailingZeros64(w)))
		}
	}
}

// addRows adds ascending rows of the segment.
func (b *containerBuilder) addRows(rows []uint32) {
	for len(rows) > 0 {
		k, n := rows[0]/segment.BlockRows, 1
		for n < len(rows) && rows[n]/segment.BlockRows == k {
			n++
		}
		b.addBlockRows(uint16(k), rows[:n])
		rows = rows[n:]
	}
}

// addBlockRows adds ascending rows of one block.
func (b *containerBuilder) addBlockRows(key uint16, rows []uint32) {
	b.addHeader(key, len(rows))
	if len(rows) <= maxListed {
		for _, row := range rows {
			b.body = binary.LittleEndian.AppendUint16(b.body, uint16(row))
		}
		return
	}
	var words [containerWords]uint64
	for _, row := range rows {
		words[uint16(row)>>6] |= 1 << (row & 63)
	}
	for _, w := range words {
		b.body = binary.LittleEndian.AppendUint64(b.body, w)
	}
}

func (b *containerBuilder) bytes() []byte {
	n := len(b.ends)
	out := make([]byte, 0, 8+8*n+len(b.body))
	out = binary.LittleEndian.AppendUint32(out, roaringCookie)
	out = binary.LittleEndian.AppendUint32(out, uint32(n))
	out = append(out, b.keys...)
	for _, at := range b.ends {
		out = binary.LittleEndian.AppendUint32(out, uint32(8+8*n)+at)
	}
	return append(out, b.body...)
}
