package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
)

// replayer rereads the records of an ended segment. Queries do not see its rows until it is done.
type replayer struct{ appender }

// checkReplayable returns an error if the segment's stream is known to have been recreated.
func (r *replayer) checkReplayable() error {
	seg, t := r.seg, r.env.View.State().Tables[r.table.ID]
	if t != nil && seg.Stream == "" && seg.Generation != t.Partitions[seg.Partition].GetGeneration() {
		return fmt.Errorf("cannot re-ingest the %d records of segment %s: the stream has been recreated; %s",
			seg.Records, seg.Name, abandonHint(r.table, r.seg))
	}
	return nil
}

// replayError adds the segment's name and a hint for operators to err if err means that the stream
// no longer has the segment's records.
func (r *replayer) replayError(err error) error {
	var other *ingest.ReplacedError
	var out *ingest.OutOfRangeError
	if errors.As(err, &other) || errors.As(err, &out) {
		return fmt.Errorf("cannot re-ingest the %d records of segment %s: %w; %s", r.seg.Records, r.seg.Name, err, abandonHint(r.table, r.seg))
	}
	return err
}

// abandonHint tells operators how to continue without the segment.
func abandonHint(t *schema.Table, seg *pb.Segment) string {
	hint := fmt.Sprintf("if neither a server nor the deep store has the segment, abandon it with DELETE /segments/%s/%s?lost=true", t.Name, seg.Name)
	if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
		hint += fmt.Sprintf(" (this drops all %d rows of the segment, including any intact rows)", clusterstate.LiveRowCount(seg))
	}
	return hint
}

// Replayer returns a function that restores the rows of an ended segment of t, along with its
// closed journal. It returns nil if this server does not consume t.
func (s *Service) Replayer(t *clusterview.Table) func(context.Context, *pb.Segment) (*mutable.Segment, *journal.Journal, error) {
	rt := s.runtime(t.Def.ID)
	if rt == nil {
		return nil
	}
	return func(ctx context.Context, seg *pb.Segment) (*mutable.Segment, *journal.Journal, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(rt.Ctx, cancel)() // dropping the table ends the replay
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
	j, live, _, err := s.OpenJournal(seg, cfg, seg.EndOffset)
	if err != nil {
		return nil, nil, err
	}
	defer j.Close()
	r := &replayer{newAppender(s.env, table, seg, live, dec)}
	if r.merger != nil {
		r.keys = s.keys.ForPartition(t.Def, seg.Partition)
		if r.privateIndex, err = r.keys.IndexForReplay(ctx, live); err != nil {
			return nil, nil, err
		}
		defer r.privateIndex.Close()
	}
	if err := r.readToEnd(ctx, s, rt); err != nil {
		return nil, nil, err
	}
	if seg.Rereads == "" && uint64(live.Rows()) != seg.Rows {
		err := fmt.Errorf("the stream produced %d rows for segment %s, expected %d", live.Rows(), seg.Name, seg.Rows)
		// Remove the journal, so that the retry reads everything from the stream.
		return nil, nil, errors.Join(err, j.Remove())
	}
	live.Seal()
	return live, j, nil
}

// readToEnd reads from the current offset to the segment's end offset.
func (r *replayer) readToEnd(ctx context.Context, s *Service, rt *tableRuntime) error {
	end := ingest.Offset(r.seg.EndOffset)
	if r.next >= end {
		return nil
	}
	if err := r.checkReplayable(); err != nil {
		return err
	}
	r.reader = rt.stream.NewReader(r.seg.Partition)
	defer r.reader.Release()
	defer r.reader.ReleaseRows() // after a panic
	if _, err := r.reader.Connect(ctx); err != nil {
		return err
	}
	if err := r.reader.Open(ctx, r.position()); err != nil {
		return r.replayError(err)
	}
	for r.next < end {
		if clusterstate.CanSplit(r.seg) && s.isTooLarge(r.seg, r.live) {
			return cmp.Or(r.proposeSplit(ctx), errTooLarge) // not a failure once the segment is gone
		}
		if err := s.checkFits(r.seg, r.live); err != nil {
			return err
		}
		b, err := r.fetch(ctx)
		if errors.Is(err, ingest.ErrEndOfPartition) {
			return nil // the end offset is past the last record of a closed partition
		}
		if r.findsExpired(b, err) {
			return r.abortReread(ctx)
		}
		if err != nil {
			return r.replayError(err)
		}
		_, err = r.appendPrefix(ctx, truncateBatch(b, end), nil)
		if r.reader.ReleaseRows(); err != nil && !errors.Is(err, errSplit) {
			return err
		}
	}
	return nil
}

// findsExpired reports whether the result of a fetch shows that the stream no longer has all records of the segment
// that r.seg is to replace.
func (r *replayer) findsExpired(b *ingest.RawBatch, err error) bool {
	original := r.env.View.State().Segment(r.seg.TableId, r.seg.Rereads)
	if original == nil || !r.seg.Staged || r.seg.Status != pb.SegmentStatus_SEGMENT_ENDED {
		return false
	}
	if err != nil {
		var out *ingest.OutOfRangeError
		return errors.As(err, &out) && out.Earliest > out.Wanted
	}
	// Kinesis, which cannot count records, reports a loss only with the next record. Until then the shard looks idle.
	end := ingest.Offset(r.seg.EndOffset)
	return len(b.Records) == 0 && b.Lag == 0 && r.records < original.Records && b.Next < end && r.reader.Source().Distance(b.Next, end) < 0
}

// abortReread aborts the load that r.seg belongs to because records have expired. It always returns an error.
func (r *replayer) abortReread(ctx context.Context) error {
	why := fmt.Errorf("records of segment %s may have expired from the stream: seek to a time after the end of that segment", r.seg.Rereads)
	ctx, cancel := context.WithTimeout(ctx, instance.ProposeTimeout)
	defer cancel()
	_, err := r.env.Controller.Propose(ctx, &pb.Command{Body: &pb.Command_AbortLoad{AbortLoad: &pb.AbortLoad{Load: r.seg.Load, Reason: why.Error()}}})
	return errors.Join(why, err)
}

// proposeSplit asks the controller to split the segment after the rows that have been read.
func (r *replayer) proposeSplit(ctx context.Context) error {
	r.env.Log.Info("splitting a segment that is too large for this server", "segment", r.seg.Name, "rows", r.seg.Rows, "after", r.live.Rows())
	ctx, cancel := context.WithTimeout(ctx, instance.ProposeTimeout)
	defer cancel()
	_, err := r.env.Controller.EndSegment(ctx, &pb.EndSegmentRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: r.env.Instance.Id, Segment: r.seg.Name,
		Split: true, Rows: uint64(r.live.Rows()), TimeMicros: time.Now().UnixMicro(),
	})
	return err
}

// replayFetchTimeout limits one fetch of a replay, whose records are known to have existed.
const replayFetchTimeout = 30 * time.Second

// fetch waits for the next batch, at most for replayFetchTimeout.
func (r *replayer) fetch(ctx context.Context) (*ingest.RawBatch, error) {
	fctx, cancel := context.WithTimeout(ctx, replayFetchTimeout)
	defer cancel()
	b, err := r.reader.Fetch(fctx)
	if err != nil && fctx.Err() != nil && ctx.Err() == nil {
		return nil, fmt.Errorf("timed out after %v waiting for the stream record at offset %s; the segment ends at offset %s",
			replayFetchTimeout, r.reader.FormatOffset(r.next), r.seg.EndOffsetText)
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
