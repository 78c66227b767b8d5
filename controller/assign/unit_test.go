package assign

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

const together = oneReplica + `,"upsertConfig":{"mode":"FULL"}`

// grow seals n consecutive segments of a partition.
func (c *cluster) grow(partition uint32, n int, server string) {
	for range n {
		var last *pb.Segment
		for s := range c.st.PartitionSegments(c.id, partition) {
			last = s
		}
		c.apply(&pb.Command{Body: &pb.Command_EndSegment{EndSegment: &pb.EndSegment{Request: &pb.EndSegmentRequest{
			InstanceId: server, Segment: last.Name, EndOffset: fmt.Appendf(nil, "%03d", last.Sequence+1), Rows: 1, Records: 1}}}})
		c.apply(&pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{
			InstanceId: server,
			Segment:    last.Name,
			Bytes:      1 << 20,
		}}})
		c.apply(&pb.Command{Body: &pb.Command_DurableSegment{DurableSegment: &pb.DurableSegmentRequest{Segment: last.Name, Uri: "u"}}})
	}
}

// where returns the servers of each segment of a partition.
func (c *cluster) where(partition uint32) string {
	var out []string
	for s := range c.st.PartitionSegments(c.id, partition) {
		out = append(out, strings.Join(s.Replicas, "+"))
	}
	return strings.Join(out, " ")
}

func TestPartitionsMoveWhole(t *testing.T) {
	c := newCluster(t, realtime(together), "a")
	for p := range uint32(6) {
		c.open(p, "a")
		c.grow(p, 3, "a")
	}
	if p := c.plan(Scope{Balance: true, Consuming: true}); len(p.Moves) != 0 || p.Segments != 24 {
		t.Fatalf("with one server: %+v", p)
	}
	c.join("b", "c")
	p := c.plan(Scope{Balance: true, Consuming: true})
	if len(p.Moves) != 4 || p.Bytes() != 4*3<<20 || p.After["b"] != 8 {
		t.Fatalf("%d moves of %d bytes, then %v", len(p.Moves), p.Bytes(), p.After)
	}
	m := &p.Moves[0]
	c.assign(c.survey().Begin(c.rules(), m)...)
	part := m.Segment.Partition
	for i, seg := range slices.Collect(c.st.PartitionSegments(c.id, part)) {
		if c.settle(c.segment(part)) != nil {
			t.Errorf("the old server was dropped with only %d of 4 segments served by the new one", i)
		}
		c.serve(seg.Name)
	}
	c.grow(part, 1, "a") // a segment opened during the move is moved as well
	c.assign(c.settle(c.segment(part))...)
	if got, to := c.where(part), m.To[0]; got != strings.TrimSpace(strings.Repeat(to+" ", 5)) {
		t.Errorf("the partition is on %s, want %s", got, to)
	}
	p = c.plan(Scope{Balance: true, Consuming: true})
	c.execute(p)
	if got := c.copies(); !strings.Contains("a:9 b:8 c:8 a:8 b:9 c:8 a:8 b:8 c:9", got) {
		t.Errorf("copies %s", got)
	}
}

func TestMoveThatRacesWithASeal(t *testing.T) {
	c := newCluster(t, realtime(together), "a", "b")
	c.open(0, "a")
	begun := c.survey().Begin(c.rules(), &Move{Segment: c.segment(0), To: []string{"b"}})
	c.grow(0, 2, "a")
	c.assign(begun...)
	if got := c.where(0); got != "b+a b+a b+a" {
		t.Fatalf("during the move, the partition is on %s", got)
	}
	for seg := range c.st.PartitionSegments(c.id, 0) {
		c.serve(seg.Name)
	}
	c.assign(c.settle(c.segment(0))...)
	if got := c.where(0); got != "b b b" {
		t.Errorf("the partition is on %s", got)
	}
}

// TestScatteredPartition checks that a partition whose segments are on different servers is
// colocated again, and that new segments inherit the partition's servers.
func TestScatteredPartition(t *testing.T) {
	c := newCluster(t, realtime(together), "a", "b")
	c.open(0, "a")
	c.grow(0, 2, "a")
	first := c.segment(0)
	c.assign(&pb.Assignment{Segment: first.Name, Expected: first.Replicas, Replicas: []string{"b"}})
	if got := c.where(0); got != "b a a" {
		t.Fatal(got)
	}
	p := c.plan(Scope{RepairOnly: true})
	if len(p.Moves) != 1 {
		t.Fatalf("plan %+v", p)
	}
	c.assign(c.survey().Begin(c.rules(), &p.Moves[0])...)
	if got := c.where(0); got != "a a a" {
		t.Errorf("the partition is on %s", got)
	}
	if got := fmt.Sprint(c.survey().PlaceNew(c.rules(), []*pb.Segment{{Partition: 0, Status: pb.SegmentStatus_SEGMENT_DURABLE}}, 0)); got != "[[a]]" {
		t.Errorf("a merged segment goes to %s", got)
	}
}
