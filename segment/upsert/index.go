// Package upsert implements the per-partition primary-key index of upsert and deduplication tables.
// The index determines which row of each key is visible, like Pinot's validDocIds.
//
// The index is a deterministic function of the partition's rows in sequence order, so replicas and
// restarted servers agree, and checkpoints (Save) only speed up startup. It identifies rows by
// sequence number (_seq), so sealing, merging and downloading segments do not affect it. There are
// two exceptions:
//
//   - A row that lost to a since-deleted row needs extra state. See late_rows.go.
//   - A purge changes the input (Purged). The old index keeps working with the purged segments
//     until a new index has been built.
//
// A superseded row is dead from the sequence number of its successor onward. A reader at a fixed
// sequence number therefore sees one version of each key, regardless of concurrent ingestion.
//
// Index.mu guards all mutable state of an index and is held while calling Find.
//
// Lock order: Index.mu is held while the index reads rows, so it precedes the locks that the caller
// needs to look up a segment. No lock is acquired under restorer.mu.
package upsert

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// Find returns the segment whose sequence range contains row, even if the row was purged, or nil.
// The caller must release the segment.
type Find func(row uint64) segment.Segment

// findIn is like Find, but searches segs.
func findIn(segs []segment.Segment, row uint64) segment.Segment {
	for _, s := range segs {
		if row < s.Metadata().FirstSeq {
			continue
		}
		if end, err := End(s); err == nil && row < end {
			s.Retain()
			return s
		}
	}
	return nil
}

// Index tracks the visible rows of one partition. It is safe for concurrent use.
type Index struct {
	rule        Rule
	find        Find
	truncateKey hash

	mu     sync.Mutex // guards the fields below
	begin  uint64     // first row of the partition; earlier rows were deleted
	next   uint64     // next row to index
	keys   *keyMap
	dead   deadSet
	values comparisonCache
	// watermark is the comparison value that key expiry is measured from. It advances only if the
	// rule has a TTL.
	watermark watermark
	rows      batch
	masks     map[string]*cachedMask // cached bitmaps of each segment's visible rows, by segment name
	compacted map[string]compaction  // results of HideCompacted, by segment name
	// marks records the index's state at recent segment boundaries, so that Save can write a
	// checkpoint as of one of them. evictedAt is the sequence number at which keys were last
	// evicted. Save cannot use a boundary before evictedAt, because the evicted keys are gone.
	marks     []mark
	evictedAt uint64
	// truncated is the sequence number of the latest row that represents a TRUNCATE event, or 0 if
	// there was none since the index was created or restored.
	truncated uint64
	err       error // set by an indexing failure or Close; later calls return it
}

// New returns an empty index for a partition that starts at sequence number first. find fetches
// previously indexed rows. arena allocates the key map, and nil means no limit.
func New(rule Rule, first uint64, find Find, arena *resource.Arena) *Index {
	x := &Index{
		rule:        rule,
		find:        find,
		truncateKey: rule.truncateKey(),
		next:        first,
		keys:        newKeyMap(arena),
		masks:       map[string]*cachedMask{},
		compacted:   map[string]compaction{},
		watermark:   newWatermark(),
	}
	x.keys.base = schema.BucketOfSeq(first).FirstSeq()
	x.Begin(first)
	return x
}

// Next returns one past the last indexed sequence number.
func (x *Index) Next() uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.next
}

// First returns the first row of the partition.
func (x *Index) First() uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.begin
}

// Begin advances the start of the partition. Keys whose current version precedes row are treated as
// absent.
func (x *Index) Begin(row uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.begin, x.next = max(x.begin, row), max(x.next, row)
	x.dead.begin(row)
}

// Skip advances Next to row, past rows that no longer exist.
func (x *Index) Skip(row uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.next = max(x.next, row)
}

// TrimUndoLog drops visibility history older than before, oldest first, until Stats.UndoBytes is at most keepBytes.
func (x *Index) TrimUndoLog(before time.Time, keepBytes int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.dead.trimLog(before, int(keepBytes/undoEntryBytes))
}

// Close frees the key map. Later indexing and visibility requests return ErrClosed.
func (x *Index) Close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !errors.Is(x.err, ErrClosed) {
		x.keys.free()
		x.keys, x.err = newKeyMap(nil), ErrClosed
	}
}

// ErrClosed is returned by an index that was closed.
var ErrClosed = errors.New("the primary key index is closed")

// ErrPaused is returned by an index that takes no more rows until its arena has room.
var ErrPaused = errors.New("the primary key index is paused")

// batchRows is the number of rows indexed per lock acquisition.
const batchRows = 4096

// prefetchRows is the number of slots prefetched at once, sized to fit in the L1 cache.
const prefetchRows = 256

// IndexRows indexes the rows of seg from Next onward. Rows between Next and the start of seg count as
// deleted. now is the ingestion time, or zero if no reader needs a snapshot from before these rows.
// After an error that wraps ErrPaused, the index is intact, and a later call continues.
func (x *Index) IndexRows(seg segment.Segment, now time.Time) error {
	return x.IndexRowsExcept(seg, now, nil)
}

// IndexRowsExcept is like IndexRows, but skips rows that are known to have lost to an earlier row
// of their key (see Late). Those rows are never visible and replace no other row. rejected holds
// their numbers relative to the segment's first row, and may be nil.
func (x *Index) IndexRowsExcept(seg segment.Segment, now time.Time, rejected *roaring.Bitmap) error {
	r, err := newReader(seg, &x.rule)
	if err != nil {
		return err
	}
	for {
		more, err := x.indexBatch(r, now, rejected)
		if err != nil || !more {
			return err
		}
	}
}

func (x *Index) indexBatch(r *reader, now time.Time, rejected *roaring.Bitmap) (more bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil {
		return false, x.err
	}
	if x.next >= r.end {
		return false, nil
	}
	if err := x.keys.arena.CheckRoom(); err != nil { // a failure in the middle of a batch would ruin the index
		return false, fmt.Errorf("%w: %w", ErrPaused, err)
	}
	if x.next <= r.first {
		x.mark(r.first)
	}
	if r.first == r.end { // the segment is empty or fully purged
		x.next = r.first
		return false, nil
	}
	if err := r.read(x.next, &x.rows); err != nil {
		return false, err
	}
	x.rows.first, x.rows.rejected = r.first, rejected
	if err := x.apply(&x.rows, now); err != nil {
		x.err = err
		return false, err
	}
	if x.next = x.rows.end; x.next >= r.end && x.rows.vec.MemoryBytes() > maxIdleBatchBytes {
		x.rows.vec, x.rows.memory = column.Vector{}, nil
	}
	return x.next < r.end, nil
}

// apply indexes a batch.
func (x *Index) apply(b *batch, now time.Time) error {
	if x.rule.Compare != 0 {
		if err := x.compare(b); err != nil {
			return err
		}
	}
	expires := x.rule.expires()
	for i, row := range b.seqs {
		if i%prefetchRows == 0 {
			x.keys.prefetch(b.keys.a[i:min(i+prefetchRows, len(b.seqs))])
		}
		if x.rule.Compare != 0 {
			x.values.note(row, b.values[i])
			if expires {
				x.watermark.add(row, b.values[i])
			}
		}
		if b.rejected != nil && b.rejected.Contains(uint32(row-b.first)) {
			x.dead.kill(row, row, now)
			continue
		}
		h, deletes := b.keys.at(i), len(b.deleted) > 0 && b.deleted[i]
		if deletes && x.isTruncate(h) {
			if err := x.truncate(row, now); err != nil {
				return err
			}
			continue
		}
		at := x.keys.find(h)
		old, newer := uint64(0), true
		there := at.found && at.row() >= x.begin
		replaces := there // set to false below if the key's TTL has expired
		if there {
			old = at.row()
			if x.rule.Compare != 0 {
				value := x.values.of(b, i, old)
				replaces, newer = value >= x.rule.oldest(x.watermark.value, x.dead.has(old)), b.values[i] >= value || b.isUnconditional(i)
			}
		}
		if replaces && (x.rule.First || !newer) {
			x.dead.kill(row, row, now)
			if old < b.first {
				x.dead.markLate(row, old)
			}
			continue
		}
		if err := x.keys.put(at, h, row); err != nil {
			return err
		}
		switch {
		case replaces && !x.dead.has(old):
			// Hide the key's previous row. This case excludes a previous row that is a tombstone,
			// which was already marked dead when it was indexed.
			x.dead.kill(old, row, now)
		case there:
			x.dead.logKeyUpdate(old, row, now)
		}
		if deletes {
			x.dead.kill(row, row, now)
		}
	}
	return x.evictExpired()
}

// evictExpired removes the primary keys whose TTL has passed. That takes a scan of all keys, so it
// waits until the number of expired rows reaches a quarter of the number of keys.
func (x *Index) evictExpired() error {
	if x.rule.ttl == 0 {
		return nil
	}
	limit := x.rule.before(x.watermark.value, x.rule.ttl)
	if x.values.countExpired(limit) < x.keys.n/4 {
		return nil
	}
	x.values.markEvicted(limit)
	x.evictedAt = x.rows.end
	return x.keys.deleteFunc(func(row uint64) bool { return x.values.below(row, limit) })
}

// Stats describes the size of an index.
type Stats struct {
	Keys            int
	KeyBytes, Bytes int64 // size of the key map, and of the whole index
	UndoBytes       int64 // size of the entries in the undo log
}

// Stats returns the current size of the index.
func (x *Index) Stats() Stats {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := Stats{Keys: x.keys.n, KeyBytes: x.keys.bytes(), UndoBytes: int64(x.dead.n) * undoEntryBytes}
	s.Bytes = s.KeyBytes + x.dead.bytes() + x.values.bytes()
	return s
}

// batch holds decoded rows for indexing.
type batch struct {
	seqs       []uint64
	end        uint64 // one past the last sequence number
	keys       hasher
	values     []int64 // comparison value of each row
	deleted    []bool  // whether each row is a tombstone; empty if the table has no delete column
	prevValues []int64 // comparison value of each row's previous version
	vec        column.Vector
	memory     *resource.Account // limits vec
	prevVec    column.Vector     // scratch for prevValues

	first    uint64          // first sequence number of the segment
	rejected *roaring.Bitmap // rows known to have lost to an earlier row; see IndexRowsExcept
}

// isUnconditional reports whether row i is a tombstone without a comparison value; see Rule.Deleted.
func (b *batch) isUnconditional(i int) bool {
	return len(b.deleted) > 0 && b.deleted[i] && b.values[i] == nullValue
}
