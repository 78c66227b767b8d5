package routing

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
)

// replicated returns n sealed segments. place(i) returns the servers that hold segment i.
func replicated(n int, place func(i int) []string) []*pb.Segment {
	var out []*pb.Segment
	for i := range n {
		s := ranged(fmt.Sprintf("s%05d", i), int64(i), int64(i))
		s.Replicas = place(i)
		out = append(out, s)
	}
	return out
}

func everywhere(servers ...string) func(int) []string { return func(int) []string { return servers } }

func route(t *testing.T, r *Router, st *clusterview.State, leaf *plan.Leaf) *Route {
	t.Helper()
	out, err := r.Route(nil, st, leaf)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func serversOf(r *Route) string {
	var out []string
	for i := range r.Parts {
		out = append(out, r.Parts[i].Instance)
	}
	return strings.Join(out, " ")
}

// Rows are balanced across servers regardless of how the segment names hash.
func TestReplicasShareTheRows(t *testing.T) {
	servers := []string{"a", "b", "c", "d"}
	for _, n := range []int{1, 2, 3, 10, 100} {
		st := stateOf(servers, replicated(n, func(i int) []string { return []string{servers[i%4], servers[(i+1)%4]} })...)
		r := route(t, &Router{}, st, leafOf(nil))
		most := 0
		for i := range r.Parts {
			most = max(most, len(r.Parts[i].Segments))
		}
		if fair := (n + 3) / 4; most > fair+1+n/10 {
			t.Errorf("%d segments: one server has %d", n, most)
		}
	}
}

// When a server fails, the other servers keep their segments.
func TestOnlyTheLostServersSegmentsMove(t *testing.T) {
	servers := []string{"a", "b", "c"}
	st := stateOf(servers, replicated(90, everywhere(servers...))...)
	where := func(r *Route) map[string]string {
		out := map[string]string{}
		for i := range r.Parts {
			for _, s := range r.Parts[i].Segments {
				out[s] = r.Parts[i].Instance
			}
		}
		return out
	}
	before := where(route(t, &Router{}, st, leafOf(nil)))
	after := where(route(t, &Router{Health: silent("c")}, st, leafOf(nil)))
	moved := 0
	for seg, inst := range before {
		if after[seg] == "c" {
			t.Errorf("%s was routed to the unresponsive server", seg)
		}
		if inst != "c" && after[seg] != inst {
			moved++
		}
	}
	if moved > 12 { // a few segments may move to rebalance the load
		t.Errorf("%d of 60 segments moved although their server stayed", moved)
	}
}

// A query stays within one replica group, and the next query uses a less loaded group.
func TestReplicaGroup(t *testing.T) {
	groups := [][]string{{"a1", "a2", "a3"}, {"b1", "b2", "b3"}}
	st := stateOf(slices.Concat(groups...), replicated(30, func(i int) []string { return []string{groups[i%2][i%3], groups[(i+1)%2][i%3]} })...)
	st.Tables[1].Def = &schema.Table{ID: 1, Name: "t", Config: &schema.TableConfig{Selector: schema.SelectReplicaGroup}}
	busy := ""
	r := &Router{Load: func(i string) float64 { return float64(strings.Count(busy, i)) }}
	first := route(t, r, st, leafOf(nil))
	if len(first.Parts) != 3 {
		t.Fatalf("servers %s", serversOf(first))
	}
	busy = serversOf(first)
	second := route(t, r, st, leafOf(nil))
	if len(second.Parts) != 3 {
		t.Errorf("servers %s", serversOf(second))
	}
	for i := range second.Parts {
		if strings.Contains(busy, second.Parts[i].Instance) {
			t.Errorf("busy group %s was selected again: %s", busy, serversOf(second))
		}
	}
	balanced := *st.Tables[1]
	balanced.Def = nil
	st.Tables = map[uint32]*clusterview.Table{1: &balanced}
	if r := route(t, r, st, leafOf(nil)); len(r.Parts) != 6 {
		t.Errorf("balanced: servers %s", serversOf(r))
	}
}

// Strict replica group routing reads a partition on a server that has all of its segments.
func TestStrictReplicaGroup(t *testing.T) {
	segs := replicated(8, func(i int) []string {
		if i == 0 {
			return []string{"a"}
		}
		return []string{"a", "b"}
	})
	for i, s := range segs {
		s.Partition = uint32(i % 2)
	}
	st := stateOf([]string{"a", "b"}, segs...)
	st.Tables[1].Def = &schema.Table{ID: 1, Name: "t", Config: &schema.TableConfig{Selector: schema.SelectStrictReplicaGroup}}
	r := &Router{Load: func(i string) float64 { return map[string]float64{"a": 1}[i] }}
	even := leafOf(nil)
	for i := range route(t, r, st, even).Parts {
		asg := &route(t, r, st, even).Parts[i]
		if asg.Instance == "b" && slices.ContainsFunc(asg.Segments, func(s string) bool { return st.Tables[1].Segment(s).Partition == 0 }) {
			t.Errorf("partition 0 is read in two places: %v", asg.Segments)
		}
	}
}

// Sealed segments go to the least loaded replica. Consuming segments stick to one replica.
func TestLoadDecides(t *testing.T) {
	open := &pb.Segment{Name: "open", TableId: 1, Status: pb.SegmentStatus_SEGMENT_CONSUMING, Replicas: []string{"a", "b"}}
	st := stateOf([]string{"a", "b"}, append(replicated(1, everywhere("a", "b")), open)...)
	var busy, home string
	r := &Router{Load: func(i string) float64 {
		if i == busy {
			return 2
		}
		return 1
	}}
	for _, busy = range []string{"a", "b", "a"} {
		out := route(t, r, st, leafOf(nil))
		sealed, consuming := "", ""
		for i := range out.Parts {
			if slices.Contains(out.Parts[i].Segments, "s00000") {
				sealed = out.Parts[i].Instance
			}
			if slices.Contains(out.Parts[i].Consuming, "open") {
				consuming = out.Parts[i].Instance
			}
		}
		if len(out.Parts) == 2 && sealed == busy {
			t.Errorf("busy server %s was selected", busy)
		}
		if home != "" && consuming != home {
			t.Errorf("the consuming segment went from %s to %s", home, consuming)
		}
		home = consuming
	}
}

// A starting server is used only if no better replica exists.
func TestStartingServersComeLast(t *testing.T) {
	st := stateOf([]string{"a", "b"}, replicated(20, everywhere("a", "b"))...)
	st.Instances["a"] = &pb.Instance{Id: "a", Starting: true}
	if got := serversOf(route(t, &Router{}, st, leafOf(nil))); got != "b" {
		t.Errorf("asked %s", got)
	}
	if got := serversOf(route(t, &Router{Health: silent("b")}, st, leafOf(nil))); got != "a" {
		t.Errorf("with an unresponsive server: routed to %s", got)
	}
}

// TestRouteAllocations bounds the allocations of routing a small query.
func TestRouteAllocations(t *testing.T) {
	st := stateOf([]string{"a", "b"}, replicated(10_000, everywhere("a", "b"))...)
	r := &Router{Load: func(string) float64 { return 1 }}
	f := func(name string, leaf *plan.Leaf, most float64) {
		t.Helper()
		n := testing.AllocsPerRun(100, func() {
			if _, err := r.Route(nil, st, leaf); err != nil {
				t.Fatal(err)
			}
		})
		if n > most && !testutil.RaceEnabled {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
	f("whole table", leafOf(nil), 0)
	f("one segment", leafOf(equals(t, 5000)), 5)
}

func BenchmarkRoute(b *testing.B) {
	st := stateOf([]string{"a", "b"}, replicated(10_000, everywhere("a", "b"))...)
	r := &Router{Load: func(string) float64 { return 1 }}
	for _, c := range []struct {
		name string
		leaf *plan.Leaf
	}{{"whole", leafOf(nil)}, {"one segment", leafOf(equals(b, 5000))}} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := r.Route(nil, st, c.leaf); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
