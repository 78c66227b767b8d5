package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
)

// leap is a jump over offsets with which the next segment begins. The log keeps
// it as a gap.
type leap struct {
	from, to ingest.Offset
	missing  int64 // records, -1 unknown
	reason   string
	// anew tells that to is an offset of another stream, of the given identity.
	anew   bool
	stream string
}

// gap describes the leap for the log.
func (l *leap) gap(c *consumer, timeMicros int64) *pb.Gap {
	return &pb.Gap{
		TableId: c.table.ID, Partition: c.seg.Partition, FromOffset: []byte(l.from), ToOffset: []byte(l.to),
		FromText: c.src.FormatOffset(l.from), ToText: c.src.FormatOffset(l.to),
		Missing: l.missing, TimeMicros: timeMicros, Reason: l.reason,
	}
}

// overTo ends the segment where it stands, as often as it takes, so that the
// next one begins behind a leap.
func (c *consumer) overTo(ctx context.Context, l *leap, reason string) (done bool, err error) {
	c.leap = l
	c.release() // what was seen and is not here is gone, as the log tells
	for ctx.Err() == nil {
		if c.observedEnd() || c.end(ctx, reason, false) {
			return true, nil
		}
		if c.goal != nil {
			c.leap = nil
			return false, nil // another replica has read further: up to there, if it can be had
		}
		c.pause(ctx, time.Second)
	}
	return false, ctx.Err()
}

// position is where the consumer stands in the stream of its segment.
func (c *consumer) position() ingest.Position {
	return ingest.Position{Stream: c.seg.Stream, Offset: c.next, Mark: c.mark}
}

// returnPatience is how long a stream that was read before must show itself in
// the place of a newer one before it is believed. Brokers that lag tell of a
// deleted topic for a while; somebody who leads the table back to another stream
// means it for longer.
const returnPatience = 30 * time.Second

// renewed goes over to a stream that took the place of the segment's. What was
// read stays, in a segment of its own. The new stream is read from its start;
// one that was read before goes on where it was left.
func (c *consumer) renewed(ctx context.Context, e *ingest.ReplacedError) (done bool, err error) {
	c.closeReader()
	start := e.Start
	if last := c.lastOf(e.Is); last != nil {
		if !c.insists(e.Is) {
			return false, fmt.Errorf("%w; the table has consumed the reported stream before, and will switch back to it if the source keeps reporting it", e)
		}
		start = ingest.Offset(last.EndOffset)
	}
	c.srv.log.Error("switching to new stream", "table", c.table.Name, "partition", c.seg.Partition,
		"was", e.Was, "is", e.Is, "read", c.src.FormatOffset(c.next), "start", c.src.FormatOffset(start))
	return c.overTo(ctx, &leap{from: c.next, to: start, missing: -1, reason: c.renewal(e), anew: true, stream: e.Is}, "new_stream")
}

// renewal says what is known about the records that the old stream still held.
func (c *consumer) renewal(e *ingest.ReplacedError) string {
	c.mu.Lock()
	behind := c.report.LagRecords
	c.mu.Unlock()
	if behind > 0 {
		return fmt.Sprintf("%v; at least %d records of the old stream were not consumed", e, behind)
	}
	return e.Error()
}

// lastOf returns the last segment of the partition that was read from a stream,
// nil if none is known.
func (c *consumer) lastOf(stream string) (last *pb.Segment) {
	t := c.srv.view.State().Tables[c.table.ID]
	if t == nil || stream == "" {
		return nil
	}
	for _, s := range t.Segments {
		if s.Partition == c.seg.Partition && s.Stream == stream && len(s.EndOffset) > 0 && (last == nil || s.Sequence > last.Sequence) {
			last = s
		}
	}
	return last
}

// insists tells whether a stream has shown itself for long enough.
func (c *consumer) insists(stream string) bool {
	now := c.srv.cfg.Now()
	if c.other != stream {
		c.other, c.otherSince = stream, now
	}
	return now.Sub(c.otherSince) >= returnPatience
}

// lookAgain lets the consumers of a table open their streams again where the
// list of partitions names another stream than theirs.
func (ts *tableSet) lookAgain(tableID uint32, parts []ingest.Partition) {
	streams := make(map[uint32]string, len(parts))
	for _, p := range parts {
		streams[p.ID] = p.Stream
	}
	for _, c := range ts.allConsumers() {
		if c.table.ID != tableID || c.seg.Stream == "" {
			continue
		}
		if is := streams[c.seg.Partition]; is != "" && is != c.seg.Stream {
			c.doubt.Store(true)
			c.wake()
		}
	}
}

// cannotReread says why the records of the segment cannot be had again, nil if
// nothing speaks against it.
func (c *consumer) cannotReread() error {
	seg, t := c.seg, c.srv.view.State().Tables[c.table.ID]
	if t != nil && seg.Stream == "" && seg.Generation != t.Partitions[seg.Partition].GetGeneration() {
		return fmt.Errorf("cannot re-ingest the %d records of segment %s: the stream has been recreated; %s", seg.Records, seg.Name, c.giveUp())
	}
	return nil
}

// rereadFailed puts the error of reading a segment again in the terms of the
// segment.
func (c *consumer) rereadFailed(err error) error {
	var other *ingest.ReplacedError
	var out *ingest.OutOfRangeError
	if errors.As(err, &other) || errors.As(err, &out) {
		return fmt.Errorf("cannot re-ingest the %d records of segment %s: %w; %s", c.seg.Records, c.seg.Name, err, c.giveUp())
	}
	return err
}

// giveUp names the call that lets a table go on without a segment.
func (c *consumer) giveUp() string {
	return fmt.Sprintf("if neither a server nor the deep store has the segment, abandon it with DELETE /segments/%s/%s?lost=true", c.table.Name, c.seg.Name)
}
