package controller

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/httpapi/placementapi"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// withSegments creates a table with two segments on one server: a sealed one of 6,000 bytes that is
// not in the deep store, and a consuming one.
func withSegments(t *testing.T, n *testNode) (server string) {
	t.Helper()
	in := serverInstance("Server_a_1", 1)
	register(t, n, in)
	beat(t, n, in.Id)
	tab := n.createTable(t)
	propose(t, n, tab.Id, 0)
	name := consuming(n, tab.Id, 0).Name
	_, err := n.EndSegment(t.Context(), &pb.EndSegmentRequest{
		ProtocolVersion: api.ProtocolVersion,
		InstanceId:      in.Id,
		Segment:         name,
		EndOffset:       offset(10),
		Rows:            10,
		Records:         10,
	})
	if err == nil {
		_, err = n.PublishSegment(t.Context(), &pb.PublishSegmentRequest{
			ProtocolVersion: api.ProtocolVersion,
			InstanceId:      in.Id,
			Segment:         name,
			Crc:             1,
			Bytes:           6000,
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return in.Id
}

func TestStorageIsCharged(t *testing.T) { testutil.VirtualTime(t, testStorageIsCharged) }

func testStorageIsCharged(t *testing.T) {
	n := startSingleNode(t, nil)
	withSegments(t, n)
	base := time.Now().Truncate(time.Hour).Add(-10 * time.Hour)
	f := func(minutes time.Duration, want ...string) {
		t.Helper()
		if _, err := n.usage.ChargeStorage(t.Context(), base.Add(minutes*time.Minute)); err != nil {
			t.Fatal(err)
		}
		res, err := n.ReadUsage(t.Context(), &pb.UsageRequest{ProtocolVersion: api.ProtocolVersion})
		var got []string
		for _, r := range res.GetRows() {
			got = append(got, fmt.Sprintf("%d: %.0f", (r.Start-base.Unix())/3600, r.Counts.StoredByteHours))
		}
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
	f(31, "0: 100")
	f(31, "0: 100")
	f(70, "0: 3000", "1: 1000")
	f(65, "0: 3000", "1: 1000")            // a leader whose clock is behind must not charge twice
	f(310, "0: 3000", "1: 1000", "5: 100") // the time during which the cluster was down is not charged
}

func TestDrainPreview(t *testing.T) { testutil.VirtualTime(t, testDrainPreview) }

func testDrainPreview(t *testing.T) {
	n := startSingleNode(t, nil)
	var got placementapi.DrainPreview
	n.get(t, "/v1/instances/"+withSegments(t, n)+"/drain", &got)
	if got.Segments != 2 || got.Bytes != 6000 || got.SoleReplicas != 2 || got.FromStream != 2 || got.Written != 0 ||
		len(got.SoleReplicaTables) != 1 || len(got.Obstacles) != 1 {
		t.Errorf("%+v", got)
	}
}
