package filter

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn/vectorfn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Nearest-neighbor search uses pre-filtering, because the k nearest rows depend on the candidate
// set. All other predicates are applied to the whole segment during planning, and the neighbors
// found among the matches replace the filter.

// splitSimilarity separates the VECTOR_SIMILARITY conjuncts from the rest of e.
func splitSimilarity(e plan.Expr) (rest plan.Expr, similar []plan.Expr) {
	and, ok := e.(*plan.And)
	switch {
	case plan.IsSimilarity(e):
		return nil, []plan.Expr{e}
	case !ok || !slices.ContainsFunc(and.Args, plan.IsSimilarity):
		return e, nil
	}
	others := &plan.And{}
	for _, a := range and.Args {
		if plan.IsSimilarity(a) {
			similar = append(similar, a)
		} else {
			others.Args = append(others.Args, a)
		}
	}
	return others, similar
}

// applySimilarity runs each VECTOR_SIMILARITY search on the rows that pass the current filter. It
// then replaces the filter with the intersection of their results.
func (flt *Filter) applySimilarity(similar []plan.Expr) error {
	among, err := flt.passing()
	if err != nil {
		return err
	}
	var all And
	for _, e := range similar {
		p, err := flt.similar(e, among)
		if err != nil {
			return err
		}
		all = append(all, p)
	}
	if len(all) == 1 {
		flt.replace(all[0])
	} else {
		flt.replace(all)
	}
	return nil
}

// applyNearestTopN restricts a top-N by distance to the candidates from the vector index, if there
// is one. Unindexed rows are retained, so that they sort or raise errors as they would without the
// index.
func (flt *Filter) applyNearestTopN(n *plan.Nearest) error {
	x, err := flt.vectorIndex(n)
	if x == nil {
		return err
	}
	among, err := flt.passing()
	if err != nil {
		return err
	}
	found, ok, err := flt.searchTopN(x, n, among)
	if !ok {
		flt.filter = nil
		return err
	}
	docs := roaring.BitmapOf(flt.candidates(&found, among)...)
	if c := flt.Cols[n.Col]; c.HasNulls() && (len(found.Near) < n.K || flt.Task.Leaf.OrderBy[0].NullsFirst) {
		for it := c.Source.Nulls().Iterator(); it.HasNext(); {
			if doc := it.Next(); doc < flt.Docs && (among == nil || among.Get(int(doc))) {
				docs.Add(doc)
			}
		}
	}
	flt.replace(&predDocs{docs: docs, method: vectorMethod(&found), about: flt.describeNearest(n)})
	return nil
}

// searchTopN searches x for the candidates of a top-N. If the leaf has further sort keys, any row that is as near
// as the K-th can be in the result, but the index cuts off such ties arbitrarily. The search is then widened until at
// least half of its rows are farther away. ok is false if the index cannot be used, and after an error.
func (flt *Filter) searchTopN(x segment.VectorIndex, n *plan.Nearest, among column.Bitmap) (found segment.VectorMatches, ok bool, err error) {
	s := flt.search(n, among)
	if len(flt.Task.Leaf.OrderBy) == 1 {
		found, ok = x.Nearest(s)
		return found, ok, nil
	}
	for wanted, compared := n.K, 0; ; {
		s.K = 2 * wanted
		found, ok = x.Nearest(s)
		compared += found.Compared
		if found.Compared = compared; !ok || len(found.Near) < s.K { // the index has no more rows
			return found, ok, nil
		}
		slices.Sort(found.Near)
		all := *n
		all.K = len(found.Near)
		near, err := flt.nearestOf(&all, found.Near)
		if err != nil || len(near) < n.K {
			return found, false, err
		}
		end := n.K
		for end < len(near) && near[end].distance == near[n.K-1].distance {
			end++
		}
		if end <= wanted {
			return found, true, nil
		}
		wanted = max(end, 2*wanted)
	}
}

// replace makes p the filter and saves the trace of the previous one.
func (flt *Filter) replace(p predicate) {
	if flt.filter != nil {
		flt.applied = flt.Trace()
	}
	flt.pred, flt.share, flt.filter = p, flt.selectivity(p), nil
}

// passing evaluates the filter on the whole segment and returns the matching rows. nil means all
// rows.
func (flt *Filter) passing() (column.Bitmap, error) {
	if err := flt.Build(); err != nil || flt.filter == nil {
		return nil, err
	}
	blocks := scan.BlockCount(flt.Docs)
	all, run := flt.Task.Buf.Bitmap(blocks*segment.BlockRows), NewRun(flt.Task)
	clear(all)
	run.Open(flt)
	for i := range blocks {
		b := scan.BlockOf(i, flt.Docs)
		if flt.Skips(b) {
			continue
		}
		sel := all[b.From>>6:][:column.Words(b.N)]
		sel.SetAll(b.N)
		if err := cmp.Or(flt.Task.Ctx.Canceled(), flt.Apply(run, b, sel)); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// similarPredicate plans VECTOR_SIMILARITY under OR or NOT, where it searches all visible rows.
func (flt *Filter) similarPredicate(e plan.Expr, neg bool) (predicate, error) {
	var among column.Bitmap
	if visible := segment.VisibleDocs(flt.Source); visible != nil {
		among = scan.DenseBits(&flt.Task.Buf, visible, flt.Docs)
	}
	p, err := flt.similar(e, among)
	if err == nil && neg {
		p.docs.Flip(0, uint64(flt.Docs))
		p.about = "NOT " + p.about
	}
	return p, err
}

// similar evaluates VECTOR_SIMILARITY on the candidate rows marked in among, or on all rows if
// among is nil.
func (flt *Filter) similar(e plan.Expr, among column.Bitmap) (*predDocs, error) {
	n, err := plan.Similarity(e)
	if err != nil {
		return nil, err
	}
	p := &predDocs{docs: roaring.New(), method: "exact distance scan", about: flt.describeNearest(&n)}
	switch c := flt.Cols[n.Col]; {
	case c.Cast:
		return nil, vectorfn.MisplacedSimilarity()
	case c.Source == nil: // the segment predates the column
		return p, nil
	}
	x, err := flt.vectorIndex(&n)
	if err != nil {
		return nil, err
	}
	var found segment.VectorMatches
	if x != nil {
		var ok bool
		if found, ok = x.Nearest(flt.search(&n, among)); ok {
			p.method = vectorMethod(&found)
		}
	}
	near, err := flt.nearestOf(&n, flt.candidates(&found, among))
	for _, b := range near {
		p.docs.Add(b.doc)
	}
	return p, err
}

// vectorIndex returns the usable index for n, or nil.
func (flt *Filter) vectorIndex(n *plan.Nearest) (segment.VectorIndex, error) {
	c := flt.Cols[n.Col]
	indexed, ok := c.Source.(segment.VectorIndexed)
	if !ok || c.Cast || flt.vectors.Off {
		return nil, nil
	}
	x, err := indexed.Vectors()
	if err != nil {
		return nil, fmt.Errorf("segment %s, column %s: %w", flt.Meta.Name, c.Meta.Name, err)
	}
	return x, nil
}

func (flt *Filter) search(n *plan.Nearest, among column.Bitmap) *segment.VectorSearch {
	return &segment.VectorSearch{Vector: n.Vector, Distance: n.Distance, K: n.K, Breadth: flt.vectors.Breadth, Docs: flt.Docs, Among: among}
}

// candidates returns, in ascending order, the neighbors that the vector index found, plus the rows
// marked in among that the index does not cover.
func (flt *Filter) candidates(found *segment.VectorMatches, among column.Bitmap) []uint32 {
	docs := append(found.Near, found.Unindexed...)
	slices.Sort(docs)
	doc := found.Covered
	for ; doc < flt.Docs && (among == nil || doc%64 != 0); doc++ {
		if among == nil || among.Get(int(doc)) {
			docs = append(docs, doc)
		}
	}
	if doc < flt.Docs {
		docs = kernel.Positions(among[doc>>6:column.Words(int(flt.Docs))], doc, docs)
	}
	return docs
}

// neighbour is a row with its distance.
type neighbour struct {
	distance float64
	doc      uint32
}

// nearestOf returns the K nearest of docs by exact distance, nearest first. It skips documents without a finite
// distance.
func (flt *Filter) nearestOf(n *plan.Nearest, docs []uint32) ([]neighbour, error) {
	const batch = 64 // small, because each embedding is large
	var (
		best        []neighbour
		v           column.Vector
		other, fits int
	)
	worst := math.Inf(1)
	for part := range slices.Chunk(docs, batch) {
		if err := cmp.Or(flt.Task.Ctx.Canceled(), flt.Cols[n.Col].Source.Gather(part, &v)); err != nil {
			return nil, err
		}
		for i, doc := range part {
			from, to := int(v.Offsets[i]), int(v.Offsets[i+1])
			if v.IsNull(i) || len(v.Elems.Nulls) > 0 && kernel.CountRange(v.Elems.Nulls, from, to) > 0 {
				continue
			}
			if to-from != len(n.Vector) {
				other = max(other, to-from)
				continue
			}
			fits++
			if d := vectorfn.VectorDistance(n.Distance, n.Vector, v.Elems.Float32s[from:to]); d < worst && !math.IsInf(d, 0) {
				best = append(best, neighbour{d, doc})
			}
		}
		if len(best) >= 2*n.K {
			best = nearestFirst(best, n.K)
			worst = best[n.K-1].distance
		}
	}
	if n.Dimensions == 0 && fits == 0 && other > 0 { // no row has the query vector's dimension
		return nil, vectorfn.DimensionsDiffer(other, len(n.Vector))
	}
	return nearestFirst(best, n.K), nil
}

func nearestFirst(all []neighbour, k int) []neighbour {
	slices.SortFunc(all, func(a, b neighbour) int {
		return cmp.Or(cmp.Compare(a.distance, b.distance), cmp.Compare(a.doc, b.doc))
	})
	return all[:min(k, len(all))]
}

func (flt *Filter) describeNearest(n *plan.Nearest) string {
	return "the " + strconv.Itoa(n.K) + " nearest in " + flt.Task.Leaf.Cols[n.Col].Name
}

func vectorMethod(found *segment.VectorMatches) string {
	how := "scan"
	if found.Walked {
		how = "graph"
	}
	return "vector index (" + how + ", " + strconv.Itoa(found.Compared) + " distances)"
}
