package exec

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/segment"
)

// maxPartitionCodes is the largest dictionary for which partition IDs are cached per value. That
// cache may be rebuilt for every morsel, so it must not be larger than a morsel.
const maxPartitionCodes = morselBlocks * segment.BlockRows

// partitionIDs assigns dense IDs to the partition keys that one worker reads.
type partitionIDs struct {
	r     *scan.Reader
	exprs []int
	table *kernel.RowTable
	// frozen gives new keys the ID kernel.NoRow, so that memory stops growing.
	frozen bool
	// byCode caches partition IDs to avoid hash table lookups, with kernel.NoRow for a miss. It is
	// indexed by a row's code, which is the sum of each key's dictionary ID in the current segment
	// times that key's entry in strides. byCode is empty if the keys cannot be encoded this way or
	// as described for global and byValue, or if there would be too many codes.
	byCode  []uint32
	strides []uint32
	// global, if set, maps each segment's dictionary IDs to codes that are the same in all
	// segments. byCode then stays valid across segments and the hash table is unused. assigned is
	// the number of partition IDs handed out in this mode.
	global   segmentCodes
	assigned int
	// byValue is set if the partition key is one integer column without a dictionary. byCode is
	// then indexed by the value minus base.
	byValue    bool
	base       int64
	codes, ids []uint32
	vecs       []*column.Vector
	// Scratch space for the rows that miss the byCode cache: their positions, partition IDs and
	// keys.
	missed, found []uint32
	missedKeys    []column.Vector
}

func newPartitionIDs(q *query, r *scan.Reader, exprs []int) *partitionIDs {
	types := make([]schema.Type, len(exprs))
	for i, e := range exprs {
		types[i] = q.Exprs[e].Expr.Type()
	}
	return &partitionIDs{r: r, exprs: exprs, table: kernel.NewRowTable(types), missedKeys: make([]column.Vector, len(exprs)),
		codes: q.Buf.Uint32s(scan.ChunkRows), ids: q.Buf.Uint32s(scan.ChunkRows)}
}

func (p *partitionIDs) bytes() int64 { return p.table.Bytes() + 4*int64(cap(p.byCode)) }

// count returns the number of partitions so far.
func (p *partitionIDs) count() int { return p.table.Len() + p.assigned }

// open clears the byCode cache and sizes it for segment seg. It does nothing if the codes come from
// a cross-segment dictionary, because the cache then stays valid.
func (p *partitionIDs) open(seg *scan.Segment) {
	if p.global != nil {
		return
	}
	p.byCode, p.strides = p.byCode[:0], p.strides[:0]
	size := p.dictionaryCodes(seg)
	if p.byValue = size == 0; p.byValue {
		size = p.valueCodes(seg)
	}
	p.byCode = slices.Grow(p.byCode, size)[:size]
	for i := range p.byCode {
		p.byCode[i] = kernel.NoRow
	}
}

// dictionaryCodes prepares to index the byCode cache by the dictionary IDs of the partition keys.
// It returns the required cache size, or 0 if a key has no dictionary or there are too many
// combinations.
func (p *partitionIDs) dictionaryCodes(seg *scan.Segment) int {
	size := 1
	for _, e := range p.exprs {
		values := seg.DictValues(e)
		if values == nil {
			return 0
		}
		p.strides = append(p.strides, uint32(size))
		if size *= values.N + 1; size > min(maxPartitionCodes, int(seg.Docs)) {
			return 0
		}
	}
	return size
}

// valueCodes prepares to index the byCode cache by the key's value minus the column's minimum. It
// returns the required cache size, or 0 unless the key is a single integer column with a small
// range.
func (p *partitionIDs) valueCodes(seg *scan.Segment) int {
	if len(p.exprs) != 1 || seg.Exprs[p.exprs[0]].Mode != scan.ModeColumn {
		return 0
	}
	c := seg.Cols[seg.Exprs[p.exprs[0]].Col]
	if c.Meta == nil || !c.Meta.HasRange || !isInteger(c.Type.Kind()) {
		return 0
	}
	p.base = c.Meta.Min.I
	if span := uint64(c.Meta.Max.I - p.base); span < uint64(min(maxPartitionCodes, seg.Docs)) {
		return int(span) + 1
	}
	return 0
}

// codeValues stores in codes the byCode index of each value of v. It returns false if v is
// constant, or if a value is NULL or outside the cached range.
func (p *partitionIDs) codeValues(codes []uint32, v *column.Vector) bool {
	if v.Const || v.HasNulls() {
		return false
	}
	if v.Kind() == schema.KindInt32 {
		return rebase(codes, v.Int32s, p.base, len(p.byCode))
	}
	return v.Kind() == schema.KindInt64 && rebase(codes, v.Int64s, p.base, len(p.byCode))
}

func rebase[T int32 | int64](codes []uint32, values []T, base int64, size int) bool {
	for i, x := range values[:len(codes)] {
		code := uint64(int64(x) - base)
		if code >= uint64(size) {
			return false
		}
		codes[i] = uint32(code)
	}
	return true
}

// assign returns the partition ID of each row of c. The result is valid until the next call.
func (p *partitionIDs) assign(c *scan.Chunk) ([]uint32, error) {
	if p.global != nil {
		return p.assignGlobal(c), nil
	}
	ids, codes := p.ids[:c.N], p.codes[:0]
	if len(p.byCode) > 0 && !p.byValue {
		codes = codes[:c.N]
		clear(codes)
		for k, e := range p.exprs {
			kernel.AddScaled(codes, p.r.IDs(e, c), p.strides[k], 0)
		}
		if kernel.SetTable(ids, codes, p.byCode); !slices.Contains(ids, kernel.NoRow) {
			return ids, nil
		}
	}
	var err error
	if p.vecs, err = appendVectors(p.vecs[:0], p.r, p.exprs, c); err != nil {
		return nil, err
	}
	if len(p.byCode) > 0 && p.byValue && p.codeValues(codes[:c.N], p.vecs[0]) {
		codes = codes[:c.N]
		kernel.SetTable(ids, codes, p.byCode)
	}
	if len(codes) == 0 {
		p.number(ids)
	} else {
		p.assignUncached(ids, codes)
	}
	return ids, nil
}

// number sets ids to the partition IDs of p.vecs.
func (p *partitionIDs) number(ids []uint32) {
	if p.frozen {
		p.table.Find(p.vecs, ids)
	} else {
		p.table.Number(p.vecs, ids)
	}
}

// assignGlobal assigns partition IDs by global dictionary code, without reading any strings.
func (p *partitionIDs) assignGlobal(c *scan.Chunk) []uint32 {
	ids, codes := p.ids[:c.N], p.codes[:c.N]
	kernel.SetTable(codes, p.r.IDs(p.exprs[0], c), p.global[p.r.Segment])
	for i, code := range codes {
		if p.byCode[code] == kernel.NoRow && !p.frozen {
			p.byCode[code] = uint32(p.assigned)
			p.assigned++
		}
		ids[i] = p.byCode[code]
	}
	return ids
}

// assignUncached handles the rows that missed the byCode cache, whose entry in ids is kernel.NoRow.
// It gets their partition IDs from the hash table and caches them.
func (p *partitionIDs) assignUncached(ids, codes []uint32) {
	p.missed = p.missed[:0]
	for i, id := range ids {
		if id == kernel.NoRow {
			p.missed = append(p.missed, uint32(i))
		}
	}
	if len(p.missed) == 0 {
		return
	}
	for k, v := range p.vecs {
		kernel.Gather(v, p.missed, &p.missedKeys[k])
		p.vecs[k] = &p.missedKeys[k]
	}
	p.found = append(p.found[:0], p.missed...)
	p.number(p.found)
	for k, i := range p.missed {
		ids[i], p.byCode[codes[i]] = p.found[k], p.found[k]
	}
}

// findValues returns the partition IDs of up to cutoffBatch dictionary values of the single
// partition key, starting at the given dictionary ID. Values without a partition get kernel.NoRow.
// The result is valid until the next call.
func (p *partitionIDs) findValues(col *scan.Column, from int) []uint32 {
	end := min(from+cutoffBatch, col.Values.N)
	if p.global != nil {
		kernel.SetTable(p.ids[:end-from], p.global[p.r.Segment][from:end], p.byCode)
		return p.ids[:end-from]
	}
	part, first := col.Values.Part(from)
	return p.find(part.Slice(from-first, min(end-first, part.N)))
}

// findNull looks up the partition ID of the NULL key, which is kernel.NoRow if no such row has been
// seen.
func (p *partitionIDs) findNull(col *scan.Column) []uint32 {
	if p.global != nil {
		return p.byCode[:1]
	}
	return p.find(column.NewConst(column.NullValue(col.Type), 1))
}

func (p *partitionIDs) find(v *column.Vector) []uint32 {
	p.table.Find([]*column.Vector{v}, p.ids[:v.N])
	return p.ids[:v.N]
}

// appendVectors appends the values of exprs for the rows of c.
func appendVectors(dst []*column.Vector, r *scan.Reader, exprs []int, c *scan.Chunk) ([]*column.Vector, error) {
	for _, e := range exprs {
		v, err := r.Vector(e, c)
		if err != nil {
			return nil, err
		}
		dst = append(dst, v)
	}
	return dst, nil
}
