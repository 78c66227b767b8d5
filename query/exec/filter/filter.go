package filter

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// filterNode is a predicate with its access path in one segment. Workers share it and keep mutable
// state in Run.
type filterNode interface {
	// apply clears the rows of the block that do not pass from sel.
	apply(run *Run, b scan.Block, sel column.Bitmap) error
	// skips reports whether it is known that no row of the block passes.
	skips(b scan.Block) bool
	// trace describes the node and its parts in the order of application.
	trace(flt *Filter, dst []stats.Filter) []stats.Filter
}

// Run holds one worker's scratch bitmaps and column reader. It is not safe for concurrent use.
type Run struct {
	r       *scan.Reader
	exprs   []exprFilterRun // compiled expressions, indexed by exprNode.index
	scratch []column.Bitmap
	pos     []uint32
	chunk   scan.Chunk
	part    column.Bitmap // rows of chunk on which to evaluate the predicate; nil means all
	hit     column.Bitmap // matching rows of the current chunk
	read    int64         // number of column values read so far, reported by Entries
	applied int           // number of calls of apply
}

// NewRun returns the filter state for a worker.
func NewRun(t *scan.Task) *Run { return &Run{r: scan.NewReader(t, nil)} }

// Entries returns the number of values scanned.
func (r *Run) Entries() int64 { return r.read }

// Open switches to another segment.
func (r *Run) Open(flt *Filter) {
	if readsColumns(flt.filter) {
		r.r.Open(flt.Segment)
		return
	}
	r.r.OpenBare(flt.Segment)
}

// bitmap borrows a scratch bitmap for one block. Return it with put.
func (r *Run) bitmap() column.Bitmap {
	if len(r.scratch) == 0 {
		return r.r.Buf.Bitmap(segment.BlockRows)
	}
	b := r.scratch[len(r.scratch)-1]
	r.scratch = r.scratch[:len(r.scratch)-1]
	return b
}

func (r *Run) put(b column.Bitmap) { r.scratch = append(r.scratch, b) }

// apply applies a part of a conjunction or disjunction. A filter can have thousands, which each read the block.
func (r *Run) apply(part filterNode, b scan.Block, sel column.Bitmap) error {
	const partsPerCheck = 32
	if r.applied++; r.applied%partsPerCheck == 0 {
		if err := r.r.Ctx.Canceled(); err != nil {
			return err
		}
	}
	return part.apply(r, b, sel)
}

// andNode applies its parts one after the other.
type andNode struct{ parts []filterNode }

func (x *andNode) apply(run *Run, b scan.Block, sel column.Bitmap) error {
	for _, p := range x.parts {
		if err := run.apply(p, b, sel); err != nil {
			return err
		}
		if !sel.Any() {
			return nil
		}
	}
	return nil
}

func (x *andNode) skips(b scan.Block) bool {
	return slices.ContainsFunc(x.parts, func(p filterNode) bool { return p.skips(b) })
}

func (x *andNode) trace(flt *Filter, dst []stats.Filter) []stats.Filter {
	for _, p := range x.parts {
		dst = p.trace(flt, dst)
	}
	return dst
}

// orNode is a disjunction. Each part evaluates only the rows not yet matched.
type orNode struct{ parts []filterNode }

func (x *orNode) apply(run *Run, b scan.Block, sel column.Bitmap) error {
	left, hit := run.bitmap(), run.bitmap()
	defer run.put(left)
	defer run.put(hit)
	copy(left, sel)
	clear(sel)
	for _, p := range x.parts {
		copy(hit, left)
		if err := run.apply(p, b, hit[:len(sel)]); err != nil {
			return err
		}
		kernel.Or(sel, hit[:len(sel)])
		kernel.AndNot(left, hit)
		if !left[:len(sel)].Any() {
			break
		}
	}
	return nil
}

func (x *orNode) skips(b scan.Block) bool {
	return !slices.ContainsFunc(x.parts, func(p filterNode) bool { return !p.skips(b) })
}

func (x *orNode) trace(flt *Filter, dst []stats.Filter) []stats.Filter {
	for _, p := range x.parts {
		dst = p.trace(flt, dst)
	}
	return dst
}

// candidate is a conjunct with the estimates used for ordering.
type candidate struct {
	p     predicate
	stage stage
	share float64
	cost  float64 // estimated cost per row
}

// build chooses the access path of p, given the estimated number of input rows.
func (b *filterBuilder) build(p predicate, rows float64) (filterNode, error) {
	if err := b.flt.Task.Ctx.Canceled(); err != nil {
		return nil, err
	}
	switch p := p.(type) {
	case *IDs:
		n, err := b.buildIDs(p, rows)
		if x, ok := n.(*bitmapNode); ok && err == nil {
			err = b.flt.reserveBitmap(x.bytes())
		}
		return n, err
	case *predRange:
		return b.buildRange(p, rows), nil
	case *predNull:
		return &nullNode{pred: p}, nil
	case *predDocs:
		x := b.buildDocs(p)
		return x, b.flt.reserveBitmap(x.bytes())
	case *predKeyBitmap:
		return &keyBitmapNode{pred: p}, nil
	case *predCached:
		return &bitmapNode{pred: &IDs{Col: p.col}, share: p.share, dense: p.docs}, nil
	case *predExpr:
		return b.buildExpr(p), nil
	case *predGuarded:
		return b.buildGuarded(p, rows)
	case And:
		return b.buildAnd(p, rows)
	case predOr:
		return b.buildOr(p, rows)
	}
	return nil, errUnknownPredicate
}

// buildAnd orders the conjuncts by stage. It orders those that cannot fail by rank, (selectivity - 1) /
// cost (Hellerstein and Stonebraker, "Predicate Migration", SIGMOD 1993).
func (b *filterBuilder) buildAnd(parts And, rows float64) (filterNode, error) {
	cands := make([]candidate, len(parts))
	for i, p := range parts {
		share := b.flt.selectivity(p)
		cands[i] = candidate{p: p, stage: stageOf(p), share: share, cost: b.cost(p, rows)}
	}
	slices.SortStableFunc(cands, func(x, y candidate) int {
		if x.stage != y.stage || x.stage >= stageFallible {
			return cmp.Compare(x.stage, y.stage)
		}
		return cmp.Compare((x.share-1)/x.cost, (y.share-1)/y.cost)
	})
	x := &andNode{}
	for _, c := range cands {
		n, err := b.build(c.p, rows)
		if err != nil {
			return nil, err
		}
		x.parts = append(x.parts, n)
		rows *= c.share
	}
	return x, nil
}

// stage is the position of a conjunct in the order of evaluation. The order ensures that a row that
// does not count never raises an error.
type stage uint8

const (
	stageVisibility stage = iota // hides deleted, superseded and uncommitted rows
	stageInfallible              // ordered by rank
	stageFallible                // in written order, because one conjunct may guard the next
	stageGuarded                 // in written order; see plan.Guarded
)

func stageOf(p predicate) stage {
	if docs, ok := p.(*predDocs); ok && docs.method == visibleRows {
		return stageVisibility
	}
	if _, ok := p.(*predGuarded); ok {
		return stageGuarded
	}
	if canFail(p) {
		return stageFallible
	}
	return stageInfallible
}

func (b *filterBuilder) buildOr(parts predOr, rows float64) (filterNode, error) {
	x := &orNode{}
	for _, p := range parts {
		n, err := b.build(p, rows)
		if err != nil {
			return nil, err
		}
		x.parts = append(x.parts, n)
	}
	return x, nil
}

// cost estimates the time to evaluate p when the given number of rows is still selected. The unit
// is nanoseconds per row of the whole segment, not per selected row.
func (b *filterBuilder) cost(p predicate, rows float64) float64 {
	share := rows / max(float64(b.flt.Docs), 1)
	switch p := p.(type) {
	case *IDs:
		if p.cached != nil && p.sharePlan == b.flt {
			return costCached
		}
		return min(b.scanCost(p, rows), b.indexCost(p), b.idRangeCost(p))/max(float64(b.flt.Docs), 1) + 0.001
	case *predRange:
		return b.rangeCost(p, rows)/max(float64(b.flt.Docs), 1) + 0.001
	case *predNull, *predDocs:
		return 0.01
	case *predCached:
		return costCached
	case *predKeyBitmap:
		return min(costKeyBitmap, costGatherID*share)
	case And:
		return b.costOf(p, rows)
	case predOr:
		return b.costOf(p, rows)
	}
	return costExpr * share
}

func (b *filterBuilder) costOf(parts []predicate, rows float64) float64 {
	sum := 0.0
	for _, p := range parts {
		sum += b.cost(p, rows)
	}
	return sum
}
