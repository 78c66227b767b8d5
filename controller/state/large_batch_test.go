package state

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/access"
)

// All writes wait for a batch, so the cost of its commands must not grow with the rest of the catalog or of the batch.

func TestChangeOfColumnsVisitsNoOtherTable(t *testing.T) {
	m := newMachine(t)
	tab := m.st.Table(m.table())
	m.st.tables.Set(key32(99), nil) // a scan of the tables would panic
	change := &pb.ChangeTable{TableId: tab.Id, ExpectedVersion: tab.Version, Schema: schemaOf(tab.Schema, "added")}
	if _, res := m.st.ApplyEntry(m.index+1, &pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: change}}); res.Err() != nil {
		t.Error(res.Err())
	}
}

func TestExpectedOwnerIsCheckedWithoutDecodingTheGrants(t *testing.T) {
	const owner, grants = `<"ann">`, 1000
	m := newMachine(t)
	table := m.table()
	acl, _ := json.Marshal(access.ACL{Owner: owner, Grants: slices.Repeat([]access.Grant{{Role: "bob"}}, grants)})
	m.st.objects.Restore(&pb.SQLObject{Id: access.ACLID(table), Kind: access.KindACL, Uses: []uint32{table}, Definition: acl})
	cmd := &pb.Command{ExpectedOwners: map[uint32]string{table: owner}}
	var err error
	if allocs := testing.AllocsPerRun(1, func() { err = m.st.checkExpectations(cmd) }); err != nil || allocs >= grants {
		t.Errorf("got %v with %v allocations", err, allocs)
	}
}

func TestCommitOfManyBucketsTakesLinearTime(t *testing.T) {
	const tables, buckets = 1024, 128
	tx, start := newTx(New(), 1, &pb.Command{}), testutil.CPUTime()
	for id := range uint32(2 * tables) {
		tx.recordTableChange(&pb.Table{Id: id % tables, LastBucket: buckets - 1}, nil)
	}
	if n, took := len(tx.newCommit.Tables), testutil.CPUTime()-start; n != tables*buckets || took > 3*time.Second {
		t.Errorf("got %d records in %v, want %d", n, took, tables*buckets)
	}
}

func TestDryRunSkipsFailedCommandsAndCanStop(t *testing.T) {
	m := newMachine(t)
	batch := &pb.Command{Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: []*pb.Command{deleteTable("missing"), createTable("t", "a")}}}}
	after, changes, err := m.st.DryRun(batch, func() error { return nil })
	if err != nil || after.TableByName("t") == nil || len(changes) == 0 || m.st.TableByName("t") != nil {
		t.Errorf("got %v, %v; want the table in the new state only", changes, err)
	}
	steps := 0
	if _, _, err := m.st.DryRun(batch, func() error { steps++; return errors.ErrUnsupported }); err == nil || steps != 1 {
		t.Errorf("got %v after %d steps, want an error after the first", err, steps)
	}
}
