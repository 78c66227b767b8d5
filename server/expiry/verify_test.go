package expiry

import (
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
)

type countedSegment struct {
	segment.Segment
	docs uint32
}

func (s countedSegment) NumDocs() uint32 { return s.docs }

// A rewrite verifies up to 128 buckets, in each of which a moved commit is one block of any size.
func TestVerifierMemoryIsBounded(t *testing.T) {
	const rows = 10*readRows + 1
	table := &pb.Table{Id: 1, Layouts: []*pb.BucketLayout{{Commit: 2}}}
	v := RowVerifier{Table: table, rows: digester{segs: []*seqIndex{{seg: countedSegment{docs: rows}, removed: roaring.New()}}}}
	entry := &pb.TableCommit{TableId: 1, EndSeq: rows, Blocks: []*pb.CommitBlock{{Rows: rows}}}
	if err := v.checkBlocks(t.Context(), rowRange{entry, 1}, rows); err != nil || v.Verified != rows || cap(v.rows.retained) > 2*readRows {
		t.Errorf("verified %d rows with a buffer for %d (error: %v)", v.Verified, cap(v.rows.retained), err)
	}
	_ = v.Verify(t.Context(), func(func(*pb.Commit, error) bool) {}) // fails, because no removal has a digest of the rows
	if v.incomplete != nil || v.rows.retained != nil {
		t.Error("the verifier keeps its buffers")
	}
}

func TestVerifierEndsDespiteAForgedRowCount(t *testing.T) {
	const forged = 1 << 62
	v := RowVerifier{Table: &pb.Table{Id: 1, Layouts: []*pb.BucketLayout{{Commit: 2}}}}
	for _, first := range []uint64{forged / 2, 5} {
		v.rows.segs = append(v.rows.segs, &seqIndex{seg: countedSegment{docs: 10}, first: first, removed: roaring.New()})
	}
	entry := &pb.TableCommit{TableId: 1, EndSeq: forged, Blocks: []*pb.CommitBlock{{Rows: forged}}}
	if err := v.checkBlocks(t.Context(), rowRange{entry, 1}, forged); err != nil || v.Verified != 20 {
		t.Errorf("verified %d rows, want 20 (error: %v)", v.Verified, err)
	}
}
