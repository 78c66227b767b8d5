package consume

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/kinesis"
	"github.com/alluviumdb/alluvium/internal/schema"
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

func (timedSource) Distance(_, _ ingest.Offset) int64 { return -1 }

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

// The position in an idle Kinesis shard records when the shard was last read. The end of the shard must not
// sort before it, or a seek to the end would replay the last segment.
func TestLocateInIdleShard(t *testing.T) {
	src, _, err := kinesis.NewHub().Open(t.Context(), &schema.StreamConfig{Kind: "kinesis", Topic: "s", Properties: map[string]string{
		"region": "us-east-1", "accessKey": "k", "secretKey": "s",
	}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer src.Close()
	const end = "17+@2024-01-01T00:00:00Z"
	for position, want := range map[string]string{
		"17+@2024-01-01T06:00:00Z": "17+@2024-01-01T06:00:00Z",
		"17+@2023-12-31T00:00:00Z": end,
		"18+@2024-01-01T06:00:00Z": end,
	} {
		o := &pb.PartitionOffsets{}
		err := locate(t.Context(), endingSource{src, end}, &pb.OffsetSpec{At: "largest", Position: position}, o)
		if err != nil || o.AtText != want || o.LatestText != want {
			t.Errorf("at %s, the target and the end are %s and %s, %v; want %s", position, o.AtText, o.LatestText, err, want)
		}
	}
}

// endingSource resolves every start position to end.
type endingSource struct {
	ingest.Source
	end string
}

func (s endingSource) Resolve(context.Context, uint32, ingest.Start) (ingest.Offset, error) {
	return s.ParseOffset(s.end)
}
