package state

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Recovered returns the state as the first state of a cluster that replaces this one after a loss
// of quorum. Unlike with ForNewCluster, servers keep their segments.
//
// Servers may have applied commits that this state lacks, and the new cluster assigns the same row
// numbers to other rows. Every consuming write segment therefore ends here, so that a segment name
// never stands for two different sequences of rows.
func (s *State) Recovered(clusterID string, now time.Time) *State {
	t := newTx(s, s.Index+1, &pb.Command{Version: max(s.version, 1), Release: s.release, TimeMicros: now.UnixMicro()})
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
			// Clear Serving. Otherwise the other replicas would wait for the segment file from a
			// server that is listed there.
			ended := clone(t.Segment(seg.Name))
			ended.Serving = nil
			t.setSegment(ended)
		}
	}
	return &t.State
}
