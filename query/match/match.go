// Package match evaluates a SQL predicate on individual segments and returns the matching document
// IDs. It wraps the planner and leaf executor for callers outside the query path.
package match

import (
	"context"
	"errors"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

var (
	errNotCondition = errors.New("the condition must be a single predicate on the table's columns")
	errAllRows      = errors.New("the condition matches every row; specify a more selective condition")
)

// Condition is a predicate bound to a table's schema and a fixed value of now(). It is not safe for
// concurrent use.
type Condition struct {
	leaf   *plan.Leaf
	now    int64
	engine *exec.Engine
}

// Compile compiles the body of a WHERE clause. now is the value of now(), in Unix microseconds. A
// predicate that is trivially true is rejected. Memory comes from the scope of ctx; see resource.OpenScoped.
func Compile(ctx context.Context, t *schema.Table, where string, now int64) (_ *Condition, err error) {
	defer sqlerr.RecoverAbort(&err)
	bind := fn.Background(ctx, fn.Postgres)
	defer bind.Memory.Close()
	bind.NowMicros = now
	leaf, err := compiler.LeafOf(bind, t, "SELECT _seq FROM t WHERE ("+where+"\n)")
	if err != nil {
		return nil, err
	}
	switch {
	case leaf == nil || leaf.Aggregate || leaf.Limit != -1 || len(leaf.OrderBy) > 0 || len(leaf.Output) != 1:
		return nil, errNotCondition
	case leaf.Filter == nil:
		return nil, errAllRows
	case leaf.Temporal != nil:
		// Match every stored row version, instead of resolving which versions of a temporal table
		// are visible.
		own := *leaf
		own.Temporal = nil
		leaf = &own
	}
	return &Condition{leaf: leaf, now: now, engine: exec.New(exec.Config{Workers: -1, CacheBytes: -1})}, nil
}

// Columns maps the names of the columns that a predicate reads to their IDs. It fails like Compile.
func Columns(t *schema.Table, where string) (map[string]uint32, error) {
	c, err := Compile(context.Background(), t, where, 0)
	if err != nil {
		return nil, err
	}
	return c.columns(), nil
}

func (c *Condition) columns() map[string]uint32 {
	ids := map[string]uint32{}
	for _, col := range c.leaf.Cols {
		if col.Pseudo == "" {
			ids[col.Name] = col.ID
		}
	}
	return ids
}

// CheckColumns fails if a name in the predicate refers to another column than in earlier, a result of Columns.
// Jobs store predicates as text, and ALTER TABLE can give a name to another column while they run.
func (c *Condition) CheckColumns(earlier map[string]uint32) error {
	for name, id := range c.columns() {
		if was, ok := earlier[name]; ok && was != id {
			return fmt.Errorf("column %q was replaced after the condition was given", name)
		}
	}
	return nil
}

// Docs returns the IDs of the documents in seg that satisfy the predicate. Its errors quote no values. Memory
// comes from the scope of ctx.
func (c *Condition) Docs(ctx context.Context, seg segment.Segment) (*roaring.Bitmap, error) {
	out := roaring.New()
	run := fn.Context{Context: ctx, NowMicros: c.now, Memory: resource.OpenScoped(ctx, resource.Process().Queries)}
	defer run.Memory.Close()
	_, err := c.engine.RunLeaf(&run, c.leaf, []segment.Segment{newDocIDSegment(seg)}, exec.Options{}, func(b *column.Batch) error {
		docs := b.Cols[0].Flatten()
		for _, doc := range docs.Int64s[:docs.N] {
			out.Add(uint32(doc))
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		return nil, withoutValues(err)
	}
	return out, err
}

// withoutValues withholds the message of an error that can quote a row's value. Conditions are evaluated by tasks,
// whose errors are logged, and stored where every user with the MONITOR privilege sees them.
func withoutValues(err error) error {
	switch code := sqlerr.Code(err); code[:2] {
	case "53", "57", "58", "XX": // resources, cancellation, I/O and corruption do not depend on a row
		return err
	default:
		return sqlerr.New(code, "the condition failed for a row with SQLSTATE %s; a SELECT with the same condition shows the error", code)
	}
}

// docIDSegment wraps a segment so that the system column _seq (the row's sequence number) returns
// the row's document ID.
type docIDSegment struct {
	segment.Segment
	meta segment.Metadata
}

func newDocIDSegment(seg segment.Segment) *docIDSegment {
	s := &docIDSegment{Segment: seg, meta: *seg.Metadata()}
	s.meta.Streamed, s.meta.FirstSeq = true, 0
	return s
}

// Metadata implements segment.Segment.
func (s *docIDSegment) Metadata() *segment.Metadata { return &s.meta }

// Column implements segment.Segment.
func (s *docIDSegment) Column(id uint32) (segment.Column, error) {
	if id == segment.SeqColumnID {
		return nil, nil
	}
	return s.Segment.Column(id)
}
