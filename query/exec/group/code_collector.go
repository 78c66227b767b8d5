package group

import (
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/domain"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// codeSpace encodes an expression's values consistently across segments. Code 0 is NULL.
type codeSpace struct {
	size int // number of codes, including NULL
	// dict is the dictionary shared by all segments, and tables maps each segment's dictionary IDs
	// to its codes. If dict is nil, the values are integers of at least base, and x has code x -
	// base + 1.
	dict   *domain.Dict
	tables map[*scan.Segment]*domain.Codes
	base   int64
	typ    schema.Type
	// maxBits limits a collector's bitmap of (group, code) pairs.
	maxBits int
}

// collectorBits returns codeSpace.maxBits. A bitmap is several times as fast as a hash set, so it may grow
// with a worker's rows, as long as all bitmaps together take only a small part of the memory limit.
func (op *Operator) collectorBits() int {
	const bitsPerRow, mostBits, memoryShare = 8, 1 << 29, 0.125
	workers := float64(op.inp.maxWorkers())
	n := min(bitsPerRow*op.rows/workers, mostBits)
	if limit := op.inp.Mem.Limit; limit > 0 {
		n = min(n, 8*memoryShare*float64(limit)/workers/float64(len(op.Calls)))
	}
	return max(int(n), maxCollectorBits)
}

// fitsBitmap reports whether collectors for the group table layout p store their pairs in a bitmap.
func (s *codeSpace) fitsBitmap(p *tablePlan) bool {
	return p.maxGroups() > 0 && p.maxGroups() <= s.maxBits/s.size
}

// codeSpace returns a mapping from the values of expression i to integer codes that are the same in
// all segments. It uses a global dictionary or, for integers in a small range, the offset from the
// minimum. It returns nil if neither applies. A missing global dictionary is built only if build is
// true.
func (inp *input) codeSpace(i int, build bool) *codeSpace {
	if dict, tables := inp.domain(i, build); dict != nil {
		return &codeSpace{size: dict.Size(), dict: dict, tables: tables}
	}
	lo, hi, ok := inp.bounds(i)
	if !ok || uint64(hi)-uint64(lo) >= maxCollectorBits {
		return nil
	}
	return &codeSpace{size: int(hi-lo) + 2, base: lo, typ: inp.Exprs[i].Expr.Type()}
}

// codeCollector is one worker's set of (group, code) pairs across all segments. Each distinct value
// is aggregated only once, and count(DISTINCT) decodes no values.
type codeCollector struct {
	*codeSpace
	// With a single group, ids collects the current segment's dictionary IDs, which is more
	// cache-friendly than collecting global codes. closeSegment translates the IDs to codes through
	// table.
	ids   column.Bitmap
	table []uint32
	codes []uint32 // the codes of the current chunk
	// bits stores each (group, code) pair as bit group*size + code. pairs is used instead if the
	// bitmap would be too large, until sets replaces it. Only bits holds the code of NULL.
	bits   column.Bitmap
	pairs  kernel.PairSet
	sets   *codeSets
	groups int // the capacity of the aggregate, in groups
	// best holds each group's minimum (sign -1) or maximum (sign 1) code, or 0.
	best []uint32
	sign int
	mode collectorMode
}

type collectorMode uint8

const (
	collectSingle collectorMode = iota
	collectBits
	collectPairs
	collectSets
	collectBest
)

// newCodeCollector returns a collector for the argument of call. It chooses a representation, such
// as a bitmap or a hash set, based on the number of groups that the group table layout p allows.
func newCodeCollector(buf *pool.Buffers, space *codeSpace, call *Call, p *tablePlan) *codeCollector {
	c := &codeCollector{codeSpace: space, mode: collectPairs}
	switch {
	case p.kind != tableSingle && space.dict != nil && space.dict.Ascends && call.extreme() != 0 && kernel.SortsBytewise(call.Call.Spec.Args[0]):
		c.mode, c.sign = collectBest, call.extreme()
	case p.kind == tableSingle:
		c.mode = collectSingle
		c.bits = buf.Bitmap(c.size)
	case space.fitsBitmap(p):
		c.mode = collectBits
		c.bits = buf.Bitmap(p.maxGroups() * c.size)
	}
	return c
}

func (c *codeCollector) bytes() int64 {
	if c.mode == collectSets {
		return c.sets.bytes()
	}
	return int64(cap(c.bits)+cap(c.ids))*8 + int64(cap(c.best))*4 + c.pairs.Bytes()
}

// sparseCodes returns the number of codes in c.pairs or c.sets.
func (c *codeCollector) sparseCodes() int {
	if c.mode == collectSets {
		return c.sets.n
	}
	return c.pairs.Len()
}

// maxCachedPairBytes is the size of a PairSet beyond which most insertions miss the CPU cache.
const maxCachedPairBytes = 1 << 20

// prefersSets reports whether c.sets should replace c.pairs. The pairs stay if they are smaller than lists would be,
// because their codes are clustered or most groups have only one.
func (c *codeCollector) prefersSets() bool {
	return c.pairs.Bytes() > max(maxCachedPairBytes, int64(c.size)/8) && !c.isClustered() && c.pairs.Len() >= c.groups
}

// isClustered reports whether c.pairs takes less memory for a code than a list would.
func (c *codeCollector) isClustered() bool { return c.pairs.Bytes() < 4*int64(c.pairs.Len()) }

func (c *codeCollector) switchToSets() {
	c.sets = newCodeSets(c.size)
	c.sets.grow(c.groups)
	c.pairs.Each(func(g uint32, code uint64) { c.sets.add(g, uint32(code)) })
	c.mode, c.pairs = collectSets, kernel.PairSet{}
}

// open switches to another segment.
func (c *codeCollector) open(buf *pool.Buffers, seg *scan.Segment) {
	if c.dict == nil {
		return
	}
	c.table = c.tables[seg].ByID
	if c.mode != collectSingle {
		return
	}
	if n := column.Words(len(c.table)); n > cap(c.ids) {
		c.ids = buf.Uint64s(n)
	}
	c.ids = c.ids[:column.Words(len(c.table))]
	clear(c.ids)
}

// closeSegment is called at the end of a segment. If the collector has gathered segment-local
// dictionary IDs in c.ids, closeSegment moves them to c.bits as global codes.
func (c *codeCollector) closeSegment() {
	if c.mode != collectSingle || c.dict == nil {
		return
	}
	for w, word := range c.ids {
		for ; word != 0; word &= word - 1 {
			code := c.table[w<<6+bits.TrailingZeros64(word)]
			c.bits[code>>6] |= 1 << (code & 63)
		}
	}
	clear(c.ids)
}

// add records that group groups[i] contains the value with dictionary ID ids[i] in the current
// segment. NULL rows have the highest ID, len(c.table)-1.
func (c *codeCollector) add(groups, ids []uint32) {
	if c.mode == collectSingle {
		kernel.SetBits(c.ids, ids)
		return
	}
	// In a loop of their own, the cache misses of the translation overlap.
	c.codes = slices.Grow(c.codes[:0], len(ids))[:len(ids)]
	kernel.SetTable(c.codes, ids, c.table)
	switch c.mode {
	case collectBits:
		setValueBits(c.bits, groups, c.size, c.codes, 0)
	case collectBest:
		for i, code := range c.codes {
			c.take(groups[i], code)
		}
	case collectSets:
		for i, code := range c.codes {
			if code != 0 {
				c.sets.add(groups[i], code)
			}
		}
	default:
		for i, code := range c.codes {
			if code != 0 {
				c.pairs.Insert(groups[i], uint64(code))
			}
		}
	}
}

// addValues is like add for an integer argument without a global dictionary. It computes the codes
// of the first n values of v from their offset from c.base.
func (c *codeCollector) addValues(groups []uint32, n int, v *column.Vector) {
	if v.HasNulls() || v.Const || c.mode == collectPairs || c.mode == collectSets {
		c.addValuesSlow(groups, n, v)
		return
	}
	width := c.size
	if c.mode == collectSingle {
		groups = nil
	}
	if v.Kind() == schema.KindInt32 {
		setValueBits(c.bits, groups, width, v.Int32s[:n], int32(c.base-1))
	} else {
		setValueBits(c.bits, groups, width, v.Int64s[:n], c.base-1)
	}
}

func setValueBits[T uint32 | int32 | int64](b column.Bitmap, groups []uint32, width int, vals []T, before T) {
	if groups == nil {
		for _, x := range vals {
			at := uint(x - before)
			b[at>>6] |= 1 << (at & 63)
		}
		return
	}
	for i, x := range vals {
		at := uint(groups[i])*uint(width) + uint(x-before)
		b[at>>6] |= 1 << (at & 63)
	}
}

// addValuesSlow is the row-at-a-time fallback of addValues. It handles NULLs and the sparse
// representations.
func (c *codeCollector) addValuesSlow(groups []uint32, n int, v *column.Vector) {
	v = v.Flatten()
	narrow := v.Kind() == schema.KindInt32
	for i := range n {
		if v.IsNull(i) {
			continue
		}
		g := uint32(0)
		if groups != nil && c.mode != collectSingle {
			g = groups[i]
		}
		if narrow {
			c.set(g, uint32(int64(v.Int32s[i])-c.base+1))
		} else {
			c.set(g, uint32(v.Int64s[i]-c.base+1))
		}
	}
}

func (c *codeCollector) set(g, code uint32) {
	switch c.mode {
	case collectPairs:
		c.pairs.Insert(g, uint64(code))
		return
	case collectSets:
		c.sets.add(g, code)
		return
	case collectBest:
		c.take(g, code)
		return
	}
	at := uint(g)*uint(c.size) + uint(code)
	c.bits[at>>6] |= 1 << (at & 63)
}

// grow ensures capacity for n groups.
func (c *codeCollector) grow(n int) {
	c.groups = max(c.groups, n)
	switch {
	case c.mode == collectBest && n > len(c.best):
		c.best = append(c.best, make([]uint32, n-len(c.best))...)
	case c.mode == collectSets:
		c.sets.grow(n)
	}
}

// take updates the minimum or maximum of group g.
func (c *codeCollector) take(g, code uint32) {
	best := &c.best[g]
	if code != 0 && (*best == 0 || c.sign < 0 && code < *best || c.sign > 0 && code > *best) {
		*best = code
	}
}

// absorb merges o. groups maps the group indexes of o to those of c.
func (c *codeCollector) absorb(o *codeCollector, groups []uint32) {
	if c.mode == collectSingle {
		kernel.Or(c.bits, o.bits)
		return
	}
	if c.mode == collectPairs && o.mode == collectPairs {
		c.pairs.Merge(&o.pairs, groups)
		return
	}
	if o.mode == collectSets && !c.isClustered() {
		if c.mode == collectPairs {
			c.switchToSets()
		}
		c.sets.absorb(o.sets, groups)
		return
	}
	o.each(func(g, code uint32) { c.set(groups[g], code) })
}

// each calls f for every collected (group, code) pair, except for NULLs.
func (c *codeCollector) each(f func(g, code uint32)) {
	switch c.mode {
	case collectPairs:
		c.pairs.Each(func(g uint32, code uint64) { f(g, uint32(code)) })
		return
	case collectSets:
		c.sets.each(f)
		return
	case collectBest:
		for g, code := range c.best {
			if code != 0 {
				f(uint32(g), code)
			}
		}
		return
	}
	g, first := uint32(0), 0 // a group, and the position of its code 0
	for w, word := range c.bits {
		for ; word != 0; word &= word - 1 {
			i := w<<6 + bits.TrailingZeros64(word)
			if i >= first+c.size {
				g, first = uint32(i/c.size), i-i%c.size
			}
			if i != first {
				f(g, uint32(i-first))
			}
		}
	}
}

// counts appends the number of distinct values of each of the groups 0..n-1 to dst.
func (c *codeCollector) counts(n int, dst *column.Vector) {
	counts := make([]int64, n)
	if c.mode == collectPairs {
		c.pairs.AddCounts(counts)
	} else {
		for g := range counts {
			counts[g] = int64(c.count(g))
		}
	}
	for _, x := range counts {
		dst.Append(column.IntValue(dst.Type, x))
	}
}

// count returns the number of distinct values of group g, which must be in c.sets or c.bits.
func (c *codeCollector) count(g int) int {
	if c.mode == collectSets {
		return c.sets.count(g)
	}
	return kernel.CountRange(c.bits, g*c.size+1, (g+1)*c.size)
}

// drain decodes the collected codes and adds the values to their groups in a.
func (c *codeCollector) drain(a *aggState) error {
	if c.dict == nil {
		return c.drainInts(a)
	}
	f := idFolder{ids: c.size - 1, dict: c.dict, a: a, fresh: true, pos: make([]uint32, 0, scan.ChunkRows), groups: make([]uint32, 0, scan.ChunkRows)}
	c.each(func(g, code uint32) { f.take(g, code-1) })
	return f.flush()
}

// drainInts adds the collected values to their groups if the codes are integer offsets rather than
// dictionary codes.
func (c *codeCollector) drainInts(a *aggState) (err error) {
	groups := make([]uint32, 0, scan.ChunkRows)
	vals := column.New(c.typ, scan.ChunkRows)
	flush := func() {
		if err == nil && vals.N > 0 {
			err = a.foldValues(groups, vals, true)
		}
		groups = groups[:0]
		vals.Reset(c.typ)
	}
	narrow := vals.Kind() == schema.KindInt32
	c.each(func(g, code uint32) {
		groups = append(groups, g)
		if x := c.base + int64(code) - 1; narrow {
			vals.Int32s = append(vals.Int32s, int32(x))
		} else {
			vals.Int64s = append(vals.Int64s, x)
		}
		if vals.N++; vals.N == scan.ChunkRows {
			flush()
		}
	})
	flush()
	return err
}
