package upsert

import (
	"cmp"
	"errors"
	"math/bits"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/segment"
)

// ErrSnapshotTooOld is returned when the undo log no longer reaches back to a read position.
var ErrSnapshotTooOld = errors.New("snapshot too old: its row visibility information is no longer available")

// deadSet is a bitmap of the rows that are invisible as of the partition's latest row. Its undo log
// records which row superseded each one, so a reader at an earlier position can reconstruct
// visibility.
type deadSet struct {
	// blocks holds the bitmap in blocks of rows. A row's bit is in
	// blocks[row/segment.BlockRows-base], which is nil if that block has no invisible rows.
	blocks []*deadBlock
	base   uint64
	log    []undoChunk // undo log, ordered by superseding row
	n      int         // entries in log
	// oldestReadSeq is the oldest read position that log can reconstruct.
	oldestReadSeq uint64
}

type deadBlock struct {
	bits [segment.BlockRows / 64]uint64
	// changed is the sequence number, plus 1, of the latest row that caused a row of this block to
	// be marked dead.
	changed uint64
	// late marks the rows that were never visible because a row of the same key in an earlier
	// segment took precedence. It is nil if there are none.
	late *lateRows
}

// undoChunk is a run of undo log entries with the time of the last one.
type undoChunk struct {
	at   time.Time
	list []undoEntry
}

// undoEntry records that one row superseded another. Both fields are sequence numbers: cause is the
// new row, and row is the superseded one.
type undoEntry struct{ cause, row uint64 }

// keyOnlyFlag is set in undoEntry.row if the row was already dead or expired, so that only its key
// map entry was replaced.
const keyOnlyFlag = 1 << 63

const (
	undoEntryBytes   = 16
	undoChunkEntries = 1 << 14
	// maxUndoEntries limits a partition's undo log to 256 MiB.
	maxUndoEntries = 1 << 24
)

// block returns block k, or nil if it has no dead rows.
func (d *deadSet) block(k uint64) *deadBlock {
	if k < d.base || k-d.base >= uint64(len(d.blocks)) {
		return nil
	}
	return d.blocks[k-d.base]
}

func (d *deadSet) has(row uint64) bool {
	b := d.block(row / segment.BlockRows)
	i := row % segment.BlockRows
	return b != nil && b.bits[i/64]>>(i%64)&1 != 0
}

// kill marks row as invisible. cause is the sequence number of the row that superseded it, or row
// itself if it was never visible. now is the timestamp for the undo log entry. If now is zero, the
// undo log is discarded instead of extended.
func (d *deadSet) kill(row, cause uint64, now time.Time) {
	k := row / segment.BlockRows
	if k < d.base {
		return // the row precedes the start of the partition
	}
	for uint64(len(d.blocks)) <= k-d.base {
		d.blocks = append(d.blocks, nil)
	}
	b := d.blocks[k-d.base]
	if b == nil {
		b = &deadBlock{}
		d.blocks[k-d.base] = b
	}
	i := row % segment.BlockRows
	b.bits[i/64] |= 1 << (i % 64)
	b.changed = cause + 1
	if row != cause {
		d.note(undoEntry{cause, row}, now)
	}
}

// logKeyUpdate records in the undo log that a primary key now maps to the new row cause instead of
// to row. It does not change visibility, and is used if row was already invisible or expired.
func (d *deadSet) logKeyUpdate(row, cause uint64, now time.Time) {
	d.note(undoEntry{cause, row | keyOnlyFlag}, now)
}

func (d *deadSet) note(x undoEntry, now time.Time) {
	if now.IsZero() {
		d.oldestReadSeq, d.log, d.n = x.cause+1, nil, 0
		return
	}
	if n := len(d.log); n == 0 || len(d.log[n-1].list) == undoChunkEntries {
		d.log = append(d.log, undoChunk{list: make([]undoEntry, 0, min(undoChunkEntries, 64<<min(n, 8)))})
	}
	last := &d.log[len(d.log)-1]
	last.at, last.list = now, append(last.list, x)
	d.n++
}

// versionBefore follows the undo log from row to the key's latest version before end. It returns
// false if the key had none.
func (d *deadSet) versionBefore(row, end uint64) (uint64, bool) {
	for row >= end {
		at := d.from(row)
		if at == len(d.log) {
			return 0, false
		}
		list := d.log[at].list
		i, found := slices.BinarySearchFunc(list, row, func(x undoEntry, cause uint64) int { return cmp.Compare(x.cause, cause) })
		if !found {
			return 0, false
		}
		row = list[i].row &^ keyOnlyFlag
	}
	return row, true
}

// from returns the index of the first undo chunk that has an entry whose superseding row is at or
// after cause.
func (d *deadSet) from(cause uint64) int {
	at, _ := slices.BinarySearchFunc(d.log, cause, func(x undoChunk, cause uint64) int {
		if x.list[len(x.list)-1].cause < cause {
			return -1
		}
		return 1
	})
	return at
}

// trimLog drops chunks older than before while the log has more than keep entries, and enforces maxUndoEntries.
func (d *deadSet) trimLog(before time.Time, keep int) {
	drop := 0
	for n := d.n; drop < len(d.log) && (d.log[drop].at.Before(before) && n > keep || n > maxUndoEntries); drop++ {
		n -= len(d.log[drop].list)
	}
	if drop == 0 {
		return
	}
	for _, x := range d.log[:drop] {
		d.n -= len(x.list)
		d.oldestReadSeq = x.list[len(x.list)-1].cause + 1
	}
	d.log = slices.Delete(d.log, 0, drop)
}

// since returns the rows in [first, end) that were superseded at or after readSeq.
func (d *deadSet) since(readSeq, first, end uint64) (out []uint64, err error) {
	if readSeq < d.oldestReadSeq {
		return nil, ErrSnapshotTooOld
	}
	for _, x := range d.log[d.from(readSeq):] {
		for _, one := range x.list {
			if one.cause >= readSeq && one.row >= first && one.row < end {
				out = append(out, one.row)
			}
		}
	}
	return out, nil
}

// changed returns the highest deadBlock.changed of the blocks that overlap [first, end), or 0 if
// they have no dead rows.
func (d *deadSet) changed(first, end uint64) (last uint64) {
	for k := first / segment.BlockRows; k*segment.BlockRows < end; k++ {
		if b := d.block(k); b != nil {
			last = max(last, b.changed)
		}
	}
	return last
}

// count returns the number of dead rows in [first, end).
func (d *deadSet) count(first, end uint64) uint64 {
	n := 0
	for row := first; row < end; row += 64 {
		w := d.word(row)
		if end-row < 64 {
			w &= 1<<(end-row) - 1
		}
		n += bits.OnesCount64(w)
	}
	return uint64(n)
}

// word returns the bits of rows [row, row+64).
func (d *deadSet) word(row uint64) uint64 {
	i, shift := row%segment.BlockRows/64, row%64
	var lo, hi uint64
	if b := d.block(row / segment.BlockRows); b != nil {
		if lo = b.bits[i]; i+1 < uint64(len(b.bits)) {
			hi = b.bits[i+1]
		}
	}
	if shift == 0 {
		return lo
	}
	if i+1 == segment.BlockRows/64 {
		if b := d.block(row/segment.BlockRows + 1); b != nil {
			hi = b.bits[0]
		}
	}
	return lo>>shift | hi<<(64-shift)
}

// begin drops the blocks that precede row.
func (d *deadSet) begin(row uint64) {
	k := row / segment.BlockRows
	if k <= d.base {
		return
	}
	d.blocks = slices.Delete(d.blocks, 0, int(min(k-d.base, uint64(len(d.blocks)))))
	d.base = k
}

func (d *deadSet) bytes() int64 {
	n := int64(0)
	for _, b := range d.blocks {
		if b != nil {
			n += segment.BlockRows/8 + 16
		}
		if b != nil && b.late != nil {
			n += segment.BlockRows/8 + 8
		}
	}
	for _, x := range d.log {
		n += int64(cap(x.list)) * undoEntryBytes
	}
	return n
}
