package exec

import (
	"bytes"
	"cmp"
	"container/heap"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// topN implements ORDER BY with LIMIT using one heap or topBuffer per worker. The scan reads only the
// sort keys; once a heap is full, a threshold on the first key rejects most rows. Output columns are
// materialized at the end.
type topN struct {
	q     *query
	out   []int
	keys  []int
	order []plan.SortKey
	limit int
}

func newTopN(q *query) *topN {
	op := &topN{q: q, order: q.Leaf.OrderBy, limit: int(q.Leaf.Limit)}
	for _, e := range q.Leaf.Output {
		op.out = append(op.out, q.AddExpr(e))
	}
	for _, k := range q.Leaf.OrderBy {
		op.keys = append(op.keys, q.AddExpr(k.Expr))
	}
	return op
}

const (
	// largeTopN is the LIMIT at which the top-N heaps no longer fit in the CPU cache.
	largeTopN = 1 << 16
	// heapRowCost is the cost of a row of a large top-N, relative to that of sending one value to
	// the broker's sort.
	heapRowCost = 32
	// bufferRowBytes times the LIMIT estimates the peak memory of a topBuffer.
	bufferRowBytes = 160
)

// dropUnselectiveTopN returns leaf without its top-N if that would retain a large share of the rows,
// as with a deep OFFSET. The Sort above the leaf is faster than large heaps, and it can spill.
// memoryLimit is in bytes, or 0 if it is unknown.
func dropUnselectiveTopN(ctx *fn.Context, leaf *plan.Leaf, segs []segment.Segment, memoryLimit int64) *plan.Leaf {
	// The segment sizes do not bound the output of a join.
	if leaf.Aggregate || len(leaf.OrderBy) == 0 || leaf.Limit < largeTopN || len(leaf.Joins) > 0 {
		return leaf
	}
	// Keep the top-N if there are computed output columns. It evaluates them only for the retained
	// rows, and they may be expensive or fail on other rows.
	for _, e := range leaf.Output {
		_, isColumn := e.(*plan.ColRef)
		if ctx.Canceled() != nil || !isColumn && !slices.ContainsFunc(leaf.OrderBy, func(k plan.SortKey) bool { return plan.SameExpr(e, k.Expr) }) {
			return leaf
		}
	}
	var docs int64
	for _, s := range segs {
		docs += int64(s.NumDocs())
	}
	if min(docs/2, docs*int64(len(leaf.Output))/heapRowCost) > leaf.Limit {
		return leaf
	}
	if usesTopBuffer(leaf) && leaf.Limit < docs/2 && leaf.Limit*bufferRowBytes*int64(resource.Cores()) < memoryLimit/2 {
		return leaf
	}
	all := *leaf
	all.OrderBy, all.Limit = nil, -1
	return &all
}

func (op *topN) Prepare([]*filter.Filter) error { return nil }
func (op *topN) Method() string                 { return "top-n" }

func (op *topN) NewSink(r *scan.Reader) (scan.Sink, error) {
	s := &topSink{op: op, r: r}
	if usesTopBuffer(op.q.Leaf) {
		s.buffer = newTopBuffer(op)
	}
	return s, nil
}

// orderMorsels uses zone maps to scan the most promising morsels first, so that later ones can be
// skipped.
func (op *topN) orderMorsels(m []morsel) {
	desc := op.order[0].Desc
	slices.SortStableFunc(m, func(a, b morsel) int { return op.compareRanges(op.rangeOfMorsel(&a), op.rangeOfMorsel(&b)) })
	for i := range m {
		if desc {
			m[i].blocks = slices.Clone(m[i].blocks)
			slices.Reverse(m[i].blocks)
		}
	}
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// rangeOfMorsel uses zone maps to bound the first sort key in a morsel.
func (op *topN) rangeOfMorsel(m *morsel) keyRange {
	least, most := int64(math.MaxInt64), int64(math.MinInt64)
	for _, b := range m.blocks {
		lo, hi, known := zone(m.sp.Segment, op.keys[0], b)
		if !known {
			return keyRange{}
		}
		least, most = min(least, lo), max(most, hi)
	}
	return op.newKeyRange(least, most)
}

// zone returns the zone map bounds of expression i in b, if it is an integer column without NULLs.
// Dictionary IDs are decoded to values.
func zone(seg *scan.Segment, i int, b scan.Block) (lo, hi int64, ok bool) {
	ep := seg.Exprs[i]
	if ep.Mode != scan.ModeColumn {
		return 0, 0, false
	}
	c := seg.Cols[ep.Col]
	if c.Source == nil || c.Cast || c.Protected || c.HasNulls() || !isInteger(c.Type.Kind()) {
		return 0, 0, false
	}
	switch z := c.Source.Zones(); {
	case z != nil && b.Index < len(z.MinInt) && b.Index < len(z.MaxInt):
		lo, hi = z.MinInt[b.Index], z.MaxInt[b.Index]
	case c.Meta != nil && c.Meta.Encoding == segment.EncodingSortedRuns && segment.RemoteOf(seg.Source) == nil:
		// A sorted, run-length encoded column has no zone map, but a block's first and last rows
		// hold its minimum and maximum.
		var ids [2]uint32
		c.Source.ReadIDs(b.From, ids[:1])
		c.Source.ReadIDs(b.From+uint32(b.N)-1, ids[1:])
		lo, hi = int64(ids[0]), int64(ids[1])
	default:
		return 0, 0, false
	}
	if !c.IsDict() {
		return lo, hi, lo <= hi
	}
	if !c.Ordered || lo < 0 || lo > hi || hi >= int64(c.Values.N) {
		return 0, 0, false
	}
	return c.Values.Value(int(lo)).I, c.Values.Value(int(hi)).I, true
}

func isInteger(k schema.Kind) bool { return k == schema.KindInt32 || k == schema.KindInt64 }

// topRow is a top-N candidate: its byte-comparable sort key and its location.
type topRow struct {
	// abbrev is an order-preserving 64-bit abbreviation of the first sort key (see abbreviateKeys).
	// key is compared only if the abbreviations are equal.
	abbrev uint64
	key    []byte
	seg    *scan.Segment
	doc    uint32
	// buildRows holds the matching row of each join's build side.
	buildRows []uint32
}

// compare compares the row's sort key with another one.
func (r *topRow) compare(abbrev uint64, key []byte) int {
	if r.abbrev != abbrev {
		return cmp.Compare(r.abbrev, abbrev)
	}
	return bytes.Compare(r.key, key)
}

// isAbbreviated reports whether abbreviating a sort key is cheaper than encoding it.
func isAbbreviated(key plan.SortKey) bool {
	k := key.Expr.Type().Kind()
	return isInteger(k) || k == schema.KindFloat32 || k == schema.KindFloat64
}

// appendKey appends the byte-comparable form of row i of the sort keys.
func (op *topN) appendKey(dst []byte, keys []*column.Vector, i int) []byte {
	for k, v := range keys {
		dst = kernel.AppendOrderKey(dst, v, i, op.order[k].Desc, op.order[k].NullsFirst)
		// Thousands of keys can share one wide column. The key is copied as it grows, and when a sink keeps it.
		if err := op.q.Ctx.CheckMemory(3 * int64(len(dst))); err != nil {
			sqlerr.Abort(err)
		}
	}
	return dst
}

// wideKeyBytes is the length of a sort key from which a sink reserves memory after each row instead of each chunk.
const wideKeyBytes = 256

// topSink holds one worker's top-N candidates in a heap whose root is the row that sorts last.
type topSink struct {
	op      *topN
	r       *scan.Reader
	rows    []topRow
	buffer  *topBuffer // holds the candidates instead of rows for a large LIMIT; otherwise nil
	mem     int64
	key     []byte
	pos     []uint32
	abbrevs []uint64
	vecs    []*column.Vector
	// worst is the first sort key of the row that sorts last. It is valid if the heap is full and
	// that key is an integer.
	worst      int64
	worstKnown bool
	text       stringBound
	// rejected holds the sort keys of the best row that the full heap has turned down, or is nil. The heap
	// only improves, so a row that does not beat this one is dropped without encoding its key.
	rejected []column.Vector
}

// Len, Less, Swap, Push and Pop make topSink a heap whose top is the row that
// sorts last.
func (s *topSink) Len() int           { return len(s.rows) }
func (s *topSink) Less(i, j int) bool { return s.rows[i].compare(s.rows[j].abbrev, s.rows[j].key) > 0 }
func (s *topSink) Swap(i, j int)      { s.rows[i], s.rows[j] = s.rows[j], s.rows[i] }
func (s *topSink) Push(x any)         { s.rows = append(s.rows, x.(topRow)) }
func (s *topSink) Pop() any {
	last := s.rows[len(s.rows)-1]
	s.rows = s.rows[:len(s.rows)-1]
	return last
}

func (s *topSink) Open(seg *scan.Segment) error {
	s.text.open(s, seg)
	return nil
}
func (s *topSink) Done() bool { return s.op.limit == 0 }

func (s *topSink) Bytes() int64 {
	if s.buffer != nil {
		return s.buffer.bytes()
	}
	return s.mem + int64(cap(s.rows))*topRowBytes
}

func (s *topSink) full() bool { return len(s.rows) >= s.op.limit }

// SkipBlock reports whether the zone map proves that no row of b can enter the heap.
func (s *topSink) SkipBlock(seg *scan.Segment, b scan.Block) bool {
	if !s.worstKnown {
		return false
	}
	lo, hi, ok := zone(seg, s.op.keys[0], b)
	if !ok {
		return false
	}
	if s.op.order[0].Desc {
		return s.beats(hi)
	}
	return s.beats(lo)
}

// beats reports whether a block or segment can be skipped because the sink already has N rows that
// are at least as good. best is the value of the first sort key that sorts earliest in the block or
// segment.
func (s *topSink) beats(best int64) bool {
	switch {
	case !s.worstKnown:
		return false
	case best == s.worst:
		return len(s.op.keys) == 1
	case s.op.order[0].Desc:
		return best < s.worst
	}
	return best > s.worst
}

// consumeBuffered adds a chunk to the sink's topBuffer, which replaces the heap for a large LIMIT.
func (s *topSink) consumeBuffered(c *scan.Chunk) (err error) {
	if s.vecs, err = appendVectors(s.vecs[:0], s.r, s.op.keys, c); err != nil {
		return err
	}
	s.abbrevs, _ = abbreviateKeys(s.abbrevs, s.vecs[0], s.op.order[0].Desc, s.op.order[0].NullsFirst)
	if err := s.buffer.add(s.r.Segment, c, s.vecs, s.abbrevs); err != nil {
		return err
	}
	s.worst, s.worstKnown = s.buffer.worst()
	return s.r.Mem.Set(s.Bytes())
}

func (s *topSink) Consume(c *scan.Chunk) error {
	if s.buffer != nil {
		return s.consumeBuffered(c)
	}
	if err := s.reserve(c.N); err != nil {
		return err
	}
	s.vecs = s.vecs[:0]
	byID := s.text.known
	if byID {
		if s.pos = s.text.survivors(s.r.IDs(s.op.keys[0], c), s.pos[:0]); len(s.pos) == 0 {
			return nil
		}
		c = s.text.survivorChunk(s, c)
	}
	first, err := s.r.Vector(s.op.keys[0], c)
	if err != nil {
		return err
	}
	if !byID {
		s.pos = s.survivors(first, c.N)
	}
	s.vecs = append(s.vecs, first)
	for _, k := range s.op.keys[1:] {
		v, err := s.r.Vector(k, c)
		if err != nil {
			return err
		}
		s.vecs = append(s.vecs, v)
	}
	if len(s.pos) == 0 {
		return nil
	}
	if isAbbreviated(s.op.order[0]) {
		s.abbrevs, _ = abbreviateKeys(s.abbrevs, first, s.op.order[0].Desc, s.op.order[0].NullsFirst)
	} else {
		s.abbrevs = append(s.abbrevs[:0], make([]uint64, c.N)...)
	}
	bound := s.chunkBound()
	for _, i := range s.pos {
		if s.abbrevs[i] <= bound && (!s.full() || s.abbrevs[i] <= s.rows[0].abbrev) {
			if s.offer(c, int(i)); len(s.key) >= wideKeyBytes {
				if err := s.r.Mem.Set(s.Bytes()); err != nil {
					return err
				}
			}
		}
	}
	s.noteWorst()
	return nil
}

// chunkBound returns a cutoff for the current chunk: the largest abbreviated key among its last N
// candidates. A row above the cutoff cannot be in the top N. Without the cutoff, every row would
// enter the heap if rows arrive worst first, as they do for ORDER BY ts DESC.
func (s *topSink) chunkBound() (bound uint64) {
	if len(s.pos)/2 < s.op.limit {
		return math.MaxUint64
	}
	for _, i := range s.pos[len(s.pos)-s.op.limit:] {
		bound = max(bound, s.abbrevs[i])
	}
	return bound
}

// reserve reserves memory for the current heap plus n more rows.
func (s *topSink) reserve(n int) error {
	if s.full() || s.Bytes() < pool.MinReserve {
		return nil
	}
	return s.r.Mem.Set(s.Bytes() + kernel.AppendGrowth(len(s.rows), cap(s.rows), n, topRowBytes))
}

// topRowBytes is the size of a topRow without its key.
const topRowBytes = 72

// allocSlack is the approximate rounding overhead of a small allocation.
const allocSlack = 8

// survivors returns the positions of the rows that the threshold on the first sort key does not
// reject.
func (s *topSink) survivors(v *column.Vector, n int) []uint32 {
	pos := s.pos[:0]
	if !s.worstKnown || v.Const || v.HasNulls() {
		for i := range n {
			pos = append(pos, uint32(i))
		}
		return pos
	}
	if v.Kind() == schema.KindInt32 {
		return notWorse(v.Int32s[:n], int32(s.worst), s.op.order[0].Desc, pos)
	}
	return notWorse(v.Int64s[:n], s.worst, s.op.order[0].Desc, pos)
}

func notWorse[T int32 | int64](v []T, worst T, desc bool, pos []uint32) []uint32 {
	if desc {
		for i, x := range v {
			if x >= worst {
				pos = append(pos, uint32(i))
			}
		}
		return pos
	}
	for i, x := range v {
		if x <= worst {
			pos = append(pos, uint32(i))
		}
	}
	return pos
}

// offer adds row i of c to the heap if it is in the top N so far.
func (s *topSink) offer(c *scan.Chunk, i int) {
	if s.rejected != nil && !s.beatsRejected(i) {
		return
	}
	s.key = s.op.appendKey(s.key[:0], s.vecs, i)
	if !s.full() {
		row := topRow{abbrev: s.abbrevs[i], key: slices.Clone(s.key), seg: s.r.Segment, doc: c.Doc(i)}
		if s.op.q.joins != nil {
			row.buildRows = c.AppendBuildRows(make([]uint32, 0, len(s.op.q.Leaf.Joins)), i)
		}
		s.mem += int64(len(s.key)) + allocSlack + 4*int64(len(row.buildRows))
		heap.Push(s, row)
		return
	}
	top := &s.rows[0]
	if bytes.Compare(s.key, top.key) >= 0 {
		s.reject(i)
		return
	}
	s.mem += int64(len(s.key) - len(top.key))
	*top = topRow{abbrev: s.abbrevs[i], key: append(top.key[:0], s.key...), seg: s.r.Segment, doc: c.Doc(i), buildRows: c.AppendBuildRows(top.buildRows[:0], i)}
	heap.Fix(s, 0)
}

// beatsRejected reports whether row i of s.vecs sorts before s.rejected.
func (s *topSink) beatsRejected(i int) bool {
	for k, v := range s.vecs {
		other, key := &s.rejected[k], &s.op.order[k]
		switch c := kernel.CompareRows(v, i, other, 0); {
		case c == 0:
		case v.IsNull(i) || other.IsNull(0):
			return v.IsNull(i) == key.NullsFirst
		default:
			return c > 0 == key.Desc
		}
	}
	return false
}

// reject copies row i of s.vecs to s.rejected.
func (s *topSink) reject(i int) {
	if s.rejected == nil {
		s.rejected = make([]column.Vector, len(s.vecs))
	}
	for k, v := range s.vecs {
		s.rejected[k].Reset(v.Type)
		s.rejected[k].AppendFrom(v, i)
	}
}

// noteWorst updates the threshold from the worst row of a full heap.
func (s *topSink) noteWorst() {
	if !s.full() || len(s.rows) == 0 {
		return
	}
	if !isInteger(s.op.order[0].Expr.Type().Kind()) {
		s.text.update(s)
		return
	}
	s.worst, s.worstKnown = orderedWord(s.rows[0].key, s.op.order[0].Expr.Type().Kind(), s.op.order[0].Desc)
}

// orderedWord decodes the leading integer of a memcomparable sort key. ok is false for NULL.
func orderedWord(key []byte, k schema.Kind, desc bool) (x int64, ok bool) {
	if key[0] != 1 {
		return 0, false
	}
	n := 8
	if k == schema.KindInt32 {
		n = 4
	}
	var u uint64
	for _, b := range key[1 : 1+n] {
		if desc {
			b = ^b
		}
		u = u<<8 | uint64(b)
	}
	if n == 4 {
		return int64(int32(uint32(u) ^ 1<<31)), true
	}
	return int64(u ^ 1<<63), true
}

// Finish merges the heaps and materializes the top N rows.
func (op *topN) Finish(sinks []scan.Sink, emit func(*column.Batch) error) error {
	if usesTopBuffer(op.q.Leaf) {
		return op.finishBuffers(sinks, emit)
	}
	total := 0
	for _, s := range sinks {
		total += len(s.(*topSink).rows)
	}
	q, need := op.q, int64(total)*topRowBytes
	if err := q.Mem.Reserve(need); err != nil {
		return err
	}
	all := make([]topRow, 0, total)
	for _, s := range sinks {
		all = append(all, s.(*topSink).rows...)
	}
	slices.SortFunc(all, func(a, b topRow) int { return compareCandidates(&a, &b) })
	if len(all) > op.limit {
		all = all[:op.limit]
	}
	return op.emitRows(scan.NewReader(q.Task, q.Exprs), all, emit)
}

// emitRows materializes rows and emits them in order. The width of each batch sets the size of the next.
func (op *topN) emitRows(r *scan.Reader, rows []topRow, emit func(*column.Batch) error) error {
	const firstRows = 1024 // an ordinary LIMIT still reads each segment once
	for n := firstRows; len(rows) > 0; {
		b, err := op.fetch(r, rows[:min(n, len(rows))])
		if err != nil {
			return err
		}
		rows, n = rows[b.N:], min(1+int(stepBytes*int64(b.N)/max(column.MemoryBytes(b.Cols), 1)), batchRows)
		if err := emit(b); err != nil {
			return err
		}
	}
	return nil
}

// fetch materializes rows. It reads in segment and document order and then restores the order of
// rows.
func (op *topN) fetch(r *scan.Reader, rows []topRow) (*column.Batch, error) {
	found := op.q.newOutput(op.out, len(rows))
	place := make([]uint32, len(rows)) // rows[i] is read into row place[i] of found
	next := uint32(0)
	groups := bySegment(rows)
	ahead := op.planFetch(rows, groups)
	if ahead != nil {
		defer ahead.close()
	}
	for _, g := range groups {
		if g.remote != nil {
			if err := ahead.begin(g.fetchGroup, nil).Wait(); err != nil {
				return nil, err
			}
		}
		if err := op.fetchSegment(r, g.seg, rows, g.at, found); err != nil {
			return nil, err
		}
		if g.remote != nil {
			ahead.end(g.fetchGroup)
			g.remote.Unload()
		}
		for _, i := range g.at {
			place[i] = next
			next++
		}
	}
	out := &column.Batch{N: len(rows)}
	for _, v := range found.Cols {
		dst := &column.Vector{}
		kernel.Gather(v, place, dst)
		out.Cols = append(out.Cols, dst)
	}
	return out, nil
}

// rowsOfSegment holds the indexes of the candidates from one segment, in document order.
type rowsOfSegment struct {
	seg *scan.Segment
	at  []int
	// remote is set if the rows must be fetched; fetchGroup then indexes readAhead.groups.
	remote     segment.Remote
	fetchGroup int
}

func bySegment(rows []topRow) (groups []rowsOfSegment) {
	for i := range rows {
		k := slices.IndexFunc(groups, func(g rowsOfSegment) bool { return g.seg == rows[i].seg })
		if k < 0 {
			k, groups = len(groups), append(groups, rowsOfSegment{seg: rows[i].seg})
		}
		groups[k].at = append(groups[k].at, i)
	}
	for _, g := range groups {
		slices.SortFunc(g.at, func(x, y int) int { return cmp.Compare(rows[x].doc, rows[y].doc) })
	}
	return groups
}

func (op *topN) fetchSegment(r *scan.Reader, seg *scan.Segment, rows []topRow, at []int, dst *column.Batch) error {
	r.Open(seg)
	var found scan.Rows
	found.Init(op.q.Task, len(op.q.Leaf.Joins))
	for from := 0; from < len(at); from += scan.ChunkRows {
		found.N = 0
		for _, i := range at[from:min(from+scan.ChunkRows, len(at))] {
			found.AddRow(rows[i].doc, rows[i].buildRows)
		}
		chunk := found.Chunk()
		c := &chunk
		r.Next(c)
		for k, i := range op.out {
			if codes := op.q.coded[k]; codes != nil {
				codes.appendTo(dst.Cols[k], r, i, c)
				continue
			}
			v, err := r.Vector(i, c)
			if err != nil {
				return err
			}
			kernel.Concat(dst.Cols[k], v)
		}
	}
	return nil
}

var _ skipper = (*topSink)(nil)
var _ orderer = (*topN)(nil)

// abbreviateKeys overwrites dst with a 64-bit abbreviation of each value of the sort key v. A row
// with a smaller abbreviation sorts first. If exact is true, equal abbreviations imply equal values,
// except for 0 and math.MaxUint64, which also stand for NULL.
func abbreviateKeys(dst []uint64, v *column.Vector, desc, nullsFirst bool) (abbrevs []uint64, exact bool) {
	dst, exact = kernel.OrderWords(dst[:0], v, nil)
	if desc {
		for i := range dst {
			dst[i] = ^dst[i]
		}
	}
	if v.HasNulls() {
		null := uint64(math.MaxUint64)
		if nullsFirst {
			null = 0
		}
		for i := range dst {
			if v.IsNull(i) {
				dst[i] = null
			}
		}
	}
	return dst, exact
}
