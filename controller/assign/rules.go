package assign

import (
	"fmt"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Class is a placement class together with its assignment of servers to replica groups.
type Class struct {
	clusterstate.PlacementClass
	// parts lists the servers by partition and replica group. If nil, any server with the tag is
	// eligible.
	parts *pb.InstancePartitions
}

// Rules specify which servers may host the segments of one table. They are immutable.
type Rules struct {
	TableID uint32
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
	r := &Rules{TableID: def.ID, Rebalance: cfg.Placement.Rebalance, Together: cfg.Model().Versioned(), def: def}
	for _, class := range clusterstate.PlacementClasses(def) {
		r.Classes = append(r.Classes, Class{PlacementClass: class})
	}
	for _, t := range cfg.Placement.Tiers {
		if t.Tag != "" {
			r.tiers = append(r.tiers, t)
		}
	}
	r.firstTier = len(r.Classes) - len(r.tiers)
	r.sealed = r.firstTier - 1
	return r
}

// Replication returns the replication factor of r's table. Unless the table specifies one, it
// depends on the cluster's servers and settings.
func (c *Cluster) Replication(r *Rules) int {
	return clusterstate.Replication(r.def, c.st.Setting(clusterstate.SettingReplication), c.st.Instances())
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
	replication := c.Replication(r)
	for i := range r.Classes {
		class := &r.Classes[i]
		n := c.CountTagged(class.Tag)
		switch {
		case n == 0 && TenantOf(class.Tag) == schema.DefaultTenant:
		case n == 0:
			return fmt.Sprintf("no server has tag %s, which is required for %s segments", class.Tag, class.Name)
		case n < r.def.Config.Replication:
			return fmt.Sprintf("replication factor %d exceeds the number of servers with tag %s (%d)", replication, class.Tag, n)
		case class.HasReplicaGroups() && class.Groups.ReplicaGroups != replication:
			return fmt.Sprintf("%s: numReplicaGroups (%d) must equal the replication factor (%d), because each group holds one replica",
				class.Name, class.Groups.ReplicaGroups, replication)
		case class.HasReplicaGroups():
			if _, err := PartitionInstances(c, class, nil); err != nil {
				return err.Error()
			}
		}
	}
	return ""
}
