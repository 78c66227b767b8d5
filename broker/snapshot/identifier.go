package snapshot

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"math"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Identifier is a snapshot that a client has named. A client can forge one that would decode to
// twelve times its length, so an Identifier stays encoded, and callers decode only the parts that
// they need. It is immutable.
type Identifier struct {
	key    uint64 // see Snapshot.key
	index  uint64
	tables []byte // the number of tables, and their entries
}

// Parse validates the result of Snapshot.String. Invalid input fails with sqlerr.InvalidParameter.
func Parse(name string) (*Identifier, error) {
	bad := func() error {
		return sqlerr.New(sqlerr.InvalidParameter, "invalid snapshot identifier: %q", name).
			WithHint("Use SHOW last_snapshot to get the snapshot of the most recent query.")
	}
	const maxBytes = 1 << 20 // enough for 100,000 partitions
	if len(name) > maxBytes {
		return nil, bad()
	}
	raw, err := base64.RawURLEncoding.DecodeString(name)
	if err != nil || len(raw) < 13 || raw[0] != version {
		return nil, bad()
	}
	body, sum := raw[:len(raw)-4], binary.LittleEndian.Uint32(raw[len(raw)-4:])
	if crc32.ChecksumIEEE(body) != sum {
		return nil, bad()
	}
	id := &Identifier{key: binary.LittleEndian.Uint64(body[1:]), tables: body[9:]}
	d := decoder{src: id.tables}
	for n := d.uvarint(); n > 0 && !d.bad; n-- {
		id.index = max(id.index, d.table(nil).Index)
	}
	if d.bad || len(d.src) > 0 {
		return nil, bad()
	}
	return id, nil
}

// Index returns the highest log index among the tables.
func (id *Identifier) Index() uint64 { return id.index }

// Check returns an error if the snapshot belongs to another cluster.
func (id *Identifier) Check(cluster string) error {
	if id.key != clusterKey(cluster) {
		return sqlerr.New(sqlerr.InvalidParameter, "the snapshot belongs to a different cluster")
	}
	return nil
}

// Table returns the entry of a table, or nil if the table was not read. The entry has the end
// positions of the partitions for which exists returns true, or none if exists is nil.
func (id *Identifier) Table(table uint32, exists func(partition uint32) bool) *Table {
	d := decoder{src: id.tables}
	for range d.uvarint() {
		if entry := d; d.table(nil).ID == table {
			return new(entry.table(exists))
		}
	}
	return nil
}

// decoder reads an untrusted identifier.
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

// table reads the next entry. For exists, see Identifier.Table.
func (d *decoder) table(exists func(partition uint32) bool) Table {
	t := Table{ID: uint32(d.uvarint()), Index: d.uvarint()}
	partition := uint32(0)
	for i := range d.uvarint() {
		step, seq := d.uvarint(), d.uvarint()
		if d.bad || step == 0 && i > 0 || step > uint64(math.MaxUint32-partition) { // each partition occurs once
			d.bad = true
			return t
		}
		if partition += uint32(step); exists != nil && exists(partition) {
			t.Ends = append(t.Ends, End{partition, seq})
		}
	}
	if d.uvarint() == 1 {
		x, n := binary.Varint(d.src)
		if n <= 0 {
			d.bad = true
			return t
		}
		d.src, t.Boundary = d.src[n:], new(x)
	}
	return t
}
