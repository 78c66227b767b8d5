package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/segment/upsert"
)

// Of a table whose rows replace others, each partition has an index that tells which rows
// stand (segment/upsert). It follows the rows of the partition in whatever form they are
// here: consumers, queries and reconcile take up what it lacks. A start takes up all rows, or those
// behind the last ones that it had written down (keptkeys.go); until then the partition's segments are not
// served.

// keySets holds the indexes of this server.
type keySets struct {
	mu    sync.Mutex
	m     map[partitionID]*keySet
	swept bool // reconcile's: files of partitions that are not here were removed
}

type partitionID struct{ table, partition uint32 }

// keySet is the index of one partition with what feeds it.
type keySet struct {
	srv *Server
	id  partitionID
	def *schema.Table
	// purged is the last purge of whose rows the index and its file know nothing: see purgedkeys.go.
	purged atomic.Uint64
	// lateRowsDue is the earliest time, in µs, at which late rows are recorded again.
	lateRowsDue atomic.Int64
	// pins counts the segments that refer to this index. A segment can outlive its assignment to
	// this server and then be assigned again, so the index stays open while it is pinned.
	pins atomic.Int32

	work sync.Mutex // held by who takes rows up
	// begin is the first row of the partition, as the state shows it; guarded by work.
	begin uint64
	gone  bool               // the partition is elsewhere; guarded by work
	seen  *clusterview.Table // when parts were looked for; reconcile's

	mu    sync.Mutex // guards the fields below; taken last
	x     *upsert.Index
	parts []keyPart // of this partition, by their first rows
	file  keptKeys
}

// keyPart is a segment that has rows for the index.
type keyPart struct {
	first uint64
	h     *holder
}

// of returns the index of a partition, nil for tables of which all rows stand.
func (s *Server) keysOf(t *schema.Table, partition uint32) *keySet {
	k := s.pinKeys(t, partition)
	k.unpin()
	return k
}

// pinKeys is like keysOf, but keeps the index open until the caller calls unpin.
func (s *Server) pinKeys(t *schema.Table, partition uint32) *keySet {
	if t == nil {
		return nil
	}
	rule := upsert.RuleOf(t)
	if rule == nil {
		return nil
	}
	id := partitionID{t.ID, partition}
	s.keys.mu.Lock()
	defer s.keys.mu.Unlock()
	k := s.keys.m[id]
	if k == nil {
		k = &keySet{srv: s, id: id, def: t}
		k.purged.Store(purgedIndex(s.view.State().Tables[t.ID], partition))
		k.x = upsert.New(*rule, 0, k.find, k.srv.memory.arena)
		if s.keys.m == nil {
			s.keys.m = map[partitionID]*keySet{}
		}
		s.keys.m[id] = k
	}
	k.pins.Add(1)
	return k
}

func (k *keySet) unpin() {
	if k != nil {
		k.pins.Add(-1)
	}
}

// index returns the index as it is now; reset puts another in its place.
func (k *keySet) index() *upsert.Index {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.x
}

// reset begins the index anew: rows that it has taken up are read again. The caller holds
// work.
func (k *keySet) reset() {
	if k.gone {
		return
	}
	next := upsert.New(*upsert.RuleOf(k.def), k.begin, k.find, k.srv.memory.arena)
	k.mu.Lock()
	old := k.x
	k.x, k.file.waits = next, k.file.end > 0
	k.mu.Unlock()
	old.Close() // it may look for rows, which takes mu
}

// has tells whether the rows of a segment are in the index, as far as they are not still
// to come. A nil keySet lacks nothing.
func (k *keySet) has(seg *pb.Segment) bool {
	if k == nil {
		return true
	}
	end := seg.FirstSeq
	if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
		end += api.Numbers(seg)
	}
	return k.index().Next() >= end
}

// find is the upsert.Find of the partition.
func (k *keySet) find(row uint64) segment.Segment {
	for range 2 {
		k.mu.Lock()
		parts := k.parts
		k.mu.Unlock()
		t := k.srv.view.State().Tables[k.id.table]
		for i := upperPart(parts, row); i >= 0; i-- {
			seg, ok := parts[i].h.acquire()
			if !ok {
				continue
			}
			m := seg.Metadata()
			if end, err := upsert.End(seg); err == nil && row >= m.FirstSeq && row < max(end, purgedEnd(t, m)) && counts(t, parts[i].h, m) {
				return seg
			}
			seg.Release()
		}
		k.look()
	}
	return nil
}

// upperPart returns the index of the last part that begins at a row or before it, -1 for none.
func upperPart(parts []keyPart, row uint64) int {
	i, _ := slices.BinarySearchFunc(parts, row, func(p keyPart, row uint64) int {
		if p.first <= row {
			return -1
		}
		return 1
	})
	return i - 1
}

// look finds the segments of the partition that are here. The index may be locked.
func (k *keySet) look() {
	var parts []keyPart
	for _, h := range k.srv.set.all() {
		if h.tableID != k.id.table || h.partition != k.id.partition {
			continue
		}
		if seg, ok := h.acquire(); ok {
			parts = append(parts, keyPart{seg.Metadata().FirstSeq, h})
			seg.Release()
		}
	}
	slices.SortStableFunc(parts, func(a, b keyPart) int { return cmp.Compare(a.first, b.first) })
	k.mu.Lock()
	defer k.mu.Unlock()
	k.parts = parts
}

// tidy forgets what is kept of segments that are gone.
func (k *keySet) tidy() {
	k.look()
	k.mu.Lock()
	x, parts := k.x, k.parts
	k.mu.Unlock()
	x.Keep(func(name string) bool {
		return slices.ContainsFunc(parts, func(p keyPart) bool { return p.h.name == name })
	})
}

// reach takes up the rows before end, as far as they are here.
func (k *keySet) reach(ctx context.Context, end uint64) error {
	k.work.Lock()
	defer k.work.Unlock()
	err := k.advance(ctx, k.index(), end)
	if err != nil && ctx.Err() == nil {
		k.dropKept()
		k.reset() // it may be anywhere in the rows that failed
		return fmt.Errorf("primary key index of table %q, partition %d: %w", k.def.Name, k.id.partition, err)
	}
	return err
}

// advance is reach for any index of the partition's rows.
func (k *keySet) advance(ctx context.Context, x *upsert.Index, end uint64) error {
	for next := x.Next(); next < end; next = x.Next() {
		if err := ctx.Err(); err != nil {
			return err
		}
		seg := k.find(next)
		if seg == nil {
			if after := k.gap(next); after > next {
				x.Skip(after)
				continue
			}
			return nil // it is on its way
		}
		err := segment.Guard(func() error { return k.take(x, seg, k.came(seg)) })
		if errors.Is(err, segment.ErrCorrupt) {
			k.srv.checkCorrupt([]segment.Segment{seg}, err)
		}
		behind := purgedEnd(k.srv.view.State().Tables[k.id.table], seg.Metadata())
		seg.Release()
		if err != nil {
			return err
		}
		x.Skip(behind)
	}
	return nil
}

// gap returns the first row behind one that exists, the row itself if it does or may still come: somebody
// may have given up a segment in the middle of a partition, since it was lost.
func (k *keySet) gap(row uint64) uint64 {
	t := k.srv.view.State().Tables[k.id.table]
	if t == nil {
		return row
	}
	after := uint64(math.MaxUint64)
	for seg := range t.From(k.id.partition, 0) {
		switch {
		case seg.Staged:
		case seg.FirstSeq > row:
			after = min(after, seg.FirstSeq)
		case seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || row < seg.FirstSeq+api.Numbers(seg):
			return row
		}
	}
	if after == math.MaxUint64 {
		return row
	}
	return after
}

// came returns when the rows of a segment came, zero for longer ago than anybody asks for.
func (k *keySet) came(seg segment.Segment) time.Time {
	now, keep := k.srv.cfg.Now(), upsert.Moments(k.def)
	at := now
	if sealed := seg.Metadata().SealedMicros; sealed > 0 {
		at = time.UnixMicro(sealed)
	}
	if now.Sub(at) > keep {
		return time.Time{}
	}
	k.index().Forget(now.Add(-keep))
	return at
}

// follow takes up the rows that a consumer has just shown. Where the index is busy, or not
// yet there, it is left to others.
func (k *keySet) follow(live *mutable.Segment) {
	if k == nil || !k.work.TryLock() {
		return
	}
	defer k.work.Unlock()
	view := live.Snapshot()
	defer view.Release()
	x := k.index()
	if x.Next() < view.Metadata().FirstSeq {
		return
	}
	if err := k.take(x, view, k.came(view)); err != nil && !k.gone {
		k.srv.log.Warn("rebuilding primary key index", "table", k.def.Name, "partition", k.id.partition, "err", err)
		k.dropKept()
		k.reset()
	}
}

// beginAt tells from which row on a consumer appends. If the index has taken up later
// ones, they may become others: it begins anew.
func (k *keySet) beginAt(row uint64) {
	if k == nil || k.index().Next() <= row {
		return
	}
	k.work.Lock()
	defer k.work.Unlock()
	if k.index().Next() > row {
		k.reset()
	}
}

// followKeys brings the indexes up to the sealed rows that are here. Only reconcile
// calls it.
func (s *Server) followKeys(st *clusterview.State) {
	wanted := map[partitionID]*keySet{}
	for _, t := range st.Tables {
		if t.Def == nil || !t.Def.Config.Replaces() {
			continue
		}
		for partition, span := range s.spans(t) {
			k := s.keysOf(t.Def, partition)
			if k == nil {
				continue
			}
			wanted[k.id] = k
			if k.beginWith(span.first); k.seen != t {
				k.seen = t
				k.tidy()
			}
			s.takeUp(st, k, span, purgedIndex(t, partition))
			k.reconcileLateRows(t)
		}
	}
	if gone := s.keys.retain(wanted); st.Synced && (gone || !s.keys.swept) {
		s.keys.swept = true
		s.sweepKeys(wanted)
	}
}

// takeUp brings an index up to the sealed rows that are here, and has it written down when it is.
func (s *Server) takeUp(st *clusterview.State, k *keySet, span keySpan, purged uint64) {
	var do func(ctx context.Context) error
	switch {
	case k.index().Next() < span.end && k.begins(st, span):
		do = func(ctx context.Context) error {
			k.resume()
			return k.reach(ctx, span.end)
		}
	case k.purged.Load() < purged:
		if span.end < span.exist { // segments are on their way
			return
		}
		do = func(ctx context.Context) error { return k.renew(ctx, span.end, purged) }
	case k.worthKeeping(span.end):
		do = func(ctx context.Context) error { return failed(stepKeep, k.keep(ctx, span.end)) }
	default:
		return
	}
	s.task(fmt.Sprintf("keys of %s, partition %d", k.def.Name, k.id.partition), func(ctx context.Context) error {
		release, err := slot(ctx, s.keySlots)
		if err != nil {
			return err
		}
		defer release()
		return do(ctx)
	})
}

// beginWith tells where the partition begins: later than before where rows expired, earlier
// where segments came here that were elsewhere.
func (k *keySet) beginWith(row uint64) {
	if !k.work.TryLock() {
		return // reconcile comes again
	}
	defer k.work.Unlock()
	earlier := row < k.begin
	if k.begin = row; earlier {
		k.reset()
	}
	k.index().Begin(row)
}

// keySpan is the rows [first, end) of a partition that are sealed here. exist is the number behind
// the last one that is sealed anywhere.
type keySpan struct{ first, end, exist uint64 }

// spans returns the sealed rows of each partition that this server has a part of: those
// that follow one another from the first on.
func (s *Server) spans(t *clusterview.Table) map[uint32]keySpan {
	all, here := map[uint32]keySpan{}, map[uint32]bool{}
	for _, seg := range t.Sorted() {
		if seg.Staged {
			continue
		}
		span, known := all[seg.Partition]
		if !known {
			span = keySpan{seg.FirstSeq, seg.FirstSeq, seg.FirstSeq}
		} else if seg.FirstSeq > span.exist && span.end == span.exist {
			span.end = seg.FirstSeq // the rows in between were given up
		}
		if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			span.exist = max(span.exist, seg.FirstSeq+api.Numbers(seg))
		}
		if h := s.set.get(seg.Name); h != nil && h.isSealed() && seg.FirstSeq <= span.end {
			span.end = max(span.end, seg.FirstSeq+api.Numbers(seg))
		}
		all[seg.Partition], here[seg.Partition] = span, here[seg.Partition] || s.placedHere(seg)
	}
	maps.DeleteFunc(all, func(partition uint32, _ keySpan) bool { return !here[partition] })
	return all
}

// retain closes the indexes of partitions that are here no more, and tells whether there were any.
func (ks *keySets) retain(wanted map[partitionID]*keySet) (gone bool) {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	for id, k := range ks.m {
		if wanted[id] == nil && k.pins.Load() == 0 && k.work.TryLock() {
			k.gone, gone = true, true
			k.index().Close()
			k.work.Unlock()
			delete(ks.m, id)
		}
	}
	return gone
}

func (ks *keySets) close() { ks.retain(nil) }

// bytes returns the memory that the indexes of this server hold.
func (ks *keySets) bytes() (n int64) {
	for _, k := range ks.all() {
		n += k.index().Stats().Bytes
	}
	return n
}

// all returns the indexes of this server.
func (ks *keySets) all() (out []*keySet) {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	for _, k := range ks.m {
		out = append(out, k)
	}
	return out
}
