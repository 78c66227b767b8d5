package consume

import (
	"context"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/server/streams"
)

// offsetSkip is a range of offsets skipped between two segments. The Raft log records it as a gap.
type offsetSkip struct {
	from, to ingest.Offset
	missing  int64 // number of records, or -1 if unknown
	reason   string
	// newGeneration is true if the next segment starts a new sequence of offsets. stream is then
	// the identity of the stream that those offsets belong to.
	newGeneration bool
	stream        string
}

func (s *offsetSkip) gap(c *Consumer, timeMicros int64) *pb.Gap {
	return &pb.Gap{
		TableId: c.table.ID, Partition: c.seg.Partition, FromOffset: []byte(s.from), ToOffset: []byte(s.to),
		FromText: c.src.FormatOffset(s.from), ToText: c.src.FormatOffset(s.to),
		Missing: s.missing, TimeMicros: timeMicros, Reason: s.reason,
	}
}

// endWithSkip ends the segment at the current offset, retrying as needed, so that the next segment
// starts after the skipped range.
func (c *Consumer) endWithSkip(ctx context.Context, s *offsetSkip, reason string) error {
	c.pendingSkip = s
	c.clearWatermark() // the skipped rows will never be read
	for ctx.Err() == nil {
		if c.completeIfEnded() || c.end(ctx, reason, false) {
			return streams.ErrDone
		}
		if c.completion.catchingUp() {
			c.pendingSkip = nil
			return nil // the controller accepted another replica's later end offset, so keep reading
		}
		c.reader.Sleep(ctx, time.Second)
	}
	return ctx.Err()
}

// switchStream ends the segment because its stream was replaced. Unless an operator has chosen an offset, the
// next segment reads a new stream from its start, and a previously consumed stream from where it left off.
func (c *Consumer) switchStream(ctx context.Context, e *ingest.ReplacedError) error {
	start, request := e.Start, c.resumeRequest()
	resumed := request != nil && !clusterstate.IsSeek(request)
	switch last := c.formerPosition(e.Is); {
	case e.Is != "" && request.GetStream() == e.Is:
		start = ingest.Offset(request.SkipTo)
	case resumed && request.From != pinotconf.ResumeLast:
		var err error
		if start, err = c.resolvePosition(ctx, request.From); err == nil {
			err = clusterstate.CheckUnread(last, []byte(start))
		}
		if err != nil {
			c.rejectResume(ctx, c.rt.Def(), request, fmt.Errorf("%w; %w", err, e))
			return nil
		}
	case last != nil:
		if !c.switchTimer.Confirm(e.Is) {
			return fmt.Errorf("%w; the table has consumed this stream before, and will resume from its previous position if the change persists", e)
		}
		start = ingest.Offset(last.Offset)
	}
	if !resumed {
		if id := c.serverWithMoreRows(ctx); id != "" {
			return c.awaitRowsOf(ctx, id)
		}
	}
	c.env.Log.Error("stream was replaced; switching to new stream", "table", c.table.Name, "partition", c.seg.Partition,
		"was", e.Was, "is", e.Is, "read", c.src.FormatOffset(c.next), "start", c.src.FormatOffset(start))
	return c.endWithSkip(ctx, &offsetSkip{from: c.next, to: start, missing: -1, reason: c.switchReason(e), newGeneration: true, stream: e.Is}, "new_stream")
}

// awaitRowsOf copies the rows of a replaced stream from a server that may have more of them, or else stops the
// partition. Ending the segment here would make that server discard the only copy of those rows.
func (c *Consumer) awaitRowsOf(ctx context.Context, server string) error {
	def := c.rt.Def()
	c.sawGap.Store(true)
	if c.copyJournalFromPeer(ctx) {
		return streams.ErrDone
	}
	if err := c.confirmGap(ctx); err != nil {
		return err
	}
	c.stop(ctx, def, fmt.Errorf("the stream was replaced, but server %s may still have rows from offset %s of the old stream; "+
		"ingestion resumes when that server returns or is removed from the cluster; "+
		"use POST /tables/%s/resumeConsumption to resume now without the rows",
		server, c.src.FormatOffset(c.next), c.table.Name))
	return nil
}

// switchReason describes the switch, including the unread records of the old stream if known.
func (c *Consumer) switchReason(e *ingest.ReplacedError) string {
	if behind := c.progress.LagRecords(); behind > 0 {
		return fmt.Sprintf("%v; at least %d records of the old stream were not consumed", e, behind)
	}
	return e.Error()
}

// formerPosition returns the position at which the partition has left a stream, or nil.
func (c *Consumer) formerPosition(stream string) *pb.StreamPosition {
	t := c.env.View.State().Tables[c.table.ID]
	if t == nil {
		return nil
	}
	return clusterstate.FormerPosition(t.Partitions[c.seg.Partition], c.seg.Partition, stream)
}

// reconnectReplaced makes a table's consumers reconnect if parts shows a different stream identity
// than theirs.
func (s *Service) reconnectReplaced(tableID uint32, parts []ingest.Partition) {
	streams := make(map[uint32]string, len(parts))
	for _, p := range parts {
		streams[p.ID] = p.Stream
	}
	for _, c := range s.consumersOf(tableID) {
		if c.seg.Stream == "" {
			continue
		}
		if is := streams[c.seg.Partition]; is != "" && is != c.seg.Stream {
			c.reconnect.Store(true)
			c.reader.Wake()
		}
	}
}
