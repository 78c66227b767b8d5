package balance

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// createBucketedTable creates a temporal table and places its buckets.
func (s *sim) createBucketedTable(name string, replication int, buckets schema.Bucket) *pb.Table {
	config := fmt.Appendf(nil, `{"tableName":%q,"tableType":"OFFLINE","segmentsConfig":{"replication":%d},"buckets":%d,
"temporalConfig":{"keyColumns":["a"],"mode":"SYSTEM"}}`, name, replication, buckets)
	sch := fmt.Appendf(nil, `{"schemaName":%q,"dimensionFieldSpecs":[{"name":"a","dataType":"INT","notNull":true}]}`, name)
	return s.create(&pb.Table{Name: name, Type: "OFFLINE", Schema: clusterstate.MustParseSchema(sch), ConfigJson: config,
		Temporal: true, LastBucket: uint32(buckets - 1)}, clusterstate.WritePartitions(0, buckets))
}

// addServers adds reliable servers in one pool.
func (s *sim) addServers(n int) {
	for range n {
		id := fmt.Sprint("s", len(s.servers)+1)
		s.servers[id] = &simServer{up: true, copies: map[string]time.Time{}}
		s.apply(&pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: &pb.Instance{Id: id, Role: pb.Role_ROLE_SERVER}}}})
	}
}

// bucketServers returns the servers of each partition's newest segment.
func (s *sim) bucketServers(tab *pb.Table) map[uint32]string {
	out := map[uint32]string{}
	for seg := range s.st.TableSegments(tab.Id) {
		out[seg.Partition] = fmt.Sprint(slices.Sorted(slices.Values(seg.Replicas)))
	}
	return out
}

func TestEqualBucketsShareServers(t *testing.T) {
	for replication := 1; replication <= 2; replication++ {
		s := newSim(t, 0)
		s.addServers(3)
		first := s.createBucketedTable("first", replication, 16)
		s.createBucketedTable("other", replication, 5)
		second := s.createBucketedTable("second", replication, 16)
		check := func(when string, servers int) {
			t.Helper()
			if a, b := s.bucketServers(first), s.bucketServers(second); !maps.Equal(a, b) {
				t.Fatalf("replication %d, %s: the buckets are not colocated:\n%v\n%v", replication, when, a, b)
			}
			for id := range s.servers {
				if n := s.st.Held(second.Id, id).Consuming; n > (16*replication+servers-1)/servers {
					t.Fatalf("replication %d, %s: %s has %d buckets", replication, when, id, n)
				}
			}
		}
		check("after creation", 3)
		s.quiesce(200)
		s.seal(second)
		s.addServers(2)
		s.quiesce(500)
		check("after scaling out", 5)
		s.drain("s2")
		s.quiesce(500)
		check("after a drain", 4)
	}
}

func TestFewBucketsAreNotColocated(t *testing.T) {
	s := newSim(t, 0)
	s.addServers(4)
	for _, name := range []string{"first", "second"} {
		s.createBucketedTable(name, 1, 2)
	}
	for id := range s.servers {
		if n := s.st.Held(0, id).Consuming; n != 1 {
			t.Errorf("%s has %d of the 4 buckets", id, n)
		}
	}
}

// A hash bucket cannot move while one of its segment files is being built, which is common during a
// burst of writes. The balancer must move the bucket after the build finishes.
func TestBucketsMoveAfterTheirBuilds(t *testing.T) {
	s := newSim(t, 0)
	s.addServers(1)
	tab := s.createBucketedTable("t", 1, 8)
	s.quiesce(100)
	s.seal(tab)
	s.addServers(1)
	// Run balancer passes while the segment files are still being built.
	for range 2 {
		s.now = s.now.Add(simLimits.Delay)
		for _, cmd := range s.bal.Reconcile(s.st, s.health(), simLimits, s.now) {
			s.decide(cmd)
		}
	}
	s.quiesce(200)
	if n := s.st.Held(tab.Id, "s2").Consuming; n != 4 {
		t.Errorf("the new server has %d of 8 buckets", n)
	}
}
