package txn

import (
	"context"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestLargeCommitsTakeTurns(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		deletes := func(n int) *WriteSet { return &WriteSet{changes: []Change{{Deletes: make([]*pb.SegmentRows, n)}}} }
		keys := &WriteSet{changes: []Change{{Keys: &pb.KeyWrites{Hashes: make([]byte, 8*keysPerSlot)}}}}
		f := func(what, user string, s *WriteSet, waits bool) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			release, err := s.awaitTurn(ctx, user)
			if err == nil {
				release()
			}
			if (err != nil) != waits {
				t.Errorf("%s: %v", what, err)
			}
		}
		release, err := deletes(10_000).awaitTurn(t.Context(), "ann")
		if err != nil {
			t.Fatal(err)
		}
		f("many segments", "ann", deletes(100), true)
		f("many keys", "ann", keys, true)
		f("a small commit", "ann", deletes(1), false)
		f("another user", "bob", keys, false)
		release()
		f("afterwards", "ann", keys, false)
	})
}
