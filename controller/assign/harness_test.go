package assign

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

const testSchema = `{"schemaName":"t","dimensionFieldSpecs":[{"name":"a","dataType":"INT"}],
 "dateTimeFieldSpecs":[{"name":"ts","dataType":"TIMESTAMP","format":"TIMESTAMP"}]}`

// realtime returns a REALTIME table config with extra JSON keys.
func realtime(more string) string {
	return `{"tableName":"t","tableType":"REALTIME","tableIndexConfig":{"streamConfigs":{"streamType":"kafka",
 "stream.kafka.topic.name":"x","stream.kafka.broker.list":"b:1"}}` + more + `}`
}

// oneReplica is the JSON key of a table config that overrides the default replication factor.
const oneReplica = `,"segmentsConfig":{"replication":1}`

// cluster is a test fixture that holds a cluster state with one table.
type cluster struct {
	t    testing.TB
	st   *state.State
	id   uint32
	gone map[string]bool
}

// newCluster creates a test cluster. Each server is specified as "id", "id/pool" or "id/pool/tag".
func newCluster(t testing.TB, config string, servers ...string) *cluster {
	c := &cluster{t: t, st: state.New(), gone: map[string]bool{}}
	c.apply(&pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
		Table: &pb.Table{Name: "t", Type: "REALTIME", Schema: clusterstate.MustParseSchema(testSchema), ConfigJson: []byte(config)},
	}}})
	c.id = c.st.TableByName("t").Id
	c.join(servers...)
	return c
}

func (c *cluster) join(servers ...string) {
	for _, s := range servers {
		part := append(strings.Split(s, "/"), "", "")
		in := &pb.Instance{Id: part[0], Role: pb.Role_ROLE_SERVER, Pool: part[1]}
		if part[2] != "" {
			in.Tags = []string{part[2]}
		}
		c.apply(&pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: in}}})
	}
}

func (c *cluster) apply(cmd *pb.Command) {
	c.t.Helper()
	next, res := c.st.Apply(c.st.Index+1, cmd)
	if err := res.Err(); err != nil {
		c.t.Fatal(err)
	}
	c.st = next
}

// open opens a partition on the given servers.
func (c *cluster) open(id uint32, servers ...string) {
	c.apply(&pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: &pb.ProposePartitions{
		Request:    &pb.ProposePartitionsRequest{TableId: c.id, Partitions: []*pb.Partition{{Id: id}}},
		Placements: []*pb.Placement{{Partition: id, Replicas: servers}},
	}}})
}

// segment returns the first segment of a partition.
func (c *cluster) segment(partition uint32) *pb.Segment {
	for s := range c.st.PartitionSegments(c.id, partition) {
		return s
	}
	return nil
}

// seal ends the first segment of a partition and advances the segment to the given status.
func (c *cluster) seal(id uint32, server string, status pb.SegmentStatus) {
	name := c.segment(id).Name
	c.apply(&pb.Command{Body: &pb.Command_EndSegment{EndSegment: &pb.EndSegment{Request: &pb.EndSegmentRequest{
		InstanceId: server, Segment: name, EndOffset: []byte("1"), PartitionDone: true}}}})
	if status >= pb.SegmentStatus_SEGMENT_COMMITTED {
		c.apply(&pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{InstanceId: server, Segment: name, Bytes: 1 << 20}}})
	}
	if status >= pb.SegmentStatus_SEGMENT_DURABLE {
		c.apply(&pb.Command{Body: &pb.Command_DurableSegment{DurableSegment: &pb.DurableSegmentRequest{Segment: name, Uri: "u"}}})
	}
}

// sealed creates n durable segments, assigned round-robin to the given replica sets.
func (c *cluster) sealed(n int, servers ...[]string) {
	for i := range n {
		on := servers[i%len(servers)]
		c.open(uint32(i), on...)
		c.seal(uint32(i), on[0], pb.SegmentStatus_SEGMENT_DURABLE)
	}
}

func (c *cluster) rules() *Rules {
	c.t.Helper()
	r, err := RulesOf(c.st.Table(c.id))
	if err != nil {
		c.t.Fatal(err)
	}
	return r
}

func (c *cluster) survey() *Cluster {
	return Survey(c.st, Health{
		Alive: func(id string) bool { return !c.gone[id] },
		Gone:  func(id string) bool { return c.gone[id] },
	})
}

func (c *cluster) plan(s Scope) *Plan { return c.survey().PlanTable(c.rules(), s, 0) }

// assign applies segment-to-server assignments to the test's cluster state.
func (c *cluster) assign(list ...*pb.Assignment) {
	c.apply(&pb.Command{Body: &pb.Command_AssignSegments{AssignSegments: &pb.AssignSegments{Assignments: list}}})
}

func (c *cluster) settle(seg *pb.Segment) []*pb.Assignment {
	return c.survey().Unit(c.rules(), seg).FinishMove()
}

// execute runs the moves of a plan to completion.
func (c *cluster) execute(p *Plan) {
	for i := range p.Moves {
		c.assign(c.survey().Begin(c.rules(), &p.Moves[i])...)
		for _, seg := range c.survey().Unit(c.rules(), p.Moves[i].Segment).Segments() {
			c.serve(seg.Name)
		}
		c.assign(c.settle(c.st.Segment(p.Moves[i].Segment.Name))...)
	}
}

// serve marks a segment as served by all replicas whose servers are not lost.
func (c *cluster) serve(name string) {
	for _, id := range c.st.Segment(name).Replicas {
		if !c.gone[id] {
			c.apply(&pb.Command{Body: &pb.Command_ServeSegments{ServeSegments: &pb.ServeSegments{InstanceId: id, On: []string{name}}}})
		}
	}
}

// copies counts the segments by server, as "a:3 b:2".
func (c *cluster) copies() string {
	var out []string
	for id, h := range c.st.Holds(c.id) {
		out = append(out, fmt.Sprintf("%s:%d", id, h.Consuming+h.Sealed))
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}
