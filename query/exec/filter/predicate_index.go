package filter

import (
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// predDocs is TRUE for an explicit document set, such as the result of a JSON, text, geo or vector
// index.
type predDocs struct {
	docs   *roaring.Bitmap
	method string // name of the index in the trace
	about  string // describes the predicate in the query trace if it has no source expression
	src    plan.Expr
	neg    bool
}

// indexResult is the result of an index lookup.
type indexResult struct {
	docs *roaring.Bitmap
	// exact is false if docs may contain false positives, so that the predicate must be
	// re-evaluated on these rows.
	exact bool
	// maybe holds rows, in addition to docs, for which the index cannot decide the predicate. The
	// predicate must be evaluated on them even if exact is true. It may be nil.
	maybe  *roaring.Bitmap
	method string
}

func (r *indexResult) bytes() int64 {
	if r.maybe == nil {
		return int64(r.docs.GetSizeInBytes())
	}
	return int64(r.docs.GetSizeInBytes() + r.maybe.GetSizeInBytes())
}

// finders are the index lookups to try. Each returns nil if its index is missing, inapplicable or
// more expensive than evaluating the predicate, or if the lookup does not fit in the query's memory.
var finders = []func(flt *Filter, ctx *fn.Context, col int, e plan.Expr) (*indexResult, error){
	findJSONMatch, findJSONValue, findTextMatch, findElements, findGeo,
}

// indexPredicate resolves a single-column condition with an index, or returns nil.
func (flt *Filter) indexPredicate(ctx *fn.Context, e plan.Expr, neg bool, x *scan.Expr) (predicate, error) {
	col := x.Cols[0]
	c := flt.Cols[col]
	if c.Source == nil || c.Cast {
		return nil, nil
	}
	for _, find := range finders {
		r, err := find(flt, ctx, col, e)
		if err != nil {
			return nil, fmt.Errorf("segment %s, column %s: %w", flt.Meta.Name, c.Meta.Name, err)
		}
		if r != nil && (r.exact || !neg) {
			p := flt.foundPredicate(r, c, e, neg, x)
			if _, isBitmap := p.(*predDocs); isBitmap { // the enclosing operator reserves it, unless it merges it with others
				return p, nil
			}
			return p, flt.reserveBitmap(r.bytes())
		}
	}
	return nil, nil
}

func (flt *Filter) foundPredicate(r *indexResult, c *scan.Column, e plan.Expr, neg bool, x *scan.Expr) predicate {
	if neg {
		if r.maybe != nil {
			r.docs.Or(r.maybe)
		}
		r.docs.Flip(0, uint64(flt.Docs))
		if c.HasNulls() {
			r.docs.AndNot(c.Source.Nulls())
		}
	}
	var out predOr
	if !r.docs.IsEmpty() {
		out = append(out, r.part(r.docs, r.exact, e, neg, x))
	}
	if r.maybe != nil && !r.maybe.IsEmpty() {
		out = append(out, r.part(r.maybe, false, e, neg, x))
	}
	switch len(out) {
	case 0:
		return predConst(false)
	case 1:
		return out[0]
	}
	return out
}

// part returns a predicate that selects docs. Unless exact is set, it also re-evaluates the
// original condition on these rows.
func (r *indexResult) part(docs *roaring.Bitmap, exact bool, e plan.Expr, neg bool, x *scan.Expr) predicate {
	p := &predDocs{docs: docs, method: r.method, src: e, neg: neg}
	if exact {
		return p
	}
	return And{p, perRow(x, e, neg)}
}

func (flt *Filter) docsShare(p *predDocs) float64 {
	return float64(p.docs.GetCardinality()) / max(float64(flt.Docs), 1)
}

// docsNode is the filter node that keeps only the rows found by an index lookup (a predDocs).
type docsNode struct {
	bitmapNode
	pred *predDocs
}

func (b *filterBuilder) buildDocs(p *predDocs) *docsNode {
	return &docsNode{*newBitmapNode(nil, b.flt.docsShare(p), p.docs, b.flt), p}
}

func (x *docsNode) trace(flt *Filter, dst []stats.Filter) []stats.Filter {
	f := stats.Filter{Predicate: x.pred.about, Method: x.pred.method, Selectivity: x.share}
	if x.pred.src != nil {
		f.Predicate = describe(x.pred.src, x.pred.neg)
	}
	return append(dst, f)
}

// columnCall matches name(column col, constant) and returns the constant, which must not be NULL.
func columnCall(e plan.Expr, name string, col int) (arg column.Value, ok bool) {
	call, isCall := e.(*plan.Call)
	if !isCall || call.Fn.Name != name || len(call.Args) != 2 {
		return arg, false
	}
	ref, isRef := call.Args[0].(*plan.ColRef)
	k, isConst := call.Args[1].(*plan.Const)
	if !isRef || !isConst || ref.Index != col || k.Value.Null {
		return arg, false
	}
	return k.Value, true
}
