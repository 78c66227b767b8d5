package filter

import (
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// chunkPredicate returns the matching rows of run.chunk. The result is valid until the next call.
type chunkPredicate func(run *Run) (column.Bitmap, error)

// filterSparse gathers the rows of sel and clears those that do not match.
func (r *Run) filterSparse(b scan.Block, sel column.Bitmap, passes chunkPredicate) error {
	r.pos, r.part = kernel.Positions(sel, b.From, r.pos[:0]), nil
	for from := 0; from < len(r.pos); from += scan.ChunkRows {
		r.chunk = scan.Chunk{Docs: r.pos[from:min(from+scan.ChunkRows, len(r.pos))]}
		r.chunk.N = len(r.chunk.Docs)
		r.chunk.Compact()
		r.r.Next(&r.chunk)
		hit, err := passes(r)
		if err != nil {
			return err
		}
		for w, word := range hit {
			miss := ^word
			if left := r.chunk.N - w*64; left < 64 {
				miss &= 1<<uint(left) - 1
			}
			for ; miss != 0; miss &= miss - 1 {
				sel.Clear(int(r.chunk.Doc(w*64+bits.TrailingZeros64(miss)) - b.From))
			}
		}
	}
	return nil
}

// filterDense is like filterSparse but reads n consecutive documents. Bit 0 of sel is document
// first.
func (r *Run) filterDense(first uint32, n int, sel column.Bitmap, passes chunkPredicate) error {
	for from := 0; from < n; from += scan.ChunkRows {
		r.chunk = scan.Chunk{From: first + uint32(from), N: min(n-from, scan.ChunkRows)}
		r.r.Next(&r.chunk)
		in := sel[from>>6:][:column.Words(r.chunk.N)]
		if r.part = in; in.Count() == r.chunk.N {
			r.part = nil
		}
		hit, err := passes(r)
		if err != nil {
			return err
		}
		kernel.And(in, hit)
	}
	return nil
}
