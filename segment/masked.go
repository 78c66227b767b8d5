package segment

import (
	"fmt"
	"math"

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
	visible := roaring.New()
	visible.AddRange(0, uint64(seg.NumDocs()))
	visible.AndNot(deleted)
	visible.RunOptimize()
	return Mask(seg, visible, identity)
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
	if r := RemoteOf(seg); r != nil {
		defer r.Fetch([]Rows{{Column: SeqColumnID, Docs: []DocRange{{To: seg.NumDocs()}}}}).Release()
	}
	docs, first, v := roaring.New(), int64(seg.Metadata().FirstSeq), column.New(schema.Int64, BlockRows)
	for from, n := uint32(0), seg.NumDocs(); from < n; from += BlockRows {
		v.Reset(schema.Int64)
		if err := col.Read(from, int(min(BlockRows, n-from)), v); err != nil {
			return nil, fmt.Errorf("segment %s, column %s: %w", seg.Metadata().Name, SeqColumnName, err)
		}
		for i := range v.N {
			if at := v.Value(i).I - first; at >= 0 && at <= math.MaxUint32 && rows.Contains(uint32(at)) {
				docs.Add(from + uint32(i))
			}
		}
	}
	return docs, nil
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
