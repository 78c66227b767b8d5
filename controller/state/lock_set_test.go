package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func lockOnRow(table uint32, segment string, row uint32) *pb.Lock {
	rows, _ := roaring.BitmapOf(row).ToBytes()
	return &pb.Lock{TableId: table, Segment: segment, Rows: rows, BlocksReferences: true}
}

func TestLockSetAgreesWithAllPairs(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	random := func() *pb.Lock {
		table := 1 + r.Uint32N(2)
		l := []*pb.Lock{
			{Key: r.Int64N(3), KeyPair: r.IntN(2) == 0},
			{TableId: table, TableMode: 1 + r.Uint32N(uint32(clusterstate.SchemaChange))},
			lockOnRow(table, fmt.Sprint(r.IntN(2)), r.Uint32N(2)),
		}[r.IntN(3)]
		l.Shared = r.IntN(2) == 0
		return l
	}
	for range 5000 {
		held, wanted := random(), []*pb.Lock{random(), random(), random()}
		want := slices.ContainsFunc(wanted, func(w *pb.Lock) bool {
			return w.TableId == held.TableId && locksConflict(&comparedLock{Lock: held}, &comparedLock{Lock: w})
		})
		if got := newLockSet(wanted).conflicts(&comparedLock{Lock: held}); got != want {
			t.Fatalf("%v conflicts with %v: got %v", held, wanted, got)
		}
	}
}

func TestCommitChecksReferencedRowsOnce(t *testing.T) {
	lease := &pb.LockLease{Id: "lease", ExpiresMicros: 1}
	for row := range uint32(100) {
		lease.Sessions = append(lease.Sessions, &pb.SessionLocks{Session: uint64(row), Held: []*pb.Lock{lockOnRow(1, "s", row)}})
	}
	var ls lockTable
	ls.Restore(lease)
	commit := &pb.CommitWrites{Tables: []*pb.TableWrites{{TableId: 1, ReferencedRows: []*pb.SegmentRows{{Segment: "s", Rows: lockOnRow(1, "s", 100).Rows}}}}}
	checks := 0
	err := ls.CheckCommit(logEntry{Command: &pb.Command{}}, commit,
		func(uint32) *pb.Table { return &pb.Table{} }, func(string) *pb.Segment { return &pb.Segment{} },
		func(*pb.Table, []*pb.SegmentRows) error { checks++; return nil })
	if err != nil || checks != 1 {
		t.Errorf("checked the rows %d times: %v", checks, err)
	}
}
