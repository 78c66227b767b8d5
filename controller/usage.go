package controller

import (
	"context"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/metering"
)

// storageSource is the source of what leaders report. Its numbers are the seconds since 1970 up to
// which storage is charged, so that a new leader goes on where the last one was.
const storageSource = "storage"

// storagePerTable makes clusters with many tables look less often: every ten minutes with 10,000.
const storagePerTable = 60 * time.Millisecond

// keepUsage charges tables for what they hold, as long as this controller leads.
func (c *Controller) keepUsage(ctx context.Context) {
	for wait := metering.Period; sleep(ctx, ctx, wait); {
		tables, err := c.chargeStorage(ctx, c.cfg.Now())
		if err != nil && ctx.Err() == nil {
			c.log.Debug("could not record storage usage; retrying", "err", err)
		}
		wait = max(metering.Period, time.Duration(tables)*storagePerTable)
	}
}

// chargeStorage charges what tables hold now for the time since they were last charged, and returns
// how many of them hold something.
func (c *Controller) chargeStorage(ctx context.Context, now time.Time) (tables int, err error) {
	st := c.State()
	from := time.Unix(int64(st.UsageReported(storageSource)), 0)
	now = now.Truncate(time.Second)
	if now.Sub(from) > time.Hour { // nothing was held, or the cluster did not run
		from = now.Add(-metering.Period)
	}
	report := &pb.RecordUsage{Source: storageSource, Number: uint64(now.Unix())}
	for tab := range st.Tables() {
		bytes := float64(c.sums.table(st, tab.Id).sealed.bytes)
		if bytes == 0 {
			continue
		}
		def, err := api.DecodeTable(tab)
		if err != nil {
			continue // its health tells
		}
		tables++
		for at := from; at.Before(now); at = at.Truncate(time.Hour).Add(time.Hour) {
			held := bytes * min(now.Sub(at), at.Truncate(time.Hour).Add(time.Hour).Sub(at)).Hours()
			counts := &pb.UsageCounts{StoredByteHours: held, DiskByteHours: held * float64(max(def.Config.Replication, 1))}
			report.Rows = append(report.Rows, metering.Of(def).Row(at, counts))
		}
	}
	if len(report.Rows) > 0 {
		_, err = c.propose(ctx, &pb.Command{Body: &pb.Command_RecordUsage{RecordUsage: report}})
	}
	return tables, err
}

// chargeUpload counts a segment that this controller has put into the deep store.
func (c *Controller) chargeUpload(tab *pb.Table, bytes int64) {
	if def, err := api.DecodeTable(tab); err == nil {
		c.cfg.Meter.Add(def, &pb.UsageCounts{StoreWrites: 1, StoreWrittenBytes: uint64(bytes)})
	}
}

// ReadUsage implements api.Controller.
func (c *Controller) ReadUsage(ctx context.Context, r *pb.UsageRequest) (*pb.UsageRows, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if err := c.current(ctx); err != nil {
		return nil, err
	}
	return &pb.UsageRows{Rows: slices.Collect(c.State().Usage())}, nil
}

// ReadUsage implements pb.ControllerServer.
func (g *grpcService) ReadUsage(ctx context.Context, r *pb.UsageRequest) (*pb.UsageRows, error) {
	res, err := g.c.ReadUsage(ctx, r)
	return res, api.ToStatus(err)
}
