package assign

import (
	"cmp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TenantOf returns the tenant that a tag names.
func TenantOf(tag string) string { return clusterstate.TenantOf(tag) }

// BrokerTag returns the tag of a tenant's brokers. An empty name means the default tenant.
func BrokerTag(tenant string) string {
	return cmp.Or(tenant, schema.DefaultTenant) + clusterstate.SuffixBroker
}

// ServerTag returns the tag of the servers that host a tenant's tables of the given type, OFFLINE
// or REALTIME.
func ServerTag(tenant string, typ schema.TableType) string {
	return clusterstate.ServerTag(tenant, typ)
}

// HasTag reports whether an instance has a tag. See [clusterstate.HasTag] for implied tags.
func HasTag(in *pb.Instance, tag string) bool { return clusterstate.HasTag(in, tag) }

// Tenants returns the tenants that an instance serves.
func Tenants(in *pb.Instance) []string {
	if len(in.Tags) == 0 && !in.TagsSet {
		return []string{schema.DefaultTenant}
	}
	var out []string
	for _, tag := range in.Tags {
		if t := TenantOf(tag); !slices.Contains(out, t) {
			out = append(out, t)
		}
	}
	return out
}

// CheckTags returns why the tags are invalid for a role, or "".
func CheckTags(role pb.Role, tags []string) string {
	for i, tag := range tags {
		broker, server := strings.HasSuffix(tag, clusterstate.SuffixBroker),
			strings.HasSuffix(tag, clusterstate.SuffixRealtime) || strings.HasSuffix(tag, clusterstate.SuffixOffline)
		switch {
		case strings.TrimSpace(tag) != tag || tag == "" || strings.ContainsAny(tag, ",/%\"\\"):
			return "tag " + strings.TrimSpace(tag) + " is empty or contains an invalid character"
		case slices.Contains(tags[:i], tag):
			return "tag " + tag + " is specified more than once"
		case role == pb.Role_ROLE_BROKER && server:
			return "cannot assign server tag " + tag + " to a broker: broker tags end in " + clusterstate.SuffixBroker
		case role == pb.Role_ROLE_SERVER && broker:
			return "cannot assign broker tag " + tag + " to a server: server tags end in " + clusterstate.SuffixRealtime + " or " + clusterstate.SuffixOffline
		}
	}
	return ""
}
