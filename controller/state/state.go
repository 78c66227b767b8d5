// Package state is the controller's replicated state machine. Applying a command is deterministic:
// it uses no I/O, clock or randomness. The proposer puts timestamps and placements into the
// command, so that every Raft replica computes the same state and result.
//
// A State is immutable and built on persistent maps. Apply returns a new State that shares
// structure with the old one, so readers need no locks. Callers must not modify the protobuf
// messages that a State returns.
package state

import (
	"encoding/binary"
	"iter"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// State is the state of the cluster after the log entry Index.
type State struct {
	// Index is the index of the last applied command.
	Index uint64
	// ClusterID is "" until the cluster was bootstrapped.
	ClusterID string

	version     uint32 // highest applied command version
	release     string // release that proposed that command
	nextTableID uint32
	schemas     table[*pb.Schema]
	tables      table[*pb.Table] // by tableKey
	tableNames  table[uint32]    // by nameKey
	segments    segmentMap
	load        *segmentLoad            // while the state is read
	versions    table[*pb.TableVersion] // by partitionKey of table and version
	partitions  table[*pb.Partition]    // by partitionKey
	gaps        table[*pb.Gap]          // by gapKey: table, partition, generation, offset
	instances   table[*pb.Instance]
	users       table[*pb.User]
	settings    table[string]
	deleted     table[*pb.Segment]    // deep-store copies still to be deleted, by name
	results     table[*pb.Answer]     // by idempotency key
	resultOrder table[string]         // index -> idempotency key, oldest first
	loads       table[*pb.Load]       // by indexKey of the id
	loadKeys    table[uint64]         // by loadKey: the latest load of that key
	jobs        table[*pb.Job]        // by indexKey of the number
	held        table[Held]           // by tableKey and instance, table 0 for all
	unsettled   table[struct{}]       // segment names; see Unsettled
	blocks      table[*pb.WriteBlock] // committed ones, by blockKey
	writers     table[*pb.Writer]
	lockLeases  table[*pb.LockLease]     // by id
	keys        table[*pb.WrittenKeys]   // key hashes of recent commits, by blockKey
	histories   table[*pb.TableHistory]  // by tableKey
	objects     table[*pb.SQLObject]     // by tableKey of the id
	commits     table[*pb.Commit]        // unarchived commits, by indexKey of the number
	runs        table[*pb.CommitRun]     // archived commits, by indexKey of the last number
	packed      table[*pb.CommitRecords] // inline records of runs, by indexKey of the first number
	head        uint64                   // latest commit number, or 0
	tokens      table[uint64]            // idempotency token -> commit number
	backups     table[*pb.Backup]        // by name
	fileRefs    table[int]               // reference counts, excluding the owner, by indexKey of fileID
	parts       table[*pb.CommandPart]   // by partKey
	touched     table[uint64]            // the latest commit of each temporal table, by tableKey

	usage      [usageSpans]table[*pb.UsageRow] // by span and usageKey
	usageMarks table[*pb.UsageMark]            // by source

	audit      table[*pb.AuditBlock] // by indexKey of the last entry
	auditMarks table[*pb.UsageMark]  // by source
	auditHead  *pb.AuditHead         // nil before the first entry
}

// New returns the state before the first command.
func New() *State {
	return &State{nextTableID: 1}
}

// stringKey adapts a string to treemap.Key.
type stringKey string

// Compare implements treemap.Key.
func (t stringKey) Compare(o stringKey) int { return strings.Compare(string(t), string(o)) }

// table is a persistent sorted map with string keys. The zero value is empty.
//
// The values are stored as interfaces so that all tables share one instantiation of treemap.Map.
// The compiler repeats every instantiation that State refers to in each package that imports
// State, which made these packages several times more expensive to compile.
type table[V any] struct {
	m treemap.Map[stringKey, any]
}

func (t table[V]) get(key string) (v V, ok bool) {
	if stored, ok := t.m.Get(stringKey(key)); ok {
		return stored.(V), true
	}
	return v, false
}

func (t table[V]) len() int { return t.m.Len() }

func (t *table[V]) set(key string, v V) { t.m = t.m.Set(stringKey(key), v) }

func (t *table[V]) delete(key string) { t.m = t.m.Delete(stringKey(key)) }

// from iterates in key order over the entries whose key is at least start.
func (t table[V]) from(start string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		t.m.From(stringKey(start))(func(k stringKey, v any) bool { return yield(string(k), v.(V)) })
	}
}

// all iterates in key order over the entries whose key has the prefix.
func (t table[V]) all(prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for k, v := range t.from(prefix) {
			if !strings.HasPrefix(k, prefix) || !yield(k, v) {
				return
			}
		}
	}
}

func (t table[V]) values(prefix string) iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, v := range t.all(prefix) {
			if !yield(v) {
				return
			}
		}
	}
}

// Keys are big-endian, so that their byte order is the numbers' order.

func tableKey(id uint32) string { return string(binary.BigEndian.AppendUint32(nil, id)) }

func partitionKey(tableID, partition uint32) string {
	return tableKey(tableID) + tableKey(partition)
}

func gapKey(g *pb.Gap) string {
	return partitionKey(g.TableId, g.Partition) + tableKey(g.Generation) + string(g.ToOffset)
}

func indexKey(index uint64) string { return string(binary.BigEndian.AppendUint64(nil, index)) }

// Table returns the table with that id, nil if there is none.
func (s *State) Table(id uint32) *pb.Table {
	t, _ := s.tables.get(tableKey(id))
	return t
}

// Tables iterates over the tables by id.
func (s *State) Tables() iter.Seq[*pb.Table] { return s.tables.values("") }

// NumTables returns the number of tables.
func (s *State) NumTables() int { return s.tables.len() }

// Schema returns the schema with that name, nil if there is none.
func (s *State) Schema(name string) *pb.Schema {
	v, _ := s.schemas.get(name)
	return v
}

// Schemas iterates over the schemas by name.
func (s *State) Schemas() iter.Seq[*pb.Schema] { return s.schemas.values("") }

// Segment returns the segment with that name, nil if there is none.
func (s *State) Segment(name string) *pb.Segment {
	return s.segments.get(name)
}

// Segments iterates over all segments by table, partition and sequence.
func (s *State) Segments() iter.Seq[*pb.Segment] {
	return s.segments.from(position{}, func(position) bool { return true })
}

// NumSegments returns the number of segments.
func (s *State) NumSegments() int { return s.segments.len() }

// TableSegments iterates over a table's segments by partition and sequence.
func (s *State) TableSegments(tableID uint32) iter.Seq[*pb.Segment] {
	return s.segments.from(position{table: tableID}, func(at position) bool { return at.table == tableID })
}

// PartitionSegments iterates over a partition's segments by sequence.
func (s *State) PartitionSegments(tableID, partition uint32) iter.Seq[*pb.Segment] {
	return s.segments.from(position{table: tableID, partition: partition}, func(at position) bool { return at.table == tableID && at.partition == partition })
}

// Partition returns a partition, nil if it is not known.
func (s *State) Partition(tableID, id uint32) *pb.Partition {
	v, _ := s.partitions.get(partitionKey(tableID, id))
	return v
}

// TablePartitions iterates over a table's partitions by id.
func (s *State) TablePartitions(tableID uint32) iter.Seq[*pb.Partition] {
	return s.partitions.values(tableKey(tableID))
}

// Gaps iterates over all gaps by table, partition and offset.
func (s *State) Gaps() iter.Seq[*pb.Gap] { return s.gaps.values("") }

// Instance returns the instance with that id, nil if there is none.
func (s *State) Instance(id string) *pb.Instance {
	v, _ := s.instances.get(id)
	return v
}

// Instances iterates over the instances by id.
func (s *State) Instances() iter.Seq[*pb.Instance] { return s.instances.values("") }

// User returns the user with that name, nil if there is none.
func (s *State) User(name string) *pb.User {
	v, _ := s.users.get(name)
	return v
}

// Users iterates over the users by name.
func (s *State) Users() iter.Seq[*pb.User] { return s.users.values("") }

// Setting returns a cluster setting, "" if it is not set.
func (s *State) Setting(key string) string {
	v, _ := s.settings.get(key)
	return v
}

// Settings iterates over the cluster settings by key.
func (s *State) Settings() iter.Seq2[string, string] { return s.settings.all("") }

// Deleted iterates over the deleted segments whose deep-store copy is still to
// be deleted.
func (s *State) Deleted() iter.Seq[*pb.Segment] { return s.deleted.values("") }
