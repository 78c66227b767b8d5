// Package upsert finds out which rows of a partition stand: of the rows with one primary
// key the latest, or the first. It knows rows by their numbers (`_seq`) and reads them from
// whatever segment has them; it knows no streams, no files and no cluster.
//
// What it knows follows from the rows of the partition in their order, and from nothing else.
// So all replicas come to the same, and so does a server that starts. What Save writes is a way
// to begin later than with the first row, and no more. And because segments are known by row numbers alone, it does not matter to
// an Index how the rows are divided into segments, or in which form these are: sealing,
// merging and fetching a segment change nothing.
//
// The exception is a row that lost to one that has since been deleted: see late.go.
//
// Only a purge changes what follows from the rows (Purged). An index from before it goes on working with
// the segments from after it, until a new one has taken these up.
//
// A row that does not stand is dead from the row on that took its place. A reader that sees
// the rows before some number sees exactly one row of each key, whatever comes meanwhile.
package upsert

import (
	"errors"
	"sync"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// Find returns the segment that has a row, retained for the caller, nil if there is none. For a row
// that was purged it is the one that would have it.
type Find func(row uint64) segment.Segment

// Index tells which rows of one partition stand. It is safe for concurrent use.
type Index struct {
	rule        Rule
	find        Find
	truncateKey hash

	mu     sync.Mutex // guards the fields below
	begin  uint64     // the rows before it do not exist any more
	next   uint64     // the rows before it were taken up
	keys   *keyMap
	dead   dead
	values values
	// watermark advances only if the rule has a TTL.
	watermark watermark
	rows      batch
	masks     map[string]*masked // by segment
	// marks tell how the latest segments began, forgot up to where rows were taken up when keys were
	// forgotten last: see Save.
	marks  []mark
	forgot uint64
	// truncated is the latest TRUNCATE marker since the index was created or restored.
	truncated uint64
	// lastDelete is the latest row that a change event deleted: see justDeleted.
	lastDelete death
	err        error // why no more rows can be taken up
}

// New returns the index of a partition that begins with a row. find is asked for rows
// that were taken up before. arena has the memory of keys; nil is without a limit.
func New(rule Rule, first uint64, find Find, arena *vfs.Arena) *Index {
	x := &Index{rule: rule, find: find, truncateKey: rule.truncateKey(), next: first, keys: newKeyMap(arena), masks: map[string]*masked{}, watermark: newWatermark()}
	x.Begin(first)
	return x
}

// Next returns the number behind the last row that was taken up.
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

// Begin tells that the partition begins with a later row than before. The keys of the rows
// before it are as if they had never been.
func (x *Index) Begin(row uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.begin, x.next = max(x.begin, row), max(x.next, row)
	x.dead.begin(row)
}

// Skip tells that the rows before one which were not taken up yet do not exist any more.
func (x *Index) Skip(row uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.next = max(x.next, row)
}

// Forget drops what tells moments before a time apart.
func (x *Index) Forget(before time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.dead.forget(before)
}

// Close gives the memory back. An index that is closed takes up nothing and tells nothing.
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

// takeRows is the number of rows that are taken up at once. Readers come in between.
const takeRows = 4096

// touchRows is the number of keys that are touched at once: what that reads must still be
// in the nearest cache when it is used.
const touchRows = 256

// Take takes up the rows of a segment that follow those taken up before, as far as it has
// them. now is when they came, zero for so long ago that no reader asks for a moment before
// them. Where the segment begins behind Next, rows in between do not exist any more.
func (x *Index) Take(seg segment.Segment, now time.Time) error { return x.TakeExcept(seg, now, nil) }

// TakeExcept is Take for a segment with rows that are known to be late (see Late). These rows are
// never visible and replace no other row. rejected has their numbers relative to the segment's first
// row, and may be nil.
func (x *Index) TakeExcept(seg segment.Segment, now time.Time, rejected *roaring.Bitmap) error {
	r, err := newReader(seg, &x.rule)
	if err != nil {
		return err
	}
	for {
		more, err := x.takeSome(r, now, rejected)
		if err != nil || !more {
			return err
		}
	}
}

func (x *Index) takeSome(r *reader, now time.Time, rejected *roaring.Bitmap) (more bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil {
		return false, x.err
	}
	if x.next >= r.end {
		return false, nil
	}
	if x.next <= r.first {
		x.mark(r.first)
	}
	if r.first == r.end { // all of its rows were purged, or none has come yet
		x.next = r.first
		return false, nil
	}
	if err := r.read(x.next, &x.rows); err != nil {
		return false, err
	}
	x.rows.first, x.rows.rejected = r.first, rejected
	if err := x.take(&x.rows, now); err != nil {
		x.err = err
		return false, err
	}
	x.next = x.rows.end
	return x.next < r.end, nil
}

// take takes up a batch of rows.
func (x *Index) take(b *batch, now time.Time) error {
	if x.rule.Compare != 0 {
		if err := x.compare(b); err != nil {
			return err
		}
	}
	expires := x.rule.expires()
	for i, row := range b.seqs {
		if i%touchRows == 0 {
			x.keys.touch(b.keys.a[i:min(i+touchRows, len(b.seqs))])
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
		replaces := there // unless it is forgotten
		if there {
			old = at.row()
			if x.rule.Compare != 0 {
				value := x.values.of(b, i, old)
				replaces, newer = value >= x.rule.oldest(x.watermark.value, x.dead.has(old)), b.values[i] >= value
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
		case replaces && !x.dead.has(old): // it is, if it took its key away
			x.dead.kill(old, row, now)
			if deletes && x.rule.Changes {
				x.lastDelete = death{cause: row, row: old}
			}
		case there:
			x.dead.pass(old, row, now)
		}
		if deletes {
			x.dead.kill(row, row, now)
		}
	}
	return x.forget()
}

// forget frees the memory of keys that do not count any more, once they are many.
func (x *Index) forget() error {
	if x.rule.ttl == 0 {
		return nil
	}
	limit := x.rule.before(x.watermark.value, x.rule.ttl)
	if x.values.passed(limit) < x.keys.n/4 {
		return nil
	}
	x.values.forget(limit)
	x.forgot = x.rows.end
	return x.keys.forget(func(row uint64) bool { return x.values.below(row, limit) })
}

// Stats is what an index holds.
type Stats struct {
	Keys            int
	KeyBytes, Bytes int64 // of the map alone, and of everything
}

// Stats returns what the index holds.
func (x *Index) Stats() Stats {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := Stats{Keys: x.keys.n, KeyBytes: x.keys.bytes()}
	s.Bytes = s.KeyBytes + x.dead.bytes() + x.values.bytes()
	return s
}

// batch is rows as the index takes them up.
type batch struct {
	seqs    []uint64
	end     uint64 // what follows them
	keys    hasher
	values  []int64 // of Compare
	deleted []bool  // empty when none is
	was     []int64 // see Index.compare
	vec     column.Vector

	first    uint64          // of the segment
	rejected *roaring.Bitmap // see TakeExcept
}
