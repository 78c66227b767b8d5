package ledger

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func seg(seq uint64, start, end string, firstSeq, rows uint64, status pb.SegmentStatus) *pb.Segment {
	return &pb.Segment{Name: fmt.Sprintf("t__0__%d", seq), Sequence: seq, StartOffset: []byte(start), EndOffset: []byte(end),
		StartOffsetText: start, EndOffsetText: end, FirstSeq: firstSeq, Rows: rows, Records: rows, Status: status, RowSum: rows}
}

const (
	durable   = pb.SegmentStatus_SEGMENT_DURABLE
	consuming = pb.SegmentStatus_SEGMENT_CONSUMING
)

func TestCheck(t *testing.T) {
	f := func(name string, faults int, gaps []*pb.Gap, segs ...*pb.Segment) {
		t.Helper()
		ps := Check(segs, gaps)
		if len(ps) != 1 || len(ps[0].Problems) != faults {
			t.Errorf("%s: %+v, want %d faults", name, ps, faults)
		}
	}
	f("contiguous, in any order", 0, nil,
		seg(1, "10", "20", 5, 7, durable), seg(0, "00", "10", 0, 5, durable), seg(2, "20", "", 12, 0, consuming))
	f("hole in the offsets", 1, nil, seg(0, "00", "10", 0, 5, durable), seg(1, "11", "20", 5, 5, durable))
	f("recorded gap", 0, []*pb.Gap{{FromOffset: []byte("10"), ToOffset: []byte("15"), Missing: 5}},
		seg(0, "00", "10", 0, 5, durable), seg(1, "15", "20", 5, 5, durable))
	f("overlap", 1, nil, seg(0, "00", "10", 0, 5, durable), seg(1, "09", "20", 5, 5, durable))
	f("hole in the rows", 1, nil, seg(0, "00", "10", 0, 5, durable), seg(1, "10", "20", 6, 5, durable))
	f("missing segment", 2, nil, seg(0, "00", "10", 0, 5, durable), seg(2, "20", "30", 5, 5, durable))
	f("ends before it starts", 1, nil, seg(0, "10", "00", 0, 5, durable))
	f("consuming in the middle", 1, nil, seg(0, "00", "", 0, 0, consuming), seg(1, "10", "20", 0, 5, durable))
}

// of marks segment s as read from the given stream, within the Generation of the given number, and
// returns s.
func of(generation uint32, stream string, s *pb.Segment) *pb.Segment {
	s.Generation, s.Stream = generation, stream
	return s
}

// Offsets of different streams are never compared, and a switch of streams requires a recorded gap.
func TestGenerations(t *testing.T) {
	anew := []*pb.Gap{{FromOffset: []byte("20"), ToOffset: []byte("00"), Generation: 1, Missing: -1}}
	f := func(name string, faults int, gaps []*pb.Gap, segs ...*pb.Segment) {
		t.Helper()
		ps := Check(segs, gaps)
		if len(ps) != 1 || len(ps[0].Problems) != faults {
			t.Errorf("%s: %+v, want %d faults", name, ps, faults)
		}
	}
	a, b := of(0, "x", seg(0, "00", "20", 0, 5, durable)), of(1, "y", seg(1, "00", "10", 5, 7, durable))
	f("a new stream from its start", 0, anew, a, b)
	f("without its gap", 1, nil, a, b)
	f("at the very offset of the old one, without its gap", 1, nil, a, of(1, "y", seg(1, "20", "30", 5, 7, durable)))
	f("a gap of another generation", 1, []*pb.Gap{{FromOffset: []byte("20"), ToOffset: []byte("00")}}, a, b)
	back := append([]*pb.Gap{{FromOffset: []byte("10"), ToOffset: []byte("20"), Generation: 2}}, anew...)
	f("led back to the first stream", 0, back, a, b, of(2, "x", seg(2, "20", "", 12, 0, consuming)))
	again := append([]*pb.Gap{{FromOffset: []byte("10"), ToOffset: []byte("05"), Generation: 2}}, anew...)
	f("records of the first stream read twice", 1, again, a, b, of(2, "x", seg(2, "05", "", 12, 0, consuming)))

	p := Check([]*pb.Segment{a, b}, anew)[0]
	if g := p.Generations; len(g) != 2 || g[0].Rows != 5 || g[0].End != "20" || g[1].Rows != 7 || g[1].Stream != "y" || p.Rows != 12 || p.Missing != -1 {
		t.Errorf("%+v", p)
	}
}

// Segments may be missing from the sequence only if a gap is recorded for each of them.
func TestGivenUpSegments(t *testing.T) {
	a, d := seg(0, "00", "10", 0, 5, durable), seg(3, "30", "40", 20, 5, durable)
	lost := []*pb.Gap{{FromOffset: []byte("10"), ToOffset: []byte("20")}, {FromOffset: []byte("20"), ToOffset: []byte("30")}}
	if p := Check([]*pb.Segment{a, d}, lost)[0]; len(p.Problems) != 0 {
		t.Errorf("%v", p.Problems)
	}
	if p := Check([]*pb.Segment{a, d}, lost[:1])[0]; len(p.Problems) == 0 {
		t.Error("a segment is missing without a gap")
	}
}

func TestSums(t *testing.T) {
	p := Check([]*pb.Segment{seg(0, "00", "10", 0, 5, durable), seg(1, "10", "20", 5, 7, durable), seg(2, "20", "", 12, 0, consuming)},
		[]*pb.Gap{{Missing: 3}, {Missing: 4}})[0]
	if p.Rows != 12 || p.Records != 12 || p.NextSeq != 12 || p.RowSum != 12 || p.End != "20" || p.Missing != 7 {
		t.Errorf("%+v", p)
	}
}

// A rewritten re-ingested segment excuses only the skipped row numbers next to it.
func TestRewrittenReingestedSegment(t *testing.T) {
	a, b := seg(0, "00", "10", 0, 5, durable), seg(1, "10", "20", 15, 5, durable)
	b.Origins = []uint64{7}
	f := func(name string, faults int, rest ...*pb.Segment) {
		t.Helper()
		if p := Check(append(rest, a, b), nil)[0]; len(p.Problems) != faults {
			t.Errorf("%s: %q, want %d faults", name, p.Problems, faults)
		}
	}
	f("skipped row numbers on both sides", 0, seg(2, "20", "30", 25, 5, durable))
	f("reused row numbers", 1, seg(2, "20", "30", 19, 5, durable))
	f("hole in the offsets", 1, seg(2, "21", "30", 25, 5, durable))
	f("missing segment", 2, seg(3, "30", "40", 30, 5, durable))
	f("later hole in the rows", 1, seg(2, "20", "30", 25, 5, durable), seg(3, "30", "40", 31, 5, durable))
}
