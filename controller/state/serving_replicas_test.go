package state

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func serve(instance string, on, off []string) *pb.Command {
	return &pb.Command{Body: &pb.Command_ServeSegments{ServeSegments: &pb.ServeSegments{InstanceId: instance, On: on, Off: off}}}
}

// TestServing checks that serving replicas are tracked separately from assigned ones.
func TestServing(t *testing.T) {
	s := New()
	tx := newTx(s, 1, &pb.Command{})
	tx.setSegment(&pb.Segment{Name: "a", TableId: 1, Replicas: []string{"s1", "s2"}})
	s = &tx.State
	steps := []struct {
		name string
		cmd  *pb.Command
		want []string
	}{
		{"a copy is ready", serve("s1", []string{"a", "unknown"}, nil), []string{"s1"}},
		{"told twice", serve("s1", []string{"a"}, nil), []string{"s1"}},
		{"no copy there", serve("s9", []string{"a"}, nil), []string{"s1"}},
		{"the other copy", serve("s2", []string{"a"}, nil), []string{"s1", "s2"}},
		{"moved", &pb.Command{Body: &pb.Command_AssignSegments{AssignSegments: &pb.AssignSegments{
			Assignments: []*pb.Assignment{{Segment: "a", Expected: []string{"s1", "s2"}, Replicas: []string{"s2", "s3"}}}}}}, []string{"s2"}},
		{"not ready any more", serve("s2", nil, []string{"a"}), nil},
	}
	for i, step := range steps {
		next, res := s.Apply(uint64(i+2), step.cmd)
		if err := res.Err(); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		if got := next.Segment("a").Serving; !slices.Equal(got, step.want) {
			t.Errorf("%s: served by %v, want %v", step.name, got, step.want)
		}
		s = next
	}
}

func TestRestoreForgetsMoves(t *testing.T) {
	m := newMachine(t)
	seg := m.last(m.table(), 0)
	m.must(&pb.Command{Body: &pb.Command_AssignSegments{AssignSegments: &pb.AssignSegments{Assignments: []*pb.Assignment{
		{Segment: seg.Name, Expected: seg.Replicas, Replicas: []string{"new", "old"}, Leaving: []string{"old"}},
	}}}})
	if got := m.st.ForNewCluster("restored").Segment(seg.Name); len(got.Replicas)+len(got.Leaving) > 0 {
		t.Errorf("the restored segment has replicas %v, leaving %v", got.Replicas, got.Leaving)
	}
}
