package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// remoteReads counts the reads of remote segments by table. It is safe for concurrent use.
type remoteReads struct {
	mu     sync.Mutex
	tables map[uint32]*tableReads
}

// tableReads counts one table's remote reads since the server started.
type tableReads struct {
	blockcache.Counters
	failure atomic.Pointer[string] // the last read error of a query
}

func (r *remoteReads) of(tableID uint32) *tableReads {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.tables[tableID] == nil {
		if r.tables == nil {
			r.tables = map[uint32]*tableReads{}
		}
		r.tables[tableID] = &tableReads{}
	}
	return r.tables[tableID]
}

// cacheName returns a segment's key in the block cache.
func cacheName(seg *pb.Segment) string {
	return fmt.Sprintf("%d.%s.%08x", seg.TableId, seg.Name, seg.Crc)
}

// OpenRemote reads a segment's footer from the block cache or the deep store, and checks that it
// matches the committed segment.
func (s *Service) OpenRemote(ctx context.Context, seg *pb.Segment) (*immutable.Remote, error) {
	object, err := s.remoteObject(seg)
	if err != nil {
		return nil, err
	}
	return s.openObject(ctx, seg, object)
}

// remoteObject returns a block cache object that reads a segment's file from the deep store.
func (s *Service) remoteObject(seg *pb.Segment) (*blockcache.Object, error) {
	key, err := s.env.DeepStore.Key(seg.Uri)
	if err != nil {
		return nil, err
	}
	tableID := seg.TableId // read outlives this version of seg
	read := func(ctx context.Context, off int64, p []byte) error {
		err := s.env.DeepStore.GetRange(ctx, key, off, p)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			// Query deadlines do not apply to ctx, so the request itself timed out. Record that as
			// a deep-store failure instead of a cancellation.
			ctx = context.WithoutCancel(ctx)
		}
		s.env.RecordDeepStoreResult(ctx, err)
		if t := s.env.View.State().Tables[tableID]; t != nil && t.Def != nil && err == nil {
			s.env.Meter.Add(t.Def, &pb.UsageCounts{StoreReads: 1, StoreReadBytes: uint64(len(p))})
		}
		return err
	}
	return &blockcache.Object{Name: cacheName(seg), Read: read, Counters: &s.reads.of(tableID).Counters}, nil
}

// openObject reads the footer of object, which holds the file of seg.
func (s *Service) openObject(ctx context.Context, seg *pb.Segment, object *blockcache.Object) (*immutable.Remote, error) {
	r, err := immutable.OpenRemote(s.cache.Session(ctx), object, seg.Bytes)
	if err != nil {
		if !object.Local {
			err = fmt.Errorf("%s: %w", seg.Uri, err)
		}
		return nil, err
	}
	if err := checkIdentity(r.Metadata(), seg); err != nil {
		s.cache.Evict(object) // do not cache the mismatched data, because the object may be repaired later
		return nil, err
	}
	return r, nil
}

// RemoteQuery tracks one fragment's reads of remote segments.
type RemoteQuery struct {
	session  *blockcache.Session // nil if the fragment has no remote segment
	segments int64
	viewed   []*immutable.Remote
}

// ViewRemote replaces the remote segments in segs with views that read under ctx. Call EndRemote after
// releasing them.
func (s *Service) ViewRemote(ctx context.Context, segs []segment.Segment) (q RemoteQuery) {
	var local *blockcache.Session // for files that could not be mapped, whose reads are not remote
	for i, seg := range segs {
		r, ok := seg.(*immutable.Remote)
		if !ok {
			continue
		}
		q.viewed = append(q.viewed, r)
		if r.Object().Local {
			if local == nil {
				local = s.cache.Session(ctx)
			}
			segs[i] = r.View(local)
			continue
		}
		if q.session == nil {
			q.session = s.cache.Session(ctx)
		}
		segs[i] = r.View(q.session)
		q.segments++
	}
	return q
}

// EndRemote frees the cached data of the segments that were open only for the fragment.
func (s *Service) EndRemote(q RemoteQuery) {
	for _, r := range q.viewed {
		if !s.segments.Get(r.Metadata().Name).KeepsOpen(r) {
			r.Uncache()
		}
	}
}

// Used reports whether the fragment reads any segment through the block cache.
func (q RemoteQuery) Used() bool { return len(q.viewed) > 0 }

// Stats returns the statistics of the reads so far.
func (q RemoteQuery) Stats() stats.Remote {
	if q.session == nil {
		return stats.Remote{}
	}
	c := &q.session.Counters
	return stats.Remote{
		Segments: q.segments, Requests: c.Requests.Load(), Bytes: c.Fetched.Load(), DiskBytes: c.FromDisk.Load(), MemoryBytes: c.FromMemory.Load(),
	}
}

// RemoteFailure converts a failed remote read to a SQL error, and returns nil for other errors. The
// SQLSTATE makes the broker retry on another replica, or reroute in case the segment was just
// deleted. A local file that was read through the block cache is quarantined if it is corrupt.
func (s *Service) RemoteFailure(ctx context.Context, tableID uint32, err error) error {
	var failed *blockcache.SourceError
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil && errors.Is(err, context.Cause(ctx)):
		return sqlerr.Canceled(ctx)
	case !errors.As(err, &failed):
		return nil
	case failed.Object.Local && errors.Is(err, segment.ErrCorrupt):
		s.quarantine(failed.Object.Name, err)
		return sqlerr.New(sqlerr.DataCorrupted, "%w", err)
	case failed.Object.Local:
		return nil
	}
	text := err.Error()
	s.reads.of(tableID).failure.Store(&text)
	const only = "The segment is in a remote tier, so its only copy is in the deep store."
	switch {
	case errors.Is(err, segment.ErrCorrupt):
		return sqlerr.New(sqlerr.DataCorrupted, "the deep store has a damaged object: %s", text).
			WithHint("%s", only+" Restore the object, or delete the segment.")
	case errors.Is(err, objstore.ErrNotFound):
		return sqlerr.New(sqlerr.IOError, "could not read from the deep store: %s", text).WithHint("%s", only+" Restore the object, or delete the segment.")
	}
	return sqlerr.New(sqlerr.IOError, "could not read from the deep store: %s", text).WithHint("%s", only)
}

// sweepCache evicts segments that are no longer remote from the block cache, and drops the counters
// of deleted tables.
func (s *Service) sweepCache(st *clusterview.State) {
	placed, now := map[string]bool{}, time.Now().UnixMicro()
	for _, t := range st.Tables {
		for _, seg := range t.Segments {
			if !s.env.Assigned(seg) {
				continue
			}
			// Also keep segments that are read from the deep store because they do not fit on the
			// local disk.
			if h := s.segments.Get(seg.Name); t.Def == nil || clusterstate.IsRemote(t.Def, seg, now) || h == nil || h.RemoteObject() != nil {
				placed[cacheName(seg)] = true
			}
		}
	}
	s.cache.Retain(func(object string) bool { return placed[object] })
	s.reads.mu.Lock()
	defer s.reads.mu.Unlock()
	maps.DeleteFunc(s.reads.tables, func(id uint32, _ *tableReads) bool { return st.Tables[id] == nil })
}

// remoteTable summarizes a table's remote segments on this server.
type remoteTable struct {
	*tableReads
	segstore.RemoteTotals
	table *clusterview.Table
}

// remoteTables summarizes the tables that have or had remote segments here. Each scrape of the metrics
// calls it, so it must not visit the segments.
func (s *Service) remoteTables() (out []remoteTable) {
	st := s.env.View.State()
	s.reads.mu.Lock()
	reads := maps.Clone(s.reads.tables)
	s.reads.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(reads)) {
		if t := st.Tables[id]; t != nil && t.Def != nil {
			out = append(out, remoteTable{reads[id], s.segments.RemoteTotals(id), t})
		}
	}
	return out
}

// cachedBytes returns how much of a table's remote segments the block cache holds.
func (s *Service) cachedBytes(t *clusterview.Table) (memory, disk int64) {
	for name := range t.Segments {
		h := s.segments.Get(name)
		if h == nil {
			continue
		}
		if object := h.RemoteObject(); object != nil {
			inMemory, onDisk := s.cache.CachedBytes(object)
			memory, disk = memory+inMemory, disk+onDisk
		}
	}
	return memory, disk
}

// RemoteRows returns this server's rows of clusterstate.SystemRemoteReads.
func (s *Service) RemoteRows() *column.Batch {
	b := instance.NewRows(slices.Concat([]schema.Type{schema.Text}, slices.Repeat([]schema.Type{schema.Int64}, 9), []schema.Type{schema.Text})...)
	for _, t := range s.remoteTables() {
		failure := ""
		if text := t.failure.Load(); text != nil {
			failure = *text
		}
		memory, disk := s.cachedBytes(t.table)
		instance.AppendRow(b, t.table.Def.NameWithType(), t.Segments, t.Bytes, memory, disk,
			t.Requests.Load(), t.Failures.Load(), t.Fetched.Load(), t.FromDisk.Load(), t.FromMemory.Load(), failure)
	}
	return b
}
