package state

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestExpiryMustFreezeEachSegmentOnce(t *testing.T) {
	m, base := offline(t)
	beforeLoad := m.index
	start := begin(base, "days", pb.LoadMode_LOAD_APPEND)
	start.GetBeginLoad().Files = []uint64{1, 2}
	l := m.load(start)
	m.must(stage(l.Id, "day1", 1, 10, 19))
	m.must(stage(l.Id, "day2", 1, 20, 29))
	m.must(commitOf(l.Id, 2))
	m.must(putSchema("groups", "a"))
	m.must(createTable("groups", "a"))
	store := m.st.TableByName("groups").Id
	keptFor := func(period time.Duration) []byte {
		return fmt.Appendf(nil, `{"rollup":%d,"store":%d,"retention":%d}`, base, store, period)
	}
	view := &pb.SQLObject{
		Kind: "materialized view", Name: "daily", Uses: []uint32{base, store}, Definition: keptFor(time.Hour),
	}
	m.must(&pb.Command{Body: &pb.Command_PutObject{PutObject: &pb.PutObject{Object: view}}})
	if read, err := Read(bytes.NewReader(snapshotOf(t, m.st))); err != nil || !slices.Equal(read.FrozenInto(base), []uint32{store}) {
		t.Fatalf("a snapshot has lost the view's storage table (error: %v)", err)
	}
	expire := func(segment string, readIndex uint64, into ...uint32) *pb.Command {
		return &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{
			TableId: base, Segments: []string{segment}, Reason: clusterstate.ReasonRetention, Retain: true, FrozenInto: into, ReadIndex: readIndex,
		}}}
	}
	m.rejected(api.ErrConflict, "created or dropped", expire("day1", m.index))
	m.rejected(api.ErrConflict, "changed", expire("day1", beforeLoad, store))
	m.rejected(api.ErrConflict, "changed", expire("merged away", m.index, store))
	m.must(expire("day1", m.index, store))
	m.rejected(api.ErrConflict, "changed", expire("day1", m.index, store))

	read := m.index
	m.must(deleteRows(base, "day2", read, 0))
	m.rejected(api.ErrConflict, "changed", expire("day2", read, store))
	m.sees(base, "day2")

	read = m.index
	view.Id, view.Definition = m.st.Table(store).View.Id, keptFor(2*time.Hour)
	m.must(putObject(view, 1))
	m.rejected(api.ErrConflict, "retention of materialized view", expire("day2", read, store))

	m.must(expire("day2", m.index, store))
	if got := m.st.LoadedFiles(base, start.GetBeginLoad().Files); got[0].State != FileLoaded {
		t.Error("a scheduled load would add the frozen rows again")
	}
}

// A scheduled refresh whose inputs are unchanged is recorded as a success, but conflicts with no snapshot.
func TestOnlyARefreshThatReplacesRowsRecordsItsIndex(t *testing.T) {
	m, base := offline(t)
	m.must(putSchema("totals", "a"))
	create := createTable("totals", "a")
	create.GetCreateTable().Table.Type = "OFFLINE"
	m.must(create)
	store := m.st.TableByName("totals").Id
	m.must(putObject(&pb.SQLObject{
		Kind: "materialized view", Name: "stored", Uses: []uint32{base, store}, Definition: fmt.Appendf(nil, `{"store":%d}`, store),
	}, 0))
	m.must(m.writes(store, &pb.TableWrites{Truncate: true}))
	replaced := m.index
	for _, failure := range []string{"", "no broker"} {
		m.must(&pb.Command{Body: &pb.Command_RecordRefresh{RecordRefresh: &pb.RecordRefresh{TableId: store, Error: failure}}})
		if got := m.st.Table(store).Refresh; got.ReplacedIndex != replaced || got.Error != failure {
			t.Errorf("the status is %v, want index %d and error %q", got, replaced, failure)
		}
	}
}
