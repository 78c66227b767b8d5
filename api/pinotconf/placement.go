package pinotconf

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Keys of metadata.customConfigs.
const (
	keyRebalance         = "alluvium.rebalance"
	keySnapshotRetention = "alluvium.snapshot.retention"
	// KeyImportWatermark holds TableConfig.ImportWatermark.
	KeyImportWatermark = "alluvium.import.watermarkMs"
)

// readSnapshots reads the snapshot retention.
func (r *tableReader) readSnapshots(custom *object) {
	v, ok := custom.str(keySnapshotRetention)
	if !ok {
		return
	}
	d, err := time.ParseDuration(v)
	if err != nil || d < 0 || d > schema.MaxSnapshotRetention {
		custom.fail(keySnapshotRetention, "must be a duration of up to %v, such as 15m, not %q", schema.MaxSnapshotRetention, v)
		return
	}
	r.cfg.SnapshotRetention = &d
}

func (r *tableReader) readImport(custom *object) {
	if v, ok := custom.str(KeyImportWatermark); ok {
		var err error
		if r.cfg.ImportWatermark, err = strconv.ParseInt(v, 10, 64); err != nil {
			custom.fail(KeyImportWatermark, "must be a number, not %q", v)
		}
	}
}

func (r *tableReader) readTenants(o *object) {
	if o == nil {
		return
	}
	r.cfg.BrokerTenant, _ = o.str("broker")
	r.cfg.ServerTenant, _ = o.str("server")
	if t := o.child("tagOverrideConfig"); t != nil {
		r.cfg.Placement.ConsumingTag, _ = t.str("realtimeConsuming")
		r.cfg.Placement.CompletedTag, _ = t.str("realtimeCompleted")
		for _, key := range []string{"realtimeConsuming", "realtimeCompleted"} {
			if r.typ == schema.Offline && t.keys[key] != nil {
				t.fail(key, "is not allowed, because an OFFLINE table has no consuming segments")
			}
		}
		t.done()
	}
	o.done()
}

// readPlacement reads tierConfigs, instanceAssignmentConfigMap and metadata.
func (r *tableReader) readPlacement(o *object) {
	r.readTiers(o.children("tierConfigs"))
	if m := o.child("instanceAssignmentConfigMap"); m != nil {
		r.readGroups(m)
	}
	if m := o.child("metadata"); m != nil {
		if custom := m.child("customConfigs"); custom != nil {
			v, ok := custom.str(keyRebalance)
			r.cfg.Placement.Rebalance = strings.ToLower(v)
			if ok && r.cfg.Placement.Rebalance != "on" && r.cfg.Placement.Rebalance != "off" {
				custom.fail(keyRebalance, "must be on or off, not %q", v)
			}
			r.readSnapshots(custom)
			r.readImport(custom)
			custom.ignore(custom.unreadKeys()...)
		}
		m.done()
	}
}

func (r *tableReader) readGroups(m *object) {
	r.cfg.Placement.Groups = map[string]schema.GroupConfig{}
	for _, key := range m.unreadKeys() {
		o := m.child(key)
		if o == nil {
			continue
		}
		name := key
		if up := strings.ToUpper(key); up == schema.GroupsConsuming || up == schema.GroupsCompleted || up == schema.GroupsOffline {
			name = up
		} else if !slices.ContainsFunc(r.cfg.Placement.Tiers, func(t schema.TierConfig) bool { return t.Name == key && t.Tag != "" }) {
			m.fail(key, "must be CONSUMING, COMPLETED, OFFLINE or the name of a tier that has a serverTag")
		}
		if (name == schema.GroupsOffline) == (r.typ == schema.Realtime) &&
			(name == schema.GroupsOffline || name == schema.GroupsConsuming || name == schema.GroupsCompleted) {
			m.fail(key, "does not apply to a table of type %s", r.typ)
		}
		r.cfg.Placement.Groups[name] = o.readGroup()
	}
}

// readGroup reads one entry of instanceAssignmentConfigMap.
func (o *object) readGroup() schema.GroupConfig {
	var g schema.GroupConfig
	if p := o.child("tagPoolConfig"); p != nil {
		g.Tag, _ = p.str("tag")
		// poolBased is validated but ignored, because segment assignment always takes server pools
		// (fault domains) into account.
		p.boolean("poolBased", true)
		g.NumPools, _ = p.integer("numPools", 0)
		for i, v := range p.list("pools") {
			s, ok := scalarText(v)
			if !ok || s == "" {
				p.fail(fmt.Sprintf("pools[%d]", i), "must be the name of a pool")
			}
			g.Pools = append(g.Pools, s)
		}
		p.done()
	}
	if p := o.child("replicaGroupPartitionConfig"); p != nil {
		o.readReplicaGroups(p, &g)
	}
	if s, ok := o.str("partitionSelector"); ok && s != "" && s != "INSTANCE_REPLICA_GROUP_PARTITION_SELECTOR" && s != "FD_AWARE_INSTANCE_PARTITION_SELECTOR" {
		o.fail("partitionSelector", "%q is not supported", s)
	}
	o.reject("constraintConfig")
	o.silent("minimizeDataMovement") // assignment always minimizes data movement
	o.done()
	return g
}

func (o *object) readReplicaGroups(p *object, g *schema.GroupConfig) {
	based := p.boolean("replicaGroupBased", false)
	g.Instances, _ = p.integer("numInstances", 0)
	groups, _ := p.integer("numReplicaGroups", 0)
	g.PerReplicaGroup, _ = p.integer("numInstancesPerReplicaGroup", 0)
	g.Partitions, _ = p.integer("numPartitions", 0)
	g.PerPartition, _ = p.integer("numInstancesPerPartition", 0)
	if based {
		if g.ReplicaGroups = groups; groups == 0 {
			p.fail("numReplicaGroups", "is missing")
		}
	}
	if !based && (g.Partitions > 1 || g.PerReplicaGroup > 0) {
		p.fail("replicaGroupBased", "must be true when numPartitions or numInstancesPerReplicaGroup is set")
	}
	if g.Partitions > schema.MaxPartitions { // the cluster state lists the servers of each partition
		p.fail("numPartitions", "must be at most %d", schema.MaxPartitions)
	}
	if g.PerReplicaGroup > 0 && g.PerPartition > g.PerReplicaGroup {
		p.fail("numInstancesPerPartition", "%d exceeds numInstancesPerReplicaGroup (%d)", g.PerPartition, g.PerReplicaGroup)
	}
	p.silent("minimizeDataMovement")
	// Segments are assigned to servers by their partition ID, so the column name is not needed.
	p.ignore("partitionColumn")
	p.done()
}
