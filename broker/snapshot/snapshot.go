// Package snapshot names what an answer was computed from, so that it can be asked for again:
// per table the entry of the cluster's log that it was read as of, and how far the partitions
// went that rows arrive in. It knows the name's form; what a table had then is found out by
// clusterview.Table.AsOf.
package snapshot

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"hash/fnv"
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Snapshot is what an answer was computed from. It is read-only.
type Snapshot struct {
	Tables []Table // by id

	key uint64 // of the cluster
}

// New returns a snapshot of a cluster with tables by rising id.
func New(cluster string, tables ...Table) *Snapshot {
	return &Snapshot{tables, clusterKey(cluster)}
}

// Index returns the latest entry of the log that a table was read as of.
func (s *Snapshot) Index() (index uint64) {
	for i := range s.Tables {
		index = max(index, s.Tables[i].Index)
	}
	return index
}

// Table is one of the tables that were read, or a half of a hybrid one.
type Table struct {
	ID    uint32
	Index uint64 // of the log
	Ends  []End  // by partition
	// Boundary is the time boundary of a hybrid table, which both halves have.
	Boundary *int64
}

// End is the number of the first row of a partition that is not in the snapshot.
type End struct {
	Partition uint32
	Seq       uint64
}

// Of returns what the snapshot says of a table, nil if it was not read.
func (s *Snapshot) Of(table uint32) *Table {
	if i, ok := slices.BinarySearchFunc(s.Tables, table, func(t Table, id uint32) int { return cmp.Compare(t.ID, id) }); ok {
		return &s.Tables[i]
	}
	return nil
}

// Key tells tables of snapshots apart.
func (t *Table) Key() string { return string(t.append(nil)) }

// EndsByPartition returns the ends as a map.
func (t *Table) EndsByPartition() map[uint32]uint64 {
	out := make(map[uint32]uint64, len(t.Ends))
	for _, e := range t.Ends {
		out[e.Partition] = e.Seq
	}
	return out
}

// version is the form of names.
const version = 1

// clusterKey stands for a cluster in names.
func clusterKey(cluster string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(cluster))
	return h.Sum64()
}

// String returns the name of the snapshot: for people opaque, without characters that need
// quotes or escapes, and checked against being cut off. That of nil is "".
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

// Check refuses the snapshot of another cluster.
func (s *Snapshot) Check(cluster string) error {
	if s.key != clusterKey(cluster) {
		return sqlerr.New(sqlerr.InvalidParameter, "the snapshot belongs to a different cluster")
	}
	return nil
}

// Parse reads the name of a snapshot.
func Parse(name string) (*Snapshot, error) {
	bad := sqlerr.New(sqlerr.InvalidParameter, "invalid snapshot identifier: %q", name).
		WithHint("Use SHOW last_snapshot to get the snapshot of the most recent query.")
	raw, err := base64.RawURLEncoding.DecodeString(name)
	if err != nil || len(raw) < 13 || raw[0] != version {
		return nil, bad
	}
	body, sum := raw[:len(raw)-4], binary.LittleEndian.Uint32(raw[len(raw)-4:])
	if crc32.ChecksumIEEE(body) != sum {
		return nil, bad
	}
	d := decoder{src: body[9:]}
	s := &Snapshot{key: binary.LittleEndian.Uint64(body[1:])}
	for n := d.uvarint(); n > 0 && !d.bad; n-- {
		s.Tables = append(s.Tables, d.table())
	}
	if d.bad || len(d.src) > 0 {
		return nil, bad
	}
	return s, nil
}

// decoder reads what String wrote, and trusts no byte.
type decoder struct {
	src []byte
	bad bool
}

func (d *decoder) uvarint() uint64 {
	x, n := binary.Uvarint(d.src)
	if n <= 0 {
		d.bad, d.src = true, nil
		return 0
	}
	d.src = d.src[n:]
	return x
}

func (d *decoder) table() Table {
	t := Table{ID: uint32(d.uvarint()), Index: d.uvarint()}
	last := uint32(0)
	for n := d.uvarint(); n > 0 && !d.bad; n-- {
		last += uint32(d.uvarint())
		t.Ends = append(t.Ends, End{last, d.uvarint()})
	}
	if d.uvarint() == 1 {
		x, n := binary.Varint(d.src)
		if n <= 0 {
			d.bad = true
			return t
		}
		d.src, t.Boundary = d.src[n:], &x
	}
	return t
}
