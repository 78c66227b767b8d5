package clusterview

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func quiet() *slog.Logger { return slog.New(slog.NewTextHandler(io.Discard, nil)) }

func tableChange(id uint32, name string, deleted bool) *pb.Change {
	first := clusterstate.MustParseSchema(schemaDoc(name, "a"))
	first.Version = 1
	return &pb.Change{Deleted: deleted, Entity: &pb.Change_Table{Table: &pb.Table{
		Id: id, Version: 1, Name: name, Type: "REALTIME", SchemaVersion: 2,
		Schema: clusterstate.MustParseSchema(schemaDoc(name, "a", "b")), SchemaHistory: []*pb.Schema{first},
		ConfigJson: fmt.Appendf(nil, `{"tableName":%q,"tableType":"OFFLINE","segmentsConfig":{"schemaName":%q},
			"tableIndexConfig":{},"tenants":{},"metadata":{}}`, name, name),
	}}}
}

func schemaDoc(name string, columns ...string) []byte {
	doc := fmt.Sprintf(`{"schemaName":%q,"dimensionFieldSpecs":[`, name)
	for i, c := range columns {
		if i > 0 {
			doc += ","
		}
		doc += fmt.Sprintf(`{"name":%q,"dataType":"STRING"}`, c)
	}
	return []byte(doc + "]}")
}

func segmentChange(table uint32, name string, seq uint64, deleted bool) *pb.Change {
	return &pb.Change{Deleted: deleted, Entity: &pb.Change_Segment{Segment: &pb.Segment{TableId: table, Name: name, Sequence: seq}}}
}

func snapshot(index uint64, cluster string, end bool, changes ...*pb.Change) *pb.WatchEvent {
	return &pb.WatchEvent{Index: index, ClusterId: cluster, Snapshot: true, SnapshotEnd: end, Changes: changes}
}

func step(index uint64, changes ...*pb.Change) *pb.WatchEvent {
	return &pb.WatchEvent{Index: index, ClusterId: "c1", Changes: changes}
}

// script is a fake controller. Each Watch call sends the next list of events and then fails. Once
// the lists are exhausted, Watch blocks.
type script struct {
	api.Controller
	watches [][]*pb.WatchEvent
	from    []uint64
	tables  [][]uint32
	errs    []error
}

func (s *script) Watch(ctx context.Context, r *pb.WatchRequest, f func(*pb.WatchEvent) error) error {
	n := len(s.from)
	s.from, s.tables = append(s.from, r.FromIndex), append(s.tables, slices.Sorted(slices.Values(r.Tables)))
	if n >= len(s.watches) {
		<-ctx.Done()
		return ctx.Err()
	}
	for _, ev := range s.watches[n] {
		if err := f(ev); err != nil {
			s.errs = append(s.errs, err)
			return err
		}
	}
	return errors.New("connection broke")
}

// follow runs a view against the scripted watches and returns the view after the last watch has
// ended.
func follow(t *testing.T, prepare func(*View), watches ...[]*pb.WatchEvent) (*View, *script) {
	t.Helper()
	v, s := New("Server_h_1", quiet()), &script{watches: watches}
	if prepare != nil {
		prepare(v)
	}
	ctx, cancel := context.WithCancel(t.Context())
	go v.Run(ctx, s)
	time.Sleep(time.Minute)
	cancel()
	synctest.Wait()
	return v, s
}

func TestViewResumesWhereItBroke(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, s := follow(t, nil,
			[]*pb.WatchEvent{snapshot(5, "c1", false, tableChange(1, "t", false))}, // an incomplete snapshot
			[]*pb.WatchEvent{snapshot(6, "c1", false, segmentChange(1, "s0", 0, false)), snapshot(6, "c1", true, tableChange(1, "t", false))},
			[]*pb.WatchEvent{step(7, segmentChange(1, "s1", 1, false)), step(8, segmentChange(1, "s0", 0, true))},
		)
		if want := []uint64{0, 0, 6, 8}; !slices.Equal(s.from, want) {
			t.Errorf("watched from %v, want %v", s.from, want)
		}
		st := v.State()
		if st.Index != 8 || st.ClusterID != "c1" || !st.Synced {
			t.Errorf("state: index %d, cluster %q, synced %v", st.Index, st.ClusterID, st.Synced)
		}
		tab := st.TableByName("T_offline")
		if tab == nil || tab.Def == nil || tab.NumSegments() != 1 || tab.Segment("s1") == nil {
			t.Fatalf("table %+v", tab)
		}
		if v.Stale() == 0 {
			t.Error("a broken watch is not reported as stale")
		}
	})
}

func TestViewKeepsEarlierDeletes(t *testing.T) {
	deletes := func(kept uint32, indexes ...uint64) *pb.Change {
		c := segmentChange(1, "s", 0, false)
		c.KeptDeleteBitmaps = kept
		for _, index := range indexes {
			c.GetSegment().DeleteBitmaps = append(c.GetSegment().DeleteBitmaps, &pb.DeleteBitmap{Index: index})
		}
		return c
	}
	synctest.Test(t, func(t *testing.T) {
		shared := deletes(2, 6)
		v, s := follow(t, nil,
			[]*pb.WatchEvent{snapshot(5, "c1", true, tableChange(1, "t", false), deletes(0, 4, 5)), step(7, shared, deletes(3, 7))},
			[]*pb.WatchEvent{step(9, deletes(5, 9))}, // the view has only four bitmaps
			nil,
		)
		var got []uint64
		for _, d := range v.State().Segment(1, "s").DeleteBitmaps {
			got = append(got, d.Index)
		}
		if want := []uint64{4, 5, 6, 7}; !slices.Equal(got, want) || v.State().Index != 7 {
			t.Errorf("at index %d, the view has the deletes %v, want %v", v.State().Index, got, want)
		}
		if want := []uint64{0, 7, 0, 0}; !slices.Equal(s.from, want) {
			t.Errorf("watched from %v, want %v", s.from, want)
		}
		if len(shared.GetSegment().DeleteBitmaps) != 1 {
			t.Error("the view modified an event")
		}
	})
}

func TestSnapshotSharesDeletes(t *testing.T) {
	v := New("i", quiet())
	receive := func(index uint64, rows ...string) []*pb.DeleteBitmap {
		c := segmentChange(1, "s", 0, false)
		for _, r := range rows {
			c.GetSegment().DeleteBitmaps = append(c.GetSegment().DeleteBitmaps, &pb.DeleteBitmap{Rows: []byte(r)})
		}
		if err := v.receive(&receiver{}, snapshot(index, "c1", true, tableChange(1, "t", false), c)); err != nil {
			t.Fatal(err)
		}
		return v.State().Segment(1, "s").DeleteBitmaps
	}
	old, next := receive(5, "a", "b"), receive(6, "a", "c", "d")
	if len(next) != 3 || next[0] != old[0] || string(next[1].Rows) != "c" {
		t.Errorf("got the bitmaps %v, want a shared a, and c and d", next)
	}
}

func TestViewNeverGoesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, s := follow(t, nil,
			[]*pb.WatchEvent{snapshot(9, "c1", true, tableChange(1, "t", false))},
			[]*pb.WatchEvent{snapshot(4, "c1", true)},
			[]*pb.WatchEvent{snapshot(0, "", true)},
			[]*pb.WatchEvent{snapshot(50, "c2", true)},
		)
		if st := v.State(); st.Index != 9 || len(st.Tables) != 1 {
			t.Errorf("index %d, %d tables", st.Index, len(st.Tables))
		}
		for i, want := range []error{ErrBehind, ErrBehind, ErrOtherCluster} {
			if i >= len(s.errs) || !errors.Is(s.errs[i], want) {
				t.Fatalf("errors %v, want number %d to be %v", s.errs, i, want)
			}
		}
		if v.MismatchReason() == "" {
			t.Error("the other cluster is not reported")
		}
	})
}

func TestViewExpectsItsCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, _ := follow(t, func(v *View) { v.Expect("c1") }, []*pb.WatchEvent{snapshot(3, "c2", true)})
		if v.State().Synced {
			t.Error("another cluster was followed")
		}
		v, _ = follow(t, func(v *View) { v.Expect("c1") }, []*pb.WatchEvent{snapshot(3, "c1", true)})
		if !v.State().Synced || v.MismatchReason() != "" {
			t.Error("the view rejected its own cluster")
		}
	})
}

func TestOnDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told []string
		v, _ := follow(t, func(v *View) { v.OnDeleted(func(s *pb.Segment) { told = append(told, s.Name) }) },
			[]*pb.WatchEvent{
				snapshot(1, "c1", false, segmentChange(7, "old", 0, true)),
				snapshot(1, "c1", true, &pb.Change{Deleted: true, Entity: &pb.Change_Table{Table: &pb.Table{Id: 7}}},
					tableChange(1, "t", false), segmentChange(1, "s", 0, false)),
				step(2, segmentChange(1, "s", 0, true), tableChange(1, "t", true)),
				step(3, segmentChange(1, "late", 1, true)),
			})
		if want := []string{"old", "s", "late"}; !slices.Equal(told, want) {
			t.Errorf("notified of %v, want %v", told, want)
		}
		if n := len(v.State().Tables); n != 0 {
			t.Errorf("%d tables are left of deletions", n)
		}
	})
}

// TestGapsGoWithTheirTable checks that a broker drops a table's ingestion gaps (skipped ranges of
// stream offsets) when the table is reassigned to other brokers, and has them again when the table
// is assigned back.
func TestGapsGoWithTheirTable(t *testing.T) {
	gap := &pb.Change{Entity: &pb.Change_Gap{Gap: &pb.Gap{TableId: 1, FromOffset: []byte("a")}}}
	other := &pb.Change{Entity: &pb.Change_Gap{Gap: &pb.Gap{TableId: 2, FromOffset: []byte("a")}}}
	away := tableChange(1, "t", false)
	away.Hidden = true
	here := newState().apply(step(1, gap, other, tableChange(1, "t", false)))
	gone := here.apply(step(2, away))
	back := gone.apply(step(3, gap, tableChange(1, "t", false)))
	if len(here.Gaps) != 2 || len(gone.Gaps) != 1 || len(back.Gaps) != 2 {
		t.Errorf("%d gaps, %d without the table, %d with it again", len(here.Gaps), len(gone.Gaps), len(back.Gaps))
	}
}

func TestStatesAreImmutable(t *testing.T) {
	base := newState().apply(step(1, tableChange(1, "t", false), segmentChange(1, "s0", 0, false)))
	next := base.apply(step(2,
		segmentChange(1, "s1", 1, false),
		&pb.Change{Entity: &pb.Change_Partition{Partition: &pb.Partition{TableId: 1, Id: 4}}},
		&pb.Change{Entity: &pb.Change_Instance{Instance: &pb.Instance{Id: "i"}}},
		&pb.Change{Entity: &pb.Change_User{User: &pb.User{Name: "u"}}},
		&pb.Change{Entity: &pb.Change_Gap{Gap: &pb.Gap{TableId: 1, FromOffset: []byte("a")}}},
	))
	if base.Tables[1].NumSegments() != 1 || len(base.Tables[1].Partitions) != 0 || len(base.Instances) != 0 || len(base.Users) != 0 || len(base.Gaps) != 0 {
		t.Errorf("an older state changed: %+v", base)
	}
	if next.Tables[1].NumSegments() != 2 || len(next.Tables[1].Partitions) != 1 || len(next.Instances) != 1 || len(next.Users) != 1 || len(next.Gaps) != 1 {
		t.Errorf("the newer state lacks changes: %+v", next)
	}
	last := next.apply(step(3, &pb.Change{Deleted: true, Entity: &pb.Change_Gap{Gap: &pb.Gap{TableId: 1, FromOffset: []byte("a")}}}))
	if len(last.Gaps) != 0 || len(next.Gaps) != 1 {
		t.Errorf("gaps after deletion: %v, before: %v", last.Gaps, next.Gaps)
	}
	var names []string
	for _, s := range next.Tables[1].Sorted() {
		names = append(names, s.Name)
	}
	if !slices.Equal(names, []string{"s0", "s1"}) {
		t.Errorf("sorted segments %v", names)
	}
}

func TestTableAtOlderSchema(t *testing.T) {
	st := newState().apply(step(1, tableChange(1, "t", false)))
	tab := st.Tables[1]
	f := func(version uint32, want int) {
		t.Helper()
		def, err := tab.At(version)
		if err != nil {
			t.Fatal(err)
		}
		if len(def.Schema.Fields) != want || def.Schema.Version != version {
			t.Errorf("version %d: %d fields of version %d", version, len(def.Schema.Fields), def.Schema.Version)
		}
	}
	f(2, 2)
	f(1, 1)
	first, _ := tab.At(1)
	if second, _ := tab.At(1); first == nil || first == tab.Def || first != second {
		t.Error("two segments of an older schema version do not share its definition")
	}
	if _, err := tab.At(9); err == nil {
		t.Error("an unknown version was found")
	}
}

func TestWaitFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := New("i", quiet())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := v.WaitFor(ctx, func(s *State) bool { return s.Synced }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("err = %v", err)
		}
		go func() {
			time.Sleep(time.Minute)
			if err := v.receive(&receiver{}, snapshot(4, "c", true)); err != nil {
				t.Error(err)
			}
		}()
		st, err := v.WaitFor(t.Context(), func(s *State) bool { return s.Index >= 4 })
		if err != nil || st.Index != 4 {
			t.Errorf("state %d, %v", st.Index, err)
		}
	})
}

// Changed yields only the segments that differ.
func TestChangedSegments(t *testing.T) {
	base := newState().apply(step(1, tableChange(1, "t", false), tableChange(2, "u", false),
		segmentChange(1, "s0", 0, false), segmentChange(1, "s1", 1, false), segmentChange(2, "u0", 0, false)))
	next := base.apply(step(2, segmentChange(1, "s0", 0, true), segmentChange(1, "s1", 7, false), segmentChange(1, "s2", 2, false),
		segmentChange(2, "u0", 0, true), tableChange(2, "u", true)))
	var got []string
	for was, is := range next.Changed(base) {
		got = append(got, fmt.Sprintf("%s %d > %s %d", was.GetName(), was.GetSequence(), is.GetName(), is.GetSequence()))
	}
	if want := []string{"s0 0 >  0", "s1 1 > s1 7", " 0 > s2 2", "u0 0 >  0"}; !slices.Equal(got, want) {
		t.Errorf("changed %q, want %q", got, want)
	}
	var from []string
	for seg := range next.Tables[1].From(0, 3) {
		from = append(from, seg.Name)
	}
	if !slices.Equal(from, []string{"s1"}) {
		t.Errorf("from sequence 3 on there are %v", from)
	}
}

// A table that moves to other brokers leaves only a stub, and is complete when it returns.
func TestTablesOfOtherBrokers(t *testing.T) {
	hidden := func(tenant string) *pb.Change {
		tab := &pb.Table{Id: 1, Name: "t", Type: "REALTIME", ConfigJson: fmt.Appendf(nil, `{"tenants":{"broker":%q}}`, tenant)}
		return &pb.Change{Hidden: true, Entity: &pb.Change_Table{Table: clusterstate.TableStub(tab)}}
	}
	synctest.Test(t, func(t *testing.T) {
		v, s := follow(t, func(v *View) { v.WantServedTables(&pb.Instance{Id: "Broker_1"}) },
			[]*pb.WatchEvent{snapshot(5, "c1", true, segmentChange(1, "s0", 0, false), tableChange(1, "t", false), tableChange(2, "u", false))},
			// The table moves to other brokers. The watch then breaks after resending one of its
			// segments but not its definition.
			[]*pb.WatchEvent{step(6, hidden("x")), step(7, segmentChange(1, "s1", 1, false))},
		)
		if n := len(s.tables); n != 3 || len(s.tables[0]) != 0 || !slices.Equal(s.tables[1], []uint32{1, 2}) || !slices.Equal(s.tables[2], []uint32{2}) {
			t.Errorf("known tables in the watch requests: %v", s.tables)
		}
		st := v.State()
		if tab := st.Elsewhere[1]; tab == nil || clusterstate.BrokerTenant(tab) != "x" || st.Tables[1].Def != nil {
			t.Errorf("elsewhere %v, here %+v", tab, st.Tables[1])
		}
		st = st.apply(step(8, hidden("x"), segmentChange(1, "s2", 2, false), tableChange(1, "t", false)))
		if st.Elsewhere[1] != nil || st.Tables[1].Def == nil || st.Tables[1].NumSegments() != 1 {
			t.Errorf("elsewhere %v, here %+v", st.Elsewhere[1], st.Tables[1])
		}
	})
}

// A recreated stream reuses offsets, so two ingestion gaps from different generations of the stream
// can start at the same offset.
func TestGapDeletionMatchesGeneration(t *testing.T) {
	gap := func(generation uint32, deleted bool) *pb.Change {
		return &pb.Change{Deleted: deleted, Entity: &pb.Change_Gap{Gap: &pb.Gap{TableId: 1, Generation: generation, FromOffset: []byte("a")}}}
	}
	st := newState().apply(step(1, gap(0, false), gap(1, false), gap(1, true)))
	if len(st.Gaps) != 1 || st.Gaps[0].Generation != 0 {
		t.Errorf("got gaps %v, want that of generation 0", st.Gaps)
	}
}

func TestEventCopiesObjectsOnce(t *testing.T) {
	var changes []*pb.Change
	for id := range uint32(1000) {
		changes = append(changes, &pb.Change{Entity: &pb.Change_Object{Object: &pb.SQLObject{Id: id}}})
	}
	st := newState().With(changes[:1])
	if n := testing.AllocsPerRun(1, func() { st.With(changes) }); n > 500 || len(st.Objects) != 1 {
		t.Errorf("%v allocations, and the earlier state has %d objects", n, len(st.Objects))
	}
}
