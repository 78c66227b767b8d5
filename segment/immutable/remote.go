package immutable

import (
	"errors"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/format"
)

// Remote is a segment file in an object store. It holds the footer and the layout of the fetchable
// pieces; each query reads it through its own View. It is safe for concurrent use.
type Remote struct {
	cache    *blockcache.Cache
	object   *blockcache.Object
	size     uint64
	footer   *format.Footer
	byID     map[uint32]int
	columns  []atomic.Pointer[columnPieces] // fetchable byte ranges of each column, computed on first use
	trees    []blockcache.Piece
	identity *segment.Identity
	file     *Segment // see File
}

var _ segment.Segment = (*Remote)(nil)

// tailBytes is the size of the speculative read for the footer, apart from format.DirectoryBytes.
const tailBytes = 32 << 10

// OpenRemote reads and verifies the footer of an object of size bytes. It uses the disk cache if
// possible, and otherwise fetches and caches the footer.
func OpenRemote(s *blockcache.Session, o *blockcache.Object, size uint64) (*Remote, error) {
	if size < format.HeaderBytes+format.TrailerBytes {
		return nil, segment.Corruptf("invalid file size of %d bytes", size)
	}
	f, err := decodeTail(s.Cache().Tail(o), size)
	if err != nil {
		tail, err := fetchTail(s, o, size)
		if err != nil {
			return nil, err
		}
		if f, err = decodeTail(tail, size); err != nil {
			return nil, err
		}
		s.Cache().StoreTail(o, tail)
	}
	return newRemote(s.Cache(), o, size, f), nil
}

func newRemote(cache *blockcache.Cache, o *blockcache.Object, size uint64, f *format.Footer) *Remote {
	r := &Remote{
		cache: cache, object: o, size: size, footer: f, byID: columnsByID(f), columns: make([]atomic.Pointer[columnPieces], len(f.Columns)),
		trees: make([]blockcache.Piece, len(f.StarTrees)), identity: new(segment.Identity),
	}
	for i := range f.StarTrees {
		all := []format.Buffer{f.StarTrees[i].Nodes}
		f.StarTrees[i].EachColumn(func(c *format.Column) { all = append(all, c.Buffers...) })
		cover(&r.trees[i], all)
	}
	return r
}

// fetchTail fetches the footer and trailer of a segment file from the object store.
func fetchTail(s *blockcache.Session, o *blockcache.Object, size uint64) ([]byte, error) {
	last := make([]byte, min(size, tailBytes+format.DirectoryBytes(size)))
	from := size - uint64(len(last))
	if err := s.ReadAt(o, int64(from), last); err != nil {
		return nil, err
	}
	t, err := format.ReadTrailer(last[len(last)-format.TrailerBytes:], size)
	if err != nil {
		return nil, err
	}
	tail := make([]byte, size-t.FooterOffset)
	lacking := from - min(from, t.FooterOffset)
	copy(tail[lacking:], last[t.FooterOffset+lacking-from:])
	return tail, s.ReadAt(o, int64(t.FooterOffset), tail[:lacking])
}

// decodeTail verifies and decodes the footer in tail, which is the result of fetchTail.
func decodeTail(tail []byte, size uint64) (*format.Footer, error) {
	if len(tail) < format.TrailerBytes {
		return nil, segment.Corruptf("the file is too short to contain a trailer")
	}
	t, err := format.ReadTrailer(tail[len(tail)-format.TrailerBytes:], size)
	if err != nil {
		return nil, err
	}
	if uint64(len(tail)) != size-t.FooterOffset {
		return nil, segment.Corruptf("footer and trailer have %d bytes, expected %d", len(tail), size-t.FooterOffset)
	}
	return readFooter(tail[:t.FooterLength], t)
}

// Object returns the underlying cache object.
func (r *Remote) Object() *blockcache.Object { return r.object }

// File returns the encrypted local file that r reads (see Segment.View), or nil.
func (r *Remote) File() *Segment { return r.file }

// SizeBytes returns the size of the object.
func (r *Remote) SizeBytes() uint64 { return r.size }

// Metadata implements segment.Segment.
func (r *Remote) Metadata() *segment.Metadata { return r.footer.Meta }

// NumDocs implements segment.Segment.
func (r *Remote) NumDocs() uint32 { return r.footer.Meta.NumDocs }

// Column implements segment.Segment. It always fails; use a View.
func (r *Remote) Column(uint32) (segment.Column, error) {
	return nil, errors.New("cannot read the columns of a remote segment outside a query")
}

// Retain implements segment.Segment.
func (r *Remote) Retain() bool { return true }

// Release implements segment.Segment.
func (r *Remote) Release() {}

// Uncache removes the pieces that r has read from the memory of the block cache. Call it when no further
// query will use r: no other Remote can find those pieces, and they keep the footer alive. Running
// queries are not affected.
func (r *Remote) Uncache() {
	var all []*blockcache.Piece
	add := func(pieces []blockcache.Piece) {
		for i := range pieces {
			all = append(all, &pieces[i])
		}
	}
	add(r.trees)
	for i := range r.columns {
		if p := r.columns[i].Load(); p != nil {
			add(p.buffers)
			add(p.stripes)
			if all = appendNonNil(all, p.list, p.head); p.blocks != nil {
				all = p.blocks.appendBlocks(all, nil)
			}
		}
	}
	r.cache.Discard(all)
}

// columnPieces maps the buffers of one column to pieces, the byte ranges that the block cache
// fetches and caches as a unit.
type columnPieces struct {
	entry *format.Column
	// buffers holds the block cache piece for each element of entry.Buffers.
	buffers []blockcache.Piece
	// list is one byte range that spans all buffers of a list column, including those of its
	// elements. It is nil for other columns.
	list *blockcache.Piece
	// stripes divides the column's per-row data into row ranges that can be fetched separately; a
	// small column has only one. starts holds the first row of each stripe, followed by the row
	// count.
	stripes []blockcache.Piece
	starts  []uint32
	// head is the buffer header that precedes the stripes, or nil.
	head *blockcache.Piece
	// blocks divides a large dictionary into parts that can be fetched separately, or is nil.
	blocks *blockPieces
	// dictionary is the cache key for results computed from the dictionary. It stays the same when
	// the dictionary is evicted and fetched again.
	dictionary *segment.Identity
	err        error
}

// pieces returns the fetchable byte ranges of a column, or nil if the segment lacks the column.
func (r *Remote) pieces(id uint32) *columnPieces {
	i, ok := r.byID[id]
	if !ok {
		return nil
	}
	if r.columns[i].Load() == nil {
		r.columns[i].CompareAndSwap(nil, newPieces(&r.footer.Columns[i], r.NumDocs()))
	}
	return r.columns[i].Load()
}

func newPieces(c *format.Column, rows uint32) *columnPieces {
	p := &columnPieces{entry: c, buffers: make([]blockcache.Piece, len(c.Buffers)), dictionary: new(segment.Identity), err: c.Unsupported()}
	for i := range c.Buffers {
		p.buffers[i].Sum = rangeOf(&c.Buffers[i])
	}
	switch b := c.Buffer(format.RoleForward); {
	case p.err != nil, c.Meta.Encoding == segment.EncodingConst, c.Meta.Encoding == segment.EncodingShredded:
	case c.Child != nil:
		p.list = &blockcache.Piece{}
		cover(p.list, slices.Concat(c.Buffers, c.Child.Buffers))
	case b == nil:
		p.err = segment.Corruptf("the %v buffer is missing", format.RoleForward)
	case c.Meta.Encoding != segment.EncodingSortedRuns && c.Meta.Encoding != segment.EncodingDerived:
		p.err = p.splitIntoStripes(b, rows)
	}
	if p.err == nil && p.list == nil && p.blank(nil, rows).hasIDs() {
		p.blocks, p.err = newBlockPieces(c)
	}
	return p
}

func rangeOf(b *format.Buffer) blockcache.Sum {
	return blockcache.Sum{Offset: int64(b.Offset), Length: int64(b.Length), CRC: b.CRC}
}

// cover sets p to the smallest byte range that contains all of the given adjacent buffers, so that
// they are fetched and cached together.
func cover(p *blockcache.Piece, buffers []format.Buffer) {
	var end int64
	for i := range buffers {
		s := rangeOf(&buffers[i])
		if i == 0 || s.Offset < p.Offset {
			p.Offset = s.Offset
		}
		p.Parts, end = append(p.Parts, s), max(end, s.Offset+s.Length)
	}
	p.Length = end - p.Offset
}

// splitIntoStripes creates one block cache piece for each stripe (independently fetchable row range) of the
// forward buffer b.
func (p *columnPieces) splitIntoStripes(b *format.Buffer, rows uint32) error {
	head, stripes, err := b.Stripes(rows)
	if err != nil {
		return err
	}
	if stripes == nil {
		stripes = []format.Stripe{{Length: b.Length, CRC: b.CRC}}
	}
	sum := func(s format.Stripe) blockcache.Sum {
		return blockcache.Sum{Offset: int64(b.Offset + s.Offset), Length: int64(s.Length), CRC: s.CRC}
	}
	if head.Length > 0 {
		p.head = &blockcache.Piece{Sum: sum(head)}
	}
	p.stripes = make([]blockcache.Piece, len(stripes))
	for i, s := range stripes {
		p.stripes[i].Sum, p.starts = sum(s), append(p.starts, s.Row)
	}
	p.starts = append(p.starts, rows)
	return nil
}

// buffer returns the fetchable byte range of the column's buffer with the given role, or nil if the
// column has no such buffer.
func (p *columnPieces) buffer(role format.Role) *blockcache.Piece {
	for i := range p.buffers {
		if p.entry.Buffers[i].Role == role {
			return &p.buffers[i]
		}
	}
	return nil
}

// values returns the block cache piece that holds the dictionary, or nil.
func (p *columnPieces) values() *blockcache.Piece {
	if texts := p.buffer(format.RoleTexts); texts != nil {
		return texts
	}
	return p.buffer(format.RoleDictionary)
}

func appendNonNil(dst []*blockcache.Piece, some ...*blockcache.Piece) []*blockcache.Piece {
	for _, p := range some {
		if p != nil {
			dst = append(dst, p)
		}
	}
	return dst
}

// appendCore appends the byte ranges that must be fetched to open the column: its NULL bitmap, its
// dictionary unless it is fetched in blocks, and its per-row data unless it is fetched in stripes. A
// list column is fetched whole.
func (v *View) appendCore(dst []*blockcache.Piece, p *columnPieces) []*blockcache.Piece {
	if p.list != nil || p.err != nil {
		return appendNonNil(dst, p.list)
	}
	if dst = appendNonNil(dst, p.buffer(format.RoleNulls)); !v.inBlocks(p) {
		dst = appendNonNil(dst, p.values())
	}
	if p.stripes == nil {
		dst = appendNonNil(dst, p.buffer(format.RoleForward))
	}
	return dst
}

// index returns the byte range of the column's inverted or range index. It returns nil if there is
// no such index, or if fetching and scanning the column would be faster than fetching the index.
func (p *columnPieces) index(role format.Role) *blockcache.Piece {
	x, rows := p.buffer(role), p.entry.Buffer(format.RoleForward)
	if x == nil || rows == nil || p.entry.Meta.Encoding != segment.EncodingDerived && x.Length > 2*int64(rows.Length)+2*format.StripeBytes {
		return nil
	}
	return x
}

// stripeOf returns the index of the stripe that contains the given row.
func (p *columnPieces) stripeOf(row uint32) int {
	return sort.Search(len(p.stripes)-1, func(i int) bool { return p.starts[i+1] > row })
}

// appendRows appends the stripes that overlap docs, and their header. For a derived column, those
// are the stripes of its base.
func (r *Remote) appendRows(dst []*blockcache.Piece, p *columnPieces, docs []segment.DocRange) []*blockcache.Piece {
	if base, ok := listedBase(p.entry); ok {
		p = r.pieces(base)
	}
	if p == nil || p.stripes == nil || len(docs) == 0 {
		return dst
	}
	dst = appendNonNil(dst, p.head)
	last := -1
	for _, d := range docs {
		if last >= 0 && p.starts[last] <= d.From && d.To <= p.starts[last+1] {
			continue
		}
		for i := p.stripeOf(d.From); i < len(p.stripes) && p.starts[i] < d.To; i++ {
			if i != last {
				dst, last = append(dst, &p.stripes[i]), i
			}
		}
	}
	return dst
}
