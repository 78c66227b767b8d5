package immutable

import (
	"sort"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// striped reads the per-row data of a remote column, which is fetched in row ranges called stripes.
// Each stripe is opened as a standalone column and looked up in the cache on every read, so a scan
// does not pin stripes it has finished.
type striped struct {
	view   *View
	pieces *columnPieces
}

// largeStripe is the size from which a stripe that missed the cache stays pinned until Unload. It
// could otherwise be evicted and refetched between reads.
const largeStripe = 1 << 20

// pinsStripes reports whether the stripes of a column stay in memory for longer than one read. A local file has no
// latency to hide, and the stripes of wide rows would pin far more than the cache holds. A column that cannot be divided
// is too costly to read again.
func (v *View) pinsStripes(p *columnPieces) bool { return !v.object.Local || len(p.stripes) == 1 }

func (s striped) stripe(i int) *Column {
	v, p := s.view, s.pieces
	piece := &p.stripes[i]
	if c := v.session.Peek(piece); c != nil {
		return c.(*Column)
	}
	if v.retained != nil {
		if last, ok := v.retained.stripes.Load(p); ok && last.(retainedStripe).piece == piece {
			return last.(retainedStripe).rows
		}
	}
	missed := func() {
		if piece.Length >= largeStripe && v.pinsStripes(p) {
			v.pin([]*blockcache.Piece{piece})
		}
	}
	c := v.openWithHead(p, piece, p.head, missed, func(head, raw []byte) (any, error) { return p.openStripe(i, head, raw) }).(*Column)
	if v.retained != nil {
		v.retained.stripes.Store(p, retainedStripe{piece, c})
	}
	return c
}

// openWithHead decodes a piece of column p with open, which also receives the bytes of head, if that
// is not nil. It calls missed before it waits for a fetch, and panics with *segment.FetchPanic on failure.
func (v *View) openWithHead(p *columnPieces, piece, head *blockcache.Piece, missed func(), open func(head, raw []byte) (any, error)) any {
	pin := v.session.Pin(v.object, appendNonNil(nil, piece, head)...)
	defer pin.Release()
	if !pin.Ready() {
		missed()
	}
	var headBytes []byte
	if head != nil {
		raw, err := pin.Open(1, func(raw []byte) (any, error) { return raw, nil })
		v.check(p, err)
		headBytes = raw.([]byte)
	}
	x, err := pin.Open(0, func(raw []byte) (any, error) { return open(headBytes, raw) })
	v.check(p, err)
	return x
}

func (p *columnPieces) openStripe(i int, head, raw []byte) (c *Column, err error) {
	c = p.blank(nil, p.starts[i+1]-p.starts[i])
	if len(p.stripes) > 1 || p.head != nil {
		s := encoding.Stripe{
			Encoding: c.meta.Encoding, Rows: int(p.starts[len(p.stripes)]), Width: p.entry.Width(), Head: head,
			From: int(p.starts[i]), To: int(p.starts[i+1]), Skip: int(p.stripes[i].Offset - p.stripes[0].Offset), Body: raw,
		}
		if raw, err = s.Buffer(); err != nil {
			return nil, err
		}
	}
	if c.hasIDs() {
		return c, c.openIDs(raw)
	}
	return c, c.openValuesOf(raw)
}

// eachRange calls f for each stripe that overlaps the rows [from, from+n). f receives the overlap's
// first row within the stripe (first), its position in the output (at) and its length (k).
func (s striped) eachRange(from uint32, n int, f func(c *Column, first uint32, at, k int)) {
	p := s.pieces
	for at, i := 0, p.stripeOf(from); at < n; i++ {
		row := from + uint32(at)
		k := min(n-at, int(p.starts[i+1]-row))
		f(s.stripe(i), row-p.starts[i], at, k)
		at += k
	}
}

var docsPool = sync.Pool{New: func() any { return new([]uint32) }}

// eachDocList calls f for each stripe that contains some of docs, with the stripe-relative
// documents and their position in docs.
func (s striped) eachDocList(docs []uint32, f func(c *Column, docs []uint32, at int)) {
	p, own := s.pieces, docsPool.Get().(*[]uint32)
	defer docsPool.Put(own)
	for at := 0; at < len(docs); {
		i, rest := p.stripeOf(docs[at]), docs[at:]
		part := rest[:sort.Search(len(rest), func(k int) bool { return rest[k] >= p.starts[i+1] })]
		if first := p.starts[i]; first > 0 {
			*own = append((*own)[:0], part...)
			part = *own
			for k := range part {
				part[k] -= first
			}
		}
		f(s.stripe(i), part, at)
		at += len(part)
	}
}

// matches calls match for each stripe and assembles the results in dst.
func (s striped) matches(from uint32, n int, dst column.Bitmap, match func(c *Column, first uint32, k int, dst column.Bitmap)) {
	s.eachRange(from, n, func(c *Column, first uint32, at, k int) {
		if at%64 == 0 {
			match(c, first, k, dst[at/64:])
			return
		}
		// Slow path: the stripe's results do not start at a word boundary of dst. Scans avoid it,
		// because their row ranges and the stripes start at multiples of 64 rows.
		part := column.NewBitmap(k)
		match(c, first, k, part)
		for i := range k {
			if dst.Clear(at + i); part.Get(i) {
				dst.Set(at + i)
			}
		}
	})
}

// stripedIDs reads the dictionary ids of a remote column.
type stripedIDs struct{ striped }

// ids returns the dictionary id reader of stripe c. It panics with a corruption error if there is
// none, which happens only if a derived column names a base column without a dictionary.
func (s stripedIDs) ids(c *Column) encoding.IDs {
	if c.ids == nil {
		s.view.check(s.pieces, segment.Corruptf("the base column of a derived column is not dictionary-encoded"))
	}
	return c.ids
}

// Read implements encoding.IDs.
func (s stripedIDs) Read(from uint32, dst []uint32) {
	s.eachRange(from, len(dst), func(c *Column, first uint32, at, k int) { s.ids(c).Read(first, dst[at:at+k]) })
}

// Gather implements encoding.IDs.
func (s stripedIDs) Gather(docs []uint32, dst []uint32) {
	s.eachDocList(docs, func(c *Column, docs []uint32, at int) { s.ids(c).Gather(docs, dst[at:]) })
}

// Match implements encoding.IDs.
func (s stripedIDs) Match(from uint32, n int, set segment.IDSet, dst column.Bitmap) {
	s.matches(from, n, dst, func(c *Column, first uint32, k int, dst column.Bitmap) { s.ids(c).Match(first, k, set, dst) })
}

// stripedValues reads the values of a remote column that has no dictionary.
type stripedValues struct{ striped }

var vectorPool = sync.Pool{New: func() any { return new(column.Vector) }}

// fill appends the output of read to dst. The parameter at is the number of rows already in dst.
func fill(dst *column.Vector, at int, read func(*column.Vector) error) error {
	if at == 0 {
		return read(dst)
	}
	part := vectorPool.Get().(*column.Vector)
	defer vectorPool.Put(part)
	part.Reset(dst.Type)
	err := read(part)
	if err == nil {
		dst.Extend(part)
	}
	return err
}

func (s stripedValues) read(from uint32, n int, dst *column.Vector) (err error) {
	s.eachRange(from, n, func(c *Column, first uint32, at, k int) {
		if err == nil {
			err = fill(dst, at, func(v *column.Vector) error { return c.vals.read(first, k, v) })
		}
	})
	return s.view.columnError(s.pieces, err)
}

func (s stripedValues) gather(docs []uint32, dst *column.Vector) (err error) {
	s.eachDocList(docs, func(c *Column, docs []uint32, at int) {
		if err == nil {
			err = fill(dst, at, func(v *column.Vector) error { return c.vals.gather(docs, v) })
		}
	})
	return s.view.columnError(s.pieces, err)
}

func (s stripedValues) match(from uint32, n int, r segment.ValueRange, dst column.Bitmap) bool {
	if s.pieces.entry.Width() == 0 {
		return false
	}
	s.matches(from, n, dst, func(c *Column, first uint32, k int, dst column.Bitmap) { c.vals.match(first, k, r, dst) })
	return true
}
