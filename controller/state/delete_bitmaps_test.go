package state

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func rowsOf(rows ...uint32) []byte {
	raw, err := roaring.BitmapOf(rows...).ToBytes()
	if err != nil {
		panic(err)
	}
	return raw
}

func deleteRows(table uint32, segment string, version uint64, rows ...uint32) *pb.Command {
	return &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{Tables: []*pb.TableWrites{
		{TableId: table, Deletes: []*pb.SegmentRows{{Segment: segment, Version: version, Rows: rowsOf(rows...)}}},
	}}}}
}

// deadIn formats the delete bitmaps of a segment.
func (m *machine) deadIn(segment string) (out string) {
	for _, d := range m.st.Segment(segment).DeleteBitmaps {
		rows, err := clusterstate.ParseDeleteBitmap(d.Rows)
		if err != nil || rows.GetCardinality() != d.Count {
			m.t.Fatalf("delete bitmap at index %d: %v rows, %v", d.Index, d.Count, err)
		}
		out += fmt.Sprint(rows.ToArray())
	}
	return out
}

func TestDeletedRows(t *testing.T) {
	m, tab := offline(t)
	l := m.load(begin(tab, "a", pb.LoadMode_LOAD_APPEND))
	one := stage(l.Id, "one", 1)
	one.GetStageSegment().Segment.Rows = 10
	m.must(one)
	m.must(commitOf(l.Id, 1))
	m.must(deleteRows(tab, "one", 0, 1, 2))
	seen := clusterstate.DeleteIndex(m.st.Segment("one"))
	m.rejected(api.ErrConflict, "concurrent", deleteRows(tab, "one", 0, 2, 3)) // this transaction's snapshot predates the deletion of row 2
	m.must(deleteRows(tab, "one", 0, 3))                                       // disjoint rows do not conflict
	m.rejected(api.ErrConflict, "concurrent", deleteRows(tab, "one", seen, 3))
	m.rejected(api.ErrInvalid, "has no row", deleteRows(tab, "one", seen, 1<<30))
	m.rejected(api.ErrConflict, "concurrent", deleteRows(tab, "gone", 0, 0))
	bad := deleteRows(tab, "one", 0)
	bad.GetCommitWrites().Tables[0].Deletes[0].Rows = []byte("no bitmap")
	m.rejected(api.ErrInvalid, "invalid delete bitmap", bad)
	if got := m.deadIn("one"); got != "[1 2][3]" {
		t.Errorf("dead are %s", got)
	}
	broker := Interest{Broker: NewBrokerFilter(&pb.Instance{}, []uint32{tab})}
	told := broker.Filter(m.st, segmentChange(m.st.Segment("one")), nil)[0].GetSegment()
	if clusterstate.DeletedRowCount(told) != 3 ||
		clusterstate.DeleteIndex(told) != clusterstate.DeleteIndex(m.st.Segment("one")) ||
		told.DeleteBitmaps[0].Rows != nil {
		t.Errorf("brokers receive %v", told.DeleteBitmaps)
	}
}

// A watcher that has a segment receives only the bitmap of each further DELETE. Any other receives all.
func TestWatchOmitsEarlierDeletes(t *testing.T) {
	bitmaps := []*pb.DeleteBitmap{{Index: 1}, {Index: 2}, {Index: 3}}
	version := func(server string, bitmaps ...*pb.DeleteBitmap) *pb.Segment {
		seg := newSegment(1, statusDurable, server)
		seg.DeleteBitmaps = bitmaps
		return seg
	}
	server, broker := Interest{Server: "a"}, Interest{Broker: NewBrokerFilter(&pb.Instance{}, []uint32{1})}
	for _, tc := range []struct {
		name          string
		watcher       Interest
		before, after *pb.Segment
		kept          int
	}{
		{"server", server, version("a", bitmaps[:2]...), version("a", bitmaps...), 2},
		{"broker", broker, version("a", bitmaps[:2]...), version("a", bitmaps...), 2},
		{"unfiltered", Interest{}, version("a", bitmaps[:2]...), version("a", bitmaps...), 2},
		{"new replica", server, version("b", bitmaps[:2]...), version("a", bitmaps...), 0},
		{"merged", server, version("a", bitmaps[:2]...), version("a", &pb.DeleteBitmap{Index: 2, Merged: true}, bitmaps[2]), 0},
	} {
		s := &fakeState{}
		for i := range maxUnpacked { // further segments may be stored serialized
			s.segments.Set(newSegment(uint64(10+i), statusDurable, "b"))
		}
		s.segments.Set(tc.before)
		c := s.setSegment(tc.watcher, tc.after)[0]
		if sent := c.GetSegment(); int(c.KeptDeleteBitmaps) != tc.kept ||
			len(sent.DeleteBitmaps) != len(tc.after.DeleteBitmaps)-tc.kept || clusterstate.DeleteIndex(sent) != 3 {
			t.Errorf("%s: the watcher receives %v", tc.name, c)
		}
	}
}

// When a segment is sealed, deletes of rows past its end move to the next segment. That applies
// only to a partition that holds SQL writes; a stream partition discards them.
func TestDeletesPastSegmentEnd(t *testing.T) {
	for partition, want := range map[uint32]string{clusterstate.WritePartition: "[2 9][0] [0][2]", 0: "[2 9][0] "} {
		m := newMachine(t)
		ended := &pb.Segment{Name: "a", Partition: partition, Rows: 10, DeleteBitmaps: []*pb.DeleteBitmap{
			{Index: 1, Rows: rowsOf(2, 9, 10)}, {Index: 2, Rows: rowsOf(12)}, {Index: 3, Rows: rowsOf(0)},
		}}
		next := &pb.Segment{Name: "b", Partition: partition, Sequence: 1, FirstSeq: 10}
		s := newTx(m.st, 9, &pb.Command{})
		s.setSegment(ended)
		s.setSegment(next)
		s.carryDeletes(ended, next)
		m.st = &s.State
		if got := m.deadIn("a") + " " + m.deadIn("b"); got != want {
			t.Errorf("partition %d: deleted rows %s, want %s", partition, got, want)
		}
	}
}

// One transaction can insert and delete far more rows than a segment holds, and each seal moves the remaining deletes.
func TestLongRunsPastSegmentEnd(t *testing.T) {
	const deleted = 50_000_000
	rowsBelow := func(end uint64) *roaring.Bitmap {
		rows := roaring.New()
		rows.AddRange(0, end)
		for i := range uint32(20_000) { // fills an array container and a bitmap container
			rows.AddMany([]uint32{uint32(end) + 3*i, uint32(end) + 100*i})
		}
		return rows
	}
	for _, sealed := range []uint64{1, 1 << 16, 5_000_001} {
		m := newMachine(t)
		ended := &pb.Segment{Name: "a", Partition: clusterstate.WritePartition, Rows: sealed,
			DeleteBitmaps: []*pb.DeleteBitmap{newDeleteBitmap(rowsBelow(deleted), &pb.DeleteBitmap{Index: 1})}}
		next := &pb.Segment{Name: "b", Partition: clusterstate.WritePartition, Sequence: 1, FirstSeq: sealed}
		s := newTx(m.st, 9, &pb.Command{})
		s.setSegment(ended)
		s.setSegment(next)
		before := testutil.AllocatedBytes()
		s.carryDeletes(ended, next)
		if allocated := testutil.AllocatedBytes() - before; allocated > deleted/2 {
			t.Errorf("a seal at row %d allocates %d bytes", sealed, allocated)
		}
		if s.Segment("a").DeleteBitmaps[0].Count != sealed || !unionOf(s.Segment("b").DeleteBitmaps).Equals(rowsBelow(deleted-sealed)) {
			t.Errorf("a seal at row %d moves the wrong rows", sealed)
		}
	}
}

// Merging delete bitmaps or dropping a segment advances the oldest readable index.
func TestHistory(t *testing.T) {
	m, tab := offline(t)
	l := m.load(begin(tab, "a", pb.LoadMode_LOAD_APPEND))
	for _, name := range []string{"one", "two"} {
		s := stage(l.Id, name, 1)
		s.GetStageSegment().Segment.Rows = 5000
		m.must(s)
	}
	m.must(commitOf(l.Id, 2))
	from := func(want uint64) {
		t.Helper()
		if got := m.st.History(tab).GetFromIndex(); got != want {
			t.Errorf("the history begins at %d, want %d", got, want)
		}
	}
	if one := m.st.Segment("one"); one.VisibleIndex != m.st.Index {
		t.Errorf("VisibleIndex = %d, want %d", one.VisibleIndex, m.st.Index)
	}
	var first uint64
	for i := range uint32(maxDeleteBitmaps) {
		m.must(deleteRows(tab, "one", 0, i))
		if i == maxDeleteBitmaps/2-1 {
			first = m.st.Index
		}
	}
	from(0)
	m.must(deleteRows(tab, "one", 0, 4000))
	from(first)
	dead := m.st.Segment("one").DeleteBitmaps
	if len(dead) != maxDeleteBitmaps/2+2 || !dead[0].Merged || dead[0].Count != maxDeleteBitmaps/2 || dead[1].Merged {
		t.Errorf("%d sets, the first of %d rows", len(dead), dead[0].Count)
	}

	drop := &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: tab, Segments: []string{"two"}, Retain: true}}}
	m.must(drop)
	retired := m.st.Index
	if two := m.st.Segment("two"); two == nil || two.RetiredIndex != retired || clusterstate.Visible(two) {
		t.Fatalf("%v", two)
	}
	from(first)
	// A retention pass may have selected the segment before it was retired. Its late delete must
	// not drop the segment.
	m.must(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{
		TableId:  tab,
		Segments: []string{"two"},
		Retain:   true,
		Reason:   clusterstate.ReasonRetention,
	}}})
	from(first)
	m.must(drop) // nor may a repeated request
	from(first)
	m.must(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: tab, Segments: []string{"two"}}}})
	from(retired)
}

// Controllers keep the changes of a command, so a copy of the bitmaps for each statement would exhaust their memory.
func TestDeletesDoNotCopyBitmaps(t *testing.T) {
	m, tab := offline(t)
	l := m.load(begin(tab, "a", pb.LoadMode_LOAD_APPEND))
	one := stage(l.Id, "one", 1)
	one.GetStageSegment().Segment.Rows = 10
	m.must(one)
	m.must(commitOf(l.Id, 1))
	m.must(deleteRows(tab, "one", 0, 1))
	first := m.st.Segment("one").DeleteBitmaps[0]
	transaction := func(rows ...uint32) *pb.Command {
		cmd := deleteRows(tab, "one", first.Index, 2)
		w := cmd.GetCommitWrites().Tables[0]
		for _, row := range rows {
			w.Deletes = append(w.Deletes, &pb.SegmentRows{Segment: "one", Rows: rowsOf(row)})
		}
		return cmd
	}
	m.rejected(api.ErrConflict, "concurrent", transaction(3, 1))
	m.rejected(api.ErrConflict, "some of the rows", transaction(3, 3))
	batch := &pb.Command{Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: []*pb.Command{transaction(3, 4), deleteRows(tab, "one", 0, 5)}}}}
	next, res := m.st.Apply(m.st.Index+1, batch)
	if shared := next.Segment("one").DeleteBitmaps[0] == first; len(res.Changes) != 1 || res.Changes[0].GetSegment() != next.Segment("one") || !shared {
		t.Errorf("got %d changes, want 1; the earlier bitmap is shared: %v", len(res.Changes), shared)
	}
	if m.must(batch); m.deadIn("one") != "[1][2 3 4 5]" {
		t.Errorf("dead are %s", m.deadIn("one"))
	}
}

// withDeletedRows returns a machine whose segment "one" has a delete bitmap of many containers.
func withDeletedRows(t *testing.T) (m *machine, table uint32) {
	m, table = offline(t)
	l := m.load(begin(table, "a", pb.LoadMode_LOAD_APPEND))
	one := stage(l.Id, "one", 1)
	one.GetStageSegment().Segment.Rows = 1 << 22
	m.must(one)
	m.must(commitOf(l.Id, 1))
	var rows []uint32
	for row := uint32(0); row < 1<<22; row += 17 {
		rows = append(rows, row)
	}
	m.must(deleteRows(table, "one", 0, rows...))
	return m, table
}

// All commits wait while the controllers apply a delete.
func TestSmallDeleteDoesNotDecodeEarlierOnes(t *testing.T) {
	m, tab := withDeletedRows(t)
	m.rejected(api.ErrConflict, "concurrent", deleteRows(tab, "one", 0, 17*100_000))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, res := m.st.Apply(m.st.Index+1, deleteRows(tab, "one", 0, 1))
	runtime.ReadMemStats(&after)
	if got, size := after.TotalAlloc-before.TotalAlloc, len(m.st.Segment("one").DeleteBitmaps[0].Rows); res.Code != 0 || got > uint64(size/2) {
		t.Errorf("allocated %d bytes with an earlier bitmap of %d bytes (error: %q)", got, size, res.Error)
	}
}

func TestRestoredStateSharesDeletes(t *testing.T) {
	m, tab := withDeletedRows(t)
	old := m.st
	m.must(deleteRows(tab, "one", 0, 1))
	var snapshot bytes.Buffer
	if _, err := m.st.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	st, err := ReadReplacing(&snapshot, old)
	if err != nil {
		t.Fatal(err)
	}
	if got := st.Segment("one").DeleteBitmaps; len(got) != 2 || got[0] != old.Segment("one").DeleteBitmaps[0] {
		t.Errorf("got %d bitmaps, want the old state's and another one", len(got))
	}
}
