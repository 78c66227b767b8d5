package filter

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
)

// Cost model, in nanoseconds. The values are rough: they only need to distinguish reading a few
// bitmaps from scanning millions of IDs.
const (
	costScanID        = 1.0  // compare one packed ID in a sequential scan
	costScanWide      = 0.15 // compare one packed ID with a range, using SIMD
	costGatherID      = 6.0  // read and compare one ID by random access
	costScanValue     = 1.0  // compare one raw value
	costScanValueWide = 0.3  // compare one raw value, using SIMD
	costBucketDoc     = 1.5  // set the bit of one document from a range index
	costRecheckDoc    = 25   // read and compare one row of a partly matching range index bucket
	costBucketBlock   = 150  // visit one block of a range index
	costCached        = 0.01 // test one bit of a cached bitmap
	costKeyBitmap     = 1.5  // read one raw value and test it in a key bitmap
	costExpr          = 30.0 // evaluate an expression for one row
	costPosting       = 2.0  // add one document of a sparse posting list
	costContainer     = 1000 // merge one dense Roaring container of 65,536 rows
	sparseFraction    = 64   // a posting list with at most 1/64 of the documents is sparse
	// unknownShare is the default selectivity.
	unknownShare = 0.25
)

// selectivity estimates the share of rows for which a predicate is TRUE.
func (flt *Filter) selectivity(p predicate) float64 {
	switch p := p.(type) {
	case predConst:
		if p {
			return 1
		}
		return 0
	case *IDs:
		return flt.idsShare(p)
	case *predRange:
		return flt.rangeShare(p)
	case *predDocs:
		return flt.docsShare(p)
	case *predKeyBitmap:
		return p.share
	case *predCached:
		return p.share
	case *predNull:
		s := flt.nullShare(p.col)
		if p.negated {
			return 1 - s
		}
		return s
	case And:
		s := 1.0
		for _, q := range p {
			s *= flt.selectivity(q)
		}
		return s
	case predOr:
		s := 1.0
		for _, q := range p {
			s *= 1 - flt.selectivity(q)
		}
		return 1 - s
	}
	return unknownShare
}

func (flt *Filter) nullShare(col int) float64 {
	c := flt.Cols[col]
	if !c.HasNulls() || c.Source == nil || flt.Docs == 0 {
		return 0
	}
	return float64(c.Source.Nulls().GetCardinality()) / float64(flt.Docs)
}

// countedIDs is the largest ID set whose documents are counted exactly from an index.
const countedIDs = 4096

// idsShare returns the memoized selectivity of ids.
func (flt *Filter) idsShare(ids *IDs) float64 {
	if ids.sharePlan != flt {
		ids.sharePlan, ids.key = flt, nil
		if ids.cached = flt.findCachedDocs(ids); ids.cached != nil {
			ids.share = ids.cached.share
		} else {
			ids.share = flt.estimateIDs(ids)
		}
	}
	return ids.share
}

// estimateIDs uses index counts if available, and assumes a uniform distribution otherwise.
func (flt *Filter) estimateIDs(ids *IDs) float64 {
	c := flt.Cols[ids.Col]
	nulls := 0.0
	if ids.Nulls {
		nulls = flt.nullShare(ids.Col)
	}
	if ids.set.n == 0 || flt.Docs == 0 {
		return nulls
	}
	if ids.set.n <= countedIDs {
		if n, ok := flt.countDocs(c, &ids.set); ok {
			return min(1, float64(n)/float64(flt.Docs)+nulls)
		}
	}
	return float64(ids.set.n)/float64(ids.set.size)*(1-flt.nullShare(ids.Col)) + nulls
}

// countDocs returns the exact number of documents whose ID is in s, or false if no index provides
// counts.
func (flt *Filter) countDocs(c *scan.Column, s *idSet) (int64, bool) {
	if r := c.Source.Ranges(); r != nil {
		var n int64
		eachRun(s, func(lo, hi uint32) {
			from, to := r.Range(lo, hi)
			n += int64(to) - int64(from)
		})
		return n, true
	}
	inv := c.Source.Inverted()
	if inv == nil {
		return 0, false
	}
	var n int64
	s.each(func(id uint32) bool {
		n += int64(inv.Count(id))
		return true
	})
	return n, true
}

// eachRun calls f for the runs of consecutive ids of a set.
func eachRun(s *idSet, f func(lo, hi uint32)) {
	if s.bits == nil {
		if s.n > 0 {
			f(s.lo, s.hi)
		}
		return
	}
	var lo, hi uint32
	open := false
	s.each(func(id uint32) bool {
		if open && id == hi+1 {
			hi = id
			return true
		}
		if open {
			f(lo, hi)
		}
		lo, hi, open = id, id, true
		return true
	})
	if open {
		f(lo, hi)
	}
}

// rangeShare estimates selectivity from the range index, or assumes a uniform distribution between
// min and max.
func (flt *Filter) rangeShare(p *predRange) float64 {
	c := flt.Cols[p.col]
	m := c.Meta
	if c.Ranges != nil {
		return indexedShare(c.Ranges, p.r, flt.Docs)
	}
	if !m.HasRange {
		return unknownShare
	}
	lo, hi := float64(m.Min.I), float64(m.Max.I)
	from, to := float64(p.r.LoInt), float64(p.r.HiInt)
	if k := c.Type.Kind(); k == schema.KindFloat32 || k == schema.KindFloat64 {
		lo, hi, from, to = m.Min.F, m.Max.F, p.r.LoFloat, p.r.HiFloat
	}
	if math.IsNaN(to) {
		to = math.Inf(1)
	}
	from, to = max(from, lo), min(to, hi)
	switch {
	case !(from <= to):
		return 0
	case !(hi > lo):
		return 1
	case math.IsInf(hi-lo, 0): // interpolation would divide infinity by infinity
		return unknownShare
	}
	// An inclusive integer range [a, b] holds b-a+1 values, whereas a float range has length b-a.
	whole := 1.0
	if c.Type.Kind() == schema.KindFloat32 || c.Type.Kind() == schema.KindFloat64 {
		whole = 0
	}
	return min(1, max((to-from+whole)/(hi-lo+whole), 1/float64(max(flt.Docs, 1))))
}
