package schema

import "time"

// PlacementConfig controls the assignment of a table's segments to servers.
type PlacementConfig struct {
	// ConsumingTag and CompletedTag select the servers for a REALTIME table's consuming and sealed
	// segments. "" means the tenant's tag.
	ConsumingTag string `json:",omitempty"`
	CompletedTag string `json:",omitempty"`
	// Tiers override the placement of sealed segments. The first match wins.
	Tiers []TierConfig `json:",omitempty"`
	// Groups configures replica groups. Its keys are CONSUMING, COMPLETED, OFFLINE or the name of a
	// tier.
	Groups map[string]GroupConfig `json:",omitempty"`
	// Rebalance is "on" or "off" for automatic rebalancing; "" uses the cluster setting.
	Rebalance string `json:",omitempty"`
}

// TierConfig is a storage tier for segments selected by age or name.
type TierConfig struct {
	Name     string
	Tag      string        // tag of the tier's servers; "" keeps the default servers
	Age      time.Duration `json:",omitempty"` // minimum age of a segment's newest row
	Segments []string      `json:",omitempty"` // selects segments by name instead of by Age
	// Remote serves segments from the deep store, without local segment files.
	Remote bool `json:",omitempty"`
	// StorageClass is the S3 storage class; "" leaves it unchanged.
	StorageClass string `json:",omitempty"`
}

// GroupConfig divides the servers that have a given tag into replica groups. Counts that are left
// at 0 are chosen automatically.
type GroupConfig struct {
	Tag   string   `json:",omitempty"` // tag that selects the servers; "" means the default tag
	Pools []string `json:",omitempty"` // allowed pools; empty means all
	// NumPools limits the number of server pools (fault domains) that are used; 0 means all.
	NumPools int `json:",omitempty"`
	// ReplicaGroups is the number of groups, each with a full copy of the table. 0 disables replica
	// groups.
	ReplicaGroups int `json:",omitempty"`
	// Instances is how many servers are used; PerReplicaGroup how many of them are in a group.
	Instances       int `json:",omitempty"`
	PerReplicaGroup int `json:",omitempty"`
	// Partitions is the number of server subsets in each replica group (Pinot's instance
	// partitions). PerPartition is the number of servers in each subset; 0 means the whole group.
	Partitions   int `json:",omitempty"`
	PerPartition int `json:",omitempty"`
}

// Keys of instanceAssignmentConfigMap, other than tier names.
const (
	GroupsConsuming = "CONSUMING"
	GroupsCompleted = "COMPLETED"
	GroupsOffline   = "OFFLINE"
)

// MaxSnapshotRetention bounds TableConfig.SnapshotRetention.
const MaxSnapshotRetention = 24 * time.Hour

// InstanceSelector is the strategy by which queries choose among the replicas of a segment.
type InstanceSelector uint8

// The instance selectors.
const (
	// SelectBalanced spreads the segments of each query over all replicas.
	SelectBalanced InstanceSelector = iota
	// SelectReplicaGroup queries as few servers as possible.
	SelectReplicaGroup
	// SelectStrictReplicaGroup is like SelectReplicaGroup, but also reads all segments of a
	// partition from one server, if a server has them all.
	SelectStrictReplicaGroup
)
