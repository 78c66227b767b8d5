package state

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
)

// Predecessors returns the IDs of the clusters that this cluster was restored from. Their block
// objects hold the unsealed SQL writes that this cluster started with.
func (s *State) Predecessors() []string {
	return clusterstate.Predecessors(s.Setting(clusterstate.SettingRestoredFrom))
}

// renameCluster gives the state a new cluster ID, and records the old one as a predecessor.
func (t *tx) renameCluster(clusterID string) {
	if t.ClusterID != clusterID {
		t.settings.Set(clusterstate.SettingRestoredFrom, clusterstate.AppendPredecessor(t.Setting(clusterstate.SettingRestoredFrom), t.ClusterID))
	}
	t.ClusterID = clusterID
}
