package consume

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment/upsert"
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

// mergeRows merges the decoded rows with the previous versions of their keys.
func (a *appender) mergeRows() error {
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
	if a.out.Runs != nil {
		// Rows decoded from a block of committed writes are still in column.Encoded form. Expand
		// them, because the upsert merger needs one plain value per row.
		a.out.Rows.Cols = make([]*column.Vector, len(a.out.Runs))
		for i := range a.out.Runs {
			a.out.Rows.Cols[i] = a.out.Runs[i].Flatten(0, a.out.Rows.N)
		}
		a.out.Runs = nil
	}
	if a.out.Changes != nil {
		return a.mergeChanges(x)
	}
	rows, err := a.merger.Merge(x, a.out.Rows)
	a.out.Rows = rows
	return err
}

// mergeChanges is mergeRows for change events. It adds the events that cannot be merged to the
// rejected records of the batch.
func (a *appender) mergeChanges(x *upsert.Index) error {
	out := &a.out
	if out.RecordRows == nil {
		out.RecordRows = slices.Repeat([]uint32{1}, len(out.Changes))
	}
	changes := upsert.Changes{Omissions: map[int]upsert.Omission{}, SolePartition: a.seg.SolePartition}
	records := make([]int, 0, out.Rows.N) // record index of each row
	for record, change := range out.Changes {
		for range out.RecordRows[record] {
			if len(change.Unchanged) > 0 {
				changes.Omissions[len(records)] = upsert.Omission{Columns: change.Unchanged, Insert: change.Op == ingest.ChangeInsert}
			}
			records = append(records, record)
		}
	}
	rows, rejected, err := a.merger.MergeChanges(x, out.Rows, changes)
	out.Rows = rows
	for i, r := range rejected {
		record := records[r.Row]
		if out.RecordRows[record]--; i == 0 || records[rejected[i-1].Row] != record {
			out.Rejected = append(out.Rejected, ingest.Rejected{Record: record, Reason: r.Reason})
		}
	}
	slices.SortFunc(out.Rejected, func(a, b ingest.Rejected) int { return a.Record - b.Record })
	return err
}
