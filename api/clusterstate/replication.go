package clusterstate

import (
	"cmp"
	"iter"
	"strconv"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// SettingReplication is the cluster setting for the replication factor of tables that specify none.
const SettingReplication = "alluvium.replication"

// DefaultReplication is the value of SettingReplication if it is not set.
const DefaultReplication = 2

// PlacementClass is a subset of a table's segments, such as the consuming segments or a storage
// tier, that has its own set of eligible servers.
type PlacementClass struct {
	// Name is CONSUMING, COMPLETED, OFFLINE or the name of a storage tier.
	Name   string
	Tag    string
	Groups schema.GroupConfig
}

// PlacementClasses returns the class of a table's new segments, then the class of its sealed
// segments if that differs, then one class for each storage tier that has a server tag.
func PlacementClasses(def *schema.Table) []PlacementClass {
	var classes []PlacementClass
	p := &def.Config.Placement
	add := func(name, tag string) {
		g := p.Groups[name]
		classes = append(classes, PlacementClass{Name: name, Tag: cmp.Or(g.Tag, tag), Groups: g})
	}
	tag := ServerTag(def.Config.ServerTenant, def.Type)
	if def.Type == schema.Offline {
		add(schema.GroupsOffline, tag)
	} else {
		consuming, completed := cmp.Or(p.ConsumingTag, tag), cmp.Or(p.CompletedTag, tag)
		add(schema.GroupsConsuming, consuming)
		if _, own := p.Groups[schema.GroupsCompleted]; own || consuming != completed {
			add(schema.GroupsCompleted, completed)
		}
	}
	for _, t := range p.Tiers {
		if t.Tag != "" {
			add(t.Name, t.Tag)
		}
	}
	return classes
}

// Replication returns the replication factor of a table. setting is the value of SettingReplication.
//
// A table that specifies no factor has one replica per replica group. Without replica groups it
// follows the setting, as far as it has servers. Unresponsive servers count, so that a failure
// leaves the table under-replicated instead of lowering its factor.
func Replication(def *schema.Table, setting string, instances iter.Seq[*pb.Instance]) int {
	if n := def.Config.Replication; n > 0 {
		return n
	}
	factor, err := strconv.Atoi(setting)
	if err != nil {
		factor = DefaultReplication
	}
	for _, class := range PlacementClasses(def) {
		if n := class.Groups.ReplicaGroups; n > 0 {
			return n
		}
		servers := 0
		for in := range instances {
			if in.Role == pb.Role_ROLE_SERVER && !in.Draining && !in.Removed && HasTag(in, class.Tag) {
				if servers++; servers >= factor {
					break
				}
			}
		}
		factor = min(factor, servers)
	}
	return max(factor, 1)
}
