// Package match finds the rows of single segments that fulfil a condition written in
// SQL. It knows the planner and the leaf executor; it does not know what is done with
// the rows.
package match

import (
	"context"
	"errors"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

var (
	errNotCondition = errors.New("expected a single predicate on the rows of the table")
	errAllRows      = errors.New("the condition must not be true for every row")
)

// Condition is a condition about the rows of a table, bound to its schema and a time.
// It is used by one goroutine.
type Condition struct {
	leaf   *plan.Leaf
	ctx    fn.Context
	engine *exec.Engine
}

// Compile reads what may stand behind WHERE. now is the time, in µs since 1970, that it
// means by now().
func Compile(t *schema.Table, where string, now int64) (*Condition, error) {
	ctx := fn.Context{Context: context.Background(), NowMicros: now}
	leaf, err := compiler.LeafOf(&ctx, t, "SELECT _seq FROM t WHERE ("+where+"\n)")
	if err != nil {
		return nil, err
	}
	switch {
	case leaf == nil || leaf.Aggregate || leaf.Limit != -1 || len(leaf.OrderBy) > 0 || len(leaf.Output) != 1:
		return nil, errNotCondition
	case leaf.Filter == nil:
		return nil, errAllRows
	case leaf.Temporal != nil: // rows are meant as they were written
		own := *leaf
		own.Temporal = nil
		leaf = &own
	}
	return &Condition{leaf: leaf, ctx: ctx, engine: exec.New(exec.Config{Workers: -1, CacheBytes: -1})}, nil
}

// Check returns what is wrong with a condition.
func Check(t *schema.Table, where string) error {
	_, err := Compile(t, where, 0)
	return err
}

// Docs returns the documents of a segment that fulfil the condition.
func (c *Condition) Docs(ctx context.Context, seg segment.Segment) (*roaring.Bitmap, error) {
	out := roaring.New()
	run := c.ctx
	run.Context = ctx
	_, err := c.engine.RunLeaf(&run, c.leaf, []segment.Segment{number(seg)}, exec.Options{}, func(b *column.Batch) error {
		docs := b.Cols[0].Flatten()
		for _, doc := range docs.Int64s[:docs.N] {
			out.Add(uint32(doc))
		}
		return nil
	})
	return out, err
}

// numbered is a segment whose row numbers are its documents.
type numbered struct {
	segment.Segment
	meta segment.Metadata
}

func number(seg segment.Segment) *numbered {
	n := &numbered{Segment: seg, meta: *seg.Metadata()}
	n.meta.Streamed, n.meta.FirstSeq = true, 0
	return n
}

// Metadata implements segment.Segment.
func (n *numbered) Metadata() *segment.Metadata { return &n.meta }

// Column implements segment.Segment.
func (n *numbered) Column(id uint32) (segment.Column, error) {
	if id == segment.SeqColumnID {
		return nil, nil
	}
	return n.Segment.Column(id)
}
