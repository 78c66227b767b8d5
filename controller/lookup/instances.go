package lookup

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// SplitAddr splits host:port. The port is 0 if it is missing or invalid.
func SplitAddr(addr string) (host string, port uint32) {
	h, p, err := net.SplitHostPort(addr)
	if err != nil {
		return addr, 0
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil {
		return h, 0
	}
	return h, uint32(n)
}

// Tenants returns the names of the tenants that instances of a role serve.
func Tenants(st *state.State, role pb.Role) []string {
	out := []string{}
	for in := range st.Instances() {
		if in.Role == role {
			out = append(out, assign.Tenants(in)...)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// InstancesWithTag returns the IDs of the instances of a role that have any of the tags.
func InstancesWithTag(st *state.State, role pb.Role, tags ...string) []string {
	out := []string{}
	for in := range st.Instances() {
		if in.Role == role && slices.ContainsFunc(tags, func(tag string) bool { return assign.HasTag(in, tag) }) {
			out = append(out, in.Id)
		}
	}
	return out
}

// TablesOfTenant returns a tenant's tables. kind is "server", "broker", or "" for either.
func TablesOfTenant(st *state.State, name, kind string) []*pb.Table {
	var out []*pb.Table
	for tab := range st.Tables() {
		cfg, _, _, _, err := pinotconf.ParsePinotTable(tab.ConfigJson)
		if err != nil {
			continue
		}
		server := assign.TenantOf(assign.ServerTag(cfg.ServerTenant, schema.Offline)) == name
		broker := assign.TenantOf(assign.BrokerTag(cfg.BrokerTenant)) == name
		if kind != "broker" && server || kind != "server" && broker {
			out = append(out, tab)
		}
	}
	return out
}

// NeverStarted reports whether an instance was registered by an operator but has never run, and so
// has no data or version.
func NeverStarted(in *pb.Instance) bool {
	return in.Build == "" && in.CommandVersion == 0
}

// RoleName returns a role's name in the API, such as SERVER.
func RoleName(r pb.Role) string { return strings.TrimPrefix(r.String(), "ROLE_") }
