package status

import (
	"context"
	"log/slog"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
)

// Accountant meters storage and enforces storage quotas.
// Set its exported fields before use; options are documented in controller.Config.
type Accountant struct {
	Cluster  *proposer.Proposer
	Authz    *authz.Authorizer
	Reporter *Reporter
	Records  RecordLimit

	Log   *slog.Logger
	Meter *metering.Meter // records this controller's deep store usage; may be nil
	Now   func() time.Time
}

// reportIntervalPerTable scales the interval between storage usage reports with the number of tables. For
// 10,000 tables, the interval is ten minutes.
const reportIntervalPerTable = 60 * time.Millisecond

// Run records storage usage until ctx is done. It runs on the leader.
func (a *Accountant) Run(ctx context.Context) {
	for wait := metering.Period; a.Cluster.Sleep(ctx, wait); {
		tables, err := a.ChargeStorage(ctx, a.Now())
		if err != nil && ctx.Err() == nil {
			a.Log.Debug("could not record storage usage; retrying", "err", err)
		}
		wait = max(metering.Period, time.Duration(tables)*reportIntervalPerTable)
	}
}

// ChargeStorage charges the current table sizes for the time since the last charge. It returns the
// number of non-empty tables.
func (a *Accountant) ChargeStorage(ctx context.Context, now time.Time) (tables int, err error) {
	st := a.Cluster.State()
	from := time.Unix(int64(st.Usage().Reported(state.StorageUsageSource)), 0)
	now = now.Truncate(time.Second)
	if now.Sub(from) > time.Hour {
		// The cluster was empty or down since the last charge, so charge for one period only.
		from = now.Add(-metering.Period)
	}
	report := &pb.RecordUsage{Source: state.StorageUsageSource, Number: uint64(now.Unix())}
	for tab := range st.Tables() {
		bytes := float64(a.Reporter.sealedBytes(st, tab.Id))
		if bytes == 0 {
			continue
		}
		def, err := clusterstate.DecodeTable(tab)
		if err != nil {
			continue // the health check reports tables that cannot be decoded
		}
		tables++
		replicas := clusterstate.Replication(def, st.Setting(clusterstate.SettingReplication), st.Instances())
		for at := from; at.Before(now); at = at.Truncate(time.Hour).Add(time.Hour) {
			held := bytes * min(now.Sub(at), at.Truncate(time.Hour).Add(time.Hour).Sub(at)).Hours()
			counts := &pb.UsageCounts{StoredByteHours: held, DiskByteHours: held * float64(replicas)}
			report.Rows = append(report.Rows, metering.Of(def).Row(at, counts))
		}
	}
	if len(report.Rows) > 0 {
		_, err = a.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_RecordUsage{RecordUsage: report}})
	}
	return tables, err
}

// ChargeUpload meters this controller's upload of a segment to the deep store, for cost reports.
func (a *Accountant) ChargeUpload(tab *pb.Table, bytes int64) {
	if def, err := clusterstate.DecodeTable(tab); err == nil {
		a.Meter.Add(def, &pb.UsageCounts{StoreWrites: 1, StoreWrittenBytes: uint64(bytes)})
	}
}
