package instance_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
)

func TestMarkDuringPassKeepsSegmentUnsettled(t *testing.T) {
	seg := &pb.Segment{Name: "s", TableId: instancetest.TableID}
	u := instancetest.NewEnv(t, "a", instancetest.Table(""), &pb.Change{Entity: &pb.Change_Segment{Segment: seg}}).Unsettled
	ids := []instance.SegmentID{instance.IDOf(seg)}
	first := u.List()
	u.Mark(ids[0])
	if n := u.Settle(first, ids); n != 1 {
		t.Fatal("a segment settled although it was marked after it had been examined")
	}
	second := u.List()
	if item := second.Segments[0]; !item.MarkedSince(first) || item.MarkedSince(second) {
		t.Error("the mark is not between the two lists")
	}
	if n := u.Settle(second, ids); n != 0 || len(u.List().Segments) != 0 {
		t.Error("the segment did not settle")
	}
}
