package txn

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
)

// RowSet is a set of rows of one table, as a bitmap of row numbers for each segment. The zero value
// is empty.
type RowSet struct {
	N         int64
	BySegment map[string]*roaring.Bitmap
	// last and rows cache the most recently used entry of BySegment, to save a map lookup per row.
	last string
	rows *roaring.Bitmap
	// mergedBytes estimates the memory that ReadSet.Merge has added.
	mergedBytes int64
}

// Add adds the rows whose segment and row number are the first two columns of b, and counts them in
// N. It returns the rows that were new, because a join can find a row several times.
func (s *RowSet) Add(b *column.Batch) *column.Batch {
	var again []int
	for i := range b.N {
		if !s.AddRow(b.Cols[0].Value(i).B, b.Cols[1].Value(i).I) {
			again = append(again, i)
		}
	}
	s.N += int64(b.N - len(again))
	if len(again) == 0 {
		return b
	}
	return b.Where(func(i int) bool {
		if len(again) == 0 || again[0] != i {
			return true
		}
		again = again[1:]
		return false
	})
}

// AddRow adds a row and reports whether it was new. Unlike Add, it does not update the row count
// s.N.
func (s *RowSet) AddRow(segment []byte, row int64) bool {
	if s.rows == nil || string(segment) != s.last {
		s.last = string(segment)
		if s.rows = s.BySegment[s.last]; s.rows == nil {
			if s.BySegment == nil {
				s.BySegment = map[string]*roaring.Bitmap{}
			}
			s.rows = roaring.New()
			s.BySegment[s.last] = s.rows
		}
	}
	return row <= math.MaxUint32 && s.rows.CheckedAdd(uint32(row))
}

// Has reports whether the set contains a row. s may be nil.
func (s *RowSet) Has(segment []byte, row int64) bool {
	if s == nil || row > math.MaxUint32 {
		return false
	}
	rows := s.BySegment[string(segment)]
	return rows != nil && rows.Contains(uint32(row))
}

// Encode converts the set to the delete bitmaps of a commit. The set must not be used afterwards.
//
// blocks are the blocks that the transaction itself has written. Servers expose consecutive
// uncommitted blocks as one segment named after the first block, so Encode maps the row numbers of
// such a segment back to the individual blocks.
func (s *RowSet) Encode(blocks []*pb.WriteBlock) (out []*pb.SegmentRows) {
	for i, b := range blocks {
		rows := s.BySegment[clusterstate.UncommittedSegment(b.Id)]
		if rows == nil {
			continue
		}
		delete(s.BySegment, clusterstate.UncommittedSegment(b.Id))
		for _, b := range blocks[i:] {
			out = appendSegmentRows(out, b.Id, below(rows, b.Rows))
			if rows = roaring.AddOffset64(rows, -int64(b.Rows)); rows.IsEmpty() {
				break
			}
		}
	}
	for name, rows := range s.BySegment {
		out = appendSegmentRows(out, name, rows)
	}
	return out
}

// below returns the row numbers that are less than n.
func below(rows *roaring.Bitmap, n uint64) *roaring.Bitmap {
	out := rows.Clone()
	out.RemoveRange(n, 1<<32)
	return out
}

func appendSegmentRows(out []*pb.SegmentRows, name string, rows *roaring.Bitmap) []*pb.SegmentRows {
	if rows.IsEmpty() {
		return out
	}
	return append(out, &pb.SegmentRows{Segment: name, Rows: clusterstate.EncodeDeleteBitmap(rows)})
}

// ReadSet holds, by table ID, rows that a transaction depends on: those that it read FOR UPDATE, or
// those that its foreign keys reference. The zero value is empty.
type ReadSet map[uint32]*RowSet

// Add adds rows by segment and row number. It skips NULLs, which come from outer joins.
func (s *ReadSet) Add(table uint32, segments, rows *column.Vector) {
	for i := range segments.N {
		if !segments.IsNull(i) {
			s.AddRow(table, segments.Value(i).B, rows.Value(i).I)
		}
	}
}

// AddRow adds one row.
func (s *ReadSet) AddRow(table uint32, segment []byte, row int64) { s.of(table).AddRow(segment, row) }

func (s *ReadSet) of(table uint32) *RowSet {
	if *s == nil {
		*s = ReadSet{}
	}
	if (*s)[table] == nil {
		(*s)[table] = &RowSet{}
	}
	return (*s)[table]
}

// Merge adds the rows of others.
func (s *ReadSet) Merge(others ReadSet) {
	for table, rows := range others {
		for segment, list := range rows.BySegment {
			own := s.of(table)
			before := own.segmentBytes(segment)
			for _, row := range list.ToArray() {
				own.AddRow([]byte(segment), int64(row))
			}
			own.mergedBytes += own.segmentBytes(segment) - before
		}
	}
}

// readEntryBytes is the estimated memory of an empty bitmap or vector in a read set.
const readEntryBytes = 384

func (s *RowSet) segmentBytes(segment string) int64 {
	if rows := s.BySegment[segment]; rows != nil {
		return readEntryBytes + int64(rows.GetSizeInBytes())
	}
	return 0
}

// ReadBytes estimates the memory of the transaction's read sets. Its cost does not depend on their rows or segments.
func (tx *Txn) ReadBytes() int64 {
	n := min(tx.readKeyBytes, maxReadKeyBytes) + readEntryBytes*tx.readKeyVectors
	const lockCopies = 5 // the session's locks, its requests and the controller's state also list locked rows
	for _, rows := range tx.ReadSet {
		n += lockCopies * rows.mergedBytes
	}
	for _, rows := range tx.Referenced {
		n += rows.mergedBytes
	}
	return n
}

// Changes returns one Change per table, which makes the commit fail if another transaction has
// modified a row in the read set. It omits the transaction's own uncommitted rows, which no other
// transaction can modify.
func (s ReadSet) Changes() (out []Change) {
	for _, table := range slices.Sorted(maps.Keys(s)) {
		var readRows []*pb.SegmentRows
		for _, segment := range slices.Sorted(maps.Keys(s[table].BySegment)) {
			if strings.HasPrefix(segment, clusterstate.UncommittedSegment("")) {
				continue
			}
			readRows = appendSegmentRows(readRows, segment, s[table].BySegment[segment])
		}
		if len(readRows) > 0 {
			out = append(out, Change{Table: table, ReadRows: readRows})
		}
	}
	return out
}

// References is like Changes for referenced rows. The commit fails only if they are locked.
func (s ReadSet) References() []Change {
	changes := s.Changes()
	for i := range changes {
		changes[i].ReadRows, changes[i].ReferencedRows = nil, changes[i].ReadRows
	}
	return changes
}

// addReadSet adds the read set to the commit. The read set precedes all other changes, because they
// may alter or drop the tables that it refers to.
func (tx *Txn) addReadSet() {
	if tx.Writes.empty() || len(tx.ReadSet)+len(tx.Referenced) == 0 {
		return
	}
	if len(tx.Writes.definitions()) > 0 {
		// The transaction may have created a foreign key. Other sessions do not know it yet and
		// free keys without recording them, so the referenced rows must stay in place.
		tx.ReadSet.Merge(tx.Referenced)
		tx.Referenced = nil
	}
	tx.Writes.changes = slices.Concat(tx.ReadSet.Changes(), tx.Referenced.References(), tx.Writes.changes)
}
