package admincmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/ledger"
)

func TestVerifyAllowsSupersededRows(t *testing.T) {
	for _, hidesRows := range []bool{false, true} {
		var out strings.Builder
		cmd := &cobra.Command{}
		cmd.SetOut(&out)
		err := printVerification(cmd, []ledger.Partition{{Rows: 100, Records: 100}}, map[uint32]uint64{0: 10}, hidesRows)
		if (err == nil) != hidesRows || strings.Contains(out.String(), "FAULT") == hidesRows {
			t.Errorf("hidesRows %t: error %v, output\n%s", hidesRows, err, out.String())
		}
	}
}

func TestVerifyReportsGaps(t *testing.T) {
	segments := []*pb.Segment{{Partition: 0, Status: pb.SegmentStatus_SEGMENT_CONSUMING}}
	// A gap must be reported even for partition 1, which has no segments. That occurs in tables
	// that also accept SQL writes, whose stream partitions have no segments of their own.
	for _, partition := range []uint32{0, 1} {
		var out strings.Builder
		cmd := &cobra.Command{}
		cmd.SetOut(&out)
		err := printVerification(cmd, ledger.Check(segments, []*pb.Gap{{Partition: partition, Missing: 5}}), nil, false)
		if err == nil || !strings.Contains(out.String(), "GAP") {
			t.Errorf("gap in partition %d: error %v, output\n%s", partition, err, out.String())
		}
	}
}
