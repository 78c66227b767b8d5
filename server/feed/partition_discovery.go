package feed

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/streams"
)

// discover lists the stream's partitions periodically, and whenever any feeder has registered or
// finished one. Running readers continue if the listing fails.
func (f *feeder) discover() error {
	var unlisted map[uint32]time.Time
	for started := false; ; started = true {
		progress := f.partitionEvents()
		parts, err := f.listPartitions()
		switch {
		case f.ctx.Err() != nil:
			return nil
		case err != nil && !started:
			return err
		case err != nil:
			f.env.Metrics.StepErrors.WithLabelValues(metrics.StepFetch).Inc()
			f.env.Log.Warn("cannot read new stream partitions yet", "table", f.table.Name, "err", err)
		default:
			unlisted = f.addExpired(parts, unlisted)
			select {
			case f.listings <- parts:
			case <-f.ctx.Done():
			}
		}
		f.feed.status.setRetention(f.src.RetentionMillis(f.ctx))
		for listed := time.Now(); ; {
			if !retry.Sleep(f.ctx, min(f.svc.ElectionInterval, f.svc.discoveryInterval)) {
				return nil
			}
			if time.Since(listed) >= f.svc.discoveryInterval || f.partitionEvents() != progress {
				break
			}
		}
	}
}

// partitionEvents returns a counter that increases whenever a stream partition is registered or
// read to its end.
func (f *feeder) partitionEvents() (n int) {
	for _, at := range streamPositions(f.state()) {
		if n++; at.Done {
			n++
		}
	}
	return n
}

// listPartitions returns the stream's partitions by ID, once all of them are registered.
func (f *feeder) listPartitions() (map[uint32]ingest.Partition, error) {
	parts, err := f.src.Partitions(f.ctx)
	if f.ctx.Err() == nil {
		f.feed.status.recordContact(err)
	}
	if err != nil {
		return nil, fmt.Errorf("could not list stream partitions: %w", err)
	}
	before := f.partitionEvents()
	// Another feeder may have registered the partitions first.
	if err = f.register(parts); errors.Is(err, api.ErrConflict) {
		f.feed.awaitState(f.ctx, func() bool { return f.partitionEvents() != before })
		err = f.register(parts)
	}
	byID := make(map[uint32]ingest.Partition, len(parts))
	for _, p := range parts {
		byID[p.ID] = p
	}
	return byID, err
}

// addExpired adds to parts the partitions that the stream stopped listing before they were fully
// read, so that their readers detect and record the gap. before and the result map each unlisted
// partition to the time when it was first missed.
//
// A partition may also be unlisted because it is new and another server has a more recent listing.
// Its parent partitions are then unknown here, so it counts as expired only after a whole discovery
// interval.
func (f *feeder) addExpired(parts map[uint32]ingest.Partition, before map[uint32]time.Time) map[uint32]time.Time {
	unlisted := map[uint32]time.Time{}
	for id, at := range committedPositions(f.state()) {
		if _, listed := parts[id]; listed || at.Done || len(parts) == 0 {
			continue
		}
		if unlisted[id] = cmp.Or(before[id], time.Now()); time.Since(unlisted[id]) >= f.svc.discoveryInterval {
			parts[id] = ingest.Partition{ID: id, Name: strconv.Itoa(int(id)), Stream: at.Stream, Closed: true}
		}
	}
	return unlisted
}

// fullyCommitted reports whether a partition was committed to its end. A partition with the same ID
// in a recreated stream is a different partition.
func fullyCommitted(p ingest.Partition, at *pb.StreamPosition) bool {
	return at.Done && (p.Stream == "" || at.Stream == "" || p.Stream == at.Stream)
}

// streamPositions returns the committed stream positions of t, which may be nil.
func streamPositions(t *clusterview.Table) []*pb.StreamPosition {
	return t.Bucket(0).Partition().GetStreamPositions()
}

// committedPositions returns the table's committed stream positions, keyed by partition ID.
func committedPositions(t *clusterview.Table) map[uint32]*pb.StreamPosition {
	out := map[uint32]*pb.StreamPosition{}
	for _, at := range streamPositions(t) {
		out[at.Partition] = at
	}
	return out
}

// register commits the start offsets of new partitions, so that all feeders agree on them. The
// initial partitions start at the configured position, and later ones at their first record.
func (f *feeder) register(parts []ingest.Partition) error {
	start, err := streams.ParseStart(f.table.Config.Stream)
	if err != nil {
		return err
	}
	positions := committedPositions(f.state())
	if len(positions) > 0 {
		start = ingest.Start{Kind: ingest.StartEarliest}
	}
	w := &pb.TableWrites{TableId: f.table.ID}
	for _, p := range parts {
		if positions[p.ID] != nil {
			continue
		}
		off, err := f.src.Resolve(f.ctx, p.ID, streams.PartitionStart(p, start))
		if err != nil {
			return fmt.Errorf("could not find the start of partition %s: %w", p.Name, err)
		}
		w.OffsetRanges = append(w.OffsetRanges, &pb.OffsetRange{To: &pb.StreamPosition{
			Partition:  p.ID,
			Offset:     []byte(off),
			OffsetText: f.src.FormatOffset(off),
			Stream:     p.Stream,
		}})
	}
	if len(w.OffsetRanges) == 0 {
		return nil
	}
	index, err := f.propose(&pb.CommitWrites{Tables: []*pb.TableWrites{w}})
	if err != nil {
		return err
	}
	_, err = f.env.View.WaitFor(f.ctx, func(st *clusterview.State) bool { return st.Index >= index })
	return err
}
