package filter

import (
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// chunkPredicate returns the matching rows of run.chunk. The result is valid until the next call.
type chunkPredicate func(run *Run) (column.Bitmap, error)

// chunkSize is the number of rows that a predicate reads at once, which is smaller for wide strings or arrays. It is a
// multiple of 64, so that each chunk starts at a word of the selection.
type chunkSize int

// firstChunkSize is for a predicate whose values have an unknown size.
const firstChunkSize chunkSize = 256

// test applies a predicate to r.chunk, and adjusts size to the values that it has read.
func (r *Run) test(passes chunkPredicate, size *chunkSize) (column.Bitmap, error) {
	r.r.Next(&r.chunk)
	hit, err := passes(r)
	rows := fn.WideBytes / (1 + r.r.VariableBytes()/r.chunk.N)
	*size = chunkSize(min(max(rows&^63, 64), scan.ChunkRows))
	return hit, err
}

// filterSparse gathers the rows of sel and clears those that do not match.
func (r *Run) filterSparse(b scan.Block, sel column.Bitmap, size *chunkSize, passes chunkPredicate) error {
	r.pos, r.part = kernel.Positions(sel, b.From, r.pos[:0]), nil
	for from := 0; from < len(r.pos); from += r.chunk.N {
		r.chunk = scan.Chunk{Docs: r.pos[from:min(from+int(*size), len(r.pos))]}
		r.chunk.N = len(r.chunk.Docs)
		r.chunk.Compact()
		hit, err := r.test(passes, size)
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
func (r *Run) filterDense(first uint32, n int, sel column.Bitmap, size *chunkSize, passes chunkPredicate) error {
	for from := 0; from < n; from += r.chunk.N {
		r.chunk = scan.Chunk{From: first + uint32(from), N: min(n-from, int(*size))}
		in := sel[from>>6:][:column.Words(r.chunk.N)]
		if r.part = in; in.Count() == r.chunk.N {
			r.part = nil
		}
		hit, err := r.test(passes, size)
		if err != nil {
			return err
		}
		kernel.And(in, hit)
	}
	return nil
}
