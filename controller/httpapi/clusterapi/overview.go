package clusterapi

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
)

func infoOf(in *pb.Instance, o members.Observation, leader string) rest.InstanceInfo {
	info := rest.InstanceInfo{
		ID: in.Id, Role: lookup.RoleName(in.Role), Host: in.Host, Port: in.Port, HTTPAddr: in.HttpAddr,
		Tags: append([]string{}, in.Tags...), Build: in.Build, Alive: o.Alive, State: o.State, Leader: in.Id == leader, LastHeartbeat: -1,
		Health: map[string]string{}, CPU: -1, Pool: in.Pool, Drained: in.Draining,
	}
	if o.Heartbeat != nil {
		info.LastHeartbeat = o.Age.Milliseconds()
		info.ResidentBytes, info.Draining = o.Heartbeat.ResidentBytes, o.Heartbeat.Draining
		if u := o.Heartbeat.Usage; u != nil {
			info.CPU, info.DiskUsed, info.DiskTotal = u.Cpu, u.DiskUsed, u.DiskTotal
		}
		if o.Heartbeat.Health != nil {
			info.Health = o.Heartbeat.Health
		}
	}
	return info
}

func (h *Handlers) overview(r *http.Request) (any, error) {
	st := h.Cluster.State()
	observed := h.Liveness.Observe(r.Context())
	o := rest.Overview{
		ClusterID: st.ClusterID, Version: h.Version, Index: st.Index, Leader: h.Cluster.Leader(),
		Controllers: []rest.InstanceInfo{}, Brokers: []rest.InstanceInfo{}, Servers: []rest.InstanceInfo{}, Minions: []rest.InstanceInfo{},
		Tenants: []rest.TenantInfo{}, Tables: []rest.TableInfo{},
	}
	lists := map[pb.Role]*[]rest.InstanceInfo{
		pb.Role_ROLE_CONTROLLER: &o.Controllers, pb.Role_ROLE_BROKER: &o.Brokers,
		pb.Role_ROLE_SERVER: &o.Servers, pb.Role_ROLE_MINION: &o.Minions,
	}
	for in := range st.Instances() {
		if list := lists[in.Role]; list != nil {
			*list = append(*list, infoOf(in, observed[in.Id], o.Leader))
		}
	}
	o.Tenants = h.tenantInfos()
	o.Tables = h.Reporter.Summary(r.Context()).Tables
	o.Counts = map[string]int{
		"controllers": len(o.Controllers), "brokers": len(o.Brokers), "servers": len(o.Servers),
		"minions": len(o.Minions), "tenants": len(o.Tenants), "tables": len(lookup.TableNames(h.Cluster.State(), "")),
	}
	return o, nil
}

func (h *Handlers) tenantInfos() []rest.TenantInfo {
	byName := map[string]*rest.TenantInfo{}
	for in := range h.Cluster.State().Instances() {
		if in.Role != pb.Role_ROLE_BROKER && in.Role != pb.Role_ROLE_SERVER {
			continue
		}
		for _, name := range assign.Tenants(in) {
			t := byName[name]
			if t == nil {
				t = &rest.TenantInfo{Name: name}
				byName[name] = t
			}
			if in.Role == pb.Role_ROLE_BROKER {
				t.Brokers++
			} else {
				t.Servers++
			}
		}
	}
	out := []rest.TenantInfo{}
	for _, t := range byName {
		out = append(out, *t)
	}
	slices.SortFunc(out, func(a, b rest.TenantInfo) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
