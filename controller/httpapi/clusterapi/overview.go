package clusterapi

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/status"
)

// instanceInfo is an instance with its last heartbeat.
type instanceInfo struct {
	ID            string            `json:"id"`
	Role          string            `json:"role"`
	Host          string            `json:"host"`
	Port          uint32            `json:"port"`
	HTTPAddr      string            `json:"httpAddr"`
	Tags          []string          `json:"tags"`
	Build         string            `json:"build"`
	Alive         bool              `json:"alive"`
	State         string            `json:"state"`
	Leader        bool              `json:"leader"`
	LastHeartbeat int64             `json:"lastHeartbeatMillis"` // -1 if none in this leader's term
	Health        map[string]string `json:"health"`
	ResidentBytes uint64            `json:"residentBytes"`
	Draining      bool              `json:"draining"` // its process is stopping
	Drained       bool              `json:"drained"`  // an operator is moving its segments away
	CPU           float64           `json:"cpu"`      // utilization from 0 to 1; -1 if unknown
	DiskUsed      uint64            `json:"diskUsedBytes"`
	DiskTotal     uint64            `json:"diskTotalBytes"` // 0 unknown
	Pool          string            `json:"pool"`
}

func infoOf(in *pb.Instance, o members.Observation, leader string) instanceInfo {
	info := instanceInfo{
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

type tenantInfo struct {
	Name    string `json:"name"`
	Brokers int    `json:"brokers"`
	Servers int    `json:"servers"`
}

// Overview is the response to GET /v1/overview.
type Overview struct {
	ClusterID   string             `json:"clusterId"`
	Version     string             `json:"version"`
	Leader      string             `json:"leader"`
	Index       uint64             `json:"index"`
	Counts      map[string]int     `json:"counts"`
	Controllers []instanceInfo     `json:"controllers"`
	Brokers     []instanceInfo     `json:"brokers"`
	Servers     []instanceInfo     `json:"servers"`
	Minions     []instanceInfo     `json:"minions"`
	Tenants     []tenantInfo       `json:"tenants"`
	Tables      []status.TableInfo `json:"tables"`
}

func (h *Handlers) overview(r *http.Request) (any, error) {
	st := h.Cluster.State()
	observed := h.Liveness.Observe(r.Context())
	o := Overview{
		ClusterID: st.ClusterID, Version: h.Version, Index: st.Index, Leader: h.Cluster.Leader(),
		Controllers: []instanceInfo{}, Brokers: []instanceInfo{}, Servers: []instanceInfo{}, Minions: []instanceInfo{},
		Tenants: []tenantInfo{}, Tables: []status.TableInfo{},
	}
	lists := map[pb.Role]*[]instanceInfo{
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

func (h *Handlers) tenantInfos() []tenantInfo {
	byName := map[string]*tenantInfo{}
	for in := range h.Cluster.State().Instances() {
		if in.Role != pb.Role_ROLE_BROKER && in.Role != pb.Role_ROLE_SERVER {
			continue
		}
		for _, name := range assign.Tenants(in) {
			t := byName[name]
			if t == nil {
				t = &tenantInfo{Name: name}
				byName[name] = t
			}
			if in.Role == pb.Role_ROLE_BROKER {
				t.Brokers++
			} else {
				t.Servers++
			}
		}
	}
	out := []tenantInfo{}
	for _, t := range byName {
		out = append(out, *t)
	}
	slices.SortFunc(out, func(a, b tenantInfo) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
