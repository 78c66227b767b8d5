package state

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Recovered returns the initial state of a cluster that replaces this one after a loss of Raft
// quorum. Unlike with ForNewCluster, servers keep their segments.
//
// Servers may have applied commits that s lacks, and the new cluster will assign the same row
// numbers to different rows. Recovered therefore ends every segment that is receiving SQL writes,
// so that one segment name never refers to two different sets of rows.
func (s *State) Recovered(clusterID string, now time.Time) *State {
	t := newTx(s, s.Index+1, &pb.Command{TimeMicros: now.UnixMicro()})
	t.renameCluster(clusterID)
	t.settings.Set(clusterstate.SettingRecoveredFrom, clusterstate.AppendPredecessor(s.Setting(clusterstate.SettingRecoveredFrom), s.ClusterID))
	for in := range s.Instances() {
		if in.Role == pb.Role_ROLE_CONTROLLER {
			t.instances.Delete(in.Id)
		}
	}
	for _, tab := range slices.Collect(s.Tables()) {
		for _, seg := range s.writeSegments(tab) {
			t.endWritten(tab, seg, clusterstate.RecoveryEndReason(s.ClusterID))
			// Clear the list of servers that serve the segment. Otherwise the other replicas would
			// wait to get the segment file from a listed server.
			ended := clone(t.Segment(seg.Name))
			ended.Serving = nil
			t.setSegment(ended)
		}
	}
	return &t.State
}
