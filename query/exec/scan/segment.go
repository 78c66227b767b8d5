package scan

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/subcolumn"
	"github.com/alluviumdb/alluvium/segment"
)

// Segment holds the columns and expression plans of a leaf for one segment. One goroutine builds
// it, after which it is shared and read-only.
type Segment struct {
	Task   *Task
	Source segment.Segment
	Meta   *segment.Metadata
	Docs   uint32
	// Cols holds the leaf's columns, followed by timestamp index columns (Task.Truncs) and JSON
	// sub-columns.
	Cols []*Column
	// SubColumns is the scan's plan, rewritten to read the segment's JSON sub-columns instead of
	// whole documents. It is nil if the plan was not rewritten.
	SubColumns *subcolumn.Plan
	// hasTruncs is true if the segment has a timestamp index that can serve any of the leaf's
	// date_trunc calls.
	hasTruncs bool
	// records is true if the documents are star-tree records, whose only columns are dimensions.
	records     bool
	Exprs       []*ExprPlan // how each of Task.Exprs is evaluated in this segment
	JoinIndexes []JoinIndex // maps dictionary IDs to build rows for each join; nil without joins
	// Stored has one entry per aggregate if the documents are pre-aggregated records, and is nil
	// otherwise.
	Stored []Stored
	// FromMetadata is true if the result came from metadata and no rows are read.
	FromMetadata bool
}

// Open opens the leaf's columns in seg. seg must be a zero Segment; the caller provides it to save
// an allocation.
func (seg *Segment) Open(t *Task, src segment.Segment) error {
	seg.Task, seg.Source, seg.Meta, seg.Docs = t, src, src.Metadata(), src.NumDocs()
	seg.Cols = make([]*Column, 0, t.Width())
	seg.SubColumns = t.SubColumns(src)
	cols := make([]Column, len(t.Leaf.Cols))
	for i := range cols {
		if t.sides != nil && t.sides[i] != nil {
			seg.Cols = append(seg.Cols, t.sides[i])
			continue
		}
		seg.Cols = append(seg.Cols, &cols[i])
		if seg.SubColumns != nil && slices.Contains(seg.SubColumns.Unread, i) {
			continue
		}
		if err := cols[i].open(t, src, &t.Leaf.Cols[i]); err != nil {
			return err
		}
	}
	return seg.openHidden()
}

// OpenRecords opens the records of a star-tree as a segment. Columns used only by metrics are NULL
// and never read.
func OpenRecords(rows *Segment, recs segment.Segment) (*Segment, error) {
	t := rows.Task
	seg := &Segment{Task: t, Source: recs, Meta: recs.Metadata(), Docs: recs.NumDocs(), SubColumns: rows.SubColumns, records: true}
	for i := range t.Leaf.Cols {
		if rows.Cols[i].Const != nil {
			seg.Cols = append(seg.Cols, rows.Cols[i])
			continue
		}
		c := &Column{}
		if err := c.open(t, recs, &t.Leaf.Cols[i]); err != nil {
			return nil, err
		}
		seg.Cols = append(seg.Cols, c)
	}
	return seg, seg.openHidden()
}

// PlanExprs chooses how to evaluate each of the leaf's expressions, given the estimated number of
// matching rows.
func (seg *Segment) PlanExprs(rows float64) {
	seg.Exprs = make([]*ExprPlan, 0, len(seg.Task.Exprs))
	plans := make([]ExprPlan, len(seg.Task.Exprs))
	for i, x := range seg.Task.Exprs {
		rows := rowsEvaluated(seg.Task.Leaf, x, rows)
		if plans[i].chooseRewritten(seg, i, rows) {
			seg.Exprs = append(seg.Exprs, &plans[i])
			continue
		}
		plans[i].choose(seg, x, rows)
		seg.Exprs = append(seg.Exprs, x.sidePlan(seg, &plans[i]))
	}
}

// rowsEvaluated estimates for how many of the matching rows x is computed. Under a LIMIT, an output
// is computed only for the returned rows, unless the sort or a join may also read it.
func rowsEvaluated(leaf *plan.Leaf, x *Expr, matching float64) float64 {
	if leaf.Aggregate || leaf.Limit < 0 || len(leaf.Joins) > 0 || x.isSortKey {
		return matching
	}
	const minRows = 1024 // small dictionaries are always cheap to evaluate
	return min(matching, float64(max(leaf.Limit, minRows)))
}

// Computed returns expression i as rewritten for this segment.
func (seg *Segment) Computed(i int) *Expr {
	if x := seg.Exprs[i].x; x != nil {
		return x
	}
	return seg.Task.Exprs[i]
}

// FilterExpr returns the leaf's filter as rewritten for this segment.
func (seg *Segment) FilterExpr() plan.Expr { return seg.truncated(seg.Task.LeafFor(seg.Source).Filter) }

// DecodedBytes returns the memory of the opened columns that the scan must be charged for; see segment.DecodedColumn. A small
// amount is free, so that a query needs no higher memory_limit for the sorted column of very many segments.
func (seg *Segment) DecodedBytes() (n int64) {
	const freeBytes = 32 << 10
	for _, c := range seg.Cols {
		if c != nil {
			n += c.uncountedBytes()
		}
	}
	return max(n-freeBytes, 0)
}
