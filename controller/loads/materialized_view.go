package loads

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/security/access"
)

// The leader schedules the refreshes of all stored materialized views, and records their outcomes in
// pb.Table.Refresh. A broker runs REFRESH, also for a Pinot view, which is a table with a query in its config.

// refreshDue reports whether tab stores a SQL view whose schedule calls for a refresh. A failed refresh
// is retried after a tenth of the interval.
func refreshDue(tab *pb.Table, now time.Time) bool {
	interval := tab.View.GetRefreshIntervalMicros()
	retry := tab.Refresh.GetFailedMicros() + max(interval/10, batchPeriod.Microseconds())
	return interval > 0 && now.UnixMicro() >= max(tab.Refresh.GetSucceededMicros()+interval, retry)
}

// refreshView refreshes the materialized view whose rows b stores, unless its inputs are unchanged, and
// records the outcome.
func (mgr *Manager) refreshView(ctx context.Context, b *batchTable) (err error) {
	st, tab := mgr.Cluster.State(), b.msg
	sources := lookup.BaseTables(st, st.ViewOf(tab).GetUses(), tab.Id)
	if tab.View == nil {
		sources = lookup.SourcesOfQuery(mgr.TableNames, st, tab, lookup.ViewQuery(b.def.Config))
		err = mgr.Encryption.InheritKey(ctx, tab, sources)
	}
	// The refresh reads st or a later state, so a concurrent write causes another refresh.
	if inputs := fingerprint(st, tab, sources); err == nil && (inputs == 0 || inputs != b.refreshedFrom) {
		var notices []string
		notices, err = mgr.Proxy.Execute(ctx, append(sources, tab), "REFRESH MATERIALIZED VIEW "+proxy.SQLName(tab.Name))
		err = b.suspendAfterLostBrokers(err, mgr.Now())
		if b.refreshedFrom = 0; slices.Contains(notices, "NOTICE: "+rest.NoticeDependsOnlyOnRows) {
			b.refreshedFrom = inputs
		}
	}
	mgr.RecordRefresh(ctx, tab.Id, err)
	return err
}

// suspendAfterLostBrokers keeps a view whose refresh kills its broker from killing one broker after another. It returns
// the outcome of the refresh, with a note if the view is now suspended.
func (b *batchTable) suspendAfterLostBrokers(outcome error, now time.Time) error {
	switch {
	case errors.Is(outcome, proxy.ErrBrokerLost):
		b.lostBrokers++
		if b.suspendedUntil = now.Add(timebudget.Suspension(b.lostBrokers)); b.suspendedUntil.After(now) {
			return fmt.Errorf("%w (%d times; suspended until %s)", outcome, b.lostBrokers, b.suspendedUntil.UTC().Format(time.RFC3339))
		}
	case !errors.Is(outcome, api.ErrUnavailable): // a broker that is still restarting proves nothing
		b.lostBrokers, b.suspendedUntil = 0, time.Time{}
	}
	return outcome
}

// RecordRefresh records the outcome of writing to the table that stores a materialized view.
func (mgr *Manager) RecordRefresh(ctx context.Context, table uint32, failure error) {
	record := &pb.RecordRefresh{TableId: table}
	if failure != nil {
		record.Error = fmt.Sprintf("%.1000s", failure)
	}
	if _, err := mgr.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_RecordRefresh{RecordRefresh: record}}); err != nil && ctx.Err() == nil {
		mgr.Log.Warn("could not record the refresh of a materialized view", "table", table, "err", err)
	}
}

// fingerprint returns a hash that changes with the definition of view, the SQL catalog and the rows of
// sources. It returns 0 if the cluster state does not reveal every change, as for a table with a stream.
func fingerprint(st *state.State, view *pb.Table, sources []*pb.Table) uint64 {
	sum := xxhash.New()
	fmt.Fprintln(sum, view.Version)
	for o := range st.ObjectsExceptTags() {
		// Privileges do not apply to the query of a Pinot view, whose first refresh changes its own ACL.
		if view.View != nil || o.Kind != access.KindACL {
			fmt.Fprintln(sum, o.Id, o.Version)
		}
	}
	for _, tab := range sources {
		if tab.Type != string(schema.Offline) || tab.Temporal {
			return 0
		}
		fmt.Fprintln(sum, tab.Id, tab.Version)
		for b := range clusterstate.Buckets(tab) {
			fmt.Fprintln(sum, st.NextSeq(tab.Id, b))
		}
		for seg := range st.TableSegments(tab.Id) {
			if clusterstate.Visible(seg) {
				fmt.Fprintln(sum, seg.Name, seg.Crc, clusterstate.DeleteIndex(seg))
			}
		}
	}
	return sum.Sum64()
}
