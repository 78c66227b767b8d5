package controller

import (
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// brokersFor returns the number of live brokers that share a tenant, and thus table quotas, with
// the broker id, including itself. It returns 0 for other roles.
func (t *livenessService) brokersFor(id string) (n uint32) {
	st := t.Cluster.State()
	self := st.Instance(id)
	if self.GetRole() != pb.Role_ROLE_BROKER {
		return 0
	}
	own := assign.Tenants(self)
	for inst := range st.Instances() {
		beside := slices.ContainsFunc(assign.Tenants(inst), func(tenant string) bool { return slices.Contains(own, tenant) })
		if inst.Role == pb.Role_ROLE_BROKER && (inst == self || beside) && t.leases.alive(inst.Id) {
			n++
		}
	}
	return n
}

// checkBrokers rejects a table that no broker would serve.
func (mgr *tablesService) checkBrokers(cfg *schema.TableConfig) error {
	tag := assign.BrokerTag(cfg.BrokerTenant)
	if assign.TenantOf(tag) != schema.DefaultTenant && len(membersOf(mgr.Cluster.State(), pb.Role_ROLE_BROKER, tag)) == 0 {
		return api.Errorf(http.StatusUnprocessableEntity, "table config: no broker has tag %s, so no broker could serve queries on the table", tag)
	}
	return nil
}
