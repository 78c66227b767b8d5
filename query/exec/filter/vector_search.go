package filter

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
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
		if err := flt.reserveBitmaps(all[len(all)-1:]); err != nil {
			return err
		}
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
	memory := &resource.Reservation{Account: flt.Task.Ctx.Account()}
	defer func() { memory.Account.Release(memory.Held()) }()
	found, ok, err := flt.searchTopN(x, n, among, memory)
	if !ok {
		flt.filter = nil
		return err
	}
	docs := roaring.New()
	for part := range flt.candidates(&found, among) {
		docs.AddMany(part)
	}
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
func (flt *Filter) searchTopN(
	x segment.VectorIndex, n *plan.Nearest, among column.Bitmap, memory *resource.Reservation,
) (found segment.VectorMatches, ok bool, err error) {
	s, needsTies := flt.search(n, among), len(flt.Task.Leaf.OrderBy) > 1
	for wanted, compared := n.K, 0; ; {
		if needsTies {
			s.K = 2 * wanted
		}
		if err := memory.Set(flt.searchBytes(s.K)); err != nil {
			return found, false, err
		}
		found, ok = x.Nearest(s)
		compared += found.Compared
		if found.Compared = compared; !ok || !needsTies || len(found.Near) < s.K { // the index may have no more rows
			return found, ok, nil
		}
		slices.Sort(found.Near)
		all := *n
		all.K = len(found.Near)
		near, err := flt.nearestOf(&all, slices.Chunk(found.Near, candidateBatch))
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
	memory, bytes := flt.Task.Ctx.Account(), flt.searchBytes(n.K)
	if err := memory.Reserve(bytes); err != nil {
		return nil, err
	}
	defer memory.Release(bytes)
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

// searchBytes estimates the memory of a search for k neighbors: the index's candidates, and the growing list of nearestOf.
func (flt *Filter) searchBytes(k int) int64 {
	const neighbourBytes = 64
	return neighbourBytes * min(int64(k), int64(flt.Docs))
}

// candidateBatch is the number of rows whose vectors are read at a time. It is small, because each embedding is large.
const candidateBatch = 64

// candidates yields, in ascending order, the neighbors that the vector index found, plus the rows marked in among that
// the index does not cover. A batch has at most candidateBatch rows, and is valid until the next one.
func (flt *Filter) candidates(found *segment.VectorMatches, among column.Bitmap) iter.Seq[[]uint32] {
	return func(yield func([]uint32) bool) {
		listed := append(found.Near, found.Unindexed...)
		slices.Sort(listed)
		for part := range slices.Chunk(listed, candidateBatch) {
			if !yield(part) {
				return
			}
		}
		part := make([]uint32, 0, candidateBatch)
		for doc := int(found.Covered); doc < int(flt.Docs); doc++ {
			if among != nil {
				if doc = kernel.FirstSet(among, doc); doc < 0 || doc >= int(flt.Docs) {
					break
				}
			}
			if part = append(part, uint32(doc)); len(part) == candidateBatch {
				if !yield(part) {
					return
				}
				part = part[:0]
			}
		}
		if len(part) > 0 {
			yield(part)
		}
	}
}

// neighbour is a row with its distance.
type neighbour struct {
	distance float64
	doc      uint32
}

// nearestOf returns the K nearest of docs by exact distance, nearest first. It skips documents without a finite
// distance.
func (flt *Filter) nearestOf(n *plan.Nearest, docs iter.Seq[[]uint32]) ([]neighbour, error) {
	var (
		best        []neighbour
		v           column.Vector
		other, fits int
	)
	worst := math.Inf(1)
	for part := range docs {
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
