package exec

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/segment"
)

// maxPartitionCodes limits the work per dictionary value, which may recur for every morsel, to the
// size of a morsel.
const maxPartitionCodes = morselBlocks * segment.BlockRows

// partitionIDs assigns dense IDs to the partition keys that one worker reads.
type partitionIDs struct {
	r     *scan.Reader
	exprs []int
	table *kernel.RowTable
	// byCode caches the partition ID of each code of the open segment, or kernel.NoRow. A code
	// combines the keys' dictionary IDs with strides. byCode is empty if there are no codes.
	byCode     []uint32
	strides    []uint32
	codes, ids []uint32
	vecs       []*column.Vector
	// The rows of a chunk that byCode lacks, their keys and their IDs.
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

// open resets the cache for the dictionaries of sp.
func (p *partitionIDs) open(sp *scan.Segment) {
	p.byCode, p.strides = p.byCode[:0], p.strides[:0]
	size := 1
	for _, e := range p.exprs {
		values := sp.DictValues(e)
		if values == nil {
			return
		}
		p.strides = append(p.strides, uint32(size))
		if size *= values.N + 1; size > min(maxPartitionCodes, int(sp.Docs)) {
			return
		}
	}
	p.byCode = slices.Grow(p.byCode, size)[:size]
	for i := range p.byCode {
		p.byCode[i] = kernel.NoRow
	}
}

// assign returns the partition ID of each row of c. The result is valid until the next call.
func (p *partitionIDs) assign(c *scan.Chunk) ([]uint32, error) {
	ids, codes := p.ids[:c.N], p.codes[:0]
	if len(p.byCode) > 0 {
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
	if len(codes) == 0 {
		p.table.Number(p.vecs, ids)
	} else {
		p.assignUncached(ids, codes)
	}
	return ids, nil
}

// assignUncached looks up the rows of p.vecs whose ID is kernel.NoRow, and caches their codes.
func (p *partitionIDs) assignUncached(ids, codes []uint32) {
	p.missed = p.missed[:0]
	for i, id := range ids {
		if id == kernel.NoRow {
			p.missed = append(p.missed, uint32(i))
		}
	}
	for k, v := range p.vecs {
		kernel.Gather(v, p.missed, &p.missedKeys[k])
		p.vecs[k] = &p.missedKeys[k]
	}
	p.found = append(p.found[:0], p.missed...)
	p.table.Number(p.vecs, p.found)
	for k, i := range p.missed {
		ids[i], p.byCode[codes[i]] = p.found[k], p.found[k]
	}
}

// find returns the partition IDs of at most scan.ChunkRows values of a single partition key, with
// kernel.NoRow for unseen values. The result is valid until the next call.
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
