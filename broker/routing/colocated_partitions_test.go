package routing

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// colocatedState returns a cluster state with an upsert table of n segments, which alternate
// between partitions 0 and 1. place(i) returns the servers that hold segment i.
func colocatedState(servers []string, n int, place func(i int) []string) *clusterview.State {
	segs := replicated(n, place)
	for i, s := range segs {
		s.Partition, s.Sequence = uint32(i%2), uint64(i/2)
	}
	segs[n-1].Status, segs[n-1].ColumnStats = pb.SegmentStatus_SEGMENT_CONSUMING, nil
	st := stateOf(servers, segs...)
	st.Tables[1].Def = &schema.Table{ID: 1, Name: "t", Config: &schema.TableConfig{Upsert: &schema.UpsertConfig{}}}
	return st
}

// partitionsAt returns the servers on which each partition is read.
func partitionsAt(st *clusterview.State, parts []Assignment) map[uint32]string {
	out := map[uint32]string{}
	for _, asg := range parts {
		for _, name := range asg.Segments {
			part := st.Tables[1].Segment(name).Partition
			if out[part] != "" && out[part] != asg.Instance {
				out[part] += " and " + asg.Instance
				continue
			}
			out[part] = asg.Instance
		}
	}
	return out
}

func TestPartitionsAreReadWhole(t *testing.T) {
	servers := []string{"a", "b", "c"}
	f := func(health func() *Health, place func(i int) []string, want ...string) {
		t.Helper()
		st := colocatedState(servers, 20, place)
		for busy := range 3 {
			r := &Router{Health: health, Load: func(id string) float64 { return map[string]float64{servers[busy]: 1}[id] }}
			for _, leaf := range []int{0, 1} {
				l := leafOf(nil)
				if leaf == 1 {
					l = leafOf(equals(t, 6))
				}
				got := partitionsAt(st, route(t, r, st, l).Parts)
				for part, at := range got {
					if !slices.Contains(want, fmt.Sprintf("%d:%s", part, at)) {
						t.Errorf("partition %d is read on %s, want one of %v", part, at, want)
					}
				}
			}
		}
	}
	f(nil, everywhere("a", "b"), "0:a", "0:b", "1:a", "1:b")
	// Segment 4, which belongs to partition 0, has not been loaded on server b yet.
	moving := func(i int) []string {
		if i == 4 {
			return []string{"a"}
		}
		return []string{"a", "b"}
	}
	f(nil, moving, "0:a", "1:a", "1:b")
	// Partition 0 stays on the unresponsive server a, because the healthy server b lacks one of its
	// segments.
	f(silent("a"), moving, "0:a", "1:b")
	st := colocatedState(servers, 20, func(i int) []string { return servers[i/2%2 : i/2%2+1] })
	if r := route(t, &Router{}, st, leafOf(nil)); len(r.Parts) != 0 || len(r.Unserved) != 20 {
		t.Errorf("partitions without a complete replica were routed: %s", show(r))
	}
}

// After a failed request, a partition is reassigned only to servers that have all of its segments.
func TestPlaceColocated(t *testing.T) {
	st := colocatedState([]string{"a", "b", "c"}, 20, func(i int) []string {
		if i == 6 {
			return []string{"a", "c"}
		}
		return []string{"a", "b", "c"}
	})
	lost := Assignment{Instance: "a"}
	for name, seg := range st.Tables[1].Segments {
		if lost.Segments = append(lost.Segments, name); seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			lost.Consuming = append(lost.Consuming, name)
		}
	}
	parts, unserved, gone := (&Router{}).Place(st, 1, lost, []string{"a"})
	at := partitionsAt(st, parts)
	if gone || len(unserved) > 0 || at[0] != "c" || at[1] != "b" && at[1] != "c" {
		t.Errorf("placed at %v, unserved %v, gone %v", at, unserved, gone)
	}
}
