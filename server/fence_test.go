package server

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
)

// A server rejects a fragment planned with a newer state until it has caught up. The error type
// survives gRPC.
func TestStaleServerRejectsFragment(t *testing.T) {
	testutil.VirtualTime(t, testStaleServerRejectsFragment)
}

func testStaleServerRejectsFragment(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 50)
	c.awaitEvents(50)
	leaf, names := c.leaf()
	f := &plan.Fragment{Leaf: leaf, Segments: names, Consuming: names}
	ask := func() (rows int, err error) {
		_, err = c.srv.Execute(t.Context(), "q", f, func(b *column.Batch) error { rows += b.N; return nil })
		return rows, err
	}
	c.srv.env.WaitForSegments = 50 * time.Millisecond
	release := c.link.lag.hold(t)
	c.call("PUT", "/tables/events", eventTable(1, 1000, `,"realtime.segment.flush.threshold.segment.size":"77M"`))
	newer := *leaf.Table
	newer.Version = c.ctl.State().TableByName("events").Version
	if newer.Version == leaf.Table.Version {
		t.Fatal("the table did not change")
	}
	leaf.Table, f.Fence = &newer, plan.Fence{Cluster: c.ctl.State().ClusterID, Index: c.ctl.State().Index}
	if _, err := ask(); !errors.Is(err, plan.ErrFenced) || sqlerr.Code(err) != sqlerr.IOError || !strings.Contains(err.Error(), c.id) {
		t.Errorf("error %v", err)
	}
	raw, err := fragcodec.Encode(f)
	if err != nil {
		t.Fatal(err)
	}
	request := &pb.QueryRequest{ProtocolVersion: api.ProtocolVersion, Fragment: raw, PlanIndex: f.Fence.Index, ClusterId: f.Fence.Cluster}
	if a, err := executeOverGRPC(t.Context(), c.client(), request); err != nil || !a.err.GetFenced() {
		t.Errorf("over the network: %+v, %v", a, err)
	}
	c.srv.env.WaitForSegments = testutil.Timeout
	go func() {
		time.Sleep(20 * time.Millisecond)
		release()
	}()
	if rows, err := ask(); err != nil || rows != 50 {
		t.Errorf("%d rows, %v", rows, err)
	}
	f.Fence.Cluster = "another"
	if _, err := ask(); !errors.Is(err, plan.ErrFenced) || !strings.Contains(err.Error(), "the broker belongs to cluster another") {
		t.Errorf("a broker of another cluster: %v", err)
	}
}

// After Leave, brokers prefer other replicas, but the server still serves queries.
func TestLeaveNotifiesBrokers(t *testing.T) { testutil.VirtualTime(t, testLeaveNotifiesBrokers) }

func testLeaveNotifiesBrokers(t *testing.T) {
	r := newReplicas(t, 2, 1, 1000, "")
	a, b := r[0], r[1]
	a.add(0, 0, 50)
	b.awaitEvents(50)
	a.awaitServedBy(a.id, b.id)
	eventually(t, "startup has finished", func() bool { return !a.srv.View().State().Instances[b.id].Starting })
	b.srv.Leave(t.Context())
	eventually(t, "the server is registered as leaving", func() bool { return a.srv.View().State().Instances[b.id].Starting })
	a.awaitServedBy(a.id)
	b.awaitEvents(50)
	b.restart()
	eventually(t, "the server is ready again", func() bool { return !a.srv.View().State().Instances[b.id].Starting })
}

// When a query fragment shows that the broker has a newer cluster state, the server must probe its
// controller. The probe lets the server switch controllers if its own is cut off from the Raft
// leader.
func TestStaleServerProbesController(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		c.add(0, 0, 50)
		c.awaitEvents(50)
		leaf, names := c.leaf()
		before := c.link.indexCalls.Load()
		f := &plan.Fragment{Leaf: leaf, Segments: names, Consuming: names, Fence: plan.Fence{Index: c.ctl.State().Index + 1000}}
		if _, err := c.srv.Execute(t.Context(), "q", f, func(*column.Batch) error { return nil }); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if c.link.indexCalls.Load() == before {
			t.Error("the server did not probe its controller")
		}
	})
}

func TestReadBucketRejectsOtherCluster(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		c.add(0, 0, 1)
		c.awaitEvents(1)
		for cluster, wantFenced := range map[string]bool{"another": true, "": true, c.ctl.State().ClusterID: false} {
			chunks, err := c.client().ReadBucket(t.Context(), &pb.ReadBucketRequest{ProtocolVersion: api.ProtocolVersion, ClusterId: cluster})
			if err == nil {
				_, err = chunks.Recv()
			}
			if errors.Is(api.FromStatus(err), api.ErrFenced) != wantFenced {
				t.Errorf("caller of cluster %s: got %v, want fenced = %t", cluster, err, wantFenced)
			}
		}
	})
}
