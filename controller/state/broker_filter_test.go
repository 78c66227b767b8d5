package state

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// brokerView models what a broker has received from its watch: full metadata for the tables of its
// own tenants, and only a stub for every other table.
type brokerView struct {
	own    map[uint32]map[string]string
	others map[uint32]string // broker tenant of each other table, by table ID
}

func (v *brokerView) take(c *pb.Change) bool {
	put := func(table uint32, kind string, key any, m proto.Message) {
		if v.own[table] == nil {
			v.own[table] = map[string]string{}
		}
		raw, _ := proto.MarshalOptions{Deterministic: true}.Marshal(m)
		if v.own[table][fmt.Sprint(kind, key)] = string(raw); c.Deleted {
			delete(v.own[table], fmt.Sprint(kind, key))
		}
	}
	switch e := c.Entity.(type) {
	case *pb.Change_Table:
		delete(v.others, e.Table.Id)
		if c.Hidden {
			v.others[e.Table.Id] = clusterstate.BrokerTenant(e.Table)
		}
		if c.Hidden || c.Deleted {
			delete(v.own, e.Table.Id)
			return true
		}
		put(e.Table.Id, "table", "", e.Table)
	case *pb.Change_Segment:
		if c.Deleted && v.own[e.Segment.TableId] == nil {
			return true
		}
		put(e.Segment.TableId, "segment", e.Segment.Name, e.Segment)
	case *pb.Change_Partition:
		put(e.Partition.TableId, "partition", e.Partition.Id, e.Partition)
	}
	return true
}

func tenantTable(name, tenant string) []byte {
	return fmt.Appendf(nil, `{"tableName":%q,"tenants":{"broker":%q}}`, name, tenant)
}

// randomTenancy changes tables, their tenants, and the tags of the broker.
func randomTenancy(rng *rand.Rand, st *State) *pb.Command {
	name, tenant := fmt.Sprint("t", rng.IntN(4)), []string{"x", "y"}[rng.IntN(2)]
	typ := tableTypes[rng.IntN(2)]
	tab := st.TableOfType(name, typ)
	switch n := rng.IntN(12); {
	case tab == nil && (typ == "REALTIME" || rng.IntN(3) == 0):
		return &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
			Table: &pb.Table{Name: name, Type: typ, Schema: schemaOf(nil, "a"), ConfigJson: tenantTable(name, tenant)}}}}
	case tab == nil:
		return propose(99)
	case n == 0:
		return &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: name, Type: []string{"", typ}[rng.IntN(2)]}}}
	case n < 4:
		return &pb.Command{Body: &pb.Command_UpdateTable{UpdateTable: &pb.UpdateTable{
			TableId:         tab.Id,
			ExpectedVersion: tab.Version,
			ConfigJson:      tenantTable(name, tenant),
		}}}
	case n == 4:
		return tuned("b", []string{"x", "y", "x_BROKER"}[rng.IntN(3)])
	case n == 5:
		return tuned("b", "x", "y")
	case n < 8:
		return propose(tab.Id, partition(uint32(rng.IntN(3))))
	}
	segs := slices.Collect(st.TableSegments(tab.Id))
	if len(segs) == 0 {
		return propose(tab.Id, partition(0))
	}
	return randomEnd(rng, segs[rng.IntN(len(segs))])
}

func tuned(id string, tags ...string) *pb.Command {
	return &pb.Command{Body: &pb.Command_UpdateInstances{UpdateInstances: &pb.UpdateInstances{
		Instances: []*pb.InstanceUpdate{{Id: id, Tags: &pb.TagList{Tags: tags}}},
	}}}
}

// TestBrokersKnowTheirTables applies random changes and watch restarts. The broker must always have
// its own tables in full and only stubs of others.
func TestBrokersKnowTheirTables(t *testing.T) {
	for seed := range testutil.Scale[uint64](8, 40) {
		rng := rand.New(rand.NewPCG(seed, 7))
		m := newMachine(t)
		self := &pb.Instance{Id: "b", Role: pb.Role_ROLE_BROKER, Tags: []string{"x"}}
		v := &brokerView{own: map[uint32]map[string]string{}, others: map[uint32]string{}}
		of := Interest{Broker: NewBrokerFilter(self, nil)}
		of.Entities(m.st, v.take)
		for range 150 {
			cmd := randomTenancy(rng, m.st)
			if rng.IntN(30) == 0 {
				cmd = &pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: self}}}
			}
			switch rng.IntN(20) {
			case 0: // resume the watch
				of.Broker = NewBrokerFilter(self, slices.Collect(maps.Keys(v.own)))
			case 1: // restart the watch from a snapshot, listing the known tables
				of.Broker = NewBrokerFilter(self, slices.Collect(maps.Keys(v.own)))
				v.own, v.others = map[uint32]map[string]string{}, map[uint32]string{}
				of.Entities(m.st, v.take)
			}
			res := m.apply(cmd)
			for i, c := range res.Changes {
				for _, c := range of.Filter(m.st, c, res.Before[i]) {
					v.take(c)
				}
			}
			of.Broker.SyncTables(m.st, time.Now(), 0, v.take)
			checkTenancy(t, m.st, self, v)
			if t.Failed() {
				t.Fatalf("seed %d, after %v", seed, cmd)
			}
		}
	}
}

func checkTenancy(t *testing.T, st *State, self *pb.Instance, v *brokerView) {
	t.Helper()
	if in := st.Instance("b"); in != nil {
		self = in
	}
	want := &brokerView{own: map[uint32]map[string]string{}, others: map[uint32]string{}}
	for tab := range st.Tables() {
		if !slices.ContainsFunc(st.TablesNamed(tab.Name), func(half *pb.Table) bool { return clusterstate.BrokerServes(self, half) }) {
			want.others[tab.Id] = clusterstate.BrokerTenant(tab)
			continue
		}
		want.take(tableChange(tab))
		yieldChanges(st.TablePartitions(tab.Id), want.take, partitionChange)
		yieldChanges(st.TableSegments(tab.Id), want.take, segmentChange)
	}
	if !maps.Equal(v.others, want.others) {
		t.Errorf("table stubs %v, want %v", v.others, want.others)
	}
	if !maps.EqualFunc(v.own, want.own, maps.Equal) {
		t.Errorf("the broker's tables or their contents differ: got %d tables, want %d", len(v.own), len(want.own))
	}
}

// A broker keeps serving a table for a while after the table moves to another tenant, so that
// clients have time to find the new brokers.
func TestTablesLinger(t *testing.T) {
	m := newMachine(t)
	m.must(&pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
		Table: &pb.Table{Name: "t", Type: "REALTIME", Schema: schemaOf(nil, "a"), ConfigJson: tenantTable("t", "x")}}}})
	id := m.st.TableByName("t").Id
	f := NewBrokerFilter(&pb.Instance{Id: "b", Tags: []string{"x"}}, nil)
	of := Interest{Broker: f}
	of.Entities(m.st, func(*pb.Change) bool { return true })
	res := m.must(&pb.Command{Body: &pb.Command_UpdateTable{UpdateTable: &pb.UpdateTable{
		TableId:         id,
		ExpectedVersion: m.st.Table(id).Version,
		ConfigJson:      tenantTable("t", "y"),
	}}})
	for i, c := range res.Changes {
		of.Filter(m.st, c, res.Before[i])
	}
	now, hidden := time.Unix(100, 0), 0
	settle := func() {
		f.SyncTables(m.st, now, time.Minute, func(c *pb.Change) bool {
			if c.Hidden {
				hidden++
			}
			return true
		})
	}
	passes := func() bool { return len(of.Filter(m.st, segmentChange(&pb.Segment{TableId: id}), nil)) > 0 }
	settle()
	now = now.Add(59 * time.Second)
	if settle(); hidden != 0 || !passes() {
		t.Error("the table was hidden before the linger period ended")
	}
	now = now.Add(time.Second)
	if settle(); hidden != 1 || passes() {
		t.Error("the broker still receives the table's changes")
	}
}
