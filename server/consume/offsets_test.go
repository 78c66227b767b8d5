package consume

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
)

// timedSource has the records "r1" to "r8". As in Kinesis, its offsets for a time sort before all records.
type timedSource struct{ ingest.Source }

func (timedSource) Bounds(context.Context, uint32) (earliest, end ingest.Offset, err error) {
	return "horizon", "now", nil
}

func (timedSource) Resolve(_ context.Context, _ uint32, start ingest.Start) (ingest.Offset, error) {
	switch {
	case start.Kind == ingest.StartExplicit:
		return ingest.Offset(start.Offset), nil
	case !start.Ordered:
		return "now", nil
	}
	return "r8+", nil
}

func (timedSource) FormatOffset(o ingest.Offset) string { return string(o) }

func TestLocateReturnsComparableOffsets(t *testing.T) {
	for to, want := range map[string][2]string{
		"smallest":  {"horizon", "now"},
		"largest":   {"r8+", "r8+"},
		"offset:r5": {"r5", "r8+"},
		"offset:r9": {"r9", "r8+"},
	} {
		o := &pb.PartitionOffsets{}
		err := locate(t.Context(), timedSource{}, &pb.OffsetSpec{At: to}, o)
		if got := [2]string{o.AtText, o.LatestText}; err != nil || got != want {
			t.Errorf("%s: the target and the end are %v, %v; want %v", to, got, err, want)
		}
	}
}
