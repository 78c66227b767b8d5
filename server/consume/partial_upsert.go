package consume

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/upsert"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// A partial upsert merges each row with the previous version of its key before appending it. The
// result depends only on earlier rows, so all replicas append the same values. A replayed segment
// uses the primary-key index as of the segment's first row.

// waitForKeyIndex pauses the consumer of a partial-upsert table briefly if the primary-key index
// is paused or does not yet cover all earlier segments. It reports whether it paused.
func (c *Consumer) waitForKeyIndex(ctx context.Context) bool {
	if c.merger == nil {
		return false
	}
	if err := c.keys.Paused(); err != nil { // this usually lasts until an operator acts
		c.progress.SetState(streams.ConsumerCatchingUp, err)
		c.reader.Sleep(ctx, time.Second)
		return true
	}
	if c.keys.Index().Next() >= c.seg.FirstSeq {
		return false
	}
	c.progress.SetState(streams.ConsumerCatchingUp, pkindex.ErrBehind)
	c.env.RequestReconcile()
	c.reader.Sleep(ctx, 50*time.Millisecond)
	return true
}

// maxMergeBytes limits the memory for merging a batch that can be split.
const maxMergeBytes = 64 << 20

// mergeRows merges the decoded rows of b with the previous versions of their keys.
func (a *appender) mergeRows(ctx context.Context, b *ingest.RawBatch, canSplit bool) (err error) {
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
		if _, err := a.keys.Apply(x, view, time.Now()); err != nil {
			return err
		}
	}
	if x.Next() != next {
		return a.keys.BehindError(x, next)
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
	if a.merger.OnOverflow = upsert.RejectRow; b.Acknowledged {
		a.merger.OnOverflow = upsert.IgnoreLimits
	}
	a.merger.Indivisible = !canSplit
	a.out.Rows, err = a.merger.Merge(x, a.out.Rows)
	if errors.Is(err, upsert.ErrBatchTooLarge) && !canSplit { // a single record has several rows
		a.out.Rows, a.out.RecordRows = *a.out.Rows.Slice(0, 0), []uint32{0}
		a.out.Rejected = []ingest.Rejected{{Reason: err.Error()}}
		return nil
	}
	return err
}

// listRejections returns the errors of a decoded and merged batch: its rejected records, and its rows whose values
// would overflow. The segment stores them, so neither they nor their order may depend on where batches end.
func (a *appender) listRejections(b *ingest.RawBatch) writelog.RejectedRecords {
	if a.merger == nil || a.out.Rows.N == 0 {
		return a.reader.Rejections(a.table, b, a.out.Rejected...)
	}
	if schema.IsWritePartition(a.seg.Partition) { // the only record is a whole block, so the error names the row
		var out writelog.RejectedRecords
		for row, err := range a.merger.Overflows() {
			offset := a.reader.FormatOffset(ingest.Offset(clusterstate.WriteOffset(a.nextSeq() + uint64(row))))
			out.Add(writelog.RejectedRecords{Count: 1, List: []segment.RowError{
				{Partition: a.seg.Partition, Offset: offset, Time: b.Records[0].Timestamp, Reason: err.Error()},
			}})
		}
		return out
	}
	rejected, record, end := slices.Clone(a.out.Rejected), -1, 0
	for row, err := range a.merger.Overflows() {
		for ; end <= row; end += a.out.RowsOf(record) {
			record++
		}
		rejected = append(rejected, ingest.Rejected{Record: record, Reason: err.Error()})
	}
	slices.SortStableFunc(rejected, func(x, y ingest.Rejected) int { return x.Record - y.Record })
	return a.reader.Rejections(a.table, b, rejected...)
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
