package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/segment/upsert"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// appender decodes the batches of one partition and publishes their rows in a mutable segment,
// atomically with their offset. Consumers and replays share it, so that both produce the same
// segment from the same records. One goroutine owns it; others may use env, table, seg and live.
type appender struct {
	env    *instance.Env
	table  *schema.Table // the definition as of the segment's schema version
	seg    *pb.Segment
	live   *mutable.Segment
	reader *streams.Reader // set by the Consumer or replayer, which must reopen it after a failed append
	dec    ingest.Decoder
	merger *upsert.Merger     // merges upserts with the key's previous row; nil if rows are appended unchanged
	keys   *pkindex.Partition // the partition's primary-key index; must be set if merger is
	// privateIndex, if set, is the primary-key index in which merger looks up previous rows,
	// instead of the partition's current index.
	privateIndex *upsert.Index
	// beforePublish, if set, receives the segment's new row count before the rows become visible.
	beforePublish func(rows uint32)

	next ingest.Offset
	// mark is a fingerprint of the last record. It detects a re-created stream if the stream has no
	// unique ID.
	mark     string
	records  uint64
	rejected uint64
	full     bool // the segment could not hold the last batch
	// proposals are the end offsets that this replica has proposed. The controller may have
	// accepted any of them.
	proposals []proposal

	// The rows and the errors of the latest batch.
	out        ingest.Decoded
	rejections writelog.RejectedRecords
}

// newAppender returns an appender that continues after the rows that live already has.
func newAppender(env *instance.Env, table *schema.Table, seg *pb.Segment, live *mutable.Segment, dec ingest.Decoder) appender {
	at := live.Snapshot().Position()
	return appender{
		env: env, table: table, seg: seg, live: live, dec: dec, merger: pkindex.NewMerger(table),
		next: ingest.Offset(at.NextOffset), mark: cmp.Or(at.Mark, seg.StartMark), records: at.Records, rejected: at.Rejected,
	}
}

// nextSeq returns the sequence number of the next row.
func (a *appender) nextSeq() uint64 { return a.seg.FirstSeq + uint64(a.live.Rows()) }

// isEmpty reports whether the segment has consumed nothing. It can have rows but no records, if it starts
// inside a block.
func (a *appender) isEmpty() bool { return a.records == 0 && a.live.Rows() == 0 }

func (a *appender) position() ingest.Position {
	return ingest.Position{Stream: a.seg.Stream, Offset: a.next, Mark: a.mark}
}

// errSplit means that a batch was too large to merge, and that the next fetches return its halves. A batch can take
// a dozen attempts, between which the consumer must give up its slots to other tables.
var errSplit = errors.New("the batch was split")

// appendPrefix appends as much of a batch as can be decoded and merged at once, and returns that part. The
// rest is queued as separate batches, so the segment can end between them. It can fail with errSplit.
// admit is passed to Reader.Decode. The caller must call Reader.ReleaseRows once it is done with a.out.
func (a *appender) appendPrefix(ctx context.Context, b *ingest.RawBatch, admit func() error) (*ingest.RawBatch, error) {
	start := time.Now()
	b, err := a.reader.Decode(ctx, a.dec, b, &a.out, admit)
	if err != nil {
		return b, err
	}
	start = start.Add(a.reader.MemoryWait())
	size, splitAt := len(b.Records), (*ingest.RawBatch).SplitAt
	if blocks, ok := a.dec.(*writelog.Decoder); ok && size > 0 {
		blocks.Trim(b, &a.out)
		size, splitAt = a.out.Rows.N, writelog.SplitAt
	}
	switch err := a.mergeRows(ctx, b, size > 1); {
	case sqlerr.Code(err) == sqlerr.OutOfMemory && size > 1, errors.Is(err, upsert.ErrBatchTooLarge):
		first, rest := splitAt(b, size/2)
		a.reader.Unread(rest)
		a.reader.Unread(first)
		return nil, errSplit
	case err != nil:
		return b, fmt.Errorf("segment %s: could not merge upserts: %w", a.seg.Name, err)
	}
	return b, a.append(b, start)
}

// append appends the rows of a batch whose decoding began at start.
func (a *appender) append(b *ingest.RawBatch, start time.Time) error {
	m := a.env.Metrics
	decoded := time.Now()
	m.Steps.WithLabelValues(metrics.StepDecode).Observe(decoded.Sub(start).Seconds())
	marks := a.marks(b)
	if a.beforePublish != nil {
		a.beforePublish(a.live.Rows() + uint32(a.out.Rows.N))
	}
	if err := a.appendRows(); err != nil {
		// No row was appended. If the segment is full, the next segment rereads the batch.
		a.full = errors.Is(err, mutable.ErrFull)
		return fmt.Errorf("segment %s: %w", a.seg.Name, err)
	}
	a.markProposals(b)
	a.rejections = a.listRejections(b)
	rejected := a.blockRejections()
	rejected.Add(a.rejections)
	commit := mutable.Commit{
		NextOffset: string(b.Next), Records: uint64(countNewRecords(b)), Rejected: uint64(rejected.Count),
		Mark: b.Mark, Errors: rejected.List, Marks: marks,
	}
	if err := a.live.Commit(commit); err != nil {
		return err
	}
	m.Steps.WithLabelValues(metrics.StepAppend).Observe(time.Since(decoded).Seconds())
	a.meterBatch(b, time.Since(start))
	a.next = b.Next
	if b.Mark != "" {
		a.mark = b.Mark
	}
	a.records += commit.Records
	a.rejected += commit.Rejected
	return nil
}

// countNewRecords returns the number of records that start in b. Replicas may divide a block differently, so
// only its first part affects a segment's record count and sequence marks.
func countNewRecords(b *ingest.RawBatch) int {
	if b.SkippedRows > 0 {
		return 0
	}
	return len(b.Records)
}

func (a *appender) appendRows() error {
	if a.out.Runs != nil {
		return a.live.AppendRuns(a.out.Rows.N, a.out.Runs)
	}
	return a.live.Append(&a.out.Rows)
}

// blockRejections returns the rejected records listed in the last decoded write block. Only blocks
// from HTTP and transactional stream ingestion list any.
func (a *appender) blockRejections() writelog.RejectedRecords {
	if d, ok := a.dec.(*writelog.Decoder); ok {
		return d.Rejected
	}
	return writelog.RejectedRecords{}
}

// meterBatch records an appended batch as usage of the table.
func (a *appender) meterBatch(b *ingest.RawBatch, took time.Duration) {
	bytes := 0
	for i := range countNewRecords(b) {
		bytes += len(b.Records[i].Value)
	}
	a.env.Meter.Add(a.table, &pb.UsageCounts{IngestedRows: uint64(a.out.Rows.N), IngestedBytes: uint64(bytes), IngestSeconds: took.Seconds()})
}

// truncate returns the segment's rows up to the end offset that the replicas agreed on.
func (a *appender) truncate(end *pb.Segment) (*mutable.View, error) {
	all := a.live.Snapshot()
	at := all.Position()
	if at.NextOffset == string(end.EndOffset) {
		if uint64(at.Rows) != end.Rows {
			return nil, fmt.Errorf("row count mismatch at the end of the segment: this replica consumed %d rows, expected %d", at.Rows, end.Rows)
		}
		return all, nil
	}
	earlier, err := all.Cut(mutable.Position{
		Rows: uint32(end.Rows), NextOffset: string(end.EndOffset), Records: end.Records, Rejected: end.Rejected,
	})
	if err != nil {
		return nil, err
	}
	earlier.Seal()
	return earlier.Snapshot(), nil
}

// advanceTo moves the offset forward over a range that has no records.
func (a *appender) advanceTo(offset ingest.Offset) error {
	a.next = offset
	return a.live.Commit(mutable.Commit{NextOffset: string(offset)})
}
