package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/peer"
	"github.com/alluviumdb/alluvium/server/streams"
)

// handleOutOfRange handles an offset that the stream does not have. Depending on the table's
// policy, the partition stops, or records the gap and skips it once no server can have the rows. An
// offset past the end of a truncated stream always stops it, because rewinding would duplicate rows.
// An operator can resume a stopped partition.
func (c *Consumer) handleOutOfRange(ctx context.Context, out *ingest.OutOfRangeError) error {
	if schema.IsWritePartition(c.seg.Partition) {
		return c.handleLostWrites(ctx, out)
	}
	def := c.rt.Def() // any later config change triggers a retry
	// An operator who seeks in another stream has not agreed to skip records of this stream.
	if request := c.resumeRequest(); request != nil && (request.Stream == "" || !clusterstate.IsSeek(request)) {
		s, err := c.resolveResume(ctx, request, out)
		if err != nil {
			c.rejectResume(ctx, def, request, fmt.Errorf("%w; %w", err, c.reader.GapError(out)))
			return nil
		}
		return c.resumeAfterGap(ctx, s)
	}
	if out.Earliest > out.Wanted {
		c.sawGap.Store(true)
		if c.copyJournalFromPeer(ctx) {
			return streams.ErrDone
		}
		if err := c.confirmGap(ctx); err != nil {
			return err
		}
	}
	if out.Earliest <= out.Wanted || def.Config.OnGap != schema.GapResume {
		c.stop(ctx, def, c.reader.GapError(out))
		return nil
	}
	if id := c.serverWithMoreRows(ctx); id != "" {
		c.stop(ctx, def, fmt.Errorf("records from offset %s have expired from the stream, but server %s may still have their rows; "+
			"ingestion resumes when that server returns or is removed from the cluster; "+
			"use POST /tables/%s/resumeConsumption to resume now without the rows", c.src.FormatOffset(out.Wanted), id, c.table.Name))
		return nil
	}
	return c.resumeAfterGap(ctx, &offsetSkip{from: out.Wanted, to: out.Earliest, missing: out.Missing, reason: out.Reason})
}

// serverWithMoreRows returns a current or former replica that may have read further than this consumer,
// or "" once all of them have shown that they have not. Skipping a gap ends the segment at this consumer's
// offset, which would make such a server discard the only copy of its later rows.
func (c *Consumer) serverWithMoreRows(ctx context.Context) string {
	st := c.env.View.State()
	seg := st.Segment(c.table.ID, c.Name())
	var servers []*pb.Instance
	for _, id := range slices.Concat(seg.GetReplicas(), seg.GetFormerReplicas()) {
		if in := st.Instances[id]; id != c.env.Instance.Id && in.GetGrpcAddr() != "" && !in.Removed {
			servers = append(servers, in)
		}
	}
	// Probe first, so that a long wait for one server does not copy the journals of the others repeatedly.
	for _, in := range servers {
		probeCtx, cancel := context.WithTimeout(ctx, instance.ProposeTimeout)
		err := c.probeRows(probeCtx, in, 0)
		cancel()
		if err != nil && !errors.Is(api.FromStatus(err), api.ErrNotFound) {
			return in.Id
		}
	}
	dir := c.env.JournalDir(c.table.ID, c.Name()) + ".peer"
	defer c.env.FS.RemoveAll(dir)
	for _, in := range servers {
		err := c.svc.peers.FetchJournal(ctx, c.seg, []*pb.Instance{in}, dir, func() error { return c.checkJournalAhead(dir) })
		if err == nil {
			c.svc.copied.Delete(c.Name()) // let the next attempt copy the journal at once
		}
		if !errors.Is(err, peer.ErrFewerRows) && !errors.Is(err, api.ErrNotFound) {
			return in.Id
		}
	}
	return ""
}

// resumeAfterGap ends the segment and starts the next one after a gap.
func (c *Consumer) resumeAfterGap(ctx context.Context, s *offsetSkip) error {
	c.env.Log.Error("resuming ingestion after an offset gap", "table", c.table.Name, "partition", c.seg.Partition,
		"from", c.src.FormatOffset(s.from), "to", c.src.FormatOffset(s.to), "missing", s.missing)
	c.clearStopped()
	return c.endWithSkip(ctx, s, "gap")
}

// resumeRequest returns the operator's pending resume request for this segment. It returns nil if
// there is none or the request has already failed.
func (c *Consumer) resumeRequest() *pb.PartitionResume {
	t := c.env.View.State().Tables[c.table.ID]
	if t == nil {
		return nil
	}
	request := t.Partitions[c.seg.Partition].GetResume()
	if request.GetSegment() != c.seg.Name || request.GetTimeMicros() == c.failedResume {
		return nil
	}
	return request
}

// resolveResume converts a resume request to the offsets to skip.
func (c *Consumer) resolveResume(ctx context.Context, request *pb.PartitionResume, out *ingest.OutOfRangeError) (*offsetSkip, error) {
	s := &offsetSkip{from: out.Wanted, to: out.Earliest, missing: out.Missing, reason: "skipped by resumeConsumption?consumeFrom=" + request.From}
	truncated := out.Earliest <= out.Wanted
	switch request.From {
	case pinotconf.ResumeLast:
		if truncated {
			return nil, errors.New("the stream was truncated and now ends before the last consumed record")
		}
		return s, nil
	case "smallest":
		// Reading a truncated stream from its start revisits offsets that earlier segments already
		// cover, so the next segment must begin a new sequence of offsets (a generation).
		s.newGeneration, s.stream = truncated, c.seg.Stream
		return s, nil
	}
	var err error
	if s.to, err = c.resolvePosition(ctx, request.From); err != nil {
		return nil, err
	}
	if s.to < out.Earliest {
		return nil, fmt.Errorf("the requested position is no longer available: the stream begins at %s", c.src.FormatOffset(out.Earliest))
	}
	s.newGeneration, s.stream = truncated, c.seg.Stream
	s.missing = -1
	if !truncated {
		s.missing = c.src.Distance(s.from, s.to)
	}
	return s, nil
}

// resolvePosition returns the offset that a value of consumeFrom names in the current stream.
func (c *Consumer) resolvePosition(ctx context.Context, from string) (ingest.Offset, error) {
	start, err := streams.ParseStart(&schema.StreamConfig{Start: from})
	if err != nil {
		return "", err
	}
	start.Ordered = true
	return c.src.Resolve(ctx, c.seg.Partition, start)
}

// rejectResume gives up on a resume request, and stops the partition with the reason.
func (c *Consumer) rejectResume(ctx context.Context, def *schema.Table, request *pb.PartitionResume, why error) {
	c.failedResume = request.TimeMicros
	c.stop(ctx, def, fmt.Errorf("could not apply resumeConsumption?consumeFrom=%s: %w", request.From, why))
}

// stop reports why the partition has stopped. It then waits for GapRecheck, or until the segment
// ends, the definition differs from def, or an operator intervenes.
func (c *Consumer) stop(ctx context.Context, def *schema.Table, why error) {
	if ctx.Err() != nil { // the cancellation interrupted the search for the rows, so they may not be lost
		return
	}
	if !c.stopped {
		c.env.Log.Error("partition stopped", "table", c.table.Name, "partition", c.seg.Partition, "err", why)
	}
	c.stopped = true
	c.clearWatermark() // the loss is being reported, so stop hiding the remaining rows
	c.endRefill()
	c.markCaughtUp()
	c.progress.SetState(streams.ConsumerStoppedGap, why)
	c.env.Health.Set(c.gapKey(), "stopped: "+why.Error())
	c.stops.reportStopped(ctx, why)
	for end := time.Now().Add(streams.GapRecheck); time.Now().Before(end) && ctx.Err() == nil; {
		c.reader.Sleep(ctx, 250*time.Millisecond) // first, because a request that cannot take effect stays pending
		if c.endedSeg.Load() != nil || c.rt.Def() != def || c.resumeRequest() != nil || c.commitRequested() {
			return
		}
	}
}

// clearStopped removes the "partition stopped" entry from the server's health status. It must run
// before the partition's next consumer starts, which uses the same health key.
func (c *Consumer) clearStopped() {
	if c.stopped {
		c.stopped = false
		c.env.Health.Remove(c.gapKey())
	}
}

// markHealthy withdraws any earlier report that the partition has stopped. It is called for every
// batch.
func (c *Consumer) markHealthy(ctx context.Context) {
	c.clearStopped()
	c.stops.reportHealthy(ctx)
}

func (c *Consumer) gapKey() string {
	return fmt.Sprintf("table %s partition %d", c.table.Name, c.seg.Partition)
}

// handleLostWrites handles committed rows whose blocks are missing. It skips them if an operator
// requested that, or copies them from a replica's journal. Otherwise the partition stops.
func (c *Consumer) handleLostWrites(ctx context.Context, out *ingest.OutOfRangeError) error {
	if c.resumeRequest() != nil {
		return c.resumeAfterGap(ctx, &offsetSkip{from: out.Wanted, to: out.Earliest, missing: out.Missing,
			reason: "rows written with SQL were lost from the deep store and skipped at an operator's request"})
	}
	if c.copyJournalFromPeer(ctx) {
		return streams.ErrDone
	}
	// The leader deletes blocks once their segment is uploaded or dropped, and this server's view may
	// not show that yet. Missing blocks therefore prove a loss only if the latest state still needs them.
	st, current := c.env.LatestState(ctx)
	switch seg := st.Segment(c.seg.TableId, c.seg.Name); {
	case !current:
		return errors.New("could not locate committed rows because this server's cluster state is out of date")
	case seg == nil:
		return instance.ErrNoTable
	case seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING:
		c.NotifyEnded(seg)
		return nil
	}
	c.stop(ctx, c.rt.Def(), fmt.Errorf("%d committed rows, starting at row %s, cannot be read: %s; %s",
		out.Missing, c.src.FormatOffset(out.Wanted), cmp.Or(out.Reason, "their blocks no longer exist"), abandonHint(c.table, c.seg)))
	return nil
}
