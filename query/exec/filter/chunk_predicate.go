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
func (f *Run) filterSparse(b scan.Block, sel column.Bitmap, passes chunkPredicate) error {
	f.pos, f.part = kernel.Positions(sel, b.From, f.pos[:0]), nil
	for from := 0; from < len(f.pos); from += scan.ChunkRows {
		f.chunk = scan.Chunk{Docs: f.pos[from:min(from+scan.ChunkRows, len(f.pos))]}
		f.chunk.N = len(f.chunk.Docs)
		f.chunk.Compact()
		f.r.Next(&f.chunk)
		hit, err := passes(f)
		if err != nil {
			return err
		}
		for w, word := range hit {
			miss := ^word
			if left := f.chunk.N - w*64; left < 64 {
				miss &= 1<<uint(left) - 1
			}
			for ; miss != 0; miss &= miss - 1 {
				sel.Clear(int(f.chunk.Doc(w*64+bits.TrailingZeros64(miss)) - b.From))
			}
		}
	}
	return nil
}

// filterDense is like filterSparse but reads n consecutive documents. Bit 0 of sel is document
// first.
func (f *Run) filterDense(first uint32, n int, sel column.Bitmap, passes chunkPredicate) error {
	for from := 0; from < n; from += scan.ChunkRows {
		f.chunk = scan.Chunk{From: first + uint32(from), N: min(n-from, scan.ChunkRows)}
		f.r.Next(&f.chunk)
		in := sel[from>>6:][:column.Words(f.chunk.N)]
		if f.part = in; in.Count() == f.chunk.N {
			f.part = nil
		}
		hit, err := passes(f)
		if err != nil {
			return err
		}
		kernel.And(in, hit)
	}
	return nil
}
