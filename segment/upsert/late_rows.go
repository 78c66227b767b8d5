package upsert

import (
	"math/bits"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/segment"
)

// A late row is one that was rejected on arrival because an earlier row of its key, the winner, has
// a higher comparison value or, under deduplication, simply came first. Late rows are stored like
// any others. Once the winner's segment has been deleted, nothing in the remaining rows says that
// they lost, so a rebuilt index would show them.
//
// The index therefore tracks the late rows whose winner is in an earlier segment. When the oldest
// segments are deleted, the caller stores the affected rows durably (Late, UntrackLate) and passes
// them to IndexRowsExcept whenever it builds an index.

// lateRows marks the rows of one block that lost on arrival to an existing row of their key (the
// winner) in an earlier segment.
type lateRows struct {
	bits         [segment.BlockRows / 64]uint64
	lowestWinner uint64
}

func (l *lateRows) isEmpty() bool { return l.bits == [len(l.bits)]uint64{} }

// markLate records that row lost on arrival to winner, an earlier row of the same key. row must
// already be marked dead.
func (d *deadSet) markLate(row, winner uint64) {
	b := d.block(row / segment.BlockRows)
	if b == nil {
		return // the row no longer exists
	}
	if b.late == nil {
		b.late = &lateRows{lowestWinner: winner}
	}
	i := row % segment.BlockRows
	b.late.bits[i/64] |= 1 << (i % 64)
	b.late.lowestWinner = min(b.late.lowestWinner, winner)
}

// Late returns, in ascending order, up to limit late rows whose winner has a sequence number below
// first. A late row was never visible because an existing row of its key, the winner, took
// precedence. Only the oldest winner of each block is recorded, so the result can also contain rows
// with later winners.
func (x *Index) Late(first uint64, limit int) (rows []uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i, b := range x.dead.blocks {
		if b == nil || b.late == nil || b.late.lowestWinner >= first {
			continue
		}
		base := (x.dead.base + uint64(i)) * segment.BlockRows
		for w, word := range &b.late.bits {
			for ; word != 0; word &= word - 1 {
				if len(rows) == limit {
					return rows
				}
				rows = append(rows, base+uint64(w*64+bits.TrailingZeros64(word)))
			}
		}
	}
	return rows
}

// UntrackLate stops tracking rows that Late returned. They remain invisible.
func (x *Index) UntrackLate(rows []uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for n, row := range rows {
		k, i := row/segment.BlockRows, row%segment.BlockRows
		b := x.dead.block(k)
		if b == nil || b.late == nil {
			continue
		}
		b.late.bits[i/64] &^= 1 << (i % 64)
		if last := n+1 == len(rows) || rows[n+1]/segment.BlockRows != k; last && b.late.isEmpty() {
			b.late = nil
		}
	}
}

// ShowsAny reports whether a row in rows is indexed and visible. rows holds offsets from the sequence number first.
func (x *Index) ShowsAny(first uint64, rows *roaring.Bitmap) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for offset := range roaring.Values(rows) {
		if row := first + uint64(offset); row >= x.begin && row < x.next && !x.dead.has(row) {
			return true
		}
	}
	return false
}

// Stored returns the subset of rows that seg still contains after merges and purges. rows must be
// within the sequence range of seg.
func Stored(seg segment.Segment, rows []uint64) (stored []uint64, err error) {
	r, err := newReader(seg, &Rule{})
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		_, ok, err := r.locate(row)
		if err != nil {
			return nil, err
		}
		if ok {
			stored = append(stored, row)
		}
	}
	return stored, nil
}
