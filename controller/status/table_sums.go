package status

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/state"
)

// tableSums maintains per-table totals incrementally, because scanning all segments of a large
// cluster takes seconds.
type tableSums struct {
	mu     sync.Mutex   // guards the fields below
	seen   *state.State // the state that the totals reflect, initially nil
	tables map[uint32]*segmentSums
}

// segmentSums totals a table's visible segments.
type segmentSums struct {
	segments int
	sealed   rowsAndBytes
	// consuming holds the size of each consuming segment, by name. The sizes come from the cluster
	// state, so they may lag behind the servers.
	consuming map[string]rowsAndBytes
	// byServers counts the segments by the comma-separated IDs of the servers that serve them. A table
	// has far fewer such sets than segments.
	byServers map[string]int
	// rules caches the placement rules of the given version of the table.
	rules   *assign.Rules
	version uint32
}

// rowsAndBytes is the size of segments. rows includes the deleted rows.
type rowsAndBytes struct{ rows, deleted, bytes uint64 }

// totalsUpdatePeriod is how often the per-table totals are updated in the background. Regular updates
// keep each diff small and let old cluster states be garbage-collected.
const totalsUpdatePeriod = 10 * time.Second

// RunTotalsUpdater keeps the per-table totals current until shutdown.
func (rp *Reporter) RunTotalsUpdater() {
	for wait := time.Second; rp.Cluster.Sleep(rp.Ctx, wait); wait = totalsUpdatePeriod {
		rp.sums.table(rp.Cluster.State(), 0)
		rp.Liveness.UpdateSupersededRows()
	}
}

// table returns a copy of a table's totals in st.
func (t *tableSums) table(st *state.State, id uint32) segmentSums {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.update(st)
	of := t.tables[id]
	if of == nil {
		return segmentSums{}
	}
	out := *of
	out.consuming = maps.Clone(of.consuming)
	return out
}

// update adjusts the per-table totals by the segments that differ between the last state seen and
// st. st may be the older of the two. The caller holds t.mu.
func (t *tableSums) update(st *state.State) {
	if t.seen == st {
		return
	}
	if t.seen == nil {
		t.seen, t.tables = state.New(), map[uint32]*segmentSums{}
	}
	for old, now := range st.ChangedSegments(t.seen) {
		t.count(old, -1)
		t.count(now, 1)
	}
	t.seen = st
}

func (t *tableSums) count(s *pb.Segment, n int) {
	if s == nil || !clusterstate.Visible(s) {
		return
	}
	of := t.tables[s.TableId]
	if of == nil {
		of = &segmentSums{consuming: map[string]rowsAndBytes{}, byServers: map[string]int{}}
		t.tables[s.TableId] = of
	}
	of.segments += n
	servers := strings.Join(clusterstate.Serving(s), ",")
	if of.byServers[servers] += n; of.byServers[servers] == 0 {
		delete(of.byServers, servers)
	}
	switch consumes := s.Status == pb.SegmentStatus_SEGMENT_CONSUMING; {
	case consumes && n < 0:
		delete(of.consuming, s.Name)
	case consumes:
		of.consuming[s.Name] = rowsAndBytes{s.Rows, clusterstate.DeletedRowCount(s), s.Bytes}
	default:
		of.sealed.rows += uint64(n) * s.Rows // n = -1 subtracts by unsigned wraparound
		of.sealed.deleted += uint64(n) * clusterstate.DeletedRowCount(s)
		of.sealed.bytes += uint64(n) * s.Bytes
	}
	if of.segments == 0 {
		delete(t.tables, s.TableId)
	}
}

// UnderReplicated returns the number of segments that fewer healthy servers serve than their table's
// replication factor asks for. A healthy server is alive and can write to its disk.
func (rp *Reporter) UnderReplicated(ctx context.Context) (segments int) {
	st, observed := rp.Cluster.State(), rp.Liveness.Observe(ctx)
	cluster := assign.Survey(st, assign.Health{})
	rp.sums.mu.Lock()
	defer rp.sums.mu.Unlock()
	rp.sums.update(st)
	for tab := range st.Tables() {
		if of := rp.sums.tables[tab.Id]; of != nil && of.updateRules(tab) {
			segments += of.servedByFewerThan(cluster.Replication(of.rules), observed)
		}
	}
	return segments
}

// updateRules brings s.rules up to date. It returns false if the table's config is from a newer release.
func (s *segmentSums) updateRules(tab *pb.Table) bool {
	if s.rules == nil || s.version != tab.Version {
		rules, err := assign.RulesOf(tab)
		if err != nil {
			return false
		}
		s.rules, s.version = rules, tab.Version
	}
	return true
}

func (s *segmentSums) servedByFewerThan(replicas int, observed map[string]members.Observation) (segments int) {
	for servers, n := range s.byServers {
		healthy := 0
		for id := range strings.SplitSeq(servers, ",") {
			if observed[id].Writable() {
				healthy++
			}
		}
		if healthy < replicas {
			segments += n
		}
	}
	return segments
}

// lostSegments counts a table's segments whose replicas are all unresponsive.
type lostSegments struct {
	n     int
	first *pb.Segment
}

// lostByTable finds lost segments, scanning only the segments of unresponsive servers.
func lostByTable(st *state.State, observed map[string]members.Observation) map[uint32]*lostSegments {
	out := map[uint32]*lostSegments{}
	for id, o := range observed {
		if o.State != clusterstate.InstanceSilent {
			continue
		}
		for s := range st.SegmentsOf(id) {
			if !clusterstate.Visible(s) || len(s.Replicas) == 0 || s.Replicas[0] != id || !allSilent(s.Replicas, observed) {
				continue
			}
			of := out[s.TableId]
			if of == nil {
				of = &lostSegments{first: s}
				out[s.TableId] = of
			}
			if of.n++; s.Name < of.first.Name {
				of.first = s
			}
		}
	}
	return out
}

func allSilent(ids []string, observed map[string]members.Observation) bool {
	for _, id := range ids {
		if observed[id].State != clusterstate.InstanceSilent {
			return false
		}
	}
	return true
}

// problem describes the outage, or returns "" if l is nil.
func (l *lostSegments) problem(observed map[string]members.Observation) string {
	if l == nil {
		return ""
	}
	id := l.first.Replicas[0]
	return fmt.Sprintf("queries fail because %d of the segments are unavailable: %s %s", l.n, id, observed[id].UnresponsiveReason())
}

// Unserved describes a table's segments without a responsive replica, or returns "".
func Unserved(st *state.State, tab *pb.Table, observed map[string]members.Observation) string {
	return lostByTable(st, observed)[tab.Id].problem(observed)
}

// sealedBytes returns the size of one replica of a table's visible, sealed segments.
func (rp *Reporter) sealedBytes(st *state.State, id uint32) uint64 {
	return rp.sums.table(st, id).sealed.bytes
}
