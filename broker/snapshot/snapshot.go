// Package snapshot identifies the data that a query has read, so that the read can be repeated. For
// each table, a snapshot holds an index into the cluster's replicated log, and the end position of
// each partition that is still being ingested. This package tracks and encodes snapshots;
// clusterview.Table.AsOf reconstructs a table from one.
//
// Lock order: a table's mutex in Tracker.pinning, then Tracker.mu.
package snapshot

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"hash/fnv"
)

// Snapshot identifies the versions of the tables that a query has read. It is immutable.
type Snapshot struct {
	Tables []Table // sorted by ID

	key uint64 // hash of the cluster ID, to reject snapshots from another cluster
}

// New returns a snapshot of tables, which must be sorted by ID.
func New(cluster string, tables ...Table) *Snapshot {
	return &Snapshot{tables, clusterKey(cluster)}
}

// Table is the version of one physical table. The OFFLINE and REALTIME parts of a hybrid table have
// separate entries.
type Table struct {
	ID    uint32
	Index uint64 // Raft log index of the cluster state in which the table was read
	Ends  []End  // sorted by partition
	// Boundary is the time boundary of a hybrid table, or nil.
	Boundary *int64
}

// End is the end position of a partition. The snapshot contains the rows whose sequence numbers are
// less than Seq.
type End struct {
	Partition uint32
	Seq       uint64
}

// Key returns a map key that identifies the table version.
func (t *Table) Key() string { return string(t.append(nil)) }

// EndsByPartition returns the snapshot's end position in each partition as a map.
func (t *Table) EndsByPartition() map[uint32]uint64 {
	out := make(map[uint32]uint64, len(t.Ends))
	for _, e := range t.Ends {
		out[e.Partition] = e.Seq
	}
	return out
}

// version is the format version of snapshot identifiers.
const version = 1

func clusterKey(cluster string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(cluster))
	return h.Sum64()
}

// String returns the snapshot's opaque identifier: URL-safe base64 with a checksum. A nil snapshot
// returns "".
func (s *Snapshot) String() string {
	if s == nil {
		return ""
	}
	dst := binary.LittleEndian.AppendUint64([]byte{version}, s.key)
	dst = binary.AppendUvarint(dst, uint64(len(s.Tables)))
	for i := range s.Tables {
		dst = s.Tables[i].append(dst)
	}
	dst = binary.LittleEndian.AppendUint32(dst, crc32.ChecksumIEEE(dst))
	return base64.RawURLEncoding.EncodeToString(dst)
}

func (t *Table) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(t.ID))
	dst = binary.AppendUvarint(dst, t.Index)
	dst = binary.AppendUvarint(dst, uint64(len(t.Ends)))
	last := uint32(0)
	for _, e := range t.Ends {
		dst = binary.AppendUvarint(dst, uint64(e.Partition-last))
		dst = binary.AppendUvarint(dst, e.Seq)
		last = e.Partition
	}
	if t.Boundary == nil {
		return append(dst, 0)
	}
	return binary.AppendVarint(append(dst, 1), *t.Boundary)
}
