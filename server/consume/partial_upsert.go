package consume

import (
	"context"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/streams"
)

// A partial upsert merges each row with the previous version of its key before appending it. The
// result depends only on earlier rows, so all replicas append the same values. A replayed segment
// uses the primary-key index as of the segment's first row.

// waitForKeyIndex pauses the consumer of a partial-upsert table briefly if the primary-key index
// does not yet cover all earlier segments. It reports whether it paused.
func (c *Consumer) waitForKeyIndex(ctx context.Context) bool {
	if c.merger == nil || c.keys.Index().Next() >= c.seg.FirstSeq {
		return false
	}
	c.progress.SetState(streams.ConsumerCatchingUp, pkindex.ErrBehind)
	c.env.RequestReconcile()
	c.reader.Sleep(ctx, 50*time.Millisecond)
	return true
}

// maxMergeBytes limits the memory for merging a batch that can be split.
const maxMergeBytes = 64 << 20

// mergeRows merges the decoded rows with the previous versions of their keys.
func (a *appender) mergeRows(ctx context.Context, canSplit bool) (err error) {
	if a.merger == nil || a.out.Rows.N == 0 {
		return nil
	}
	x := a.privateIndex
	if x == nil {
		x = a.keys.LockIndex()
		defer a.keys.UnlockIndex()
	}
	view := a.live.Snapshot()
	defer view.Release()
	next := view.Metadata().FirstSeq + uint64(view.NumDocs())
	if x.Next() < next && x.Next() >= view.Metadata().FirstSeq {
		if err := a.keys.Apply(x, view, time.Now()); err != nil {
			return err
		}
	}
	if x.Next() != next {
		return fmt.Errorf("%w: indexed up to row %d of %d", pkindex.ErrBehind, x.Next(), next)
	}
	var limit int64
	if canSplit {
		limit = maxMergeBytes
	}
	ctx, cancel := a.env.Memory.WithScope(ctx, "")
	defer cancel()
	a.merger.Memory = resource.OpenScoped(ctx, limit)
	defer a.merger.Memory.Close() // a closed account cannot abort the append
	defer sqlerr.RecoverAbort(&err)
	a.expandRuns(a.merger.Memory)
	a.out.Rows, err = a.merger.Merge(x, a.out.Rows)
	return err
}

// expandRuns converts the dictionary-encoded columns of a decoded block to one plain value per row, which the
// merger needs. It calls sqlerr.Abort if memory is exhausted.
func (a *appender) expandRuns(memory *resource.Account) {
	if a.out.Runs == nil {
		return
	}
	a.out.Rows.Cols = make([]*column.Vector, len(a.out.Runs))
	for i, run := range a.out.Runs {
		v := run.Values
		if run.IDs != nil {
			v = column.NewCharged(memory, v.Type, run.N)
			run.AppendTo(v)
		}
		a.out.Rows.Cols[i] = v.Slice(0, run.N)
	}
	a.out.Runs = nil
}
