package controller

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/status"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// expectRecordLimit checks that err reports the limit, and that a snapshot restores the sizes.
func expectRecordLimit(t *testing.T, n *testNode, err error) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), "the records of the segments") {
		t.Errorf("got %v, want the limit", err)
	}
	var snapshot bytes.Buffer
	st := n.State()
	if _, err := st.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	if read, err := state.Read(&snapshot); err != nil || read.RecordBytes() != st.RecordBytes() || !maps.Equal(read.RecordBytesByUser(), st.RecordBytesByUser()) {
		t.Errorf("a snapshot does not restore the sizes: %v", err)
	}
}

// ownedTable creates a table that accepts writes.
func ownedTable(t *testing.T, n *testNode, name, owner string) *pb.Table {
	t.Helper()
	cmd := defined(name, false)
	cmd.Owner = owner
	_, err := n.Propose(t.Context(), cmd)
	tab := n.State().TableByName(name)
	partitions := []*pb.Partition{{Id: clusterstate.WritePartition, Name: "writes", StartOffset: clusterstate.WriteOffset(0)}}
	if _, failed := n.ProposePartitions(t.Context(), &pb.ProposePartitionsRequest{TableId: tab.GetId(), Partitions: partitions}); failed != nil {
		t.Fatal(err, failed)
	}
	return tab
}

func TestWriteBlocksOfAnOwnerAreLimited(t *testing.T) {
	setMemory(t, 4<<20/3) // enough for 220 blocks
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, func(c *Config) { c.Standalone = true })
		register(t, n, serverInstance("s1", 1))
		propose := func(cmd *pb.Command) error {
			_, err := n.Propose(t.Context(), cmd)
			return err
		}
		write := func(tab *pb.Table, blocks int) error {
			w := &pb.TableWrites{TableId: tab.Id}
			for i := range blocks {
				w.Blocks = append(w.Blocks, &pb.WriteBlock{Id: fmt.Sprint(n.State().Index, i), Rows: 1, SchemaVersion: tab.SchemaVersion, Data: []byte("rows")})
			}
			return propose(&pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{Tables: []*pb.TableWrites{w}}}})
		}
		writeAndCheckSeal := func(tab *pb.Table, blocks int, want bool) {
			t.Helper()
			err := errors.Join(write(tab, blocks), n.usage.EnforceQuotas(t.Context()))
			if sealed := len(slices.Collect(n.State().TableSegments(tab.Id))) > 1; err != nil || sealed != want {
				t.Errorf("%d more blocks in %s: sealed %v, %v", blocks, tab.Name, sealed, err)
			}
		}
		tab, second, foreign := ownedTable(t, n, "t", analyst), ownedTable(t, n, "second", analyst), ownedTable(t, n, "foreign", "")
		expectRecordLimit(t, n, write(tab, 300))
		writeAndCheckSeal(foreign, 300, false)
		writeAndCheckSeal(tab, 80, false)
		writeAndCheckSeal(tab, 80, true)
		if err := propose(&pb.Command{User: analyst, Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: "t"}}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		expectRecordLimit(t, n, write(second, 100))
		purge := &pb.Command{Body: &pb.Command_PurgeDroppedTables{PurgeDroppedTables: &pb.PurgeDroppedTables{TableIds: []uint32{tab.Id}}}}
		err := propose(purge)
		time.Sleep(time.Second)
		if err := errors.Join(err, write(second, 100)); err != nil || n.State().NumBlocks(tab.Id) != 0 {
			t.Errorf("after the purge: %v", err)
		}
	})
}

func TestSegmentsOfAnOwnerAreLimited(t *testing.T) {
	setMemory(t, 1500<<10) // enough for 39 segments and their blocks
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, func(c *Config) { c.Standalone = true })
		register(t, n, serverInstance("s1", 1))
		propose := func(cmd *pb.Command) error {
			_, err := n.Propose(t.Context(), cmd)
			return err
		}
		tab, second, foreign := ownedTable(t, n, "t", analyst), ownedTable(t, n, "second", analyst), ownedTable(t, n, "foreign", "")
		write := func(number uint64, blocks ...*pb.WriteBlock) error {
			writes := &pb.CommitWrites{Writer: "w", Number: number, Tables: []*pb.TableWrites{{TableId: tab.Id, Truncate: true, Blocks: blocks}}}
			return propose(&pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: writes}})
		}
		replaceRows := func(number uint64) error {
			return write(number, &pb.WriteBlock{Id: fmt.Sprint(number), Rows: 1, SchemaVersion: tab.SchemaVersion, Data: []byte("rows")})
		}
		number := uint64(1)
		for number < 50 && replaceRows(number) == nil {
			number++
			time.Sleep(time.Second)
		}
		if number < 40 {
			t.Errorf("write %d was rejected", number)
		}
		expectRecordLimit(t, n, replaceRows(number))
		expectRecordLimit(t, n, n.usage.CheckQuota(tab, 1))
		expectRecordLimit(t, n, n.tables.RewriteWithinLimit(t.Context(), tab, nil, analyst, func() error { return nil }))
		wider := proto.CloneOf(tab.Schema)
		wider.Columns = append(wider.Columns, &pb.Column{Id: 99, Name: "added", Type: wider.Columns[0].Type})
		alter := &pb.ChangeTable{TableId: tab.Id, ExpectedVersion: tab.Version, Schema: wider, ConfigJson: tab.ConfigJson}
		expectRecordLimit(t, n, propose(&pb.Command{User: analyst, Body: &pb.Command_ChangeTable{ChangeTable: alter}}))
		stream := &pb.Table{Name: "events", Type: "REALTIME", ConfigJson: []byte(testTable), Schema: clusterstate.MustParseSchema(testSchema)}
		err := propose(&pb.Command{Owner: analyst, Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{Table: stream}}})
		if err := errors.Join(err, n.usage.EnforceQuotas(t.Context())); err != nil || n.State().TableByName("events").Pause == nil {
			t.Errorf("the owner's stream is not paused: %v", err)
		}
		seal := &pb.Command{Body: &pb.Command_SealTable{SealTable: &pb.SealTable{TableId: tab.Id}}}
		drop := &pb.Command{User: analyst, Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: "t"}}}
		if err := errors.Join(replaceRows(1), commitRow(t, n, foreign, nil), propose(seal), write(100), propose(drop)); err != nil {
			t.Errorf("a retry, another owner's write, a seal, TRUNCATE and DROP: %v", err)
		}
		time.Sleep(time.Second)
		expectRecordLimit(t, n, commitRow(t, n, second, nil))
		purge := &pb.Command{Body: &pb.Command_PurgeDroppedTables{PurgeDroppedTables: &pb.PurgeDroppedTables{TableIds: []uint32{tab.Id}}}}
		if err := errors.Join(propose(purge), commitRow(t, n, second, nil)); err != nil {
			t.Errorf("after the purge: %v", err)
		}
	})
}

// deletingTable is a table with one segment, from which a test deletes scattered rows.
type deletingTable struct {
	t       *testing.T
	n       *testNode
	id      uint32
	deletes uint32
}

const deletingRows, maxDeletes = 400_000, 100

func newDeletingTable(t *testing.T, n *testNode, name, owner string) *deletingTable {
	create := defined(name, false)
	create.Owner = owner
	_, err := n.Propose(t.Context(), create)
	tab := n.State().TableByName(name)
	partitions := []*pb.Partition{{Id: clusterstate.WritePartition, Name: "writes", StartOffset: clusterstate.WriteOffset(0)}}
	if _, failed := n.ProposePartitions(t.Context(), &pb.ProposePartitionsRequest{TableId: tab.GetId(), Partitions: partitions}); failed != nil {
		t.Fatal(err, failed)
	}
	d := &deletingTable{t: t, n: n, id: tab.Id}
	if err := d.commit(&pb.TableWrites{Blocks: d.blocks(deletingRows)}); err != nil {
		t.Fatal(err)
	}
	return d
}

func (d *deletingTable) blocks(rows uint64) []*pb.WriteBlock {
	st := d.n.State()
	return []*pb.WriteBlock{{Id: fmt.Sprint("b", st.Index), Rows: rows, SchemaVersion: st.Table(d.id).SchemaVersion, Data: []byte("rows")}}
}

func (d *deletingTable) commit(w *pb.TableWrites) error {
	w.TableId = d.id
	_, err := d.n.Propose(d.t.Context(), &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{Tables: []*pb.TableWrites{w}}}})
	return err
}

// nextRows returns rows that have not been deleted yet, in a bitmap of 8 kB.
func (d *deletingTable) nextRows() []*pb.SegmentRows {
	deleted := roaring.New()
	for row := d.deletes; row < deletingRows; row += maxDeletes {
		deleted.Add(row)
	}
	d.deletes++
	return []*pb.SegmentRows{{Segment: slices.Collect(d.n.State().TableSegments(d.id))[0].Name, Rows: clusterstate.EncodeDeleteBitmap(deleted)}}
}

// deleteUntilRejected returns the first error. It fails the test if fewer than least deletes succeed.
func (d *deletingTable) deleteUntilRejected(least uint32) (err error) {
	d.t.Helper()
	for d.deletes < maxDeletes-1 && err == nil {
		err = d.commit(&pb.TableWrites{Deletes: d.nextRows()})
		time.Sleep(time.Second)
	}
	if d.deletes <= least {
		d.t.Errorf("DELETE %d was rejected: %v", d.deletes, err)
	}
	return err
}

func TestDeleteBitmapsOfAnOwnerAreLimited(t *testing.T) {
	setMemory(t, 2<<20) // enough for about 16 bitmaps
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, func(c *Config) { c.Standalone = true })
		register(t, n, serverInstance("s1", 1))
		first, tab := newDeletingTable(t, n, "first", analyst), newDeletingTable(t, n, "t", analyst)
		others := []*deletingTable{newDeletingTable(t, n, "u", analyst), newDeletingTable(t, n, "v", analyst), newDeletingTable(t, n, "w", analyst)}
		config := strings.Replace(testTable, "{", `{"upsertConfig": {"mode": "FULL"},`, 1)
		keyed := strings.Replace(testSchema, "{", `{"primaryKeyColumns": ["user"],`, 1)
		upsert := &pb.Table{Name: "events", Type: "REALTIME", ConfigJson: []byte(config), Schema: clusterstate.MustParseSchema(keyed)}
		if _, err := n.Propose(t.Context(), &pb.Command{Owner: analyst, Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{Table: upsert}}}); err != nil {
			t.Fatal(err)
		}
		if _ = first.deleteUntilRejected(10); first.deletes > 13 {
			t.Errorf("one table took %d bitmaps, which leaves its owner little room for other writes", first.deletes-1)
		}
		_ = tab.deleteUntilRejected(1)
		for _, other := range others { // together, the tables reach the owner's limit
			for range 3 {
				_ = other.commit(&pb.TableWrites{Deletes: other.nextRows()})
				time.Sleep(time.Second)
			}
		}
		expectRecordLimit(t, n, tab.commit(&pb.TableWrites{Deletes: tab.nextRows()}))
		// Deleted segments are kept until a server has recorded their late rows, so a rejection would keep the owner over the limit.
		if err := n.usage.Records.CheckDeletes(n.State(), n.State().TableByName("events"), 8000); err != nil {
			t.Errorf("late rows: %v", err)
		}
		if err := tab.commit(&pb.TableWrites{Truncate: true}); err != nil {
			t.Errorf("TRUNCATE: %v", err)
		}
	})
}

func TestDeleteBitmapsOfAnAdministratorsTableAreLimited(t *testing.T) {
	setMemory(t, 3<<19) // enough for about 48 bitmaps in one table
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("s1", 1))
		full, other := newDeletingTable(t, n, "t", ""), newDeletingTable(t, n, "other", "")
		for statement, err := range map[string]error{
			"DELETE":                  full.deleteUntilRejected(46),
			"UPDATE":                  full.commit(&pb.TableWrites{Deletes: full.nextRows(), Blocks: full.blocks(1)}),
			"DELETE in another table": other.deleteUntilRejected(10),
		} {
			if !strings.Contains(fmt.Sprint(err), "the positions of the deleted rows") {
				t.Errorf("%s: got %v, want the limit", statement, err)
			}
		}
		// The bitmaps are far beyond the budget of a standalone process.
		standalone, small := &status.RecordLimit{Bytes: resource.Process().State(true).Records}, newDeletingTable(t, n, "small", "")
		tab := n.State().Table(small.id)
		if few, many := standalone.CheckDeletes(n.State(), tab, 20), standalone.CheckDeletes(n.State(), tab, 8000); few != nil || many == nil {
			t.Errorf("deleting one row: %v; many rows: %v", few, many)
		}
		drop := &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: "t"}}}
		purge := &pb.Command{Body: &pb.Command_PurgeDroppedTables{PurgeDroppedTables: &pb.PurgeDroppedTables{TableIds: []uint32{full.id}}}}
		if err := errors.Join(full.commit(&pb.TableWrites{Blocks: full.blocks(1)}), full.commit(&pb.TableWrites{Truncate: true}),
			n.usage.Cluster.ProposeAll(t.Context(), []*pb.Command{drop, purge}), other.commit(&pb.TableWrites{Deletes: other.nextRows()})); err != nil {
			t.Errorf("INSERT, TRUNCATE, and DELETE after the purge: %v", err)
		}
	})
}

// Each further owner, and each table of an administrator, gets less, so that together they stay within one budget.
func TestAllRecordsShareOneBudget(t *testing.T) {
	setMemory(t, 3<<19)
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("s1", 1))
		owners := []string{analyst, "", "alluvium_operator"}
		var tables []*deletingTable
		for i, owner := range owners {
			tables = append(tables, newDeletingTable(t, n, fmt.Sprint("t", i), owner))
		}
		for i, tab := range tables {
			if tab.deleteUntilRejected(1) == nil {
				t.Errorf("%q has no limit", owners[i])
			}
		}
		if used, budget := n.State().RecordBytes(), resource.Process().State(false).Records; used > budget || used < budget/8*7 {
			t.Errorf("the records take %d of %d bytes", used, budget)
		}
	})
}

// Records beyond the budget would leave nothing to the other users.
func TestDeletesInManyTablesStayWithinTheBudget(t *testing.T) {
	setMemory(t, 3<<18)
	for name, tablesPerCommit := range map[string]int{"one commit": 20, "one second": 1} {
		synctest.Test(t, func(t *testing.T) {
			n := startSingleNode(t, nil)
			register(t, n, serverInstance("s1", 1))
			var writes []*pb.TableWrites
			for i := range 20 {
				tab := newDeletingTable(t, n, fmt.Sprint("t", i), analyst)
				rows := roaring.New()
				for row := uint32(0); row < 120_000; row += 2 {
					rows.Add(row)
				}
				deletes := tab.nextRows()
				deletes[0].Rows = clusterstate.EncodeDeleteBitmap(rows) // a sixteenth of the budget
				writes = append(writes, &pb.TableWrites{TableId: tab.id, Deletes: deletes})
			}
			for tables := range slices.Chunk(writes, tablesPerCommit) {
				_, _ = n.Propose(t.Context(), &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{Tables: tables}}})
			}
			if used, budget := n.State().RecordBytes(), n.usage.Records.Bytes; used > budget {
				t.Errorf("%s: the records take %d of %d bytes", name, used, budget)
			}
		})
	}
}

func TestArchivedCommitsOfAnAuthorAreLimited(t *testing.T) {
	setMemory(t, 64<<10) // enough for about 50 runs
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("s1", 1))
		tab := temporalTable(t, n)
		var err error
		for i := 0; i < 60 && err == nil; i++ {
			err = errors.Join(commitRow(t, n, tab, &pb.CommitInfo{Author: analyst}), n.gc.ArchiveCommits(t.Context(), 1))
			time.Sleep(time.Second)
		}
		expectRecordLimit(t, n, err)
		if err := commitRow(t, n, tab, &pb.CommitInfo{Author: "other"}); err != nil {
			t.Errorf("another author: %v", err)
		}
	})
}

// The first write to a table opens its segments before it commits, and a dropped table keeps them.
func TestEmptySegmentsOfAnOwnerAreLimited(t *testing.T) {
	setMemory(t, 4<<20/3)
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, func(c *Config) { c.Standalone = true })
		register(t, n, serverInstance("s1", 1))
		other := newDeletingTable(t, n, "other", "alluvium_operator")
		var err error
		for i := 0; i < 200 && err == nil; i++ {
			create := defined("t", false)
			create.Owner = analyst
			if _, err := n.Propose(t.Context(), create); err != nil {
				t.Fatal(err)
			}
			_, err = n.ProposePartitions(t.Context(), &pb.ProposePartitionsRequest{TableId: n.State().TableByName("t").Id, Partitions: clusterstate.WritePartitions(0, 1)})
			if _, err := n.Propose(t.Context(), &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: "t"}}}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		expectRecordLimit(t, n, err)
		if err := other.commit(&pb.TableWrites{Blocks: other.blocks(1)}); err != nil {
			t.Errorf("another owner: %v", err)
		}
	})
}

func TestTruncateWaitsForBuilds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("s1", 1)) // which builds nothing
		tab := newDeletingTable(t, n, "t", "")
		var err error
		truncations, start := 0, time.Now()
		for ; truncations < 100 && err == nil; truncations++ {
			err = tab.commit(&pb.TableWrites{Truncate: true, Blocks: tab.blocks(1)})
		}
		if !strings.Contains(fmt.Sprint(err), "earlier truncations") || truncations < 64 || time.Since(start) < 10*time.Second {
			t.Errorf("truncation %d returned %v after %v", truncations, err, time.Since(start))
		}
		if err := tab.commit(&pb.TableWrites{Blocks: tab.blocks(1)}); err != nil {
			t.Errorf("INSERT: %v", err)
		}
	})
}

func TestNewOwnerStaysWithinItsLimit(t *testing.T) {
	setMemory(t, 4<<20/3) // enough for 220 blocks of one owner
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, func(c *Config) { c.Standalone = true })
		register(t, n, serverInstance("s1", 1))
		const heir = "alluvium_operator"
		propose := func(cmd *pb.Command) error {
			cmd.User = analyst
			_, err := n.Propose(t.Context(), cmd)
			time.Sleep(time.Second)
			return err
		}
		giveAway := func(name string, blocks int) error {
			t.Helper()
			tab := newDeletingTable(t, n, name, analyst)
			for range blocks {
				if err := tab.commit(&pb.TableWrites{Blocks: tab.blocks(1)}); err != nil {
					t.Fatal(err)
				}
			}
			if err := propose(&pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: name}}}); err != nil {
				t.Fatal(err)
			}
			return propose(&pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: &pb.User{Name: analyst}, Disown: true, Heir: heir}}})
		}
		if err := giveAway("first", 180); err != nil {
			t.Fatal(err)
		}
		if err := giveAway("second", 50); !strings.Contains(fmt.Sprint(err), heir) {
			t.Errorf("got %v, want the limit of %s", err, heir)
		}
	})
}
