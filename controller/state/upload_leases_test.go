package state

import (
	"bytes"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// newObject returns the key of a block object that a writer creates in the current state.
func (m *machine) newObject(name string) string {
	return clusterstate.BlockObject{Cluster: m.st.ClusterID, Index: m.st.Index, Name: name}.Key()
}

// uploadedWrite returns the commit of one row that is stored in a block object.
func (m *machine) uploadedWrite(table uint32, object string) *pb.Command {
	return m.writes(table, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "uploaded", Rows: 1, Location: &pb.BlockLocation{Object: object, Bytes: 1}}}})
}

func TestCommitNeedsALease(t *testing.T) {
	m, tab := writable(t)
	renew := func(objects ...string) {
		m.must(&pb.Command{Body: &pb.Command_RenewUploads{RenewUploads: &pb.RenewUploads{Objects: objects}}})
	}
	expire := func(before uint64) {
		m.must(&pb.Command{Body: &pb.Command_ExpireUploads{ExpireUploads: &pb.ExpireUploads{Before: before}}})
	}
	m.rejected(&api.Error{Code: 400}, "neither inline nor in the deep store", m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "b", Rows: 1}}}))

	renewed, abandoned := m.newObject("renewed"), m.newObject("abandoned")
	renew(renewed)
	recent := m.newObject("recent")
	expire(m.st.Index)
	// A renewal or a stale leader's command must not bring back a lease, because the object may be gone.
	renew(abandoned)
	expire(0)
	var err error
	if m.st, err = Read(bytes.NewReader(snapshotOf(t, m.st))); err != nil {
		t.Fatal(err)
	}
	m.rejected(api.ErrFenced, "has expired", m.uploadedWrite(tab, abandoned))
	m.must(m.uploadedWrite(tab, renewed))
	m.must(m.uploadedWrite(tab, recent))

	expire(m.st.Index)
	m.rejected(api.ErrFenced, "has expired", m.uploadedWrite(tab, renewed))
	if objects := m.st.BlockObjects(); m.st.HasRenewedUploads() || len(objects) != 2 || objects[renewed] == nil {
		t.Errorf("got the committed objects %v; leases remain: %t", objects, m.st.HasRenewedUploads())
	}
}

// The old cluster may have deleted an object that the recovered state still regards as leased.
func TestRecoveryEndsLeases(t *testing.T) {
	m, tab := writable(t)
	object := m.newObject("open")
	if err := m.st.Recovered("successor", time.Now()).CheckUpload(tab, object); err == nil || m.st.CheckUpload(tab, object) != nil {
		t.Errorf("the object must be committable only in its own cluster; got %v", err)
	}
}
