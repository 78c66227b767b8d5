package visibility

import (
	"context"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// snapshotFilter hides the rows that are newer than the fragment's snapshot.
type snapshotFilter struct{}

func (snapshotFilter) Apply(_ context.Context, in Scan) (_ Scan, err error) {
	in.Segments, err = maskAfterSnapshot(in.Fragment, in.Segments)
	return in, err
}

// maskAfterSnapshot hides rows past the fragment's snapshot or, without a snapshot, SQL writes
// committed after the fragment was planned. A query therefore sees a transaction's writes in all
// tables or in none.
func maskAfterSnapshot(f *plan.Fragment, segs []segment.Segment) ([]segment.Segment, error) {
	ends := f.Snapshot
	for _, m := range f.ReadWatermarks {
		if len(f.Snapshot) == 0 && schema.IsWritePartition(m.Partition) {
			ends = append(slices.Clip(ends), m)
		}
	}
	if len(ends) == 0 {
		return segs, nil
	}
	out := segs
	for i, seg := range segs {
		m := seg.Metadata()
		at := slices.IndexFunc(ends, func(e plan.SnapshotMark) bool { return e.Partition == m.Partition })
		if at < 0 || isUncommitted(seg) || m.FirstSeq+uint64(seg.NumDocs()) <= ends[at].Seq {
			continue
		}
		end := ends[at].Seq
		docs, err := docsBefore(seg, end)
		if err != nil {
			return nil, err
		}
		if &out[0] == &segs[0] {
			out = slices.Clone(segs)
		}
		out[i] = segment.Mask(seg, docs, nil)
	}
	return out, nil
}

// docsBefore returns the visible documents of seg whose sequence numbers are less than end.
func docsBefore(seg segment.Segment, end uint64) (*roaring.Bitmap, error) {
	rows := roaring.New()
	if first := seg.Metadata().FirstSeq; end > first {
		rows.AddRange(0, end-first)
	}
	docs, err := segment.DocsOfRows(seg, rows)
	if err != nil {
		return nil, err
	}
	if visible := segment.VisibleDocs(seg); visible != nil {
		docs.And(visible)
	}
	return docs, nil
}
