package clusterstate

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Tag suffixes name an instance's role in a tenant, as in Pinot.
const (
	SuffixBroker   = "_BROKER"
	SuffixRealtime = "_REALTIME"
	SuffixOffline  = "_OFFLINE"
)

// TenantOf returns the tenant that a tag names.
func TenantOf(tag string) string {
	for _, s := range []string{SuffixBroker, SuffixRealtime, SuffixOffline} {
		if t, ok := strings.CutSuffix(tag, s); ok && t != "" {
			return t
		}
	}
	return tag
}

// HasTag reports whether an instance has a tag. A bare tenant name implies all tags of that tenant.
// An instance that never had tags serves the default tenant; one whose tags were cleared serves
// none.
func HasTag(in *pb.Instance, tag string) bool {
	if len(in.Tags) == 0 {
		return !in.TagsSet && TenantOf(tag) == schema.DefaultTenant
	}
	return slices.Contains(in.Tags, tag) || slices.Contains(in.Tags, TenantOf(tag))
}

// ServerTag returns the tag of the servers that host a tenant's tables of the given type, OFFLINE
// or REALTIME. An empty name means the default tenant.
func ServerTag(tenant string, typ schema.TableType) string {
	return cmp.Or(tenant, schema.DefaultTenant) + "_" + string(typ)
}

// BrokerTenant returns the tenant whose brokers serve a table.
func BrokerTenant(t *pb.Table) string {
	var doc struct {
		Tenants struct {
			Broker string `json:"broker"`
		} `json:"tenants"`
	}
	if json.Unmarshal(t.GetConfigJson(), &doc) != nil || doc.Tenants.Broker == "" {
		return schema.DefaultTenant
	}
	return doc.Tenants.Broker
}

// BrokerServes reports whether a broker belongs to the table's broker tenant. All brokers serve the query log.
func BrokerServes(broker *pb.Instance, t *pb.Table) bool {
	return t.Name == QueryLogTable || HasTag(broker, BrokerTenant(t)+SuffixBroker)
}

// TableStub returns what brokers of other tenants see of a table: its ID, name, type and tenant.
func TableStub(t *pb.Table) *pb.Table {
	config, _ := json.Marshal(map[string]any{"tenants": map[string]string{"broker": BrokerTenant(t)}}) // strings always marshal
	return &pb.Table{Id: t.Id, Name: t.Name, Type: t.Type, ConfigJson: config}
}
