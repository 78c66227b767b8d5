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

// Remote is a segment file that lies in an object store. It has the footer, and knows the
// pieces in which the rest is fetched; queries read it through a View each. It holds nothing
// that must be given back, and is safe for concurrent use.
type Remote struct {
	object   *blockcache.Object
	size     uint64
	footer   *format.Footer
	byID     map[uint32]int
	columns  []atomic.Pointer[pieces] // made at the first use
	trees    []blockcache.Piece
	identity *segment.Identity
}

var _ segment.Segment = (*Remote)(nil)

// tailBytes is how much of the end of a file is read in the hope that the footer is in it.
const tailBytes = 32 << 10

// OpenRemote reads and verifies the footer of an object of size bytes: from the disk of the cache, else from the
// source, and has it kept there.
func OpenRemote(s *blockcache.Session, o *blockcache.Object, size uint64) (*Remote, error) {
	if size < format.HeaderBytes+format.TrailerBytes {
		return nil, segment.Corruptf("invalid file size of %d bytes", size)
	}
	f, err := footerOf(s.Cache().Tail(o), size)
	if err != nil {
		tail, err := fetchTail(s, o, size)
		if err != nil {
			return nil, err
		}
		if f, err = footerOf(tail, size); err != nil {
			return nil, err
		}
		s.Cache().KeepTail(o, tail)
	}
	r := &Remote{
		object: o, size: size, footer: f, byID: columnsByID(f), columns: make([]atomic.Pointer[pieces], len(f.Columns)),
		trees: make([]blockcache.Piece, len(f.StarTrees)), identity: new(segment.Identity),
	}
	for i := range f.StarTrees {
		all := []format.Buffer{f.StarTrees[i].Nodes}
		f.StarTrees[i].EachColumn(func(c *format.Column) { all = append(all, c.Buffers...) })
		cover(&r.trees[i], all)
	}
	return r, nil
}

// fetchTail returns the bytes of an object from its footer on.
func fetchTail(s *blockcache.Session, o *blockcache.Object, size uint64) ([]byte, error) {
	last := make([]byte, min(size, tailBytes))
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

// footerOf verifies and reads what fetchTail has returned.
func footerOf(tail []byte, size uint64) (*format.Footer, error) {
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

// Object returns where the bytes are.
func (r *Remote) Object() *blockcache.Object { return r.object }

// SizeBytes returns the size of the object.
func (r *Remote) SizeBytes() uint64 { return r.size }

// Metadata implements segment.Segment.
func (r *Remote) Metadata() *segment.Metadata { return r.footer.Meta }

// NumDocs implements segment.Segment.
func (r *Remote) NumDocs() uint32 { return r.footer.Meta.NumDocs }

// Column implements segment.Segment, and fails: reading takes a View.
func (r *Remote) Column(uint32) (segment.Column, error) {
	return nil, errors.New("the columns of a remote segment can be read only by queries")
}

// Retain implements segment.Segment.
func (r *Remote) Retain() bool { return true }

// Release implements segment.Segment.
func (r *Remote) Release() {}

// pieces are the pieces of one column.
type pieces struct {
	entry *format.Column
	// buffers has a piece for each buffer of the entry.
	buffers []blockcache.Piece
	// list is all buffers of a column of lists and of its elements, nil for other columns.
	list *blockcache.Piece
	// stripes are the forward data where it holds rows, one if the buffer is not divided.
	// starts has the first row of each, and behind them the number of rows.
	stripes []blockcache.Piece
	starts  []uint32
	// head is what lies before the stripes, nil for nothing.
	head *blockcache.Piece
	// base has the rows of a derived column, nil until its table was read.
	base atomic.Pointer[pieces]
	// dictionary is the identity of the dictionary, however often that is fetched.
	dictionary *segment.Identity
	err        error
}

// pieces returns those of a column, nil if the segment has no such column.
func (r *Remote) pieces(id uint32) *pieces {
	i, ok := r.byID[id]
	if !ok {
		return nil
	}
	if r.columns[i].Load() == nil {
		r.columns[i].CompareAndSwap(nil, newPieces(&r.footer.Columns[i], r.NumDocs()))
	}
	return r.columns[i].Load()
}

func newPieces(c *format.Column, rows uint32) *pieces {
	p := &pieces{entry: c, buffers: make([]blockcache.Piece, len(c.Buffers)), dictionary: new(segment.Identity), err: c.Unsupported()}
	for i := range c.Buffers {
		p.buffers[i].Sum = rangeOf(&c.Buffers[i])
	}
	switch b := c.Buffer(format.RoleForward); {
	case p.err != nil, c.Meta.Encoding == segment.EncodingConst:
	case c.Child != nil:
		p.list = &blockcache.Piece{}
		cover(p.list, slices.Concat(c.Buffers, c.Child.Buffers))
	case b == nil:
		p.err = segment.Corruptf("the %v buffer is missing", format.RoleForward)
	case c.Meta.Encoding != segment.EncodingSortedRuns && c.Meta.Encoding != segment.EncodingDerived:
		p.err = p.divide(b, rows)
	}
	return p
}

func rangeOf(b *format.Buffer) blockcache.Sum {
	return blockcache.Sum{Offset: int64(b.Offset), Length: int64(b.Length), CRC: b.CRC}
}

// cover makes one piece of buffers that lie together and are opened together.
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

// divide finds the stripes of the forward buffer.
func (p *pieces) divide(b *format.Buffer, rows uint32) error {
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

// buffer returns the piece of the buffer with a role, nil if there is none.
func (p *pieces) buffer(role format.Role) *blockcache.Piece {
	for i := range p.buffers {
		if p.entry.Buffers[i].Role == role {
			return &p.buffers[i]
		}
	}
	return nil
}

// values returns the piece of the dictionary, nil if there is none.
func (p *pieces) values() *blockcache.Piece {
	if texts := p.buffer(format.RoleTexts); texts != nil {
		return texts
	}
	return p.buffer(format.RoleDictionary)
}

// appendSome appends those pieces that exist.
func appendSome(dst []*blockcache.Piece, some ...*blockcache.Piece) []*blockcache.Piece {
	for _, p := range some {
		if p != nil {
			dst = append(dst, p)
		}
	}
	return dst
}

// appendCore appends the pieces that opening the column takes.
func (p *pieces) appendCore(dst []*blockcache.Piece) []*blockcache.Piece {
	if p.list != nil || p.err != nil {
		return appendSome(dst, p.list)
	}
	dst = appendSome(dst, p.values(), p.buffer(format.RoleNulls))
	if p.stripes == nil {
		dst = appendSome(dst, p.buffer(format.RoleForward))
	}
	return dst
}

// index returns the piece of an inverted or a range index, nil if there is none or it is so
// much larger than the rows that fetching these and scanning them is done sooner.
func (p *pieces) index(role format.Role) *blockcache.Piece {
	x, rows := p.buffer(role), p.entry.Buffer(format.RoleForward)
	if x == nil || rows == nil || p.entry.Meta.Encoding != segment.EncodingDerived && x.Length > 2*int64(rows.Length)+format.StripeBytes {
		return nil
	}
	return x
}

// stripeOf returns the stripe that has a row.
func (p *pieces) stripeOf(row uint32) int {
	return sort.Search(len(p.stripes)-1, func(i int) bool { return p.starts[i+1] > row })
}

// appendRows appends the pieces that have the rows of some documents.
func (p *pieces) appendRows(dst []*blockcache.Piece, docs []segment.DocRange) []*blockcache.Piece {
	if base := p.base.Load(); base != nil {
		p = base
	}
	if p.stripes == nil || len(docs) == 0 {
		return dst
	}
	dst = appendSome(dst, p.head)
	last := -1
	for _, d := range docs {
		for i := p.stripeOf(d.From); i < len(p.stripes) && p.starts[i] < d.To; i++ {
			if i != last {
				dst, last = append(dst, &p.stripes[i]), i
			}
		}
	}
	return dst
}
