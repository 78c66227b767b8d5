package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/ledger"
)

// checkLedgers checks that the segments and recorded gaps of every stream partition cover its
// offsets exactly once.
func checkLedgers(t *testing.T, s *State) {
	t.Helper()
	gaps := slices.Collect(s.Gaps())
	for tab := range s.Tables() {
		if tab.Type != "REALTIME" {
			continue
		}
		mine := slices.DeleteFunc(slices.Clone(gaps), func(g *pb.Gap) bool { return g.TableId != tab.Id })
		for _, p := range ledger.Check(slices.Collect(s.TableSegments(tab.Id)), mine) {
			for _, fault := range p.Problems {
				if !strings.Contains(fault, " built crc ") { // ignore replicas that built different files
					t.Errorf("table %s partition %d: %s", tab.Name, p.Partition, fault)
				}
			}
		}
	}
}

// inStream sets the stream identity of p.
func inStream(p *pb.Partition, stream string) *pb.Partition {
	p.Stream = stream
	return p
}

// withNewStream makes an end-segment request switch to a new stream at the given start offset.
func withNewStream(stream, start string) func(*pb.EndSegmentRequest) {
	return func(r *pb.EndSegmentRequest) {
		r.NewGeneration, r.Stream = true, stream
		r.Gap = &pb.Gap{ToOffset: []byte(start), ToText: start, Missing: -1, Reason: "made anew"}
	}
}

// randomEnd returns a command that ends seg normally, at a gap, or with a switch to a new stream.
func randomEnd(rng *rand.Rand, seg *pb.Segment) *pb.Command {
	return end(seg.Name, fmt.Sprintf("%03d", rng.IntN(1000)), uint64(rng.IntN(9)), func(r *pb.EndSegmentRequest) {
		switch rng.IntN(20) {
		case 0:
			r.PartitionDone = true
		case 1, 2, 3:
			withNewStream(fmt.Sprint("s", rng.Uint32()), fmt.Sprintf("%03d", rng.IntN(500)))(r)
		case 4, 5:
			r.Gap = &pb.Gap{ToOffset: fmt.Appendf(nil, "%03d", rng.IntN(1000)), Missing: -1}
		}
	})
}

// randomStop returns a random command that stops or resumes a partition.
func randomStop(rng *rand.Rand, st *State, table string, seg *pb.Segment) *pb.Command {
	if rng.IntN(3) == 0 {
		return &pb.Command{Body: &pb.Command_ResumePartitions{ResumePartitions: &pb.ResumePartitions{
			TableId: st.TableByName(table).GetId(), From: "smallest"}}}
	}
	return stop(seg.Name, []string{"", "a gap"}[rng.IntN(2)])
}

func stop(segment, reason string) *pb.Command {
	return &pb.Command{Body: &pb.Command_StopPartition{StopPartition: &pb.StopPartitionRequest{InstanceId: "s", Segment: segment, Reason: reason}}}
}

func TestStreamRecreated(t *testing.T) {
	m := newMachine(t)
	m.must(putSchema("t", "a"))
	m.must(createTable("t", "a"))
	id := m.st.TableByName("t").Id
	m.must(propose(id, inStream(partition(0), "x")))
	first := m.last(id, 0)
	if first.Stream != "x" || first.Generation != 0 {
		t.Fatalf("first segment %v", first)
	}
	m.rejected(api.ErrInvalid, "has no start offset", end(first.Name, "100", 100, func(r *pb.EndSegmentRequest) { r.NewGeneration = true }))
	m.must(end(first.Name, "100", 100, withNewStream("y", "000")))
	next := m.last(id, 0)
	if next.Stream != "y" || next.Generation != 1 || string(next.StartOffset) != "000" || next.FirstSeq != 100 || next.Sequence != 1 {
		t.Errorf("next segment %v", next)
	}
	if p := m.st.Partition(id, 0); p.Stream != "y" || p.Generation != 1 {
		t.Errorf("partition %v", p)
	}
	// A late proposal from another replica gets the same response.
	m.must(end(first.Name, "090", 90, withNewStream("y", "000")))
	if m.last(id, 0).Name != next.Name {
		t.Error("a second proposal made a second generation")
	}
	// Switching streams twice with no records in between records two gaps that both end at offset
	// 0.
	m.must(end(next.Name, "000", 0, withNewStream("z", "000")))
	m.must(end(m.last(id, 0).Name, "030", 30))
	if n := len(slices.Collect(m.st.Gaps())); n != 2 {
		t.Errorf("%d gaps", n)
	}
	checkLedgers(t, m.st)
}

// A partition created by a release that did not record stream IDs adopts the first stream ID that
// is reported.
func TestStreamIsAdopted(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	m.must(propose(id, inStream(partition(0), "x")))
	if p, s := m.st.Partition(id, 0), m.last(id, 0); p.Stream != "x" || s.Stream != "x" || s.Generation != 0 {
		t.Errorf("partition %v, segment %v", p, s)
	}
	// Only its consumer may switch an active partition to a new stream.
	m.must(propose(id, inStream(partition(0), "y")))
	if p := m.st.Partition(id, 0); p.Stream != "x" {
		t.Errorf("partition %v", p)
	}
}

// A fully consumed partition restarts when its stream is re-created.
func TestDonePartitionRevives(t *testing.T) {
	m := newMachine(t)
	m.must(putSchema("t", "a"))
	m.must(createTable("t", "a"))
	id := m.st.TableByName("t").Id
	m.must(propose(id, inStream(partition(0), "x")))
	m.must(end(m.last(id, 0).Name, "050", 5, func(r *pb.EndSegmentRequest) { r.PartitionDone = true }))
	m.must(propose(id, inStream(partition(0), "x")))
	if !m.st.Partition(id, 0).Done {
		t.Fatal("the same stream revived a partition that is done")
	}
	m.must(propose(id, inStream(partition(0), "y")))
	next := m.last(id, 0)
	if next.Generation != 1 || next.Sequence != 1 || next.FirstSeq != 5 || next.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
		t.Errorf("next segment %v", next)
	}
	checkLedgers(t, m.st)
}

func TestStopAndResume(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	resume := func(parts ...uint32) {
		m.must(&pb.Command{Body: &pb.Command_ResumePartitions{ResumePartitions: &pb.ResumePartitions{TableId: id, Partitions: parts, From: "largest"}}})
	}
	seg := m.last(id, 0)
	resume()
	if m.st.Partition(id, 0).Resume != nil {
		t.Error("a resume request was recorded for an active partition")
	}
	m.must(stop(seg.Name, "a gap"))
	if s := m.st.Partition(id, 0).Stop; s.GetReason() != "a gap" || s.Segment != seg.Name || s.TimeMicros == 0 {
		t.Errorf("stop %v", s)
	}
	resume(5)
	if m.st.Partition(id, 0).Resume != nil {
		t.Error("a resume request affected the wrong partition")
	}
	resume(0)
	if r := m.st.Partition(id, 0).Resume; r.GetFrom() != "largest" || r.Segment != seg.Name {
		t.Errorf("resume %v", r)
	}
	m.must(end(seg.Name, "010", 1))
	if p := m.st.Partition(id, 0); p.Stop != nil || p.Resume != nil {
		t.Errorf("after the next segment began: %v", p)
	}
	m.must(stop(seg.Name, "too late"))
	if m.st.Partition(id, 0).Stop != nil {
		t.Error("an ended segment stopped its partition")
	}
}

// When one replica has stopped consuming, a report from a healthy replica must not clear the
// partition's stopped status or its pending resume request.
func TestReplicasStopIndependently(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	seg := m.last(id, 0)
	m.must(putServer("r"))
	place := func(replicas ...string) {
		m.must(&pb.Command{Body: &pb.Command_AssignSegments{AssignSegments: &pb.AssignSegments{Assignments: []*pb.Assignment{
			{Segment: seg.Name, Expected: m.last(id, 0).Replicas, Replicas: replicas}}}}})
	}
	goesOn := func(by string) {
		cmd := stop(seg.Name, "")
		cmd.GetStopPartition().InstanceId = by
		m.must(cmd)
	}
	place("s", "r")
	m.must(stop(seg.Name, "a gap"))
	m.must(&pb.Command{Body: &pb.Command_ResumePartitions{ResumePartitions: &pb.ResumePartitions{TableId: id, From: "largest"}}})
	goesOn("r")
	if p := m.st.Partition(id, 0); p.Stop == nil || p.Resume == nil {
		t.Error("another replica cleared the stop")
	}
	place("r") // removes the stopped replica
	goesOn("r")
	if p := m.st.Partition(id, 0); p.Stop != nil || p.Resume != nil {
		t.Errorf("the stop remains although no replica is stopped: %v", p)
	}
}
