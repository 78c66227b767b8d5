package executor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/segstore"
)

const (
	// watermarkWait is how long a query waits for rows that another replica has already served. It
	// allows for the two one-second fetches that it takes to detect the end of the stream.
	watermarkWait = 3 * time.Second
	// watermarkPoll is how often a waiting query checks for the end of the stream.
	watermarkPoll = 200 * time.Millisecond
	// streamDelay allows for the network latency of the stream. A query trusts an end-of-stream
	// response only if it arrives at least this long after the query began.
	streamDelay = 100 * time.Millisecond
)

// acquireMonotonic pins a fragment's segments, waiting until they contain all rows that the broker
// has already seen (Fragment.ReadWatermarks). It also returns each partition's end sequence number.
func (s *Service) acquireMonotonic(ctx context.Context, f *plan.Fragment) ([]segment.Segment, []stats.ReadWatermark, error) {
	var end <-chan time.Time // timeout; nil before the first wait
	began := time.Now()
	for {
		grown := s.segments.NextChange()
		var ended []bool
		if end != nil {
			// Check for the end of the stream before acquiring the segments. In the other order,
			// the last rows could arrive in between, and the query would miss them.
			ended = s.partitionsAtEnd(f, began.Add(streamDelay))
		}
		segs, err := s.acquireWithSuccessors(ctx, f)
		if err != nil {
			return nil, nil, s.blameDeepStore(f, err)
		}
		if len(f.ReadWatermarks) == 0 {
			return segs, nil, nil
		}
		watermarks := partitionEnds(segs, f.ReadWatermarks)
		short := firstLagging(f.ReadWatermarks, watermarks, ended)
		if short < 0 {
			return segs, watermarks, nil
		}
		segstore.ReleaseAll(segs)
		if s.env.Draining.Load() {
			return nil, nil, s.laggingError(f, f.ReadWatermarks[short].Partition)
		}
		if why := s.writes.LostWrites(f.Leaf.Table.ID,
			f.ReadWatermarks[short].Partition); why != "" && schema.IsWritePartition(f.ReadWatermarks[short].Partition) {
			return nil, nil, &segstore.MissingError{Segments: f.Consuming, Reason: why}
		}
		if end == nil {
			// Appends send notifications only while a waiter is registered. Register, and then
			// check again in case rows arrived in between.
			s.segments.RowWaiters.Add(1)
			defer s.segments.RowWaiters.Add(-1)
			timer := time.NewTimer(watermarkWait)
			defer timer.Stop()
			end = timer.C
			continue
		}
		select {
		case <-grown:
		case <-time.After(watermarkPoll):
		case <-end:
			if m := f.ReadWatermarks[short]; schema.IsWritePartition(m.Partition) && s.consumers.ExpectsWrites(f.Leaf.Table.ID, m.Seq) {
				// Extend the timeout. The committed rows are still expected, and the consumer can
				// take longer than watermarkWait to read a large commit.
				end = time.After(watermarkWait)
				continue
			}
			return nil, nil, s.laggingError(f, f.ReadWatermarks[short].Partition)
		case <-ctx.Done():
			return nil, nil, sqlerr.Canceled(ctx)
		}
	}
}

// measureStaleness returns a read position, still without its sequence number, for each of
// f.ReadWatermarks. It returns nil unless they are stream partitions. Call it before acquiring the
// segments, which then have at least the rows that the staleness promises.
func (s *Service) measureStaleness(f *plan.Fragment) (positions []plan.ReadPosition) {
	for _, m := range f.ReadWatermarks {
		if f.OnStart == nil || schema.IsWritePartition(m.Partition) {
			return nil
		}
		positions = append(positions, plan.ReadPosition{Partition: m.Partition, Staleness: s.consumers.Staleness(f.Leaf.Table.ID, m.Partition)})
	}
	return positions
}

// reportStart completes the result of measureStaleness with the ends of the acquired segments, and
// passes it to f.OnStart.
func reportStart(f *plan.Fragment, positions []plan.ReadPosition, ends []stats.ReadWatermark) {
	for i := range positions {
		positions[i].Seq = ends[i].Rows
	}
	if len(positions) > 0 {
		f.OnStart(positions)
	}
}

// partitionEnds returns, for each partition named in marks, the sequence number after that
// partition's last row in segs.
func partitionEnds(segs []segment.Segment, marks []plan.SnapshotMark) []stats.ReadWatermark {
	out := make([]stats.ReadWatermark, len(marks))
	at := make(map[uint32]int, len(marks))
	for i, m := range marks {
		out[i].Partition, at[m.Partition] = m.Partition, i
	}
	for _, seg := range segs {
		meta := seg.Metadata()
		// The file of a loaded segment names partition 0. A placeholder has the partition of the cluster state.
		if i, ok := at[meta.Partition]; ok && (meta.Streamed || segstore.IsClosed(seg)) {
			out[i].Rows = max(out[i].Rows, meta.FirstSeq+uint64(meta.NumDocs))
		}
	}
	return out
}

// firstLagging returns the index of the first partition that has fewer rows here than the
// broker has already seen, or -1. A partition is exempt if ended[i] is set: its consumer is at the
// end of the stream, so the missing rows will never arrive. ended may be nil.
func firstLagging(seen []plan.SnapshotMark, watermarks []stats.ReadWatermark, ended []bool) int {
	for i, m := range seen {
		if watermarks[i].Rows < m.Seq && (ended == nil || !ended[i]) {
			return i
		}
	}
	return -1
}

// partitionsAtEnd reports, for each watermark of f, whether the consumer was at the end of the
// stream after the given time.
func (s *Service) partitionsAtEnd(f *plan.Fragment, after time.Time) []bool {
	out := make([]bool, len(f.ReadWatermarks))
	for i, m := range f.ReadWatermarks {
		if schema.IsWritePartition(m.Partition) {
			continue // unlike stream records, committed SQL writes always arrive, so keep waiting
		}
		out[i] = s.consumers.AtEnd(f.Leaf.Table.ID, m.Partition, after)
	}
	return out
}

// laggingError returns the error for a partition that lacks rows that the broker has already seen.
func (s *Service) laggingError(f *plan.Fragment, partition uint32) error {
	e := &segstore.MissingError{Segments: f.Consuming}
	for _, name := range f.Consuming {
		if h := s.segments.Get(name); h != nil && h.Partition == partition {
			e.Reason = h.BehindMessage()
		}
	}
	return s.blameDeepStore(f, e)
}

// blameDeepStore names the deep store as the cause of err if err is about a write partition that is
// catching up, and the deep store does not answer. It returns other errors unchanged.
func (s *Service) blameDeepStore(f *plan.Fragment, err error) error {
	missing, ok := errors.AsType[*segstore.MissingError](err)
	if !ok {
		return err
	}
	for _, name := range missing.Segments {
		h := s.segments.Get(name)
		if h != nil && schema.IsWritePartition(h.Partition) && missing.Reason == h.BehindMessage() && s.writes.Unavailable() {
			reason := fmt.Sprintf("could not read the latest commits to table %q from the deep store", f.Leaf.Table.Name)
			return &segstore.MissingError{Segments: missing.Segments, Reason: reason}
		}
	}
	return err
}
