package scan

import (
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/subcolumn"
	"github.com/alluviumdb/alluvium/segment"
)

// Task is the state shared by all operators and workers of a running leaf: its plan, resources and
// per-row expressions.
type Task struct {
	Ctx     *fn.Context
	Leaf    *plan.Leaf
	Helpers *pool.Helpers
	Mem     pool.Memory
	Buf     pool.Buffers
	Exprs   []*Expr
	// Truncs lists the leaf's uses of date_trunc on columns.
	Truncs []truncSlot
	sides  []*Column // build-side columns by leaf column index; nil for the table's own
	// subColumns holds the rewritten leaf for each segment with JSON sub-columns. subColumnSlots is
	// the maximum number of sub-columns read in any segment.
	subColumns     map[segment.Segment]*subcolumn.Plan
	subColumnSlots int
	// Extra is the number of columns appended to each Segment.Cols so that the group keys of cached
	// partial results can be read like columns. In real segments they are only padding.
	Extra int

	mu      sync.Mutex
	readers []*Reader // readers in use, which Release returns to readerPool
	missing map[missingKey]*column.Vector
}

// missingKey identifies the value of a column in the segments that are older than the column.
type missingKey struct {
	encoded string
	typ     schema.Type
}

// missingValue returns the constant that lc has in a segment without that column. A default can be large, so
// all segments share one read-only vector.
func (t *Task) missingValue(lc *plan.LeafCol) (*column.Vector, error) {
	key := missingKey{lc.Missing, lc.Type}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.missing[key] == nil {
		v, err := segment.MissingValue(lc.Missing, lc.Type)
		if err != nil {
			return nil, err
		}
		if t.missing == nil {
			t.missing = map[missingKey]*column.Vector{}
		}
		t.missing[key] = column.NewConst(v, 1)
	}
	return t.missing[key], nil
}

// NewTask returns a Task, which the caller must Release. memoryLimit is in bytes; 0 means no limit.
func NewTask(ctx *fn.Context, leaf *plan.Leaf, h *pool.Helpers, pool *pool.BufferPool, memoryLimit int64) *Task {
	t := &Task{Ctx: ctx, Leaf: leaf, Helpers: h}
	t.Mem.Limit, t.Buf.Pool = memoryLimit, pool
	if ctx != nil {
		t.Mem.Account = ctx.Memory
	}
	return t
}

// AddExpr registers an expression that is read per row and returns its index. The calls for all
// expressions take quadratic time, so it calls sqlerr.Abort once the statement is canceled.
func (t *Task) AddExpr(e plan.Expr) int {
	t.AbortIfCanceled()
	for i, x := range t.Exprs {
		if x.Expr == e || sameColumn(x.Expr, e) {
			return i
		}
	}
	x := NewExpr(e)
	x.isSortKey = slices.ContainsFunc(t.Leaf.OrderBy, func(k plan.SortKey) bool { return k.Expr == e })
	t.Exprs = append(t.Exprs, x)
	return len(t.Exprs) - 1
}

// AbortIfCanceled calls sqlerr.Abort if the statement is canceled. It is for the loops that prepare a scan.
func (t *Task) AbortIfCanceled() {
	if err := t.Ctx.Canceled(); err != nil {
		sqlerr.Abort(err)
	}
}

func sameColumn(a, b plan.Expr) bool {
	x, ok := a.(*plan.ColRef)
	y, ok2 := b.(*plan.ColRef)
	return ok && ok2 && x.Index == y.Index
}

// Width returns the number of columns that the task opens in each segment, including hidden ones.
func (t *Task) Width() int { return len(t.Leaf.Cols) + len(t.Truncs) + t.subColumnSlots + t.Extra }
