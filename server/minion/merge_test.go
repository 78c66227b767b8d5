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
