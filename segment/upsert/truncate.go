package upsert

import "time"

// A TRUNCATE event of a change stream is stored as a marker: a deleted row whose key is NULL in all
// columns. Because the marker is a row, replicas, restarts and snapshots see the truncation at the
// same position without any other state.
//
// INVARIANT: a marker is kept as long as any row before it exists.

// truncateKey returns the hash of the key of TRUNCATE markers.
func (r *Rule) truncateKey() hash {
	var h hasher
	h.reset(1, r.Seed)
	for range r.Key {
		h.null(0)
	}
	return h.at(0)
}

// isTruncate reports whether a deleted row with the given key is a TRUNCATE marker.
func (x *Index) isTruncate(key hash) bool { return x.rule.Truncates && key == x.truncateKey }

// truncate applies the TRUNCATE marker with the given row number.
func (x *Index) truncate(marker uint64, now time.Time) error {
	from := max(x.begin, x.truncated)
	if marker-from > maxUndoEntries {
		// The undo log cannot hold this many rows, so earlier snapshots fail with
		// ErrSnapshotTooOld.
		now = time.Time{}
	}
	for row := from; row < marker; row++ {
		if !x.dead.has(row) {
			x.dead.kill(row, marker, now)
		}
	}
	x.dead.kill(marker, marker, now)
	x.truncated, x.evictedAt = marker, marker+1
	return x.keys.deleteFunc(func(uint64) bool { return true })
}
