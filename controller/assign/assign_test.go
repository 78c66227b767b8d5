package assign

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestNewSegmentsAreBalanced(t *testing.T) {
	c := newCluster(t, realtime(oneReplica), "a", "b", "c")
	var segs []*pb.Segment
	for i := range uint32(7) {
		segs = append(segs, &pb.Segment{Partition: i, Status: pb.SegmentStatus_SEGMENT_CONSUMING})
	}
	if got := fmt.Sprint(c.survey().PlaceNew(c.rules(), segs, 0)); got != "[[a] [b] [c] [a] [b] [c] [a]]" {
		t.Errorf("servers of new partitions: %s", got)
	}
	c = newCluster(t, realtime(`,"segmentsConfig":{"replication":2}`), "a/x", "b/x", "c/x", "d/y")
	if got := fmt.Sprint(c.survey().PlaceNew(c.rules(), segs[:3], 0)); got != "[[a d] [b d] [c d]]" {
		t.Errorf("replicas share a pool: %s", got)
	}
}

func TestScaleOutMovesNoMoreThanNeeded(t *testing.T) {
	c := newCluster(t, realtime(`,"segmentsConfig":{"replication":2}`), "a", "b", "c")
	c.sealed(30, []string{"a", "b"}, []string{"b", "c"}, []string{"c", "a"}) // 20 replicas per server
	if p := c.plan(Scope{Balance: true}); len(p.Moves) != 0 {
		t.Fatalf("%d moves in a balanced cluster", len(p.Moves))
	}
	c.join("d")
	p := c.plan(Scope{Balance: true})
	if len(p.Moves) != 15 || p.Bytes() != 15<<20 {
		t.Errorf("%d moves of %d bytes, want 15", len(p.Moves), p.Bytes())
	}
	c.execute(p)
	if got := c.copies(); got != "a:15 b:15 c:15 d:15" {
		t.Errorf("copies %s", got)
	}
}

// TestSmallTablesSpread checks that single-segment tables are balanced by total server load.
func TestSmallTablesSpread(t *testing.T) {
	c := newCluster(t, realtime(oneReplica), "a", "b")
	c.sealed(1, []string{"a"})
	for i := range 9 {
		name := fmt.Sprintf("t%d", i)
		sch := strings.Replace(testSchema, `"t"`, `"`+name+`"`, 1)
		c.apply(&pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
			Table: &pb.Table{
				Name:       name,
				Type:       "REALTIME",
				Schema:     clusterstate.MustParseSchema(sch),
				ConfigJson: []byte(strings.Replace(realtime(oneReplica), `"t"`, `"`+name+`"`, 1)),
			},
		}}})
		c.id = c.st.TableByName(name).Id
		c.sealed(1, []string{"a"})
	}
	all, moves := c.survey(), 0
	for tab := range c.st.Tables() {
		r, err := RulesOf(tab)
		if err != nil {
			t.Fatal(err)
		}
		moves += len(all.PlanTable(r, Scope{Balance: true}, 0).Moves)
	}
	if moves != 5 {
		t.Errorf("%d of ten tables move to the new server, want 5", moves)
	}
}

func TestLostServers(t *testing.T) {
	c := newCluster(t, realtime(oneReplica), "a", "b")
	c.open(0, "a")
	c.open(1, "a")
	c.open(2, "a")
	c.open(3, "b")
	c.open(4)
	c.seal(1, "a", pb.SegmentStatus_SEGMENT_COMMITTED)
	c.seal(2, "a", pb.SegmentStatus_SEGMENT_DURABLE)
	repair := func() int {
		p := c.plan(Scope{RepairOnly: true})
		for i := range p.Moves {
			c.assign(c.survey().Begin(c.rules(), &p.Moves[i])...)
		}
		return len(p.Moves)
	}
	f := func(want ...string) {
		t.Helper()
		for i, w := range want {
			if got := fmt.Sprint(c.segment(uint32(i)).Replicas); got != w {
				t.Errorf("partition %d on %s, want %s", i, got, w)
			}
		}
	}
	repair()
	f("[a]", "[a]", "[a]", "[b]", "[b]") // partition 4 was unassigned before the repair
	if n := repair(); n != 0 {
		t.Errorf("%d moves in a healthy cluster", n)
	}
	c.gone["a"] = true
	repair()
	// The lost server "a" stays assigned to partition 1, because it may have the only copy.
	f("[b]", "[b a]", "[b]", "[b]", "[b]")
	if n := repair(); n != 0 {
		t.Errorf("%d moves after the repair", n)
	}
	if a := c.settle(c.segment(1)); a != nil {
		t.Errorf("the last replica was dropped before its replacement was serving: %v", a)
	}
	c.gone["b"] = true
	if n := repair(); n != 0 {
		t.Errorf("%d moves without an eligible server", n)
	}
	c.gone = map[string]bool{"a": true}
	c.serve(c.segment(1).Name)
	c.assign(c.settle(c.segment(1))...)
	f("[b]", "[b]", "[b]", "[b]", "[b]")
}

func TestMovesAreMakeBeforeBreak(t *testing.T) {
	c := newCluster(t, realtime(`,"segmentsConfig":{"replication":2}`), "a", "b", "c")
	c.sealed(1, []string{"a", "b"})
	seg := func() *pb.Segment { return c.segment(0) }
	c.serve(seg().Name)
	m := Move{Segment: seg(), To: []string{"a", "c"}, Added: []string{"c"}}
	c.assign(c.survey().Begin(c.rules(), &m)...)
	if got := fmt.Sprint(seg().Replicas, seg().Leaving, seg().Serving); got != "[a c b] [b] [a b]" {
		t.Fatalf("begun: %s", got)
	}
	if c.settle(seg()) != nil || fmt.Sprint(c.survey().Waiting(seg())) != "[c]" {
		t.Error("b was dropped before c was serving")
	}
	if a := c.survey().Unit(c.rules(), seg()).AbortMove(); len(a) != 1 || fmt.Sprint(a[0].Replicas, a[0].Leaving) != "[a b] []" {
		t.Errorf("taken back: %v", a)
	}
	c.gone["c"] = true // the move's destination is lost, so the replica on "b" is retained
	p := c.plan(Scope{RepairOnly: true})
	if len(p.Moves) != 1 || fmt.Sprint(p.Moves[0].To) != "[a b]" {
		t.Fatalf("after the loss of the new server: %+v", p.Moves)
	}
	c.assign(c.survey().Begin(c.rules(), &p.Moves[0])...)
	if got := fmt.Sprint(seg().Replicas, seg().Leaving); got != "[a b] []" {
		t.Errorf("after the loss of the new server: %s", got)
	}
}

func TestReplicaGroups(t *testing.T) {
	groups := `,"segmentsConfig":{"replication":2},"instanceAssignmentConfigMap":{"CONSUMING":{"replicaGroupPartitionConfig":
 {"replicaGroupBased":true,"numReplicaGroups":2,"numPartitions":2,"numInstancesPerPartition":1}}}`
	c := newCluster(t, realtime(groups), "a/x", "b/x", "c/y", "d/y")
	class := &c.rules().Classes[0]
	show := func(p *pb.InstancePartitions) string {
		var out []string
		for _, g := range p.Groups {
			out = append(out, strings.Join(g.Instances, "+"))
		}
		return strings.Join(out, " ")
	}
	parts, err := PartitionInstances(c.survey(), class, nil)
	if err != nil || show(parts) != "a c b d" {
		t.Fatalf("groups %s, %v", show(parts), err)
	}
	c.apply(&pb.Command{Body: &pb.Command_SetInstancePartitions{
		SetInstancePartitions: &pb.SetInstancePartitions{TableId: c.id, Partitions: []*pb.InstancePartitions{parts}},
	}})
	segs := []*pb.Segment{{Partition: 0}, {Partition: 1}, {Partition: 2}, {Partition: 3}}
	if got := fmt.Sprint(c.survey().PlaceNew(c.rules(), segs, 0)); got != "[[a c] [b d] [a c] [b d]]" {
		t.Errorf("partitions were placed on %s", got)
	}
	c.join("e/x")
	c.gone["a"] = true
	if parts, err = PartitionInstances(c.survey(), class, parts); err != nil || show(parts) != "e c b d" {
		t.Errorf("e did not replace a: %s, %v", show(parts), err)
	}
	c.gone["c"], c.gone["d"], c.gone["e"] = true, true, true
	if _, err = PartitionInstances(c.survey(), class, parts); err == nil {
		t.Error("no error for a replica group without servers")
	}
}

func TestTiersAndCompleted(t *testing.T) {
	c := newCluster(t, realtime(`,"segmentsConfig":{"timeColumnName":"ts"},"tenants":{"tagOverrideConfig":{"realtimeCompleted":"done_OFFLINE"}},
 "tierConfigs":[{"name":"old","segmentSelectorType":"time","segmentAge":"7d","storageType":"pinot_server","serverTag":"cold"},
 {"name":"some","segmentSelectorType":"fixed","segmentList":["x"],"storageType":"PINOT_SERVER","serverTag":"done"}]`),
		"a", "b//done_OFFLINE", "c//cold")
	r := c.rules()
	f := func(seg *pb.Segment, want string) {
		t.Helper()
		got := r.Classes[r.classOf(seg, time.UnixMilli(1_700_000_000_000).UnixMicro())]
		if s := got.Name + " " + got.Tag; s != want {
			t.Errorf("%v belongs to %s, want %s", seg, s, want)
		}
	}
	const durable, day = pb.SegmentStatus_SEGMENT_DURABLE, int64(24 * time.Hour / time.Microsecond)
	now := time.UnixMilli(1_700_000_000_000).UnixMicro()
	f(&pb.Segment{Status: pb.SegmentStatus_SEGMENT_CONSUMING}, "CONSUMING DefaultTenant_REALTIME")
	f(&pb.Segment{Status: durable, HasTime: true, MinTime: now - 9*day, MaxTime: now - 6*day}, "COMPLETED done_OFFLINE")
	f(&pb.Segment{Status: durable, HasTime: true, MinTime: now - 9*day, MaxTime: now - 8*day}, "old cold")
	f(&pb.Segment{Status: durable, Name: "x", HasTime: true, MinTime: now - 9*day, MaxTime: now - 8*day}, "some done")
	c.sealed(2, []string{"a"})
	p := c.plan(Scope{})
	if len(p.Moves) != 2 || fmt.Sprint(p.Moves[0].To) != "[b]" {
		t.Errorf("sealed segments were not moved off the consuming servers: %+v", p.Moves)
	}
}

// TestNoEligibleServer checks that segments stay in place if their rules cannot be satisfied.
func TestNoEligibleServer(t *testing.T) {
	c := newCluster(t, realtime(`,"segmentsConfig":{"replication":2},"tenants":{"server":"x"}`), "a", "b")
	c.sealed(3, []string{"a", "b"})
	if p := c.plan(Scope{Balance: true}); len(p.Moves) != 0 || p.Stuck != 3 {
		t.Errorf("plan: %+v", p)
	}
	if why := c.rules().Check(c.survey()); !strings.Contains(why, "no server has tag x_REALTIME") {
		t.Errorf("check: %q", why)
	}
	c.join("c//x", "d//x_OFFLINE")
	if why := c.rules().Check(c.survey()); !strings.Contains(why, "replication factor 2 exceeds the number of servers with tag x_REALTIME (1)") {
		t.Errorf("check: %q", why)
	}
	p := c.plan(Scope{})
	if len(p.Moves) != 3 || !slices.Contains(p.Moves[0].To, "c") || len(p.Moves[0].To) != 2 {
		t.Errorf("with one server: %+v", p)
	}
}

func TestFullDisks(t *testing.T) {
	c := newCluster(t, realtime(""), "a", "b", "c")
	c.sealed(9, []string{"a"})
	s := Survey(c.st, Health{Free: func(id string) int64 { return map[string]int64{"a": -1, "b": 5 << 20, "c": -1}[id] }})
	p := s.PlanTable(c.rules(), Scope{Balance: true}, 0)
	if p.After["b"] != 2 || p.After["c"] < 3 {
		t.Errorf("b has room for two segments: %v", p.After)
	}
}

func TestTags(t *testing.T) {
	f := func(want bool, in *pb.Instance, tag string) {
		t.Helper()
		if got := HasTag(in, tag); got != want {
			t.Errorf("%v carries %s: %v", in, tag, got)
		}
	}
	tags := func(list ...string) *pb.Instance { return &pb.Instance{Tags: list} }
	f(true, tags(), ServerTag("", schema.Realtime))
	f(true, tags(), BrokerTag("DefaultTenant"))
	f(false, tags(), ServerTag("x", schema.Realtime))
	f(false, &pb.Instance{TagsSet: true}, ServerTag("", schema.Realtime))
	f(true, tags("x"), ServerTag("x", schema.Realtime))
	f(true, tags("y", "x_REALTIME"), ServerTag("x", schema.Realtime))
	f(false, tags("x_REALTIME"), ServerTag("x", schema.Offline))
	f(false, tags("x"), ServerTag("", schema.Offline))
	f(true, tags("cold"), "cold")
	if got := fmt.Sprint(Tenants(tags("x_REALTIME", "x_OFFLINE", "y"))); got != "[x y]" {
		t.Errorf("tenants %s", got)
	}
	for tag, bad := range map[string]bool{"x_OFFLINE": false, "x": false, "x_BROKER": true, "": true, "a,b": true} {
		if why := CheckTags(pb.Role_ROLE_SERVER, []string{tag}); (why != "") != bad {
			t.Errorf("tag %q of a server: %q", tag, why)
		}
	}
}

func TestDefaultReplicationFollowsTheServers(t *testing.T) {
	c := newCluster(t, realtime(""), "a")
	expect := func(want string) {
		t.Helper()
		p := c.plan(Scope{Balance: true})
		c.execute(p)
		if got, why := c.copies(), c.rules().Check(c.survey()); got != want || p.Short+p.Stuck > 0 || why != "" {
			t.Fatalf("the replicas are %q with %d short and %d stuck (%q), want %q", got, p.Short, p.Stuck, why, want)
		}
	}
	c.sealed(6, []string{"a"})
	expect("a:6")
	c.join("other//Other_REALTIME")
	expect("a:6")
	c.join("b")
	expect("a:6 b:6")

	c.gone["b"] = true
	if p := c.plan(Scope{RepairOnly: true}); p.Short != 6 || len(p.Moves) > 0 {
		t.Fatalf("without a replacement for a lost server, %d segments are short and %d move", p.Short, len(p.Moves))
	}
	c.gone["b"] = false
	c.join("c")
	expect("a:4 b:4 c:4")

	before := c.survey().Signature(false)
	c.apply(setReplication("5"))
	if c.survey().Signature(false) == before {
		t.Error("the balancer would not notice the new setting")
	}
	expect("a:6 b:6 c:6")
	c.apply(setReplication("1"))
	expect("a:2 b:2 c:2")
}

func TestReplicationOfATable(t *testing.T) {
	for config, want := range map[string]int{
		``:                                    2,
		`,"segmentsConfig":{"replication":1}`: 1,
		`,"segmentsConfig":{"replication":4}`: 4,
		`,"tenants":{"tagOverrideConfig":{"realtimeCompleted":"Cold_OFFLINE"}}`: 1,
		`,"instanceAssignmentConfigMap":{"CONSUMING":{"tagPoolConfig":{"tag":"DefaultTenant_REALTIME"},
			"replicaGroupPartitionConfig":{"replicaGroupBased":true,"numReplicaGroups":3}}}`: 3,
	} {
		c := newCluster(t, realtime(config), "a", "b", "c", "cold//Cold_OFFLINE")
		if got := c.survey().Replication(c.rules()); got != want {
			t.Errorf("%s: %d replicas, want %d", config, got, want)
		}
	}
}

func setReplication(n string) *pb.Command {
	return &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: clusterstate.SettingReplication, Value: n}}}
}

func TestHugeReplicationFactor(t *testing.T) {
	c := newCluster(t, realtime(`,"segmentsConfig":{"replication":9000000000000000000}`), "a", "b")
	segs := []*pb.Segment{{Status: pb.SegmentStatus_SEGMENT_CONSUMING}}
	if got := fmt.Sprint(c.survey().PlaceNew(c.rules(), segs, 0)); got != "[[a b]]" {
		t.Errorf("servers of a new partition: %s", got)
	}
}
