package state

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestRejectedRecords(t *testing.T) {
	m := newMachine(t)
	tab := m.table()
	log := func() {
		records := []*pb.RejectedRecord{{Sample: make([]byte, maxRejectedBytes/4)}}
		m.must(&pb.Command{Body: &pb.Command_LogRejected{LogRejected: &pb.RejectedRecords{TableId: tab, Records: records}}})
	}
	expect := func(s *State, want int) {
		t.Helper()
		if got := slices.Collect(s.tableRejected(tab)); len(got) != want || want > 0 && got[want-1].Index != s.Index {
			t.Errorf("the state has the records of %d requests, want those of the latest %d", len(got), want)
		}
	}
	for range 5 {
		log()
	}
	expect(m.st, 3)
	restored, err := Read(bytes.NewReader(snapshotOf(t, m.st)))
	if err != nil {
		t.Fatal(err)
	}
	expect(restored, 3)
	_, redacted, err := NewRedactor(m.st, func(uint32) bool { return false }, func(s string) string { return s })
	if err != nil || len(snapshotOf(t, redacted)) > maxRejectedBytes/4 {
		t.Errorf("the redacted state has the records (error %v)", err)
	}

	m.beginJob(clusterstate.JobPurge, tab)
	expect(m.st, 0)
	log()
	m.beginJob(clusterstate.JobWipe, 0)
	expect(m.st, 0)
	log()
	m.must(deleteTable(m.st.Table(tab).Name))
	expect(m.st, 0)
}

func TestRejectedRecordsOfAllTablesAreLimited(t *testing.T) {
	const tables = 4 * maxAllRejectedBytes / maxRejectedBytes
	m := newMachine(t)
	var ids []uint32
	for i := range tables {
		name := fmt.Sprint("t", i)
		m.must(putSchema(name, "a"))
		m.must(createTable(name, "a"))
		ids = append(ids, m.st.TableByName(name).Id)
		records := []*pb.RejectedRecord{{Sample: make([]byte, maxRejectedBytes/2)}}
		m.must(&pb.Command{Body: &pb.Command_LogRejected{LogRejected: &pb.RejectedRecords{TableId: ids[len(ids)-1], Records: records}}})
	}
	has := func(id uint32) bool { return len(slices.Collect(m.st.tableRejected(id))) > 0 }
	if has(ids[tables/4]) || !has(ids[tables/4*3]) || m.st.rejectedBytes > maxAllRejectedBytes {
		t.Errorf("the state has %d bytes of records, which are not only the latest ones", m.st.rejectedBytes)
	}
	restored, err := Read(bytes.NewReader(snapshotOf(t, m.st)))
	if err != nil || restored.rejectedBytes != m.st.rejectedBytes {
		t.Errorf("the restored state counts a different size (error %v)", err)
	}
}
