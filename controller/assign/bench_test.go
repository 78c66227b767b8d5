package assign

import (
	"fmt"
	"iter"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// BenchmarkPlan rebalances a cluster that has grown from 480 to 500 servers.
func BenchmarkPlan(b *testing.B) {
	const tables, segments, servers, fresh = 50, 1000, 500, 20
	st, err := state.Assemble(largeCluster(tables, segments, servers, servers-fresh))
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		c, copies := Survey(st, Health{}), 0
		for tab := range st.Tables() {
			r, err := RulesOf(tab)
			if err != nil {
				b.Fatal(err)
			}
			for _, m := range c.PlanTable(r, Scope{Balance: true}, 0).Moves {
				copies += len(m.Added)
			}
		}
		if want := tables * 2 * segments / servers * fresh; copies != want {
			b.Fatalf("%d new replicas, want %d", copies, want)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Milliseconds())/float64(b.N)/tables, "ms/table")
}

// largeCluster yields the state of a cluster with two replicas per segment. The parameter used is
// the number of servers that hold replicas; the remaining servers are empty.
func largeCluster(tables, segments, servers, used int) iter.Seq[*pb.Change] {
	return func(yield func(*pb.Change) bool) {
		id := func(i int) string { return fmt.Sprintf("Server_10.0.%d.%d_8098", i/256, i%256) }
		for i := range servers {
			yield(&pb.Change{Entity: &pb.Change_Instance{Instance: &pb.Instance{Id: id(i), Role: pb.Role_ROLE_SERVER}}})
		}
		next := 0
		for t := range tables {
			name := fmt.Sprintf("t%d", t)
			yield(&pb.Change{Entity: &pb.Change_Table{Table: &pb.Table{Id: uint32(t + 1), Name: name, Type: "REALTIME",
				Schema:     clusterstate.MustParseSchema(strings.Replace(testSchema, `"t"`, `"`+name+`"`, 1)),
				ConfigJson: []byte(strings.Replace(realtime(`,"segmentsConfig":{"replication":2}`), `"t"`, `"`+name+`"`, 1))}}})
			for s := range segments {
				yield(&pb.Change{Entity: &pb.Change_Segment{Segment: &pb.Segment{
					Name:      fmt.Sprintf("t%d__%d__%d__20240101T0000Z", t, s%16, s/16),
					TableId:   uint32(t + 1),
					Partition: uint32(s % 16),
					Sequence:  uint64(s / 16),
					Status:    pb.SegmentStatus_SEGMENT_DURABLE,
					Bytes:     100 << 20,
					Replicas:  []string{id(next % used), id((next + 1) % used)},
				}}})
				next += 2
			}
		}
	}
}
