package feed

import (
	"cmp"
	"errors"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/server/streams"
)

// discovered registers the stream's new partitions and passes the listing to the running session, if any.
// It passes the listing even if the registration fails, because a session reads no partition until it has one.
func (fd *Feed) discovered(l streams.Listing) error {
	f := fd.feeder.Load()
	if f == nil {
		return nil
	}
	before := f.partitionEvents()
	err := f.register(l)
	if errors.Is(err, api.ErrConflict) { // another feeder has registered the partitions first
		fd.awaitState(f.ctx, func() bool { return f.partitionEvents() != before })
		err = f.register(l)
	}
	if err == nil {
		fd.listedMillis.Store(l.Time.UnixMilli())
	} else if f.ctx.Err() != nil {
		return nil
	}
	parts := make(map[uint32]ingest.Partition, len(l.Partitions))
	for _, p := range l.Partitions {
		parts[p.ID] = p
	}
	f.unlisted = f.addExpired(parts, f.unlisted)
	select {
	case f.listings <- parts:
	case <-f.ctx.Done():
	}
	return err
}

// assumeListing returns the registered partitions in place of a listing that keeps failing, as it does once one of
// several topics has been deleted. A new session then reads what the previous one did.
//
// It returns nil while the listing may still succeed, or if the session cannot do without one: only a listing shows
// the parents of shards, and that a delivery or a transaction has no records in further partitions.
func (f *feeder) assumeListing() map[uint32]ingest.Partition {
	if !f.feed.listingFails() || f.table.Config.Stream.Kind != "kafka" || boundaryTopic(f.table) != "" {
		return nil
	}
	parts := map[uint32]ingest.Partition{}
	for id, at := range committedPositions(f.state()) {
		parts[id] = ingest.Partition{ID: id, Name: strconv.Itoa(int(id)), Stream: at.Stream}
	}
	return parts
}

// partitionEvents returns a counter that increases whenever a stream partition is registered or
// read to its end.
func (f *feeder) partitionEvents() (n int) {
	for _, at := range f.positions(f.state()) {
		if n++; at.Done {
			n++
		}
	}
	return n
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
	for id, at := range f.positions(f.state()) {
		if _, listed := parts[id]; listed || at.Done || len(parts) == 0 {
			continue
		}
		if unlisted[id] = cmp.Or(before[id], time.Now()); time.Since(unlisted[id]) >= f.feed.DiscoveryInterval {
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
	return t.StreamState().GetStreamPositions()
}

// committedPositions returns the table's committed stream positions, keyed by partition ID.
func committedPositions(t *clusterview.Table) map[uint32]*pb.StreamPosition {
	out := map[uint32]*pb.StreamPosition{}
	for _, at := range streamPositions(t) {
		out[at.Partition] = at
	}
	return out
}

// positions is like committedPositions, but includes the ends of partitions that have only reached a unit. That
// unit may need records of the child partitions before it can be committed.
func (f *feeder) positions(t *clusterview.Table) map[uint32]*pb.StreamPosition {
	out := committedPositions(t)
	for id, at := range f.ended.Range {
		out[id.(uint32)] = at.(*pb.StreamPosition)
	}
	return out
}

// register commits the start offsets of new partitions, so that all feeders agree on them.
//
// A new partition was created after the last listing that any feeder has registered. The source needs
// that time to detect expired records. Committed positions carry it across restarts. The times of
// segments and commits would not do, because SQL writes continue while no server reads the stream.
func (f *feeder) register(l streams.Listing) error {
	cfg, positions := f.table.Config.Stream, committedPositions(f.state())
	createdAfter := f.feed.listedMillis.Load()
	for _, at := range positions {
		createdAfter = max(createdAfter, at.ListedMillis)
	}
	w := &pb.TableWrites{TableId: f.table.ID}
	for _, p := range streams.WithMissed(l.Partitions, cfg, positions) {
		if positions[p.ID] != nil {
			continue
		}
		off, err := l.ResolveStart(f.ctx, cfg, p, len(positions) == 0, createdAfter)
		if err != nil {
			return err
		}
		w.OffsetRanges = append(w.OffsetRanges, &pb.OffsetRange{To: &pb.StreamPosition{
			Partition:    p.ID,
			Offset:       []byte(off),
			OffsetText:   l.Source.FormatOffset(off),
			Stream:       p.Stream,
			ListedMillis: l.Time.UnixMilli(),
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
