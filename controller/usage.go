package controller

import (
	"context"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/metering"
)

// storageSource identifies the leader's usage reports. Their sequence number is the Unix time up to
// which storage is charged, so a new leader resumes there.
const storageSource = "storage"

// storagePerTable scales the interval with the table count: ten minutes for 10,000 tables.
const storagePerTable = 60 * time.Millisecond

// keepUsage records storage usage until ctx is done. It runs on the leader.
func (a *usageService) keepUsage(ctx context.Context) {
	for wait := metering.Period; a.Cluster.sleep(ctx, wait); {
		tables, err := a.chargeStorage(ctx, a.Now())
		if err != nil && ctx.Err() == nil {
			a.Log.Debug("could not record storage usage; retrying", "err", err)
		}
		wait = max(metering.Period, time.Duration(tables)*storagePerTable)
	}
}

// chargeStorage charges the current table sizes for the time since the last charge. It returns the
// number of non-empty tables.
func (a *usageService) chargeStorage(ctx context.Context, now time.Time) (tables int, err error) {
	st := a.Cluster.State()
	from := time.Unix(int64(st.UsageReported(storageSource)), 0)
	now = now.Truncate(time.Second)
	if now.Sub(from) > time.Hour { // the cluster was empty or down
		from = now.Add(-metering.Period)
	}
	report := &pb.RecordUsage{Source: storageSource, Number: uint64(now.Unix())}
	for tab := range st.Tables() {
		bytes := float64(a.Reporter.sealedBytes(st, tab.Id))
		if bytes == 0 {
			continue
		}
		def, err := api.DecodeTable(tab)
		if err != nil {
			continue // reported by the health check
		}
		tables++
		for at := from; at.Before(now); at = at.Truncate(time.Hour).Add(time.Hour) {
			held := bytes * min(now.Sub(at), at.Truncate(time.Hour).Add(time.Hour).Sub(at)).Hours()
			counts := &pb.UsageCounts{StoredByteHours: held, DiskByteHours: held * float64(max(def.Config.Replication, 1))}
			report.Rows = append(report.Rows, metering.Of(def).Row(at, counts))
		}
	}
	if len(report.Rows) > 0 {
		_, err = a.Cluster.propose(ctx, &pb.Command{Body: &pb.Command_RecordUsage{RecordUsage: report}})
	}
	return tables, err
}

// chargeUpload counts a segment that this controller has put into the deep store.
func (a *usageService) chargeUpload(tab *pb.Table, bytes int64) {
	if def, err := api.DecodeTable(tab); err == nil {
		a.Meter.Add(def, &pb.UsageCounts{StoreWrites: 1, StoreWrittenBytes: uint64(bytes)})
	}
}

// ReadUsage implements api.Controller.
func (c *Controller) ReadUsage(ctx context.Context, r *pb.UsageRequest) (*pb.UsageRows, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if err := c.liveness.current(ctx); err != nil {
		return nil, err
	}
	return &pb.UsageRows{Rows: slices.Collect(c.State().Usage())}, nil
}

// ReadUsage implements pb.ControllerServer.
func (g *grpcService) ReadUsage(ctx context.Context, r *pb.UsageRequest) (*pb.UsageRows, error) {
	res, err := g.c.ReadUsage(ctx, r)
	return res, api.ToStatus(err)
}
