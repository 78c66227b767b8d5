package txn

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

type uploadedWriter struct{ Writer }

func (uploadedWriter) AwaitBlocks(context.Context, []*pb.WriteBlock) error { return nil }

func TestLargeCommitsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		txnOf := func(user string) *Txn {
			tx := &Txn{}
			tx.User, tx.Writer = user, uploadedWriter{}
			return tx
		}
		deletes := func(segments int) *WriteSet {
			s := &WriteSet{}
			for i := range 1000 {
				s.changes = append(s.changes, Change{Deletes: []*pb.SegmentRows{{Segment: strconv.Itoa(i % segments)}}})
			}
			return s
		}
		keys := &WriteSet{changes: []Change{{Keys: &pb.KeyWrites{Hashes: make([]byte, 8*keysPerSlot)}}}}
		f := func(what, user string, s *WriteSet, waits bool) {
			t.Helper()
			release, err := txnOf(user).awaitTurn(t.Context(), s)
			if err == nil {
				release()
			}
			if (err != nil) != waits {
				t.Errorf("%s: %v", what, err)
			}
		}
		release, err := txnOf("ann").awaitTurn(t.Context(), deletes(1000))
		if err != nil {
			t.Fatal(err)
		}
		f("many segments", "ann", deletes(100), true)
		f("many keys", "ann", keys, true)
		f("one segment", "ann", deletes(1), true)
		f("an insert", "ann", &WriteSet{changes: []Change{{Block: &pb.WriteBlock{}}}}, false)
		f("another user", "bob", keys, false)
		if err := txnOf("ann").sendCommit(t.Context(), keys, nil); sqlerr.Code(err) != sqlerr.ConfigLimitExceeded || !errors.Is(err, sqlerr.ErrQuota) {
			t.Errorf("sending a large commit: %v", err)
		}
		release()
		f("afterwards", "ann", keys, false)
		scattered := &WriteSet{changes: []Change{{Deletes: []*pb.SegmentRows{{Segment: "s", Rows: make([]byte, 16<<20)}}}}}
		if release, err = txnOf("ann").awaitTurn(t.Context(), scattered); err != nil {
			t.Fatal(err)
		}
		f("large bitmaps of one segment", "ann", scattered, true)
		release()
		for range 50 { // an application's connections commit small changes together
			release, err := txnOf("ann").awaitTurn(t.Context(), deletes(1))
			if err != nil {
				t.Fatal(err)
			}
			defer release()
		}
	})
}
