package state

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Predecessors returns the IDs of the clusters that this cluster was restored from. Their archives
// in the deep store hold the unsealed SQL writes that this cluster started with.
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

// prepareSuccessor prepares the state for a new cluster whose servers start with empty disks.
func (t *tx) prepareSuccessor(clusterID string) {
	t.renameCluster(clusterID)
	// Forget which writes each server has persisted. A new server may reuse an old server's ID, but
	// does not have that server's block files.
	for tab := range t.Tables() {
		for b := range clusterstate.Buckets(tab) {
			if p := t.Partition(tab.Id, b.Partition()); len(p.GetPersisted()) > 0 {
				p = clone(p)
				p.Persisted = nil
				t.setPartition(p)
			}
		}
	}
}

// BlockServers returns the registered servers that may have a committed block: the servers that
// staged it, followed by the other replicas of its partition.
func (s *State) BlockServers(b *pb.WriteBlock) []string {
	var servers []string
	for _, id := range slices.Concat(b.Servers, s.writeSegment(b.TableId, schema.Bucket(b.Bucket)).GetReplicas()) {
		if s.Instance(id).GetGrpcAddr() != "" && !slices.Contains(servers, id) {
			servers = append(servers, id)
		}
	}
	return servers
}
