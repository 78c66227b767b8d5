package segment

import (
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Masked is a segment in which some rows are invisible because they are deleted or newer than the
// reader's snapshot. Document ids, columns and indexes are those of the underlying segment. Code
// that counts rows or uses metadata or star-trees must account for VisibleDocs.
type Masked struct {
	Segment
	visible  *roaring.Bitmap
	identity *Identity
}

// Mask restricts seg to the documents in visible, which must not be modified afterwards. The result
// shares the reference count of seg. identity is the cache key of the result (see Identified); nil
// disables caching.
func Mask(seg Segment, visible *roaring.Bitmap, identity *Identity) *Masked {
	return &Masked{seg, visible, identity}
}

// MaskDeleted is like Mask but takes the set of invisible documents.
func MaskDeleted(seg Segment, deleted *roaring.Bitmap, identity *Identity) *Masked {
	return Mask(seg, OtherDocs(seg, deleted), identity)
}

// OtherDocs returns the documents of seg that are not in docs.
func OtherDocs(seg Segment, docs *roaring.Bitmap) *roaring.Bitmap {
	others := roaring.New()
	others.AddRange(0, uint64(seg.NumDocs()))
	others.AndNot(docs)
	others.RunOptimize()
	return others
}

// DocsOfRows maps row numbers (_seq minus the segment's FirstSeq) to document ids. The two differ
// if the rows were reordered.
func DocsOfRows(seg Segment, rows *roaring.Bitmap) (*roaring.Bitmap, error) {
	col, err := seg.Column(SeqColumnID)
	if err != nil {
		return nil, fmt.Errorf("segment %s, column %s: %w", seg.Metadata().Name, SeqColumnName, err)
	}
	if col == nil {
		return rows, nil
	}
	docs, first := roaring.New(), int64(seg.Metadata().FirstSeq)
	if rows.IsEmpty() {
		return docs, nil
	}
	lo, hi := first+int64(rows.Minimum()), first+int64(rows.Maximum())
	blocks := blocksInRange(col, seg.NumDocs(), lo, hi)
	if r := RemoteOf(seg); r != nil {
		defer r.Fetch([]Rows{{Column: SeqColumnID, Docs: blocks}}).Release()
	}
	v := column.New(schema.Int64, BlockRows)
	for _, block := range blocks {
		if err := col.Read(block.From, int(block.To-block.From), v); err != nil {
			return nil, fmt.Errorf("segment %s, column %s: %w", seg.Metadata().Name, SeqColumnName, err)
		}
		for i, seq := range v.Flatten().Int64s {
			if lo <= seq && seq <= hi && rows.Contains(uint32(seq-first)) {
				docs.Add(block.From + uint32(i))
			}
		}
	}
	return docs, nil
}

// blocksInRange returns the blocks of a raw integer column with n rows that may have a value in [lo, hi].
func blocksInRange(col Column, n uint32, lo, hi int64) (blocks []DocRange) {
	zones := col.Zones()
	for i, from := 0, uint32(0); from < n; i, from = i+1, from+BlockRows {
		if zones == nil || zones.MinInt[i] <= hi && lo <= zones.MaxInt[i] {
			blocks = append(blocks, DocRange{From: from, To: min(from+BlockRows, n)})
		}
	}
	return blocks
}

// VisibleDocs returns the visible documents of seg, or nil if seg is not masked.
func VisibleDocs(seg Segment) *roaring.Bitmap {
	if m, ok := seg.(*Masked); ok {
		return m.visible
	}
	return nil
}

// Identity implements Identified.
func (m *Masked) Identity() *Identity { return m.identity }

// PruningIndex implements PruningIndexed. The underlying index remains valid for a subset of the
// rows.
func (m *Masked) PruningIndex(t *IndexType, columnID uint32) (PruningIndex, error) {
	if r, ok := m.Segment.(PruningIndexed); ok {
		return r.PruningIndex(t, columnID)
	}
	return nil, nil
}
