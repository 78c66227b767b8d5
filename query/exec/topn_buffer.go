package exec

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/plan"
)

// bufferedTopN is the smallest LIMIT for which a topBuffer is faster than a heap.
const bufferedTopN = 1 << 13

// usesTopBuffer reports whether the top-N of leaf keeps its candidates in a topBuffer.
func usesTopBuffer(leaf *plan.Leaf) bool {
	return leaf.Limit >= bufferedTopN && len(leaf.Joins) == 0 && isAbbreviated(leaf.OrderBy[0])
}

// topBuffer replaces the heap of a large top-N. It appends the rows that pass its cutoff, and selects
// the best N in linear time whenever it has grown by half. The rows stay in scan order, so the leaf
// reads their output columns sequentially and leaves the ordering to the Sort above it.
type topBuffer struct {
	op *topN
	// For each candidate row, abbrevs holds its abbreviated sort key and places its location. keys
	// holds the full sort keys, with one vector per ORDER BY item.
	abbrevs []uint64
	places  []rowPlace
	keys    []*column.Vector
	segs    []*scan.Segment
	// keyWidth is the fixed-width size of a row of keys. Vectors charge for variable-length data themselves.
	keyWidth int64
	// cutoff is the abbreviated sort key of the Nth best row as of the last trim. Rows with a
	// larger key cannot be in the top N.
	cutoff uint64
	pos    []uint32
	spare  []*column.Vector // one reusable scratch vector for each vector in keys
}

// rowPlace locates a row. segment indexes topBuffer.segs.
type rowPlace struct{ segment, doc uint32 }

func newTopBuffer(op *topN) *topBuffer {
	b := &topBuffer{op: op, cutoff: noCutoff}
	for _, k := range op.order {
		b.keys, b.spare = append(b.keys, column.New(k.Expr.Type(), 0)), append(b.spare, &column.Vector{})
		b.keyWidth += column.RowWidth(k.Expr.Type())
	}
	return b
}

func (b *topBuffer) bytes() int64 {
	return int64(8*cap(b.abbrevs)+8*cap(b.places)+4*cap(b.pos)) + column.MemoryBytes(b.keys) + column.MemoryBytes(b.spare)
}

// add appends the rows of c that pass the cutoff, given their sort keys and abbreviations.
func (b *topBuffer) add(seg *scan.Segment, c *scan.Chunk, keys []*column.Vector, abbrevs []uint64) error {
	if n := len(b.segs); n == 0 || b.segs[n-1] != seg {
		b.segs = append(b.segs, seg)
	}
	b.selectWithinCutoff(abbrevs[:c.N])
	for _, i := range b.pos {
		b.abbrevs, b.places = append(b.abbrevs, abbrevs[i]), append(b.places, rowPlace{uint32(len(b.segs) - 1), c.Doc(int(i))})
	}
	// Each key is copied twice, even if thousands of them share one column.
	if err := b.op.q.Ctx.CheckMemory(2 * int64(len(b.pos)) * b.keyWidth); err != nil {
		return err
	}
	for k, v := range keys {
		kernel.Gather(v, b.pos, b.spare[k])
		kernel.Concat(b.keys[k], b.spare[k])
	}
	if len(b.abbrevs)-b.op.limit < b.op.limit/2 {
		return nil
	}
	return b.trim()
}

// selectWithinCutoff sets b.pos to the positions of the rows that may still be in the top N,
// because their abbreviated sort key is at most b.cutoff.
func (b *topBuffer) selectWithinCutoff(abbrevs []uint64) {
	pos, cutoff, n := slices.Grow(b.pos[:0], len(abbrevs))[:len(abbrevs)], b.cutoff, 0
	for i, abbrev := range abbrevs {
		pos[n] = uint32(i)
		n += b2i(abbrev <= cutoff)
	}
	b.pos = pos[:n]
}

// trim discards all rows but the best N.
func (b *topBuffer) trim() error {
	if len(b.abbrevs) <= b.op.limit {
		return nil
	}
	b.cutoff = kernel.SelectUint64([][]uint64{b.abbrevs}, b.op.limit-1)
	resource.Yield()
	if b.selectWithinCutoff(b.abbrevs); len(b.pos) > b.op.limit {
		if err := b.breakTies(); err != nil {
			return err
		}
	}
	for to, from := range b.pos {
		b.abbrevs[to], b.places[to] = b.abbrevs[from], b.places[from]
	}
	b.abbrevs, b.places = b.abbrevs[:len(b.pos)], b.places[:len(b.pos)]
	for k, v := range b.keys {
		kernel.Gather(v, b.pos, b.spare[k])
		v.Reset(v.Type)
		kernel.Concat(v, b.spare[k])
	}
	return b.op.q.Ctx.Canceled()
}

// breakTies shortens b.pos to N rows by sorting the rows at the cutoff by their full keys.
func (b *topBuffer) breakTies() error {
	var tied []uint32
	for _, i := range b.pos {
		if b.abbrevs[i] == b.cutoff {
			tied = append(tied, i)
		}
	}
	scratch := b.op.q.Mem.Share()
	defer func() { _ = scratch.Set(0) }() // releasing never fails
	if err := scratch.Set(int64(len(tied)) * (order.BytesPerRow + b.keyWidth)); err != nil {
		return err
	}
	keys := make([]order.Key, len(b.keys))
	for k, v := range b.keys {
		kernel.Gather(v, tied, b.spare[k])
		keys[k] = order.Key{Vec: b.spare[k], Desc: b.op.order[k].Desc, NullsFirst: b.op.order[k].NullsFirst}
	}
	o, err := order.SortChecked(len(tied), keys, b.op.q.Ctx.Canceled)
	if err != nil {
		return err
	}
	dropped := column.NewBitmap(len(b.abbrevs))
	for i := len(tied) - (len(b.pos) - b.op.limit); i < len(tied); i++ {
		dropped.Set(int(tied[o.Row(uint32(i))]))
	}
	b.pos = slices.DeleteFunc(b.pos, func(i uint32) bool { return dropped.Get(int(i)) })
	return nil
}

// worst decodes b.cutoff into the first ORDER BY value of the Nth best row. It returns false if
// there is no cutoff yet, or if the value is not an integer or may be NULL.
func (b *topBuffer) worst() (int64, bool) {
	k, word := &b.op.order[0], b.cutoff
	if k.Desc {
		word = ^word
	}
	return int64(word ^ 1<<63), isInteger(k.Expr.Type().Kind()) && b.cutoff != 0 && b.cutoff != noCutoff
}

// merge adds the rows of other that pass the cutoff of b.
func (b *topBuffer) merge(other *topBuffer) {
	b.selectWithinCutoff(other.abbrevs)
	for _, i := range b.pos {
		p := other.places[i]
		b.abbrevs, b.places = append(b.abbrevs, other.abbrevs[i]), append(b.places, rowPlace{p.segment + uint32(len(b.segs)), p.doc})
	}
	b.segs = append(b.segs, other.segs...)
	for k, v := range other.keys {
		kernel.Gather(v, b.pos, b.spare[k])
		kernel.Concat(b.keys[k], b.spare[k])
	}
}

// finishBuffers merges the workers' buffers and emits the top N rows, unordered.
func (op *topN) finishBuffers(sinks []scan.Sink, emit func(*column.Batch) error) error {
	var parts [][]uint64
	total := 0
	for _, s := range sinks {
		b := s.(*topSink).buffer
		parts, total = append(parts, b.abbrevs), total+len(b.abbrevs)
	}
	all, mem := newTopBuffer(op), op.q.Mem.Share()
	if total > op.limit {
		all.cutoff = kernel.SelectUint64(parts, op.limit-1)
	}
	for _, s := range sinks {
		all.merge(s.(*topSink).buffer)
		if err := cmp.Or(mem.Set(all.bytes()), all.trim()); err != nil {
			return err
		}
	}
	r := scan.NewReader(op.q.Task, op.q.Exprs)
	var rows []topRow
	for places := range slices.Chunk(all.places, batchRows) {
		rows = rows[:0]
		for _, p := range places {
			rows = append(rows, topRow{seg: all.segs[p.segment], doc: p.doc})
		}
		if err := cmp.Or(op.emitRows(r, rows, emit), op.q.Ctx.Canceled()); err != nil {
			return err
		}
	}
	return nil
}
