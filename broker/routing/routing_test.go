package routing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// stateOf returns a state of one table with id 1.
func stateOf(instances []string, segs ...*pb.Segment) *clusterview.State {
	st := &clusterview.State{Index: 7, Tables: map[uint32]*clusterview.Table{}, Instances: map[string]*pb.Instance{}}
	for _, i := range instances {
		st.Instances[i] = &pb.Instance{Id: i}
	}
	st.Tables[1] = (&clusterview.Table{Name: "t"}).With(segs...)
	return st
}

func leafOf(filter plan.Expr) *plan.Leaf {
	return &plan.Leaf{
		Table: &schema.Table{ID: 1, Name: "t"}, Cols: []plan.LeafCol{{ID: 3, Name: "n", Type: schema.Int64}}, Filter: filter,
	}
}

// equals returns the predicate n = v on the test table's column n.
func equals(t testing.TB, v int64) plan.Expr {
	t.Helper()
	f, _, err := builtins.Resolve("=", []schema.Type{schema.Int64, schema.Int64}, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	return &plan.Call{Fn: f, Typ: schema.Bool, Args: []plan.Expr{
		&plan.ColRef{Index: 0, Name: "n", Typ: schema.Int64}, &plan.Const{Value: column.IntValue(schema.Int64, v)},
	}}
}

// ranged returns a committed segment whose column 3 lies within [lo, hi].
func ranged(name string, lo, hi int64) *pb.Segment {
	stats := segment.EncodeStats(&segment.Metadata{NumDocs: 10, Columns: []segment.ColumnMeta{{
		ID: 3, Name: "n", Type: schema.Int64, HasRange: true,
		Min: column.IntValue(schema.Int64, lo), Max: column.IntValue(schema.Int64, hi),
	}}}, nil)
	return &pb.Segment{Name: name, TableId: 1, Status: pb.SegmentStatus_SEGMENT_COMMITTED, Rows: 10, ColumnStats: stats, Replicas: []string{"a"}}
}

// silent returns the health of a cluster where some instances are unresponsive.
func silent(instances ...string) func() *Health {
	grades := map[string]HealthRank{}
	for _, i := range instances {
		grades[i] = Silent
	}
	h := NewHealth(grades, nil)
	return func() *Health { return h }
}

// show prints a route on one line.
func show(r *Route) string {
	var out []string
	for _, asg := range r.Parts {
		out = append(out, asg.Instance+":"+strings.Join(asg.Segments, ","))
	}
	return fmt.Sprintf("%s unserved %v pruned %d/%d", strings.Join(out, " "), r.Unserved, r.Pruned, r.Total)
}

func TestRoute(t *testing.T) {
	consuming := &pb.Segment{Name: "c", Status: pb.SegmentStatus_SEGMENT_CONSUMING, Replicas: []string{"b"}}
	ended := &pb.Segment{Name: "e", Status: pb.SegmentStatus_SEGMENT_ENDED, Rows: 5, Replicas: []string{"b"}}
	homeless := &pb.Segment{Name: "h", Status: pb.SegmentStatus_SEGMENT_CONSUMING}
	lost := &pb.Segment{Name: "l", Status: pb.SegmentStatus_SEGMENT_DURABLE, Rows: 5, Replicas: []string{"gone"}}
	empty := &pb.Segment{Name: "z", Status: pb.SegmentStatus_SEGMENT_DURABLE, Replicas: []string{"a"}}
	durable := ranged("d", 100, 200)
	durable.Status = pb.SegmentStatus_SEGMENT_DURABLE
	st := stateOf([]string{"a", "b"}, ranged("r", 1, 50), durable, consuming, ended, homeless, lost, empty)

	f := func(filter plan.Expr, want string) {
		t.Helper()
		r, err := (&Router{}).Route(nil, st, leafOf(filter))
		if err != nil {
			t.Fatal(err)
		}
		if got := show(r); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	f(nil, "a:d,r b:e,c unserved [h l] pruned 1/7")
	f(equals(t, 150), "a:d b:e,c unserved [h l] pruned 2/7")
	f(equals(t, 20), "a:r b:e,c unserved [h l] pruned 2/7")
	f(equals(t, 999), "b:e,c unserved [h l] pruned 3/7")

	rows := func(filter plan.Expr, want int64) {
		t.Helper()
		if got := (&Router{}).Rows(nil, st, leafOf(filter)); got != want {
			t.Errorf("%d rows, want %d", got, want)
		}
	}
	rows(nil, 30)
	rows(equals(t, 150), 20)
	rows(equals(t, 999), 10)
}

func TestRouteUnknownTable(t *testing.T) {
	leaf := leafOf(nil)
	leaf.Table = &schema.Table{ID: 2, Name: "other"}
	_, err := (&Router{}).Route(nil, stateOf(nil), leaf)
	var se *sqlerr.Error
	if !errors.As(err, &se) || se.Code != sqlerr.UndefinedTable || !strings.Contains(se.Message, "other") {
		t.Errorf("err = %v", err)
	}
}

func TestDamagedStatisticsPruneNothing(t *testing.T) {
	seg := ranged("r", 1, 2)
	seg.ColumnStats = seg.ColumnStats[:len(seg.ColumnStats)-1]
	r, err := (&Router{}).Route(nil, stateOf([]string{"a"}, seg), leafOf(equals(t, 999)))
	if err != nil || r.Pruned != 0 || len(r.Parts) != 1 {
		t.Errorf("route %+v, %v", r, err)
	}
}

// A segment that is committed again under the same name must not reuse the cached statistics.
func TestStatisticsFollowTheChecksum(t *testing.T) {
	r := &Router{}
	old := ranged("r", 1, 2)
	old.Crc = 1
	fresh := ranged("r", 900, 1000)
	fresh.Crc = 2
	for _, seg := range []*pb.Segment{old, fresh} {
		if _, err := r.Route(nil, stateOf([]string{"a"}, seg), leafOf(equals(t, 999))); err != nil {
			t.Fatal(err)
		}
	}
	route, err := r.Route(nil, stateOf([]string{"a"}, fresh), leafOf(equals(t, 999)))
	if err != nil || len(route.Parts) != 1 {
		t.Errorf("route %+v, %v", route, err)
	}
}

func TestDeadReplicasAreTheLastResort(t *testing.T) {
	seg := ranged("r", 1, 2)
	seg.Replicas = []string{"a", "b", "c"}
	f := func(want string, alive ...string) {
		t.Helper()
		r := &Router{Health: silent(slices.DeleteFunc([]string{"a", "b", "c"}, func(i string) bool { return slices.Contains(alive, i) })...)}
		route, err := r.Route(nil, stateOf([]string{"a", "b"}, seg), leafOf(nil))
		if err != nil {
			t.Fatal(err)
		}
		if got := route.Parts[0].Instance; !strings.Contains(want, got) {
			t.Errorf("alive %v: placed on %s, want one of %s", alive, got, want)
		}
	}
	f("a", "a")
	f("b", "b")
	f("b", "b", "c") // c is alive but not registered
	f("ab")
}

// In any cluster state, each segment is routed, pruned or reported as unserved exactly once, and is
// routed only to a server that has a replica.
func TestEverySegmentExactlyOnce(t *testing.T) {
	all := []string{"a", "b", "c", "d"}
	rapid.Check(t, func(t *rapid.T) {
		known := rapid.SliceOfDistinct(rapid.SampledFrom(all), rapid.ID[string]).Draw(t, "known")
		var segs []*pb.Segment
		for i := range rapid.IntRange(0, 20).Draw(t, "segments") {
			segs = append(segs, &pb.Segment{
				Name: fmt.Sprintf("s%d", i), TableId: 1, Rows: uint64(rapid.IntRange(0, 2).Draw(t, "rows")),
				Status:   pb.SegmentStatus(rapid.IntRange(1, 4).Draw(t, "status")),
				Replicas: rapid.SliceOfDistinct(rapid.SampledFrom(all), rapid.ID[string]).Draw(t, "replicas"),
			})
		}
		st := stateOf(known, segs...)
		r, err := (&Router{}).Route(nil, st, leafOf(nil))
		if err != nil {
			t.Fatal(err)
		}
		seen := slices.Clone(r.Unserved)
		for _, asg := range r.Parts {
			for _, name := range asg.Segments {
				if !slices.Contains(st.Tables[1].Segment(name).Replicas, asg.Instance) || st.Instances[asg.Instance] == nil {
					t.Fatalf("%s placed on %s", name, asg.Instance)
				}
			}
			seen = append(seen, asg.Segments...)
		}
		slices.Sort(seen)
		if len(slices.Compact(seen)) != len(seen) || len(seen)+r.Pruned != len(segs) || r.Total != len(segs) {
			t.Fatalf("%d segments: %v, %d pruned", len(segs), seen, r.Pruned)
		}
	})
}

func TestPlace(t *testing.T) {
	st := stateOf([]string{"a", "b"}, ranged("r", 1, 2), &pb.Segment{Name: "m", Replicas: []string{"b"}}, &pb.Segment{Name: "h"})
	f := func(want string, names ...string) {
		t.Helper()
		parts, missing, gone := (&Router{}).Place(st, 1, Assignment{Segments: names}, nil)
		got := show(&Route{Parts: parts, Unserved: missing})
		if gone {
			got = "gone"
		}
		if got != want {
			t.Errorf("%v: got %s, want %s", names, got, want)
		}
	}
	f("a:r b:m unserved [] pruned 0/0", "m", "r")
	f("b:m unserved [h] pruned 0/0", "m", "h")
	f("gone", "m", "x")
}

// If a consuming segment has ended since it was routed, a retry must still list it in Consuming. No
// other request covers the segments that were created after it.
func TestPlaceRemembersConsuming(t *testing.T) {
	was := &pb.Segment{Name: "c", Replicas: []string{"a"}, Status: pb.SegmentStatus_SEGMENT_CONSUMING}
	r := &Router{}
	route, err := r.Route(nil, stateOf([]string{"a"}, was), leafOf(nil))
	if err != nil || len(route.Parts) != 1 || !slices.Equal(route.Parts[0].Consuming, []string{"c"}) {
		t.Fatalf("%+v, %v", route, err)
	}
	now := &pb.Segment{Name: "c", Replicas: []string{"a"}, Status: pb.SegmentStatus_SEGMENT_DURABLE}
	next := &pb.Segment{Name: "d", Sequence: 1, Replicas: []string{"a"}, Status: pb.SegmentStatus_SEGMENT_CONSUMING}
	parts, _, gone := r.Place(stateOf([]string{"a"}, now, next), 1, route.Parts[0], []string{"a"})
	if gone || len(parts) != 1 || !slices.Equal(parts[0].Consuming, []string{"c"}) {
		t.Errorf("placed again: %+v, gone %v", parts, gone)
	}
	next.Replicas = []string{"b"}
	if parts, _, gone := r.Place(stateOf([]string{"a", "b"}, now, next), 1, route.Parts[0], []string{"a"}); !gone {
		t.Errorf("the part was reassigned although only b has the successor segment: %+v", parts)
	}
}

// While a partition is being copied to new replicas, some replicas of a sealed segment may not
// serve the partition's next segment yet. A retry must pick a replica that serves both segments.
func TestPlacePrefersReplicaWithSuccessors(t *testing.T) {
	replicas := []string{"b", "c"}
	for _, complete := range replicas {
		ended := &pb.Segment{Name: "ended", Replicas: replicas, Status: pb.SegmentStatus_SEGMENT_DURABLE}
		next := &pb.Segment{Name: "next", Sequence: 1, Replicas: replicas, Serving: []string{complete}, Status: pb.SegmentStatus_SEGMENT_CONSUMING}
		failed := Assignment{Instance: "a", Segments: []string{"ended"}, Consuming: []string{"ended"}}
		parts, _, gone := (&Router{}).Place(stateOf(replicas, ended, next), 1, failed, []string{"a"})
		if gone || len(parts) != 1 || parts[0].Instance != complete {
			t.Errorf("got %+v, gone %t; want a part on %s", parts, gone, complete)
		}
	}
}

func TestPlaceAvoids(t *testing.T) {
	two, one := ranged("two", 1, 2), ranged("one", 1, 2)
	two.Replicas, one.Replicas = []string{"a", "b"}, []string{"a"}
	st := stateOf([]string{"a", "b"}, two, one)
	f := func(want string, dead string, avoid ...string) {
		t.Helper()
		r := &Router{Health: silent(dead)}
		parts, _, _ := r.Place(st, 1, Assignment{Segments: []string{"one", "two"}}, avoid)
		if got := show(&Route{Parts: parts}); !strings.HasPrefix(got, want) {
			t.Errorf("avoiding %v, dead %q: got %s, want %s", avoid, dead, got, want)
		}
	}
	f("a:one b:two", "", "a")
	f("a:one,two", "", "b")
	f("a:one b:two", "a")
	// A server that has just failed for this query is less preferred than a server that is only
	// marked as unresponsive.
	f("a:one b:two", "b", "a")
	f("a:one,two", "b", "a", "b")
}

// Pruning by a comparison predicate must never drop a segment that has a matching row.
func TestPruningIsSound(t *testing.T) {
	matches := map[string]func(a, b int64) bool{
		"=": func(a, b int64) bool { return a == b }, "<>": func(a, b int64) bool { return a != b },
		"<": func(a, b int64) bool { return a < b }, "<=": func(a, b int64) bool { return a <= b },
		">": func(a, b int64) bool { return a > b }, ">=": func(a, b int64) bool { return a >= b },
	}
	calls := map[string]plan.Expr{}
	pruned := 0
	rapid.Check(t, func(rt *rapid.T) {
		values := rapid.SliceOfN(rapid.Int64Range(-9, 9), 1, 4).Draw(rt, "values")
		op := rapid.SampledFrom([]string{"=", "<>", "<", "<=", ">", ">="}).Draw(rt, "op")
		bound := rapid.Int64Range(-12, 12).Draw(rt, "bound")
		key := fmt.Sprint(op, bound)
		if calls[key] == nil {
			f, _, err := builtins.Resolve(op, []schema.Type{schema.Int64, schema.Int64}, fn.Postgres)
			if err != nil {
				rt.Fatal(err)
			}
			calls[key] = &plan.Call{Fn: f, Typ: schema.Bool, Args: []plan.Expr{
				&plan.ColRef{Index: 0, Name: "n", Typ: schema.Int64}, &plan.Const{Value: column.IntValue(schema.Int64, bound)},
			}}
		}
		seg := ranged("r", slices.Min(values), slices.Max(values))
		r, err := (&Router{}).Route(nil, stateOf([]string{"a"}, seg), leafOf(calls[key]))
		if err != nil {
			rt.Fatal(err)
		}
		pruned += r.Pruned
		if r.Pruned > 0 && slices.ContainsFunc(values, func(v int64) bool { return matches[op](v, bound) }) {
			rt.Fatalf("values %v: pruned for n %s %d", values, op, bound)
		}
	})
	if pruned == 0 {
		t.Error("nothing was ever pruned")
	}
}

func TestCancellationEndsPruning(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	ctx, st, leaf := &fn.Context{Context: canceled}, stateOf([]string{"a"}, ranged("r", 1, 50)), leafOf(equals(t, 999))
	if _, err := (&Router{}).Route(ctx, st, leaf); sqlerr.Code(err) != sqlerr.QueryCanceled {
		t.Errorf("got %v, want SQLSTATE 57014", err)
	}
	if rows := (&Router{}).Rows(ctx, st, leaf); rows != 10 {
		t.Errorf("got %d rows, so the filter was still evaluated", rows)
	}
}
