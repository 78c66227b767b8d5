package assign

import (
	"cmp"
	"fmt"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Class is a placement class: a subset of a table's segments, such as the consuming segments or a
// storage tier, that has its own set of eligible servers.
type Class struct {
	// Name is CONSUMING, COMPLETED, OFFLINE or the name of a storage tier.
	Name   string
	Tag    string
	Groups schema.GroupConfig
	// parts lists the servers by partition and replica group. If nil, any server with the tag is
	// eligible.
	parts *pb.InstancePartitions
}

// Rules specify which servers may host the segments of one table. They are immutable.
type Rules struct {
	TableID     uint32
	Name        string // table name
	Replication int
	// Rebalance is "on" or "off" for automatic rebalancing; "" uses the cluster setting.
	Rebalance string
	// Together is true if all segments of a partition must be on the same servers (see Unit). In
	// that case, only Classes[0] is used.
	Together bool
	// Classes divides the table's segments by the servers that may host them. The class for new
	// segments comes first, then the class for sealed segments if it differs, then one class per
	// storage tier that has a server tag.
	Classes []Class

	def       *schema.Table
	sealed    int                 // Classes[sealed] determines the servers of sealed segments
	tiers     []schema.TierConfig // storage tiers that have their own servers
	firstTier int                 // index in Classes of the first storage tier
}

// RulesOf derives the placement rules from a table's config.
func RulesOf(tab *pb.Table) (*Rules, error) {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	r := rulesFor(def)
	for i := range r.Classes {
		r.Classes[i].parts = partsOf(tab, r.Classes[i].Name)
	}
	return r, nil
}

// RulesFor returns the placement rules for a table with the given type and config. The table need
// not exist.
func RulesFor(typ schema.TableType, cfg *schema.TableConfig) *Rules {
	return rulesFor(&schema.Table{Type: typ, Config: cfg, Schema: &schema.Schema{}})
}

func rulesFor(def *schema.Table) *Rules {
	cfg := def.Config
	p := &cfg.Placement
	r := &Rules{TableID: def.ID, Name: def.Name, Replication: max(cfg.Replication, 1), Rebalance: p.Rebalance,
		Together: cfg.Model().Versioned(), def: def}
	add := func(name, tag string) {
		g := p.Groups[name]
		r.Classes = append(r.Classes, Class{Name: name, Tag: cmp.Or(g.Tag, tag), Groups: g})
	}
	tag := ServerTag(cfg.ServerTenant, def.Type)
	if def.Type == schema.Offline {
		add(schema.GroupsOffline, tag)
	} else {
		consuming, completed := cmp.Or(p.ConsumingTag, tag), cmp.Or(p.CompletedTag, tag)
		add(schema.GroupsConsuming, consuming)
		if _, own := p.Groups[schema.GroupsCompleted]; own || consuming != completed {
			r.sealed = 1
			add(schema.GroupsCompleted, completed)
		}
	}
	r.firstTier = len(r.Classes)
	for _, t := range p.Tiers {
		if t.Tag != "" {
			r.tiers = append(r.tiers, t)
			add(t.Name, t.Tag)
		}
	}
	return r
}

func partsOf(tab *pb.Table, class string) *pb.InstancePartitions {
	for _, p := range tab.InstancePartitions {
		if p.Class == class {
			return p
		}
	}
	return nil
}

// DependsOnAge reports whether segments move to a different placement class, and so possibly to
// other servers, when they are sealed or grow older.
func (r *Rules) DependsOnAge() bool { return r.sealed > 0 || len(r.tiers) > 0 }

// HasReplicaGroups reports whether the servers of the placement class are organized into replica groups.
func (c *Class) HasReplicaGroups() bool { return c.Groups.ReplicaGroups > 0 }

// ClassOf returns the placement class of a segment, which determines the servers that may host it.
// now is the current time in Unix microseconds.
func (r *Rules) ClassOf(seg *pb.Segment, now int64) *Class { return &r.Classes[r.classOf(seg, now)] }

// classOf is like ClassOf but returns an index into r.Classes.
func (r *Rules) classOf(seg *pb.Segment, now int64) int {
	if r.Together || seg.Status != pb.SegmentStatus_SEGMENT_COMMITTED && seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
		return 0
	}
	for i := range r.tiers {
		if clusterstate.InTier(r.def, &r.tiers[i], seg, now) {
			return r.firstTier + i
		}
	}
	return r.sealed
}

// TierOf returns the tier of a segment at a time in Unix microseconds, or nil. The tier can differ
// from the placement class, because a tier without a server tag has no servers of its own.
func (r *Rules) TierOf(seg *pb.Segment, now int64) *schema.TierConfig {
	return clusterstate.TierOf(r.def, seg, now)
}

// remote reports whether seg is served from the deep store without a local file.
func (r *Rules) remote(seg *pb.Segment, now int64) bool {
	return clusterstate.IsRemote(r.def, seg, now)
}

// Check returns why the rules cannot be satisfied, or "". The default tenant may have no servers
// yet, so that tables can be created before servers join.
func (r *Rules) Check(c *Cluster) string {
	for i := range r.Classes {
		class := &r.Classes[i]
		n := c.CountTagged(class.Tag)
		switch {
		case n == 0 && TenantOf(class.Tag) == schema.DefaultTenant:
		case n == 0:
			return fmt.Sprintf("no server has tag %s, which is required for %s segments", class.Tag, class.Name)
		case n < r.Replication:
			return fmt.Sprintf("replication factor %d exceeds the number of servers with tag %s (%d)", r.Replication, class.Tag, n)
		case class.HasReplicaGroups() && class.Groups.ReplicaGroups != r.Replication:
			return fmt.Sprintf("%s: numReplicaGroups (%d) must equal the replication factor (%d), because each group holds one replica",
				class.Name, class.Groups.ReplicaGroups, r.Replication)
		case class.HasReplicaGroups():
			if _, err := PartitionInstances(c, class, nil); err != nil {
				return err.Error()
			}
		}
	}
	return ""
}
