package exec

import (
	"hash/fnv"
	"math"
	"math/rand/v2"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// sampleBlock is the number of consecutive rows that TABLESAMPLE SYSTEM selects as a unit.
const sampleBlock = 128

// sampleSegments masks segs to a random sample. The sample depends only on the seed and segment
// name, so replicas agree and appending rows does not affect earlier ones.
func sampleSegments(s *plan.Sample, segs []segment.Segment) []segment.Segment {
	seed := s.Seed
	if seed == 0 {
		seed = rand.Uint64()
	}
	out := make([]segment.Segment, len(segs))
	for i, seg := range segs {
		h := fnv.New64a()
		h.Write([]byte(seg.Metadata().Name)) // never fails (hash.Hash)
		rows := sampleRows(s, rand.New(rand.NewPCG(seed, h.Sum64())), uint64(seg.NumDocs()))
		if visible := segment.VisibleDocs(seg); visible != nil {
			rows.And(visible)
		}
		out[i] = segment.Mask(seg, rows, nil)
	}
	return out
}

// sampleRows draws a sample of n rows. Geometric skips make the cost proportional to the sample
// size.
func sampleRows(s *plan.Sample, r *rand.Rand, n uint64) *roaring.Bitmap {
	out, width := roaring.New(), uint64(1)
	if s.Blocks {
		width = sampleBlock
	}
	switch s.Share {
	case 0:
		return out
	case 1:
		out.AddRange(0, n)
		return out
	}
	for at := uint64(0); ; at++ {
		skip := math.Log(1-r.Float64()) / math.Log1p(-s.Share)
		if skip >= float64(n) {
			return out
		}
		if at += uint64(skip); at*width >= n {
			return out
		}
		segment.AppendRange(out, uint32(at*width), uint32(min((at+1)*width, n)))
	}
}
