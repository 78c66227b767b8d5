package minion

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
)

type emptyMetadataSegment struct{ segment.Segment }

func (emptyMetadataSegment) Metadata() *segment.Metadata { return &segment.Metadata{} }

// An aborted re-ingestion leaves unused row numbers after the segment that is marked with Reread.
func TestMergeKeepsRereadOfLastInput(t *testing.T) {
	w := &Work{Attempt: &pb.SubtaskAttempt{Table: &pb.Table{Name: "t", Type: "REALTIME"}}}
	input := build.MergeInput{Segment: emptyMetadataSegment{}}
	seg, _ := w.mergedMetadata([]*pb.Segment{{Reread: 3}, {Sequence: 1, Reread: 7}}, []build.MergeInput{input, input})
	if seg.Reread != 7 {
		t.Errorf("Reread is %d, want 7", seg.Reread)
	}
}

func TestMergeableInputs(t *testing.T) {
	f := func(wantInputs int, wantSize int64, inputs ...build.PlainSizes) {
		t.Helper()
		n, total := mergeableInputs(inputs, 100)
		if size := total.LargestWith(nil); n != wantInputs || size != wantSize {
			t.Errorf("%v: %d inputs of size %d, want %d of size %d", inputs, n, size, wantInputs, wantSize)
		}
	}
	f(2, 100, build.PlainSizes{1: 40}, build.PlainSizes{1: 60}, build.PlainSizes{1: 1})
	f(2, 90, build.PlainSizes{1: 80}, build.PlainSizes{1: 5, 2: 90}) // columns are loaded one at a time
	f(1, 500, build.PlainSizes{1: 500}, build.PlainSizes{1: 1})
	f(1, 1, build.PlainSizes{1: 1}, build.PlainSizes{2: 500})
	f(2, 0, build.PlainSizes{}, build.PlainSizes{})
}
