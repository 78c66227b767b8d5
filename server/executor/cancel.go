package executor

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// queryList holds the running fragments, for cancellation.
type queryList struct {
	mu sync.Mutex
	m  map[*runningFragment]struct{}
}

// runningFragment is an entry of a queryList.
type runningFragment struct {
	query    string
	end      context.CancelCauseFunc
	activity resource.Activity
}

func newQueryList() *queryList { return &queryList{m: map[*runningFragment]struct{}{}} }

var errCancelled = sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to user request")

// begin registers a fragment and returns its cancelable context. The caller must call done.
func (q *queryList) begin(ctx context.Context, id string) (context.Context, *runningFragment) {
	f := &runningFragment{query: id}
	ctx, f.end = context.WithCancelCause(resource.WithActivity(ctx, &f.activity))
	q.mu.Lock()
	defer q.mu.Unlock()
	q.m[f] = struct{}{}
	return ctx, f
}

func (q *queryList) done(f *runningFragment) {
	f.end(nil)
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.m, f)
}

// Cancel cancels the running fragments of a query and reports whether there were any.
func (s *Service) Cancel(queryID string) (found bool) {
	s.queries.mu.Lock()
	defer s.queries.mu.Unlock()
	for f := range s.queries.m {
		if f.query == queryID {
			f.end(errCancelled)
			found = true
		}
	}
	return found
}

// Running returns the number of running fragments.
func (s *Service) Running() int {
	q := s.queries
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.m)
}

// ActiveWithinMillis returns pb.ProgressResponse.ActiveWithinMillis. It omits the fragments that have started since the
// previous call.
func (s *Service) ActiveWithinMillis() map[string]int64 {
	s.queries.mu.Lock()
	defer s.queries.mu.Unlock()
	within := map[string]int64{}
	for f := range s.queries.m {
		active := f.activity.Sample()
		if active.IsZero() {
			continue
		}
		query, _, _ := strings.Cut(f.query, "/") // stages and fragments that are charged to a quota have a suffix
		age := time.Since(active).Milliseconds() + 1
		if other, ok := within[query]; !ok || age < other {
			within[query] = age
		}
	}
	return within
}

// AbandonDelay is how long an evicted fragment has to end by itself, which lets it report its cost.
const AbandonDelay = time.Second

// evict cancels a fragment whose memory is needed. Cancellation does not reach a fragment that waits for the broker to
// take a batch, as under an idle cursor, so evict later calls abandon, which is plan.Fragment.Abandon.
func (q *queryList) evict(f *runningFragment, abandon func(error), why error) {
	f.end(why)
	time.AfterFunc(AbandonDelay, func() {
		q.mu.Lock()
		_, running := q.m[f]
		q.mu.Unlock()
		if running && abandon != nil {
			abandon(why)
		}
	})
}
