package routing

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
)

func consolidated(t *testing.T, r *Router, st *clusterview.State) *Route {
	t.Helper()
	out, err := r.RouteConsolidated(nil, st, leafOf(nil))
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Small scans take turns on half of the servers, and large scans use all of them.
func TestSmallScansUseFewServers(t *testing.T) {
	servers := []string{"a", "b", "c", "d"}
	f := func(segments int, large bool, want float64) {
		t.Helper()
		segs := replicated(segments, func(i int) []string { return []string{servers[i%4], servers[(i+1)%4]} })
		if large {
			for _, seg := range segs {
				seg.Rows = maxSmallRows / 10
			}
		}
		st, requests := stateOf(servers, segs...), map[string]float64{}
		r := &Router{Load: func(instance string) float64 { return requests[instance] }}
		for range 10 {
			for _, part := range consolidated(t, r, st).Parts {
				requests[part.Instance]++
			}
		}
		if slices.ContainsFunc(servers, func(s string) bool { return requests[s] != want }) {
			t.Errorf("%d segments: requests %v, want %v for each server", segments, requests, want)
		}
	}
	f(16, false, 5)
	f(16, true, 10)
	f(maxSmallSegments+1, false, 10)
}

// Consolidation reads each segment once, and moves only sealed segments, to responsive replicas.
func TestConsolidationKeepsReplicaRules(t *testing.T) {
	for seed := range uint64(300) {
		rnd, servers := rand.New(rand.NewPCG(seed, 1)), []string{"a", "b", "c", "d", "e"}
		place := func(int) []string {
			rnd.Shuffle(len(servers), func(i, k int) { servers[i], servers[k] = servers[k], servers[i] })
			return slices.Clone(servers[:1+rnd.IntN(3)])
		}
		segs := replicated(rnd.IntN(12), place)
		for p := range rnd.Uint32N(3) {
			segs = append(segs, &pb.Segment{Name: fmt.Sprint("open", p), TableId: 1, Partition: p, Status: pb.SegmentStatus_SEGMENT_CONSUMING, Replicas: place(0)})
		}
		st := stateOf(servers, segs...)
		r := &Router{Health: silent("e"), Load: func(string) float64 { return rnd.Float64() }}
		before := map[string]string{}
		for _, part := range route(t, r, st, leafOf(nil)).Parts {
			for _, name := range part.Segments {
				before[name] = part.Instance
			}
		}
		for _, part := range consolidated(t, r, st).Parts {
			for _, name := range part.Segments {
				seg := st.Segment(1, name)
				mayMove := isCommitted(seg) && part.Instance != "e" && slices.Contains(seg.Replicas, part.Instance)
				if from := before[name]; from == "" || from != part.Instance && !mayMove {
					t.Errorf("seed %d: %s moved from %q to %s", seed, name, from, part.Instance)
				}
				delete(before, name)
			}
		}
		if len(before) > 0 {
			t.Errorf("seed %d: segments are missing: %v", seed, before)
		}
	}
}
