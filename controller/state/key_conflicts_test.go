package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

func keysOf(written uint64, hashes ...uint64) *pb.KeyWrites {
	out := &pb.KeyWrites{Written: written, Any: len(hashes) == 0}
	for _, h := range hashes {
		out.Hashes = binary.LittleEndian.AppendUint64(out.Hashes, h)
	}
	return out
}

// keyHistory commits key hashes to one table.
type keyHistory struct {
	*testing.T
	keys           recentKeys
	written, index uint64
	now            time.Duration
}

func (h *keyHistory) write(rows uint64, keys *pb.KeyWrites, want error) {
	h.Helper()
	h.index++
	if err := h.keys.Check(&pb.Table{Id: 7, Name: "t"}, keys, h.written, h.index); !errors.Is(err, want) {
		h.Errorf("commit %d after %d rows: %v, want %v", h.index, h.written, err, want)
	} else if err == nil {
		w := &pb.TableWrites{TableId: 7, Keys: keys, Blocks: make([]*pb.WriteBlock, min(rows, 1))}
		h.keys.Record(logEntry{Index: h.index, Command: &pb.Command{TimeMicros: h.now.Microseconds()}}, w, h.written)
		h.written += rows
	}
}

// A commit conflicts if another transaction may have written one of its unique keys since its
// snapshot.
func TestKeys(t *testing.T) {
	h := &keyHistory{T: t}
	h.write(2, keysOf(0, 3, 8), nil)
	h.write(1, keysOf(2, 8), nil) // no conflict: the snapshot includes the earlier write of key 8
	h.write(1, keysOf(0, 1, 8), api.ErrConflict)
	h.write(1, keysOf(0, 1, 9), nil)
	h.write(5, keysOf(3), api.ErrConflict)
	h.write(5, keysOf(4), nil)
	h.write(1, keysOf(4, 77), api.ErrConflict)
	h.write(1, &pb.KeyWrites{Written: 9, Hashes: make([]byte, 7)}, api.ErrInvalid)
	h.write(0, &pb.KeyWrites{Written: 8, RequireNoInserts: true}, api.ErrConflict)
	h.write(0, &pb.KeyWrites{Written: 9, RequireNoInserts: true}, nil)

	st := newTx(newMachine(t).st, 9, &pb.Command{})
	st.keys = h.keys
	var buf bytes.Buffer
	if _, err := st.State.WriteTo(&buf); err != nil {
		t.Fatal(err)
	}
	back, err := Read(&buf)
	if err != nil || countRecords(back.keys.Snapshot) != 4 {
		t.Fatalf("a snapshot keeps %d entries, %v", countRecords(back.keys.Snapshot), err)
	}
	back.keys.DropTable(7)
	if n := countRecords(back.keys.Snapshot) + back.keys.weights.Len(); n != 0 {
		t.Errorf("%d entries remain for a dropped table", n)
	}
}

// Of a reference to a key and the deletion of that key, the one that commits second fails.
func TestFreedKeys(t *testing.T) {
	h := &keyHistory{T: t, index: 1}
	references := func(index, hash uint64) *pb.KeyWrites {
		return &pb.KeyWrites{Written: h.written, ReferencedIndex: index, Referenced: keysOf(0, hash).Hashes}
	}
	h.write(1, references(1, 6), nil)
	h.write(0, &pb.KeyWrites{Freed: keysOf(0, 6).Hashes}, api.ErrConflict)
	h.write(0, &pb.KeyWrites{AnyFreed: true}, api.ErrConflict)
	h.write(0, &pb.KeyWrites{Freed: keysOf(0, 5).Hashes}, nil)
	freed := h.index
	h.write(1, references(freed-1, 5), api.ErrConflict)
	h.write(1, references(freed-1, 6), nil)
	h.write(1, references(freed, 5), nil) // the lookup saw the deletion, so the key was inserted again
	h.write(0, &pb.KeyWrites{Written: h.written, AnyFreed: true}, nil)
	h.write(1, references(freed, 6), api.ErrConflict)

	// Rows that only have values from a sequence conflict only with a restart.
	numbered := &pb.KeyWrites{Written: math.MaxUint64, ReferencedIndex: freed}
	h.write(1, numbered, nil)
	h.keys.MarkRestart(7, h.index) // ALTER SEQUENCE without a truncation
	h.write(1, numbered, nil)
	h.write(0, &pb.KeyWrites{Written: h.written, AnyFreed: true}, nil)
	h.keys.MarkRestart(7, h.index)
	h.write(1, numbered, api.ErrConflict)
}

// Every insert into a table with a serial column has such a claim.
func TestClaimWithoutKeysIsNotRecorded(t *testing.T) {
	h := &keyHistory{T: t}
	h.write(1, &pb.KeyWrites{Written: math.MaxUint64, ReferencedIndex: 1}, nil)
	if n := countRecords(h.keys.Snapshot); n != 0 {
		t.Errorf("the state has %d records", n)
	}
}

// Large commits stay comparable for keyRetention, and are then evicted by any commit.
func TestKeyEviction(t *testing.T) {
	h := &keyHistory{T: t}
	even, odd := make([]uint64, guaranteedKeys), make([]uint64, guaranteedKeys)
	for i := range even {
		even[i], odd[i] = uint64(100+2*i), uint64(101+2*i)
	}
	h.write(guaranteedKeys, keysOf(0, even...), nil)
	h.write(guaranteedKeys, keysOf(0, odd...), nil)
	for _, hash := range []uint64{even[0], even[777], odd[guaranteedKeys-1]} {
		h.write(1, keysOf(0, 1, hash), api.ErrConflict)
	}
	h.write(1, keysOf(0, 1, math.MaxUint64), nil)
	h.now += keyRetention
	h.write(0, nil, nil)
	if n := countRecords(h.keys.Snapshot); n != 2 || h.keys.oversized.Len() != 0 {
		t.Errorf("%d records remain, want a marker and the small commit", n)
	}
	h.write(1, keysOf(guaranteedKeys, 2), api.ErrConflict) // a conflict is assumed
	h.write(1, keysOf(2*guaranteedKeys, 2), nil)
}

// A transaction may delete rows only if its catalog is recent enough to include every foreign key
// that references the table.
func TestDeleteRequiresCurrentForeignKeys(t *testing.T) {
	m, tab := writable(t)
	m.must(m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "1", Rows: 9, Data: []byte("x")}}}))
	seg := m.st.writeSegment(tab, 0).Name
	remove := func(row uint32, known uint64) *pb.Command {
		cmd := deleteRows(tab, seg, 0, row)
		cmd.GetCommitWrites().Tables[0].CatalogIndex = known
		return cmd
	}
	m.must(remove(0, 0))
	m.must(&pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: &pb.ChangeTable{
		TableId: tab, ExpectedVersion: m.st.Table(tab).Version, Schema: withKeys(), KeepSchemaVersion: true,
	}}})
	child := keyed("child", "t", "child")
	before := m.index
	m.must(&pb.Command{Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: []*pb.Command{child, remove(1, before)}}}})
	m.rejected(api.ErrConflict, "that references it", remove(2, before))
	m.rejected(api.ErrConflict, "that references it", m.writes(tab, &pb.TableWrites{Truncate: true, CatalogIndex: before}))
	m.must(remove(2, m.index))
	m.must(m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "2", Rows: 1, Data: []byte("x")}}}))
	for _, name := range []string{"t", "child"} {
		if got := m.st.TablesNamed(name)[0].ReferencedIndex; got != before+1 {
			t.Errorf("table %s is referred to since %d, want %d", name, got, before+1)
		}
	}
}

func TestKeysOfManyTablesAreLimited(t *testing.T) {
	testKeysOfManyTables(t, nil, maxRecentKeys/2)
	testKeysOfManyTables(t, &pb.BufferLimits{RecentKeyBytes: 16 << 20}, 1<<20)
	testKeysOfManyTables(t, &pb.BufferLimits{RecentKeyBytes: 1 << 40}, maxRecentKeys/2)
}

func testKeysOfManyTables(t *testing.T, limits *pb.BufferLimits, want int64) {
	h := &keyHistory{T: t}
	h.write(1, keysOf(0, 3), nil)
	keys := &pb.KeyWrites{Hashes: make([]byte, 8*guaranteedKeys/2)}
	for i := range uint32(1000) {
		w := &pb.TableWrites{TableId: 100 + i, Keys: keys, Blocks: make([]*pb.WriteBlock, 1)}
		h.keys.Record(logEntry{Command: &pb.Command{TimeMicros: int64(1 + i)}, Limits: limits}, w, 0)
	}
	var weight int64
	for k := range valuesWithPrefix(h.keys.records, "") {
		weight += weightOfKeys(k)
	}
	if weight > want || weight < want-guaranteedKeys {
		t.Errorf("the histories have a weight of %d, want just under %d", weight, want)
	}
	h.write(1, keysOf(0, 3), api.ErrConflict)
	h.write(1, keysOf(1, 4), nil)
}
