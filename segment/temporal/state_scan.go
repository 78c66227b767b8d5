package temporal

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// state finds the visible events of all keys over all valid time. It scans the events newest first
// and tracks, per key, the valid-time spans that newer events cover. The uncovered parts of each
// event are visible.
//
// In a FORWARD table, where a value holds until the key's next event, an event is superseded only
// by a newer one with the same start time. The remaining Put events are returned in
// sourceResult.whole and the remaining Close events in sourceResult.closed.
func (r *resolver) state() (*result, error) {
	buf, err := r.newScanBuffers()
	if err != nil {
		return nil, err
	}
	spans, err := temporary[Span](r, r.keys)
	if err != nil {
		return nil, err
	}
	covers, walks := &coverSet{r: r, keys: spans}, make([]walk, len(r.sources))
	for i, s := range r.sources {
		w := &walks[i]
		w.open(r, s, nil)
		w.buf = buf
		if err := w.run(covers); err != nil {
			return nil, err
		}
		w.cuts = nil
		if err := w.joinBatches(); err != nil {
			return nil, err
		}
	}
	return resultOf(walks)
}

func byDoc(a, b fragment) int {
	return cmp.Or(cmp.Compare(a.doc, b.doc), cmp.Compare(a.from, b.from), cmp.Compare(a.since, b.since))
}

// walk scans one source newest first and accumulates its result.
type walk struct {
	r             *resolver
	s             *source
	whole, closed column.Bitmap
	// Both lists hold fragments, the visible parts of partly superseded events. New fragments are
	// appended to cuts, unsorted. known holds the earlier ones, sorted by document.
	cuts, known []fragment
	// batches holds the sorted fragments of each batch, newest first, until the scan joins them to known.
	batches [][]fragment
	// reserved is the number of fragments whose memory is reserved. Newer events can cut one event into any
	// number of fragments, so each list is reserved before it is allocated.
	reserved int
	buf      *scanBuffers // nil in an incremental update
}

// open prepares the walk to scan s. For an incremental update, known is an earlier result for s,
// and the walk starts with copies of that result's bitmaps (whole and closed) but without its
// fragments. Otherwise known is nil.
func (w *walk) open(r *resolver, s *source, known *sourceResult) {
	w.r, w.s, w.whole = r, s, column.NewBitmap(int(s.docs))
	if s.to == nil {
		w.closed = column.NewBitmap(int(s.docs))
	}
	if known != nil {
		putBits(w.whole, known.whole)
		putBits(w.closed, known.closed)
	}
}

// reserve sets the walk's reservation to the size of its lists of fragments plus room for more fragments.
func (w *walk) reserve(more int) error {
	n := cap(w.cuts) + cap(w.known) + more
	for _, b := range w.batches {
		n += cap(b)
	}
	if w.r.q.Reserve != nil && n != w.reserved {
		if err := w.r.q.Reserve(int64(n-w.reserved) * fragmentBytes); err != nil {
			return err
		}
	}
	w.reserved = n
	return nil
}

// growCuts makes room for n more fragments in w.cuts.
func (w *walk) growCuts(n int) error {
	if len(w.cuts)+n <= cap(w.cuts) {
		return nil
	}
	size := max(len(w.cuts)+n, cap(w.cuts)*5/4+64)
	if err := w.reserve(size); err != nil {
		return err
	}
	w.cuts = append(make([]fragment, 0, size), w.cuts...)
	return w.reserve(0)
}

// joinBatches moves the fragments of all batches to w.known.
func (w *walk) joinBatches() error {
	if len(w.batches) == 1 {
		w.known, w.batches = w.batches[0], nil
		return w.reserve(0)
	}
	n := 0
	for _, b := range w.batches {
		n += len(b)
	}
	if err := w.reserve(n); err != nil {
		return err
	}
	slices.Reverse(w.batches)
	w.known, w.batches = slices.Concat(w.batches...), nil
	return w.reserve(0)
}

// putBits overwrites the start of dst with the bits of b, dropping the bits that do not fit. b may
// be nil.
func putBits(dst column.Bitmap, b *roaring.Bitmap) {
	if b == nil {
		return
	}
	all := column.NewBitmap(int(b.Maximum()) + 1)
	b.WriteDenseTo(all)
	copy(dst, all)
}

// resultOf builds a result from finished scans, one per source segment.
func resultOf(walks []walk) (*result, error) {
	res := &result{of: make([]sourceResult, len(walks))}
	for i := range walks {
		w := &walks[i]
		if len(w.known) > 0 && len(w.cuts) > 0 {
			if err := w.reserve(len(w.known) + len(w.cuts)); err != nil {
				return nil, err
			}
		}
		w.known, w.cuts = merge(w.known, w.cuts), nil
		if err := w.reserve(0); err != nil {
			return nil, err
		}
		res.of[i].whole, res.of[i].closed, res.of[i].cuts = bitmapOf(w.whole), bitmapOf(w.closed), w.known
	}
	return res, nil
}

// merge combines two lists of event fragments into one that is sorted by document. The first list
// must already be sorted. The second is sorted in place. If either list is empty, merge returns the other.
func merge(known, cuts []fragment) []fragment {
	slices.SortFunc(cuts, byDoc)
	if len(known) == 0 {
		return cuts
	}
	if len(cuts) == 0 {
		return known
	}
	out := make([]fragment, 0, len(known)+len(cuts))
	for _, c := range cuts {
		n, _ := slices.BinarySearchFunc(known, c, byDoc)
		out, known = append(append(out, known[:n]...), c), known[n:]
	}
	return append(out, known...)
}

// walkRows is the usual number of rows per batch. Each batch is split into at most maxParts key ranges of
// at least nearKeys keys, so that the per-key state of one range fits in the CPU cache.
const (
	walkRows = 16 * segment.BlockRows
	nearKeys = 4096
	maxParts = 64
)

// scanBuffers holds one batch of a scan. Each slice has an entry per row. The walks of a scan use it in turn.
type scanBuffers struct {
	// batchRows is the number of rows per batch, except in a reordered source, which is a single batch.
	batchRows     int
	from, to, ops []int64
	docs          []uint32 // the documents, newest first
	scratch       []uint32 // the result of groupByKeyRange, and then the table that order builds
}

// batchRowBytes is the size of scanBuffers per row.
const batchRowBytes = 3*8 + 2*4

// newScanBuffers returns buffers that are valid until r is closed. A query that is short of memory scans one block at a time.
func (r *resolver) newScanBuffers() (*scanBuffers, error) {
	b := &scanBuffers{batchRows: walkRows}
	if r.q.UnderPressure != nil && r.q.UnderPressure(walkRows*batchRowBytes) {
		b.batchRows = segment.BlockRows
	}
	n := int(r.maxReorderedRows())
	if err := r.reserveTemporary(int64(n) * sortBytes); err != nil {
		return nil, err
	}
	for _, s := range r.sources {
		n = max(n, min(int(s.docs), b.batchRows))
	}
	values, err := temporary[int64](r, 3*n)
	if err != nil {
		return nil, err
	}
	docs, err := temporary[uint32](r, 2*n)
	if err != nil {
		return nil, err
	}
	b.from, b.to, b.ops, b.docs, b.scratch = values[:n], values[n:2*n], values[2*n:], docs[:n], docs[n:]
	return b, nil
}

// run scans the source in batches, newest first. Each batch is partitioned by key range, because
// visiting rows in arrival order would cause a CPU cache miss on every access to the per-key state
// in covers.
func (w *walk) run(covers *coverSet) error {
	n := int(w.s.docs)
	if w.s.reordered() {
		// The documents are not stored in write order, so sort them all and scan them as one batch.
		order, _, err := w.s.newestFirst()
		if err == nil {
			err = w.scanBatch(covers, 0, order)
		}
		return err
	}
	for end := n; end > 0; {
		first := (end - 1) / w.buf.batchRows * w.buf.batchRows
		docs := w.buf.docs[:end-first]
		for i := range docs {
			docs[i] = uint32(end - 1 - i)
		}
		if err := w.scanBatch(covers, first, docs); err != nil {
			return err
		}
		end = first
	}
	return nil
}

// scanBatch processes docs, a newest-first permutation of [first, first+len(docs)).
func (w *walk) scanBatch(covers *coverSet, first int, docs []uint32) error {
	c, from := &covers.r.t.cols, uint32(first)
	read := func() error { return w.read(from, len(docs)) }
	if err := withFetched(w.s.seg, []uint32{c.From, c.To, c.Op}, from, from+uint32(len(docs)), read); err != nil {
		return err
	}
	for _, d := range w.groupByKeyRange(docs, len(covers.keys)) {
		if w.s.live != nil && !w.s.live.Get(int(d)) {
			continue
		}
		if err := covers.r.poll(); err != nil {
			return err
		}
		if err := w.document(covers, d, int(d)-first); err != nil {
			return err
		}
	}
	return w.order(first, len(docs))
}

// groupByKeyRange returns docs ordered by key range. It is a counting sort, so the documents of a key keep their order.
// All key IDs are below keys.
func (w *walk) groupByKeyRange(docs []uint32, keys int) []uint32 {
	if keys <= nearKeys {
		return docs
	}
	shift := bits.Len(uint(max(nearKeys-1, (keys-1)/maxParts)))
	var next [maxParts + 1]int // where the next document of each range goes
	for _, d := range docs {
		next[w.s.keys[d]>>shift+1]++
	}
	for p := range maxParts {
		next[p+1] += next[p]
	}
	out := w.buf.scratch[:len(docs)]
	for _, d := range docs {
		at := &next[w.s.keys[d]>>shift]
		out[*at] = d
		*at++
	}
	return out
}

// order moves the event fragments found in the documents [first, first+n) from w.cuts to
// w.batches, sorted by document. The fragments of each document must be adjacent in w.cuts.
func (w *walk) order(first, n int) error {
	if len(w.cuts) == 0 {
		return nil
	}
	if err := w.reserve(len(w.cuts)); err != nil {
		return err
	}
	at := w.buf.scratch[:n] // per document: 1 + the index of its first fragment
	clear(at)
	for i, c := range w.cuts {
		if i == 0 || w.cuts[i-1].doc != c.doc {
			at[int(c.doc)-first] = uint32(i) + 1
		}
	}
	out := make([]fragment, 0, len(w.cuts))
	for _, i := range at {
		if i == 0 {
			continue
		}
		end := i
		for int(end) < len(w.cuts) && w.cuts[end].doc == w.cuts[i-1].doc {
			end++
		}
		out = append(out, w.cuts[i-1:end]...)
	}
	w.batches, w.cuts = append(w.batches, out), w.cuts[:0]
	return nil
}

func (w *walk) read(first uint32, n int) error {
	if err := w.s.from.read(first, w.buf.from[:n]); err != nil {
		return err
	}
	if w.s.to != nil {
		if err := w.s.to.read(first, w.buf.to[:n]); err != nil {
			return err
		}
	}
	if w.s.op == nil {
		return nil
	}
	return w.s.op.read(first, w.buf.ops[:n])
}

// document processes doc, whose values are at index i of the batch buffers.
func (w *walk) document(covers *coverSet, doc uint32, i int) error {
	span, op := Span{From: w.buf.from[i]}, int64(Put)
	if w.s.to != nil {
		span.To = w.buf.to[i]
	}
	if w.s.op != nil {
		op = w.buf.ops[i]
	}
	span, ok := w.extent(span)
	if !ok {
		return nil
	}
	if covers.parts = covers.take(w.s.keys[doc], span, covers.parts[:0]); covers.err != nil {
		return covers.err
	}
	return w.record(doc, span, op, covers.parts)
}

// extent returns the span in which an event supersedes older ones, or false if it is empty.
func (w *walk) extent(span Span) (Span, bool) {
	if w.s.to == nil {
		span.To = span.From + 1
	}
	return span, span.From < span.To // defensive: stored events never have an empty interval
}

// record adds an event to the result. parts holds the parts of span that no newer event covers.
func (w *walk) record(doc uint32, span Span, op int64, parts []Span) error {
	switch {
	case len(parts) == 0 || op == Delete:
	case op == Close:
		w.closed.Set(int(doc))
	case len(parts) == 1 && parts[0] == span:
		w.whole.Set(int(doc))
	default:
		if err := w.growCuts(len(parts)); err != nil {
			return err
		}
		for _, p := range parts {
			w.cuts = append(w.cuts, fragment{doc: doc, from: p.From, to: p.To})
		}
	}
	return nil
}

// within filters a result for all valid time to the rows that overlap Query.Valid.
func (r *resolver) within(all *result) (*result, error) {
	res := &result{of: make([]sourceResult, len(r.sources))}
	for i, s := range r.sources {
		x := &all.of[i]
		if x.whole != nil {
			in, err := r.inSpan(s, x.whole)
			if err != nil {
				return nil, err
			}
			res.of[i].whole = bitmapOf(in)
		}
		var err error
		if res.of[i].cuts, err = r.fragmentsWithin(x.cuts); err != nil {
			return nil, err
		}
	}
	return res, nil
}

// fragmentsWithin returns a copy of the fragments that overlap Query.Valid. The fragments may come from the result
// cache, in which case the query has reserved nothing for them.
func (r *resolver) fragmentsWithin(all []fragment) ([]fragment, error) {
	n := 0
	for _, c := range all {
		n += b2i(r.q.Valid.overlaps(c.from, c.to))
	}
	if err := r.reserve(int64(n) * fragmentBytes); err != nil || n == 0 {
		return nil, err
	}
	cuts := make([]fragment, 0, n)
	for _, c := range all {
		if r.q.Valid.overlaps(c.from, c.to) {
			cuts = append(cuts, c)
		}
	}
	return cuts, nil
}

// inSpan filters the given documents to those whose intervals overlap Query.Valid.
func (r *resolver) inSpan(s *source, of *roaring.Bitmap) (column.Bitmap, error) {
	out := column.NewBitmap(int(s.seg.NumDocs()))
	of.WriteDenseTo(out)
	out = out[:column.Words(int(s.docs))]
	asked := touching(r.q.Valid)
	for b := range s.blocks() {
		from, n := s.block(b)
		sel, tmp, err := r.beginBlock(n)
		if err != nil {
			return nil, err
		}
		any, err := s.find(b, &asked, sel, tmp)
		if err != nil {
			return nil, err
		}
		if !any {
			clear(sel)
		}
		part := out[from>>6:][:len(sel)]
		for i := range part {
			part[i] &= sel[i]
		}
	}
	return out, nil
}
