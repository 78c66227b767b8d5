package state

import (
	"fmt"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// fakeState has one table. Other tests run the filters on random command sequences.
type fakeState struct {
	watchedState
	table    *pb.Table
	segments segmentIndex
}

func (s *fakeState) Table(uint32) *pb.Table                         { return s.table }
func (s *fakeState) Tables() iter.Seq[*pb.Table]                    { return slices.Values([]*pb.Table{s.table}) }
func (s *fakeState) TablesNamed(string) []*pb.Table                 { return []*pb.Table{s.table} }
func (s *fakeState) segmentIndex() *segmentIndex                    { return &s.segments }
func (*fakeState) Instance(string) *pb.Instance                     { return nil }
func (*fakeState) tableMetadata(uint32, func(*pb.Change) bool) bool { return true }

// setSegment applies a segment change and returns what the watcher receives.
func (s *fakeState) setSegment(watcher Interest, seg *pb.Segment) []*pb.Change {
	before := s.segments.Get(seg.Name)
	s.segments.Set(seg)
	return watcher.Filter(s, segmentChange(seg), before)
}

const statusDurable, statusConsuming = pb.SegmentStatus_SEGMENT_DURABLE, pb.SegmentStatus_SEGMENT_CONSUMING

func newSegment(sequence uint64, status pb.SegmentStatus, server string) *pb.Segment {
	return &pb.Segment{Name: fmt.Sprint("seg", sequence), TableId: 1, Sequence: sequence, Status: status, Replicas: []string{server}}
}

func expect(t *testing.T, step string, changes []*pb.Change, want ...string) {
	t.Helper()
	var got []string
	for _, c := range changes {
		name := c.GetSegment().GetName() + c.GetTable().GetName()
		if c.Hidden {
			name = "hide " + name
		}
		got = append(got, name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", step, got, want)
	}
}

func TestServerReceivesRelevantSegments(t *testing.T) {
	s, a := &fakeState{}, Interest{Server: "a"}
	expect(t, "consuming elsewhere", s.setSegment(a, newSegment(1, statusConsuming, "b")), "seg1")
	expect(t, "becomes durable elsewhere", s.setSegment(a, newSegment(1, statusDurable, "b")), "hide seg1")
	expect(t, "moves between other servers", s.setSegment(a, newSegment(1, statusDurable, "c")))
	expect(t, "takes over the partition", s.setSegment(a, newSegment(2, statusConsuming, "a")), "seg1", "seg2")
	expect(t, "becomes durable here", s.setSegment(a, newSegment(2, statusDurable, "a")), "seg2")
	expect(t, "continues the partition", s.setSegment(a, newSegment(3, statusConsuming, "a")), "seg3")
	expect(t, "moves away from a consumer", s.setSegment(a, newSegment(2, statusDurable, "b")), "seg2")
	wide := newSegment(3, statusDurable, "a")
	wide.LastSequence = 9
	s.setSegment(a, wide)
	expect(t, "continues after a range", s.setSegment(a, newSegment(10, statusConsuming, "a")), "seg10")
}

func TestBrokerFollowsTenantChanges(t *testing.T) {
	const linger = time.Minute
	s, broker := &fakeState{}, Interest{Broker: NewBrokerFilter(&pb.Instance{Id: "b", Tags: []string{"own"}}, nil)}
	now := time.Unix(0, 0)
	advance := func(d time.Duration) (out []*pb.Change) {
		now = now.Add(d)
		broker.Broker.SyncTables(s, now, linger, func(c *pb.Change) bool { out = append(out, c); return true })
		return out
	}
	assign := func(tenant string) []*pb.Change {
		s.table = &pb.Table{Id: 1, Name: "t", ConfigJson: fmt.Appendf(nil, `{"tenants":{"broker":%q}}`, tenant)}
		return append(broker.Filter(s, tableChange(s.table), nil), advance(0)...)
	}
	expect(t, "foreign table", assign("other"), "hide t")
	expect(t, "foreign segment", s.setSegment(broker, newSegment(1, statusDurable, "a")))
	expect(t, "assigned", assign("own"), "hide t", "seg1", "t")
	expect(t, "unassigned", assign("other"), "t")
	expect(t, "within the grace period", advance(linger-1))
	expect(t, "segment of a lingering table", s.setSegment(broker, newSegment(2, statusDurable, "a")), "seg2")
	expect(t, "after the grace period", advance(1), "hide t")
	expect(t, "segment of a hidden table", s.setSegment(broker, newSegment(3, statusDurable, "a")))
}
