package feed

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
)

// A server can reach the controllers, and so renew its lease, although its view of the cluster makes no progress.
func TestFeederWithStalledViewAdmitsWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var locked atomic.Bool
		m := locks.NewManager(locks.Config{
			Propose: func(_ context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
				if s := cmd.GetUpdateLocks().Session; s != nil {
					locked.Store(len(s.Requested)+len(s.Held) > 0)
				}
				result, err := proto.Marshal(&pb.UpdateLocksResult{Outcome: pb.LockOutcome_LOCK_GRANTED})
				return &pb.ApplyResponse{Result: result}, err
			},
			AwaitIndex: func(ctx context.Context, _ uint64) error {
				<-ctx.Done()
				return ctx.Err()
			},
		})
		defer m.Close()
		s := &session{ctx: t.Context(), env: &instance.Env{}}
		s.env.Log = slog.New(slog.DiscardHandler)
		s.writers.holder = m.NewHolder("", func() {})
		go s.writers.holdOff(&feeder{session: s, table: &schema.Table{ID: 1}})
		if synctest.Wait(); !locked.Load() {
			t.Fatal("the feeder has not requested the lock")
		}
		if time.Sleep(firstHoldLimit + time.Second); locked.Load() {
			t.Error("the table is still locked")
		}
	})
}
