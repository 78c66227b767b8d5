package executor

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/segstore"
)

const (
	// watermarkWait is how long a query waits for rows that another replica has already served. It
	// allows for the two one-second fetches that it takes to detect the end of the stream.
	watermarkWait = 3 * time.Second
	// watermarkPoll is how often a waiting query checks for the end of the stream.
	watermarkPoll = 200 * time.Millisecond
	// streamDelay allows for the latency of the stream's response.
	streamDelay = 100 * time.Millisecond
)

// acquireMonotonic pins a fragment's segments, waiting until they contain all rows that the broker
// has already seen (Fragment.Seen). It also returns each partition's end sequence number.
func (s *Service) acquireMonotonic(ctx context.Context, f *plan.Fragment) ([]segment.Segment, []stats.Shown, error) {
	var end <-chan time.Time // timeout; nil before the first wait
	began := time.Now()
	for {
		grown := s.segments.NextChange()
		var ended []bool
		if end != nil { // check before acquiring, so that the segments include the final rows
			ended = s.partitionsAtEnd(f, began.Add(streamDelay))
		}
		segs, err := s.acquireWithSuccessors(ctx, f)
		if err != nil || len(f.Seen) == 0 {
			return segs, nil, err
		}
		shown := partitionEnds(segs, f.Seen)
		short := firstLagging(f.Seen, shown, ended)
		if short < 0 {
			return segs, shown, nil
		}
		segstore.ReleaseAll(segs)
		if s.env.Draining.Load() {
			return nil, nil, s.laggingError(f, f.Seen[short].Partition)
		}
		if why := s.writes.LostWrites(f.Leaf.Table.ID, f.Seen[short].Partition); why != "" && schema.IsWritePartition(f.Seen[short].Partition) {
			return nil, nil, &segstore.MissingError{Segments: f.Consuming, Reason: why}
		}
		if end == nil {
			s.segments.RowWaiters.Add(1) // subscribe to new rows, then check again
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
			if m := f.Seen[short]; schema.IsWritePartition(m.Partition) && s.consumers.ExpectsWrites(f.Leaf.Table.ID, m.Seq) {
				end = time.After(watermarkWait) // a large commit takes a while to be read
				continue
			}
			return nil, nil, s.laggingError(f, f.Seen[short].Partition)
		case <-ctx.Done():
			return nil, nil, instance.CancellationError(ctx)
		}
	}
}

// partitionEnds returns the end sequence number of segs for each partition in marks.
func partitionEnds(segs []segment.Segment, marks []plan.SnapshotMark) []stats.Shown {
	out := make([]stats.Shown, len(marks))
	at := make(map[uint32]int, len(marks))
	for i, m := range marks {
		out[i].Partition, at[m.Partition] = m.Partition, i
	}
	for _, seg := range segs {
		meta := seg.Metadata()
		if i, ok := at[meta.Partition]; ok {
			out[i].Rows = max(out[i].Rows, meta.FirstSeq+uint64(meta.NumDocs))
		}
	}
	return out
}

// firstLagging returns the index of the first partition that has fewer rows here (shown) than the
// broker has already seen, or -1. A partition is exempt if ended[i] is set: its consumer is at the
// end of the stream, so the missing rows will never arrive. ended may be nil.
func firstLagging(seen []plan.SnapshotMark, shown []stats.Shown, ended []bool) int {
	for i, m := range seen {
		if shown[i].Rows < m.Seq && (ended == nil || !ended[i]) {
			return i
		}
	}
	return -1
}

// partitionsAtEnd reports, for each watermark of f, whether the consumer was at the end of the
// stream after the given time.
func (s *Service) partitionsAtEnd(f *plan.Fragment, after time.Time) []bool {
	out := make([]bool, len(f.Seen))
	for i, m := range f.Seen {
		if schema.IsWritePartition(m.Partition) {
			continue // committed rows always arrive eventually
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
	return e
}
