package feed

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// readerSet runs a reader for each partition that this server has leased.
type readerSet struct {
	f       *feeder
	listed  map[uint32]ingest.Partition // the stream's partitions by ID; nil until they have been listed
	readers map[uint32]*blockSink
	started time.Time // start time of the session
	events  int       // the last result of feeder.partitionEvents
	running sync.WaitGroup
}

// runReaders starts and stops readers as partitions and leases change.
func (f *feeder) runReaders() error {
	s := readerSet{f: f, started: time.Now(), readers: map[uint32]*blockSink{}}
	defer s.running.Wait()
	recheck := time.After(f.svc.ElectionInterval)
	for {
		select {
		case s.listed = <-f.listings:
			s.removeFinished(true)
		case <-f.feed.leases.changed:
		case <-recheck:
		case <-f.ctx.Done():
			return nil
		}
		if s.listed == nil {
			s.listed = f.assumeListing()
		}
		if s.listed == nil {
			recheck = time.After(f.svc.ElectionInterval)
			continue
		}
		// Cancel the session on error instead of returning. The deferred Wait blocks until the
		// readers exit, which they do only once the session is canceled.
		f.abortOn(safego.Call(func() error {
			pause, err := s.reconcile()
			recheck = time.After(pause)
			return err
		}))
	}
}

// removeFinished releases the leases of the stream partitions whose readers have stopped and whose
// records are committed. If a reader stopped because its partition ended, the lease is kept until
// the partitions have been listed again (relisted), which reveals whether the stream was recreated.
func (s *readerSet) removeFinished(relisted bool) {
	for id, r := range s.readers {
		if r.flushed.Load() && (relisted || r.ctx.Err() != nil) {
			r.stop()
			delete(s.readers, id)
			s.f.feed.leases.release(id, s.f.committedIndex.Load())
		}
	}
}

// reconcile acquires and releases this server's leases on stream partitions, and starts and stops
// their readers. It returns the delay until the next call.
func (s *readerSet) reconcile() (time.Duration, error) {
	f, fd := s.f, s.f.feed
	if f.obsolete() {
		return 0, errSessionObsolete
	}
	s.removeFinished(false)
	if n := f.partitionEvents(); n != s.events { // some feeder has registered or finished a partition
		s.events = n
		fd.Stream.RequestDiscovery()
	}
	health := pb.FeederHealth_FEEDER_HEALTHY
	if fd.impaired() {
		// End the whole session so that a healthy peer takes over. Releasing the partitions one by
		// one would discard their status reports, which are the evidence that this feeder is
		// impaired.
		if fd.leases.hasHealthyPeer() {
			return 0, errSessionObsolete
		}
		health = pb.FeederHealth_FEEDER_IMPAIRED
	}
	st := f.env.View.State()
	positions := f.positions(st.Tables[f.table.ID])
	readable := s.readable(positions)
	f.partitionCount.Store(int32(len(readable)))
	fd.leases.want(readable, health)
	fd.announce()
	// Wait briefly for the other servers, which usually start at the same time. If this server took
	// every partition, it would have to decode all the records that it had fetched before it could
	// hand partitions over, which is slow with a backlog.
	if time.Since(s.started) < f.svc.ElectionInterval/2 && fd.leases.hasIdlePeer() {
		return pollInterval, nil
	}
	acquired, surplus, behind := fd.leases.decide(st.Index)
	if len(surplus) > 0 && boundaryTopic(f.table) != "" { // two servers were elected, and a unit needs all partitions
		return 0, errSessionObsolete
	}
	for _, id := range surplus {
		s.readers[id].stop()
	}
	// Reload the positions, because announce may have blocked for a while on a failed peer.
	positions = f.positions(f.state())
	for _, id := range acquired {
		if err := s.start(s.listed[id], positions[id]); err != nil {
			return 0, err
		}
	}
	fd.retainReports(func(id uint32) bool { return s.readers[id] != nil || positions[id].GetDone() })
	fd.announce()
	if behind {
		return pollInterval, nil
	}
	return f.svc.ElectionInterval / 4, nil
}

// readable returns the unfinished partitions whose parents are fully committed, by any server.
func (s *readerSet) readable(positions map[uint32]*pb.StreamPosition) []uint32 {
	unfinished := func(id uint32) bool { return positions[id] != nil && !fullyCommitted(s.listed[id], positions[id]) }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.listed)), func(id uint32) bool {
		return !unfinished(id) || slices.ContainsFunc(s.listed[id].Parents, unfinished)
	})
}

func (s *readerSet) start(p ingest.Partition, at *pb.StreamPosition) error {
	if at == nil { // the table was dropped
		return errSessionObsolete
	}
	r, err := s.f.newBlockSink(p, at)
	if err != nil {
		return err
	}
	r.ctx, r.stop = context.WithCancel(s.f.ctx)
	s.readers[p.ID] = r
	safego.Go(&s.running, func() error {
		defer r.reader.Release()
		r.reader.Run(r.ctx, r, r.progress)
		return send(s.f.ctx, s.f.stopped, r)
	}, s.f.abortOn)
	return nil
}
