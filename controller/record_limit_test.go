package controller

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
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

func TestSegmentsOfAnOwnerAreLimited(t *testing.T) {
	setMemory(t, 1<<20) // enough for 42 segments
	testutil.Bubble(t, func(t *testing.T) {
		n := startSingleNode(t, func(c *Config) { c.Standalone = true })
		register(t, n, serverInstance("s1", 1))
		propose := func(cmd *pb.Command) error {
			_, err := n.Propose(t.Context(), cmd)
			return err
		}
		create := func(name, owner string) *pb.Table {
			cmd := defined(name, false)
			cmd.Owner = owner
			err := propose(cmd)
			tab := n.State().TableByName(name)
			partitions := []*pb.Partition{{Id: clusterstate.WritePartition, Name: "writes", StartOffset: clusterstate.WriteOffset(0)}}
			if _, failed := n.ProposePartitions(t.Context(), &pb.ProposePartitionsRequest{TableId: tab.GetId(), Partitions: partitions}); failed != nil {
				t.Fatal(err, failed)
			}
			return tab
		}
		tab, second, foreign := create("t", analyst), create("second", analyst), create("foreign", "")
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

func TestDeleteBitmapsOfAnOwnerAreLimited(t *testing.T) {
	setMemory(t, 1<<20) // enough for about 16 bitmaps
	testutil.Bubble(t, func(t *testing.T) {
		n := startSingleNode(t, func(c *Config) { c.Standalone = true })
		register(t, n, serverInstance("s1", 1))
		create := defined("t", false)
		create.Owner = analyst
		_, err := n.Propose(t.Context(), create)
		tab := n.State().TableByName("t")
		partitions := []*pb.Partition{{Id: clusterstate.WritePartition, Name: "writes", StartOffset: clusterstate.WriteOffset(0)}}
		if _, failed := n.ProposePartitions(t.Context(), &pb.ProposePartitionsRequest{TableId: tab.GetId(), Partitions: partitions}); failed != nil {
			t.Fatal(err, failed)
		}
		commit := func(w *pb.TableWrites) error {
			w.TableId = tab.Id
			_, err := n.Propose(t.Context(), &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{Tables: []*pb.TableWrites{w}}}})
			return err
		}
		const rows, stride = 100_000, 25
		if err := commit(&pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "b", Rows: rows, SchemaVersion: tab.SchemaVersion, Data: []byte("rows")}}}); err != nil {
			t.Fatal(err)
		}
		name, first := slices.Collect(n.State().TableSegments(tab.Id))[0].Name, uint32(0)
		for ; first < stride && err == nil; first++ {
			deleted := roaring.New()
			for row := first; row < rows; row += stride {
				deleted.Add(row)
			}
			err = commit(&pb.TableWrites{Deletes: []*pb.SegmentRows{{Segment: name, Rows: clusterstate.EncodeDeleteBitmap(deleted)}}})
			time.Sleep(time.Second)
		}
		if first < 15 {
			t.Errorf("DELETE %d was rejected", first)
		}
		expectRecordLimit(t, n, err)
		if err := commit(&pb.TableWrites{Truncate: true}); err != nil {
			t.Errorf("TRUNCATE: %v", err)
		}
	})
}

func TestArchivedCommitsOfAnAuthorAreLimited(t *testing.T) {
	setMemory(t, 64<<10) // enough for about 50 runs
	testutil.Bubble(t, func(t *testing.T) {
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
