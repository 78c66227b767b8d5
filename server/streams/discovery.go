package streams

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Listing is the result of one partition discovery.
type Listing struct {
	Source     ingest.Source
	Partitions []ingest.Partition
	Time       time.Time // when the partitions were requested

	config       *schema.StreamConfig // what Source was opened with
	ends         []*pb.StreamEnd      // see pb.Table.StreamEnds
	subscribedAt func() time.Time     // see Table.subscribedAt; it is slow, and only a table's first partitions need it
}

// Poll lists the stream's partitions periodically and on request, and passes them to register. It also
// refreshes the retention, and checks for stalls and lag. While needed returns false, it leaves a
// reachable stream disconnected. It returns when the table's context is canceled.
func (s *Stream) Poll(needed func() bool, register func(Listing) error) {
	var wait retry.Backoff
	for s.table.Ctx.Err() == nil {
		pause := alignedWait(time.Now(), s.table.DiscoveryInterval)
		if !needed() && s.UnreachableSince().IsZero() {
			s.Disconnect()
			s.clearHealth()
		} else if err := safego.Call(func() error { return s.poll(register) }); err != nil {
			s.env.Log.Warn("could not list stream partitions", "table", s.table.Def().Name, "err", err)
			s.setHealth(err)
			pause = min(pause, wait.Next())
		} else {
			// A successful partition listing does not prove that records can be fetched, so report
			// the stream as healthy only if no fetch has failed recently.
			if s.sinceFetchError() >= min(s.table.DiscoveryInterval, errorWindow) {
				s.setHealth(nil)
			}
			wait.Reset()
		}
		select {
		case <-time.After(pause):
		case <-s.changed:
		case <-s.table.Ctx.Done():
		}
	}
}

// RequestDiscovery triggers partition discovery without blocking.
func (s *Stream) RequestDiscovery() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

func (s *Stream) poll(register func(Listing) error) error {
	ctx, listing, purge := s.table.Ctx, Listing{Time: time.Now()}, s.purge.Load()
	src, err := s.Acquire(ctx)
	if err == nil {
		defer src.Release()
		listing.Source, listing.config = src, src.def.Config.Stream
		if listing.Partitions, err = src.Partitions(ctx); err != nil {
			// A purge must not depend on the listing, which keeps failing if one of several topics has been deleted.
			s.setPurgeGoals(ctx, src, purge)
		}
		listing.ends = s.trackEnds(ctx, src, errors.Is(err, ingest.ErrNoStream))
	}
	if s.recordContact(err); err != nil {
		return err
	}
	listing.subscribedAt = sync.OnceValue(s.table.subscribedAt)
	if err := register(listing); err != nil {
		return err
	}
	s.setPurgeGoals(ctx, src, purge) // the controller now knows the partitions that are older than the purge
	if time.Since(s.retentionAt) > time.Minute {
		s.retentionAt = time.Now()
		ms, err := src.RetentionMillis(ctx)
		if err != nil {
			ms = -1
		}
		s.retention.Store(ms)
	}
	s.detectStuck(ctx, src)
	s.probeLag(ctx, src)
	return nil
}

// minListingInterval limits the rate of the requests that PartitionsAsOf makes.
const minListingInterval = 20 * time.Millisecond

// PartitionsAsOf returns the stream's partitions from a listing that began at or after the given time, which
// must not be in the future. Concurrent callers share listings. The caller must not modify the result.
func (s *Stream) PartitionsAsOf(ctx context.Context, at time.Time) ([]ingest.Partition, error) {
	var l Listing
	select {
	case l = <-s.listing:
		defer func() { s.listing <- l }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if l.Time.After(at) {
		return l.Partitions, nil
	}
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()
	retry.Sleep(ctx, time.Until(l.Time.Add(minListingInterval)))
	src, err := s.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer src.Release()
	begun := time.Now()
	parts, err := src.Partitions(ctx)
	if err == nil {
		l = Listing{Partitions: parts, Time: begun}
	}
	return parts, err
}

// recordContact records whether a listing succeeded.
func (s *Stream) recordContact(err error) {
	s.statusMu.Lock()
	defer s.statusMu.Unlock()
	switch {
	case err == nil:
		s.unlistedSince = time.Time{}
	case s.unlistedSince.IsZero():
		s.unlistedSince = time.Now()
	}
}

// UnreachableSince returns when partition listings began to fail, or zero if the last one succeeded.
func (s *Stream) UnreachableSince() time.Time {
	s.statusMu.Lock()
	defer s.statusMu.Unlock()
	return s.unlistedSince
}

// WithMissed returns the listed partitions, followed by the partitions that were created and expired between
// two listings. Such partitions show up as unlisted IDs between the highest registered ID and the highest
// listed ID. The caller registers them anyway, so that their readers report the lost records. registered holds
// the table's entries in the cluster state, by partition ID.
func WithMissed[P interface{ GetStream() string }](parts []ingest.Partition, cfg *schema.StreamConfig, registered map[uint32]P) []ingest.Partition {
	type topic struct {
		stream string
		place  uint32 // index among the table's streams; distinguishes streams whose source reports no ID
	}
	of := func(stream string, id uint32) topic {
		if len(cfg.WithTransactionTopic().Others) == 0 {
			return topic{stream: stream}
		}
		return topic{stream, id / schema.TopicPartitions}
	}
	next := map[topic]uint32{}
	for id, p := range registered {
		t := of(p.GetStream(), id)
		next[t] = max(next[t], id+1)
	}
	listed := map[uint32]bool{}
	for _, p := range parts {
		listed[p.ID] = true
	}
	out := slices.Clip(parts)
	all := cfg.WithTransactionTopic().All()
	for _, p := range parts {
		if schema.IsWritePartition(p.ID) {
			continue // buckets never expire, and their IDs are not consecutive
		}
		if place := int(of(p.Stream, p.ID).place); place < len(all) && all[place].PartitionSubset() != "" {
			continue // the unlisted partitions exist, but belong to other tables
		}
		for id := next[of(p.Stream, p.ID)]; id > 0 && id < p.ID; id++ {
			if !listed[id] {
				listed[id] = true
				out = append(out, ingest.Partition{ID: id, Name: fmt.Sprint(id), Stream: p.Stream, Closed: true})
			}
		}
	}
	return out
}

// ResolveStart returns the offset at which a table begins to read a new partition. Its initial partitions
// start at the position that cfg specifies. Later ones start at their first record, so nothing written
// between two listings is lost. createdAfter is a time in Unix ms before the partition was created, or 0.
func (l Listing) ResolveStart(ctx context.Context, cfg *schema.StreamConfig, p ingest.Partition, initial bool, createdAfter int64) (ingest.Offset, error) {
	start, err := ParseStart(cfg)
	if err != nil {
		return "", err
	}
	if initial && start.Kind == ingest.StartLatest {
		start = l.latestStart(p)
	}
	if start = PartitionStart(p, start); !initial || start.Kind == ingest.StartEarliest {
		start = ingest.Start{Kind: ingest.StartEarliest, Timestamp: createdAfter}
	}
	offset, err := l.Source.Resolve(ctx, p.ID, start)
	if err != nil {
		return "", fmt.Errorf("could not find the start of partition %s: %w", p.Name, err)
	}
	return offset, nil
}

// maxDiscoveryDelay is for how long after subscribing a table can still start at the current end of its stream.
// After a longer delay, that would skip the records produced in the meantime, so the start is found by timestamp.
const maxDiscoveryDelay = time.Second

// latestStart returns the start of a partition for a table that wants only the records that follow its creation.
// Record timestamps are the last resort, because producers can set them.
func (l Listing) latestStart(p ingest.Partition) ingest.Start {
	if start, ok := startAfterEnd(l.ends, l.config, p); ok {
		return start
	}
	if at := l.subscribedAt(); !at.IsZero() && time.Since(at) > maxDiscoveryDelay {
		return ingest.Start{Kind: ingest.StartTimestamp, Timestamp: at.UnixMilli()}
	}
	return ingest.Start{Kind: ingest.StartLatest}
}
