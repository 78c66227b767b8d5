package scatter

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

func TestLosingAttemptsAreCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, all := twoReplicas(t)
		g.servers["a"].setPing(frozenPing)
		g.servers["a"].execute = func(ctx context.Context, _ *plan.Fragment, _ func(*column.Batch) error) (stats.Leaf, error) {
			<-ctx.Done()
			return stats.Leaf{Work: 7 * time.Second}, ctx.Err()
		}
		q, err := resource.ParseQuota("q", "user=*; cpu=100s/1d")
		if err != nil {
			t.Fatal(err)
		}
		rules, limiter := &resource.Rules{Quotas: []*resource.Quota{q}}, &resource.QuotaLimiter{Now: func() time.Time { return time.Unix(0, 0) }}
		for g.servers["a"].calls.Load() == 0 {
			if got, _, err := g.run(t.Context(), leaf.Options{Charge: limiter.Open(rules, resource.Principal{User: "u"})}); err != nil || got != all {
				t.Fatalf("got %q, %v", got, err)
			}
		}
		synctest.Wait()
		if got := limiter.Statuses(rules); len(got) != 1 || got[0].Left != 93 {
			t.Errorf("%+v", got)
		}
	})
}

// An abandoned fragment is charged, even if Cancel reaches the server before the fragment starts.
func TestAbandonedFragmentsAreCharged(t *testing.T) {
	svc, ended := &fakeQueryService{}, make(chan string, 1)
	var asked atomic.Int32
	svc.cancel = func(id string) bool {
		if asked.Add(1) < 3 {
			return false
		}
		ended <- id
		return true
	}
	svc.answer = func(r *pb.QueryRequest, out grpc.ServerStreamingServer[pb.QueryChunk]) error {
		out.Send(&pb.QueryChunk{Batch: oneRow("a")})
		out.Send(&pb.QueryChunk{Batch: oneRow("b")})
		if id := <-ended; id != r.QueryId || id == "q" {
			t.Errorf("fragment %s ended after a cancel request for %s", id, r.QueryId)
		}
		cost, _ := json.Marshal(&stats.Leaf{Work: time.Minute})
		return out.Send(&pb.QueryChunk{Error: &pb.QueryError{Message: "cancelled"}, Stats: cost})
	}
	enough, charged := errors.New("enough"), make(chan time.Duration, 1)
	_, err := dial(t, svc).(*remote).executeCharged(t.Context(), "q", fragment(),
		func(*column.Batch) error { return enough }, func(st *stats.Leaf) { charged <- st.Work })
	if work := <-charged; err != enough || work != time.Minute {
		t.Errorf("%v is charged, %v", work, err)
	}
}
