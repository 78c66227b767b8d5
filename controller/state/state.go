// Package state is the controller's replicated state machine. Applying a command is deterministic:
// it uses no I/O, clock or randomness. The proposer puts timestamps and placements into the
// command, so that every Raft replica computes the same state and result.
//
// A State is immutable and built on persistent maps. Apply returns a new State that shares
// structure with the old one, so readers need no locks. Callers must not modify the protobuf
// messages that a State returns.
package state

import (
	"iter"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// State is the state of the cluster after the log entry Index.
type State struct {
	// Index is the index of the last applied command.
	Index uint64
	// ClusterID is "" until the cluster was bootstrapped.
	ClusterID string

	version     uint32 // highest applied command version
	release     string // Alluvium release that proposed the command with that version
	nextTableID uint32

	// Tables and their contents. Most commands change several of these together.
	schemas    sortedMap[*pb.Schema]       // table schemas, by name
	tables     sortedMap[*pb.Table]        // current table definitions, by ID
	tableNames sortedMap[uint32]           // table IDs, by lower-case name and type
	liveViews  sortedMap[uint32]           // IDs of the storage tables of live views, by liveViewKey
	versions   sortedMap[*pb.TableVersion] // definition history, by table and version
	histories  sortedMap[*pb.TableHistory] // oldest readable snapshot, by table ID
	partitions sortedMap[*pb.Partition]    // partition metadata, by table and number
	gaps       sortedMap[*pb.Gap]          // stream offset ranges missing from tables
	blocks     sortedMap[*pb.WriteBlock]   // committed SQL writes, by table and first row
	deleted    sortedMap[*pb.Segment]      // deleted segments that servers may still have, by name
	backups    sortedMap[*pb.Backup]       // table backups, by name
	fileRefs   sortedMap[int]              // references of clones, backups and dropped tables per file

	// blockCounts is the number of blocks by table ID. It is derived from blocks; see putBlock.
	blockCounts sortedMap[int64]

	rejected      sortedMap[*pb.RejectedRecords] // rejected records that no block carries, by table and log index
	rejectedBytes int64                          // derived from rejected; see putRejected

	dropped         sortedMap[*pb.DroppedTable] // tables that can be undropped, by ID
	droppedSegments sortedMap[*pb.Segment]      // their segments, by table and name

	instances sortedMap[*pb.Instance] // registered cluster nodes, by ID
	settings  sortedMap[string]

	// Subcomponents of the state. Each is a persistent (copy-on-write) data structure whose zero
	// value is empty. Copying the State therefore isolates a command's changes, and discarding the
	// copy rolls them back.
	segments segmentIndex
	totals   SegmentTotals
	commits  CommitLog
	work     jobTracker
	roles    roleCatalog
	objects  objectCatalog
	locks    lockTable
	keys     recentKeys
	uploads  uploadLeases
	window   restoreWindow
	results  commandResults
	writers  writerTable
	requests requestKeys
	parts    commandParts
	usage    usageTotals
	audit    auditLog
}

// New returns the state before the first command.
func New() *State {
	return &State{nextTableID: 1}
}

func partitionKey(tableID, partition uint32) string {
	return key32(tableID) + key32(partition)
}

func gapKey(g *pb.Gap) string {
	return partitionKey(g.TableId, g.Partition) + key32(g.Generation) + string(g.ToOffset)
}

// Table returns the table with that id, nil if there is none.
func (s *State) Table(id uint32) *pb.Table {
	t, _ := s.tables.Get(key32(id))
	return t
}

// Tables iterates over the tables by id.
func (s *State) Tables() iter.Seq[*pb.Table] { return valuesWithPrefix(s.tables, "") }

// NumTables returns the number of tables.
func (s *State) NumTables() int { return s.tables.Len() }

// Schema returns the schema with that name, nil if there is none.
func (s *State) Schema(name string) *pb.Schema {
	v, _ := s.schemas.Get(name)
	return v
}

// Schemas iterates over the schemas by name.
func (s *State) Schemas() iter.Seq[*pb.Schema] { return valuesWithPrefix(s.schemas, "") }

// Segment returns the segment with that name, nil if there is none.
func (s *State) Segment(name string) *pb.Segment {
	return s.segments.Get(name)
}

// Segments iterates over all segments by table, partition and sequence.
func (s *State) Segments() iter.Seq[*pb.Segment] { return s.segments.All() }

// segmentIndex returns the index of all segments. Callers must not modify it.
func (s *State) segmentIndex() *segmentIndex { return &s.segments }

// Blocks iterates over the committed blocks of SQL writes, ordered by table and row sequence
// number. It includes those of dropped tables.
func (s *State) Blocks() iter.Seq[*pb.WriteBlock] { return valuesWithPrefix(s.blocks, "") }

// NumSegments returns the number of segments.
func (s *State) NumSegments() int { return s.segments.Len() }

// TableSegments iterates over a table's segments by partition and sequence.
func (s *State) TableSegments(tableID uint32) iter.Seq[*pb.Segment] { return s.segments.Table(tableID) }

// PartitionSegments iterates over a partition's segments by sequence.
func (s *State) PartitionSegments(tableID, partition uint32) iter.Seq[*pb.Segment] {
	return s.segments.Partition(tableID, partition)
}

// Partition returns a partition, nil if it is not known.
func (s *State) Partition(tableID, id uint32) *pb.Partition {
	v, _ := s.partitions.Get(partitionKey(tableID, id))
	return v
}

// TablePartitions iterates over a table's partitions by id.
func (s *State) TablePartitions(tableID uint32) iter.Seq[*pb.Partition] {
	return valuesWithPrefix(s.partitions, key32(tableID))
}

// Gaps iterates over all gaps by table, partition and offset.
func (s *State) Gaps() iter.Seq[*pb.Gap] { return valuesWithPrefix(s.gaps, "") }

// Instance returns the instance with that id, nil if there is none.
func (s *State) Instance(id string) *pb.Instance {
	v, _ := s.instances.Get(id)
	return v
}

// Instances iterates over the instances by id.
func (s *State) Instances() iter.Seq[*pb.Instance] { return valuesWithPrefix(s.instances, "") }

// User returns the user with that name, nil if there is none.
func (s *State) User(name string) *pb.User { return s.roles.Get(name) }

// Users iterates over the users by name.
func (s *State) Users() iter.Seq[*pb.User] { return s.roles.All() }

// Setting returns a cluster setting, "" if it is not set.
func (s *State) Setting(key string) string {
	v, _ := s.settings.Get(key)
	return v
}

// Settings iterates over the cluster settings by key.
func (s *State) Settings() iter.Seq2[string, string] { return entriesWithPrefix(s.settings, "") }

// Deleted iterates over the deleted segments whose deep-store copy is still to
// be deleted.
func (s *State) Deleted() iter.Seq[*pb.Segment] { return valuesWithPrefix(s.deleted, "") }

// SegmentsOf iterates over the segments that an instance holds, without scanning others.
func (s *State) SegmentsOf(instance string) iter.Seq[*pb.Segment] { return s.segments.Of(instance) }

// RetiredSegments iterates over the replaced, truncated and deleted segments that are retained for
// snapshots.
func (s *State) RetiredSegments() iter.Seq[*pb.Segment] { return s.segments.Retired() }

// ChangedSegments yields the old and new version, nil if absent, of each segment that changed since
// before. Its cost depends on the size of the change, not of the state.
func (s *State) ChangedSegments(before *State) iter.Seq2[*pb.Segment, *pb.Segment] {
	return s.segments.ChangedSegments(&before.segments)
}

// ChangedTables returns the sorted IDs of the tables for which ChangedSegments yields a segment.
func (s *State) ChangedTables(before *State) (ids []uint32) {
	return s.segments.ChangedTables(&before.segments)
}

// Held returns the totals of a table's segments that are assigned to an instance. tableID 0 means
// all tables. The totals are maintained incrementally, so that placement need not scan segments.
func (s *State) Held(tableID uint32, instance string) Held {
	return s.totals.Held(tableID, instance)
}

// Stored returns the totals of a table's segments, without scanning them.
func (s *State) Stored(tableID uint32) Stored {
	stored, _ := s.totals.stored.Get(key32(tableID))
	return stored
}

// ScanInterval returns the time that background work should leave between two scans of that many
// segments. It grows with their number, so that the CPU time per second does not, up to 5 minutes.
func ScanInterval(segments int) time.Duration {
	return min(time.Duration(segments/1000)*3*time.Second, 5*time.Minute)
}

// PendingSegments iterates over the segments of a table that are not in the deep store yet, without
// scanning the others.
func (s *State) PendingSegments(tableID uint32) iter.Seq[*pb.Segment] {
	return s.segments.pendingFrom(position{table: tableID}, func(at position) bool { return at.table == tableID })
}

// Holds iterates, in ID order, over the instances that are assigned segments of a table. It yields
// each instance's ID with the number and size of its segments of that table.
func (s *State) Holds(tableID uint32) iter.Seq2[string, Held] {
	return s.totals.Holds(tableID)
}

// Unsettled iterates over the segments that are moving, have no replica, or are served by only some
// of their replicas.
func (s *State) Unsettled() iter.Seq[*pb.Segment] {
	return segmentsNamed(s.totals.unsettled, &s.segments)
}

// Moving iterates over the segments that have a leaving replica.
func (s *State) Moving() iter.Seq[*pb.Segment] { return segmentsNamed(s.totals.moving, &s.segments) }

// NumUnassigned returns the number of a table's segments that have no replica.
func (s *State) NumUnassigned(tableID uint32) int {
	n, _ := s.totals.unassigned.Get(key32(tableID))
	return n
}

// NumUnsettled returns the number of segments that Unsettled yields.
func (s *State) NumUnsettled() int { return s.totals.NumUnsettled() }

// CommitLog returns a copy of the commit log of the temporal tables.
func (s *State) CommitLog() *CommitLog {
	c := s.commits
	return &c
}

// AuditLog returns a copy of the audit log.
func (s *State) AuditLog() *auditLog {
	c := s.audit
	return &c
}

// Usage returns a copy of the usage totals.
func (s *State) Usage() *usageTotals {
	c := s.usage
	return &c
}
