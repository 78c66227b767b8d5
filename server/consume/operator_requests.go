package consume

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/streams"
)

// Operator requests (pause, force commit, skip records) are stored in the cluster state. A consumer
// checks for them before every fetch, so a replica that was offline applies them too.

// pausedPollInterval is how often a paused consumer checks for operator requests.
const pausedPollInterval = time.Second

// paused reports whether consumption is paused. Despite a pause, the consumer keeps reading until
// it has all rows that queries have already seen and, on a new replica, all committed rows. If it
// is unknown how many rows queries have seen, the pause does apply, because the consumer would have
// to read the whole stream.
func (c *Consumer) paused() bool {
	t := c.env.View.State().Tables[c.table.ID]
	switch {
	case isRepartitioned(t): // no record can be read without the risk of a duplicate key
		return true
	case t == nil || c.watermark != nil && c.watermark.seq != unknownWatermark || c.h.Refilling.Load():
		return false
	case schema.IsWritePartition(c.seg.Partition) && c.table.Source().HasStream():
		// Pausing stops the feeder that reads the stream. Committed writes are still consumed
		// unless the table is disabled.
		return t.Disabled() != nil
	}
	return t.Pause() != nil
}

// commitRequested reports whether a job has requested that the segment end now.
func (c *Consumer) commitRequested() bool {
	return len(c.env.View.State().Segment(c.table.ID, c.seg.Name).GetCommitJobs()) > 0
}

// commitRequest records when a consumer of SQL writes first saw a request to seal its segment.
type commitRequest struct {
	at      time.Time
	written ingest.Offset // offset after the last committed row when the request was first seen
}

// hasRowsBeforeRequest reports whether the segment has all SQL writes that were committed before
// the request to end it. A forced commit or a purge would otherwise miss acknowledged rows. The
// wait is limited to ProposeTimeout, because a block can be unavailable.
//
// A stream has no such point. A lagging replica defers to the others, which may have served more rows.
func (c *Consumer) hasRowsBeforeRequest() bool {
	if !schema.IsWritePartition(c.seg.Partition) {
		return !c.defersToReplicas()
	}
	if c.commitRequest.at.IsZero() {
		written := c.env.View.State().Tables[c.table.ID].BucketOf(c.seg.Partition).NextSeq()
		c.commitRequest = commitRequest{at: time.Now(), written: ingest.Offset(clusterstate.WriteOffset(written))}
	}
	return c.next >= c.commitRequest.written || time.Since(c.commitRequest.at) >= instance.ProposeTimeout
}

// skipTo returns the offset that an operator has requested to skip to, or "". An offset in another stream
// is left to switchStream.
func (c *Consumer) skipTo() ingest.Offset {
	request := c.resumeRequest()
	if to := ingest.Offset(request.GetSkipTo()); to > c.next && request.GetStream() == "" {
		return to
	}
	return ""
}

// pausedAndEmpty reports whether the table is paused and the segment has no pending work.
func (c *Consumer) pausedAndEmpty() bool {
	return c.paused() && c.isEmpty() && !c.commitRequested() && c.skipTo() == ""
}

// waitPaused closes the reader, reports the PAUSED state, and sleeps for one poll interval.
func (c *Consumer) waitPaused(ctx context.Context) {
	c.reader.Close()
	c.clearStopped()
	c.clearUnknownWatermark()
	c.markCaughtUp()
	var why error // set if the pause requires a decision by an operator
	if t := c.env.View.State().Tables[c.table.ID]; isRepartitioned(t) {
		c.clearWatermark() // the consumer cannot reach it
		why = errors.New(t.Pause().Reason)
	}
	c.progress.SetState(streams.ConsumerPaused, why)
	c.reader.Sleep(ctx, pausedPollInterval)
}

// skip ends the segment so that the next one starts at offset to. It leaves that to a replica with more rows,
// which would otherwise have to discard rows that queries have seen.
func (c *Consumer) skip(ctx context.Context, to ingest.Offset) error {
	if c.completion.shouldDeferProposal(c.replicaHasMoreRows(ctx), time.Now()) {
		c.reader.Sleep(ctx, proposalInterval)
		return nil
	}
	c.reader.Close()
	s := &offsetSkip{from: c.next, to: to, missing: c.src.Distance(c.next, to), reason: "skipped because the table's offsets were changed"}
	c.env.Log.Info("skipping records", "table", c.table.Name, "partition", c.seg.Partition,
		"from", c.src.FormatOffset(s.from), "to", c.src.FormatOffset(s.to), "records", s.missing)
	return c.endWithSkip(ctx, s, "skip")
}

// replicaHasMoreRows reports whether another replica responds, and has more rows of the segment.
func (c *Consumer) replicaHasMoreRows(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, instance.ProposeTimeout)
	defer cancel()
	st := c.env.View.State()
	return slices.ContainsFunc(st.Segment(c.table.ID, c.Name()).GetReplicas(), func(id string) bool {
		return id != c.env.Instance.Id && st.Instances[id].GetGrpcAddr() != "" && c.probeRows(ctx, st.Instances[id], c.live.Rows()+1) == nil
	})
}
