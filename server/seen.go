package server

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	// seenWait is how long a query waits for rows that another replica has shown.
	// Replicas are a fetch apart; one that is further behind leaves the query to others.
	// That the stream has ended is known after two fetches, of a second each.
	seenWait = 3 * time.Second
	// seenCheck is how often it looks whether the stream has ended before them.
	seenCheck = 200 * time.Millisecond
	// streamDelay is how old news of a stream's end may be on arrival.
	streamDelay = 100 * time.Millisecond
)

// acquireSeen retains the segments of a fragment as soon as they have all rows that the
// broker's queries have seen of their partitions, and tells how far they go.
func (s *Server) acquireSeen(ctx context.Context, f *plan.Fragment) ([]segment.Segment, []stats.Shown, error) {
	var end <-chan time.Time // of patience, nil before the first wait
	began := s.cfg.Now()
	for {
		grown := s.set.growth()
		var ended []bool
		if end != nil { // asked before the rows are taken, so that those that came with the news are among them
			ended = s.ended(f, began.Add(streamDelay))
		}
		segs, err := s.acquireAll(ctx, f)
		if err != nil || len(f.Seen) == 0 {
			return segs, nil, err
		}
		shown := reached(segs, f.Seen)
		short := short(f.Seen, shown, ended)
		if short < 0 {
			return segs, shown, nil
		}
		releaseAll(segs)
		if s.draining.Load() {
			return nil, nil, s.shortOf(f, f.Seen[short].Partition)
		}
		if why := s.lostWrites(f.Leaf.Table.ID); why != "" && f.Seen[short].Partition == api.WritePartition {
			return nil, nil, &MissingError{Segments: f.Consuming, behind: why}
		}
		if end == nil {
			s.set.impatient.Add(1) // from now on new rows are told; look once more
			defer s.set.impatient.Add(-1)
			timer := time.NewTimer(seenWait)
			defer timer.Stop()
			end = timer.C
			continue
		}
		select {
		case <-grown:
		case <-time.After(seenCheck):
		case <-end:
			if m := f.Seen[short]; m.Partition == api.WritePartition && s.expectsWrites(f.Leaf.Table.ID, m.Seq) {
				end = time.After(seenWait) // a large commit takes a while to be read
				continue
			}
			return nil, nil, s.shortOf(f, f.Seen[short].Partition)
		case <-ctx.Done():
			return nil, nil, interruption(ctx)
		}
	}
}

// expectsWrites reports whether a query should keep waiting for the committed rows of a table up to
// seq. It should not if this server has lost contact with the controllers, or if this replica is
// not making progress and another one serves the rows.
func (s *Server) expectsWrites(table uint32, seq uint64) bool {
	t := s.view.State().Tables[table]
	seg := t.WriteSegment()
	alone := seg == nil || !s.others(seg)
	if t.Written() < seq {
		return alone && s.view.Stale() == 0
	}
	if alone {
		return true
	}
	c := s.tables.consumer(seg.Name)
	return c == nil || !c.h.refilling.Load() && !c.failing()
}

// failing reports whether the consumer's last attempt to read ended with an error.
func (c *consumer) failing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.report.Error != ""
}

// reached returns how far segments go in partitions.
func reached(segs []segment.Segment, marks []plan.SnapshotMark) []stats.Shown {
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

// short returns the index of a partition that has fewer rows than were seen, -1 if there
// is none. Rows that the stream has lost meanwhile do not count: ended tells which
// partitions were read to its end, nil that none is known to be.
func short(seen []plan.SnapshotMark, shown []stats.Shown, ended []bool) int {
	for i, m := range seen {
		if shown[i].Rows < m.Seq && (ended == nil || !ended[i]) {
			return i
		}
	}
	return -1
}

// ended tells of each partition of a fragment whether its consumer stood at the end of
// the stream after a time.
func (s *Server) ended(f *plan.Fragment, after time.Time) []bool {
	out := make([]bool, len(f.Seen))
	for i, m := range f.Seen {
		if m.Partition == api.WritePartition {
			continue // what is committed comes, whatever is known of it here
		}
		out[i] = s.atEnd(f.Leaf.Table.ID, m.Partition, after)
	}
	return out
}

// atEnd tells whether the consumer of a partition stood at its end after a time. One that
// stands still until somebody acts has all there is, unless another server has more.
func (s *Server) atEnd(table, partition uint32, after time.Time) bool {
	for _, c := range s.tables.allConsumers() {
		if c.table.ID != table || c.seg.Partition != partition {
			continue
		}
		c.mu.Lock()
		r := &c.report
		end := (r.LagRecords == 0 || r.LagRecords < 0 && r.LagMillis == 0) && c.asOf.After(after)
		rests := r.State == consumerStoppedGap || r.State == consumerPaused
		c.mu.Unlock()
		if rests {
			seg := s.view.State().Segment(table, c.name())
			end = end || seg != nil && !s.others(seg)
		}
		return end
	}
	return false
}

// shortOf explains which segments lack rows.
func (s *Server) shortOf(f *plan.Fragment, partition uint32) error {
	e := &MissingError{Segments: f.Consuming}
	for _, name := range f.Consuming {
		if h := s.set.get(name); h != nil && h.partition == partition {
			e.behind = h.behindText()
		}
	}
	return e
}
