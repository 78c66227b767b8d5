package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// missingWait limits how long the broker waits to catch up with the controllers when a query names
// an unknown table, which may have just been created.
const missingWait = time.Second

// latestIndexFetcher fetches the controllers' latest Raft log index. Concurrent callers share
// requests, but a caller only accepts the result of a request that started after its own call. The
// index therefore covers everything that was committed before the call. A failure is not shared, because
// it depends on the deadline of the caller that sent the request.
type latestIndexFetcher struct {
	ctx context.Context // ends the requests that outlive their callers

	lock  chan struct{} // cancelable mutex that guards the fields below
	began time.Time     // when the last successful LatestIndex RPC started
	index uint64        // Raft log index that it returned
}

// minIndexRequestTime is the least time that a request gets. Queued reads each have only a moment left when their
// turn comes. With so little time, no request would succeed or make the client fail over, and the queue would never drain.
const minIndexRequestTime = catchUpTimeout * 9 / 10

func newLatestIndexFetcher(ctx context.Context) *latestIndexFetcher {
	return &latestIndexFetcher{ctx: ctx, lock: make(chan struct{}, 1)}
}

// get returns the latest index, or 0 if no controller responds before ctx is done.
func (l *latestIndexFetcher) get(ctx context.Context, c api.Controller) uint64 {
	came := time.Now()
	select {
	case l.lock <- struct{}{}:
	// Do not wait for the lock holder, whose request may have a later deadline than this caller.
	case <-ctx.Done():
		return 0
	}
	if l.began.After(came) {
		defer l.unlock()
		return l.index
	}
	if deadline, ok := ctx.Deadline(); !ok || time.Until(deadline) >= minIndexRequestTime {
		return l.fetchAndUnlock(ctx, c)
	}
	result := make(chan uint64, 1)
	safego.BestEffort(nil, func() {
		ctx, cancel := context.WithTimeout(l.ctx, minIndexRequestTime)
		defer cancel()
		result <- l.fetchAndUnlock(ctx, c)
	})
	select {
	case index := <-result:
		return index
	case <-ctx.Done():
		return 0
	}
}

func (l *latestIndexFetcher) unlock() { <-l.lock }

func (l *latestIndexFetcher) fetchAndUnlock(ctx context.Context, c api.Controller) uint64 {
	defer l.unlock()
	began := time.Now()
	index, err := c.LatestIndex(ctx)
	if err != nil {
		return 0
	}
	l.began, l.index = began, index
	return index
}

// Missing implements catalog.Source. It waits up to missingWait for tables that were created, or
// assigned to this broker's tenant, before the call.
func (s *source) Missing(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, missingWait)
	defer cancel()
	index := s.b.latest.get(ctx, s.b.cfg.Controller)
	st, _ := s.b.view.WaitFor(ctx, func(st *clusterview.State) bool { return st.Index >= index && !st.HasPartialTables() })
	if st.TableByName(name) != nil {
		return nil
	}
	raw, typ := schema.SplitTableName(name)
	for _, t := range st.Elsewhere {
		if strings.EqualFold(t.Name, raw) && (typ == "" || string(typ) == t.Type) {
			return wrongTenantError(st, t)
		}
	}
	return nil
}

// wrongTenantError returns the error for a query on a table of another broker tenant.
func wrongTenantError(st *clusterview.State, t *pb.Table) error {
	tenant := clusterstate.BrokerTenant(t)
	var who []string
	for _, in := range st.Instances {
		if in.Role == pb.Role_ROLE_BROKER && clusterstate.BrokerServes(in, t) {
			who = append(who, fmt.Sprintf("%s (SQL at %s, HTTP at %s)", in.Id, in.PgAddr, in.HttpAddr))
		}
	}
	slices.Sort(who)
	err := sqlerr.New(sqlerr.ObjectNotInState, "table %q belongs to broker tenant %q: %w", t.Name, tenant, sqlerr.ErrTenant)
	if len(who) == 0 {
		return err.WithHint("No broker has the tag %s%s.", tenant, clusterstate.SuffixBroker)
	}
	const show = 5
	return err.WithHint("Send the query to %s.", strings.Join(who[:min(len(who), show)], ", "))
}
