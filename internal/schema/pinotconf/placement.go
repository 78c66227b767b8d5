package pinotconf

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// storageClasses are the S3 classes with immediate access.
var storageClasses = []string{"STANDARD", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR"}

// Keys of metadata.customConfigs.
const (
	keyRebalance = "alluvium.rebalance"
	// KeySnapshotRetention holds TableConfig.SnapshotRetention.
	KeySnapshotRetention = "alluvium.snapshot.retention"
	// KeyImportWatermark holds TableConfig.ImportWatermark.
	KeyImportWatermark = "alluvium.import.watermarkMs"
)

// readSnapshots reads the snapshot retention.
func (r *tableReader) readSnapshots(custom *object) {
	v, ok := custom.str(KeySnapshotRetention)
	if !ok {
		return
	}
	d, err := time.ParseDuration(v)
	if err != nil || d < 0 || d > schema.MaxSnapshotRetention {
		custom.fail(KeySnapshotRetention, "must be a duration of up to %v, such as 15m, not %q", schema.MaxSnapshotRetention, v)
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

func (r *tableReader) readTiers(list []*object) {
	seen := map[string]bool{schema.GroupsConsuming: true, schema.GroupsCompleted: true, schema.GroupsOffline: true}
	for _, o := range list {
		t := schema.TierConfig{}
		t.Name, _ = o.str("name")
		if t.Name == "" || seen[t.Name] {
			o.fail("name", "tier name %q is empty, already in use or reserved", t.Name)
		}
		seen[t.Name] = true
		o.readBackend(&t)
		if t.Tag, _ = o.str("serverTag"); t.Tag == "" && !t.Remote && t.StorageClass == "" {
			o.fail("serverTag", "is missing")
		}
		if s, ok := o.str("storageType"); ok && !strings.EqualFold(s, "PINOT_SERVER") {
			o.fail("storageType", "%q is not supported; use pinot_server, with tierBackend s3 to read segments from the deep store", s)
		}
		o.readSelector(&t)
		o.done()
		r.cfg.Placement.Tiers = append(r.cfg.Placement.Tiers, t)
	}
	// As in Pinot, tiers that list their segments by name come first, followed by age-based tiers
	// from oldest to youngest.
	slices.SortStableFunc(r.cfg.Placement.Tiers, func(a, b schema.TierConfig) int {
		switch {
		case (a.Age == 0) != (b.Age == 0):
			return int(min(a.Age, 1)) - int(min(b.Age, 1))
		case a.Age > b.Age:
			return -1
		case a.Age < b.Age:
			return 1
		}
		return 0
	})
}

// readBackend reads a tier's storage backend.
func (o *object) readBackend(t *schema.TierConfig) {
	backend, _ := o.str("tierBackend")
	if t.Remote = strings.EqualFold(backend, "s3"); !t.Remote && backend != "" && !strings.EqualFold(backend, "local") {
		o.fail("tierBackend", "%q is neither local nor s3", backend)
	}
	p := o.child("tierBackendProperties")
	if p == nil {
		return
	}
	class, _ := p.str("storageClass")
	if t.StorageClass = strings.ToUpper(class); class != "" && !slices.Contains(storageClasses, t.StorageClass) {
		p.fail("storageClass", "%q is not a storage class with immediate access; valid classes: %s", class, strings.Join(storageClasses, ", "))
	}
	for _, key := range p.unreadKeys() {
		p.fail(key, "is not supported: only storageClass can be set here, because all tiers share the same deep store and data directory")
	}
}

// readSelector reads which segments belong to a tier.
func (o *object) readSelector(t *schema.TierConfig) {
	kind, _ := o.str("segmentSelectorType")
	age, hasAge := o.str("segmentAge")
	names := o.names("segmentList")
	switch strings.ToLower(kind) {
	case "time":
		d, err := parsePeriod(age)
		if !hasAge || err != nil || d <= 0 {
			o.fail("segmentAge", "%q is not a period such as 7d", age)
		}
		t.Age = d
	case "fixed":
		t.Segments = names
	default:
		o.fail("segmentSelectorType", `%q must be "time" or "fixed"`, kind)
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
		if (name == schema.GroupsOffline) == (r.typ == schema.Realtime) && (name == schema.GroupsOffline || name == schema.GroupsConsuming || name == schema.GroupsCompleted) {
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
	if g.PerReplicaGroup > 0 && g.PerPartition > g.PerReplicaGroup {
		p.fail("numInstancesPerPartition", "%d exceeds numInstancesPerReplicaGroup (%d)", g.PerPartition, g.PerReplicaGroup)
	}
	p.silent("minimizeDataMovement")
	// Segments are assigned to servers by their partition ID, so the column name is not needed.
	p.ignore("partitionColumn")
	p.done()
}
