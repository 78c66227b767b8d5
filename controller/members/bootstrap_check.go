package members

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
)

// bootstrapRecheck is how long a refusal to bootstrap stands, because reading an archive takes many requests.
const bootstrapRecheck = 30 * time.Second

// CheckBootstrap returns an error unless this controller, which has no Raft log, may start a new cluster. It must
// not if the deep store shows that it belongs to a cluster with controllers that Peers does not name: it has lost
// its disk, and those controllers may still be running. An archive that cannot be read is an error too.
func (v *Voters) CheckBootstrap(ctx context.Context) error {
	clusters, err := archive.Clusters(ctx, v.DeepStore)
	if err != nil {
		return fmt.Errorf("could not check the deep store for an existing cluster: %w", err)
	}
	for _, cluster := range clusters {
		st, err := archive.Read(ctx, v.DeepStore, cluster, "")
		if err != nil {
			return fmt.Errorf("could not check whether this controller belongs to cluster %s, which uses the same deep store "+
				"(a new cluster needs a prefix of its own): %w", cluster, err)
		}
		var unnamed []string
		for in := range st.Instances() {
			if _, named := v.Peers[in.Id]; in.Role == pb.Role_ROLE_CONTROLLER && !in.Removed && in.Id != v.ID && !named {
				unnamed = append(unnamed, in.GrpcAddr)
			}
		}
		if st.Instance(v.ID) != nil && len(unnamed) > 0 {
			return fmt.Errorf("not starting a new cluster, because the deep store shows that controller %s belongs to cluster %s: "+
				"start it with --join %s, or run alluvium restore if the other controllers are lost", v.ID, cluster, strings.Join(unnamed, ","))
		}
	}
	return nil
}

// bootstrap starts a new cluster of Peers if CheckBootstrap allows it. Only the join loop may call it.
func (v *Voters) bootstrap() error {
	if v.refusal == nil || time.Since(v.refusedAt) >= bootstrapRecheck {
		v.refusal, v.refusedAt = v.CheckBootstrap(v.Ctx), time.Now()
	}
	if v.refusal != nil {
		return v.refusal
	}
	return v.Cluster.Node.Bootstrap(v.Peers)
}
