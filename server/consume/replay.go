package consume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// checkReplayable returns an error if the segment's stream is known to have been recreated.
func (c *Consumer) checkReplayable() error {
	seg, t := c.seg, c.env.View.State().Tables[c.table.ID]
	if t != nil && seg.Stream == "" && seg.Generation != t.Partitions[seg.Partition].GetGeneration() {
		return fmt.Errorf("cannot re-ingest the %d records of segment %s: the stream has been recreated; %s", seg.Records, seg.Name, c.abandonHint())
	}
	return nil
}

// replayError adds the segment and a remedy to errors that mean that its records are gone.
func (c *Consumer) replayError(err error) error {
	var other *ingest.ReplacedError
	var out *ingest.OutOfRangeError
	if errors.As(err, &other) || errors.As(err, &out) {
		return fmt.Errorf("cannot re-ingest the %d records of segment %s: %w; %s", c.seg.Records, c.seg.Name, err, c.abandonHint())
	}
	return err
}

// abandonHint tells operators how to continue without the segment.
func (c *Consumer) abandonHint() string {
	return fmt.Sprintf("if neither a server nor the deep store has the segment, abandon it with DELETE /segments/%s/%s?lost=true", c.table.Name, c.seg.Name)
}

// Replayer returns a function that restores the rows of an ended segment of t, along with its
// closed journal. It returns nil if this server does not consume t.
func (s *Service) Replayer(t *clusterview.Table) func(context.Context, *pb.Segment) (*mutable.Segment, *journal.Journal, error) {
	rt := s.runtime(t.Def.ID)
	if rt == nil {
		return nil
	}
	return func(ctx context.Context, seg *pb.Segment) (*mutable.Segment, *journal.Journal, error) {
		return s.replay(ctx, rt, t, seg)
	}
}

// replay restores exactly the rows of an ended segment, first from its journal and then from the
// stream.
func (s *Service) replay(ctx context.Context, rt *tableRuntime, t *clusterview.Table, seg *pb.Segment) (*mutable.Segment, *journal.Journal, error) {
	table, cfg, dec, err := SegmentConfig(t, seg)
	if err != nil {
		return nil, nil, err
	}
	j, live, rows, err := s.openJournal(seg, cfg)
	if err != nil {
		return nil, nil, err
	}
	defer j.Close()
	c := &Consumer{env: s.env, svc: s, rt: rt, table: table, seg: seg, live: live, dec: dec, mark: seg.StartMark, merger: newMerger(table)}
	c.resume(rows)
	if c.merger != nil {
		c.keys = s.keys.ForPartition(t.Def, seg.Partition)
		if c.replayIndex, err = c.keys.IndexBefore(ctx, seg.FirstSeq); err != nil {
			return nil, nil, err
		}
		defer c.replayIndex.Close()
	}
	if err := c.readToEnd(ctx); err != nil {
		return nil, nil, err
	}
	if seg.Rereads == "" && uint64(live.Rows()) != seg.Rows {
		err := fmt.Errorf("the stream produced %d rows for segment %s, expected %d", live.Rows(), seg.Name, seg.Rows)
		return nil, nil, errors.Join(err, j.Remove()) // the retry then uses only the stream
	}
	live.Seal()
	return live, j, nil
}

// readToEnd reads from the current offset to the segment's end offset.
func (c *Consumer) readToEnd(ctx context.Context) error {
	end := ingest.Offset(c.seg.EndOffset)
	if c.next >= end {
		return nil
	}
	if err := c.checkReplayable(); err != nil {
		return err
	}
	src, err := c.rt.open(ctx)
	if err != nil {
		return err
	}
	defer c.rt.release(src)
	c.src = src
	if c.reader, err = src.Open(ctx, c.seg.Partition, c.position()); err != nil {
		return c.replayError(err)
	}
	defer c.closeReader()
	for c.next < end {
		b, err := c.fetchForReplay(ctx)
		if errors.Is(err, ingest.ErrEndOfPartition) {
			return nil // the end offset is past the last record of a closed partition
		}
		if err != nil {
			return c.replayError(err)
		}
		if _, err := c.appendPrefix(truncateBatch(b, end)); err != nil {
			return err
		}
	}
	return nil
}

// replayFetchTimeout limits one fetch of a replay, whose records are known to have existed.
const replayFetchTimeout = 30 * time.Second

// fetchForReplay fetches the next batch within replayFetchTimeout.
func (c *Consumer) fetchForReplay(ctx context.Context) (*ingest.RawBatch, error) {
	fctx, cancel := context.WithTimeout(ctx, replayFetchTimeout)
	defer cancel()
	b, err := c.nextBatch(fctx)
	if err != nil && fctx.Err() != nil && ctx.Err() == nil {
		return nil, fmt.Errorf("timed out after %v waiting for the stream record at offset %s; the segment ends at offset %s",
			replayFetchTimeout, c.src.FormatOffset(c.next), c.seg.EndOffsetText)
	}
	return b, err
}

// truncateBatch returns the records of b before end. It adds the dropped records to the lag, so
// that the position is not mistaken for the end of the stream.
func truncateBatch(b *ingest.RawBatch, end ingest.Offset) *ingest.RawBatch {
	if b.Next <= end {
		return b
	}
	cut := *b
	n := len(b.Records)
	for n > 0 && b.Offset(n-1) >= end {
		n--
	}
	cut.Records, cut.Next = b.Records[:n], end
	if left := len(b.Records) - n; left > 0 {
		if b.Lag >= 0 {
			cut.Lag += int64(left)
		}
		if b.LagMillis == 0 {
			cut.LagMillis = 1
		}
	}
	return &cut
}
