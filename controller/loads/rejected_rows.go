package loads

import (
	"context"
	"math"
	"strings"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/privacy"
	"github.com/alluviumdb/alluvium/segment"
)

// maxTextBytes limits the offset and the reason of an entry. The log stops at the first entry that does not fit, so one
// long entry would hide all later ones.
const maxTextBytes = 2048

// LogRejected adds the rows that a file load into a temporal table has skipped to the log and the metric.
// Such a load is a COPY, so it has no segments that carry them.
func (mgr *Manager) LogRejected(ctx context.Context, tab *pb.Table, rows rest.RejectedRows) error {
	if !tab.Temporal {
		return apierr.Invalid("table %q is not temporal: the segments of its loads carry their rejected rows", tab.Name)
	}
	bytes := 0
	for _, r := range rows.First {
		bytes += min(len(r.Offset), maxTextBytes) + min(len(r.Reason), maxTextBytes)
	}
	if err := mgr.Cluster.LimitRate(ctx, bytes); err != nil {
		return err
	}
	return mgr.logRejected(ctx, tab, rows)
}

func (mgr *Manager) logRejected(ctx context.Context, tab *pb.Table, rows rest.RejectedRows) error {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return err
	}
	list, err := logEntries(def.Config, rows)
	if err != nil {
		return err
	}
	if _, err = mgr.Cluster.Propose(ctx, blockstore.LogRejected(tab.Id, list)); err == nil {
		mgr.Rejected.Add(tab.Id, tab.Name, float64(rows.Count))
	}
	return err
}

// logEntries validates a client's rejected rows and returns their entries for the log.
func logEntries(cfg *schema.TableConfig, rows rest.RejectedRows) ([]segment.RowError, error) {
	if n := len(rows.First); n == 0 || n > rest.MaxRejectedRows || uint64(n) > rows.Count {
		return nil, apierr.Invalid(`"first" must have from 1 to %d rows, and no more than "count"`, rest.MaxRejectedRows)
	}
	if rows.Count > math.MaxUint32 { // a few huge counts would overflow the metric
		return nil, apierr.Invalid(`"count" must not exceed %d`, uint32(math.MaxUint32))
	}
	clip := func(s string) string { return strings.ToValidUTF8(s[:min(len(s), maxTextBytes)], "") }
	list := make([]segment.RowError, len(rows.First))
	for i, r := range rows.First {
		// The client read the config when the load began. An erasure may have added privacy rules since.
		if privacy.RedactsRejected(cfg) {
			r.Reason = privacy.Withheld
		}
		list[i] = segment.RowError{Offset: clip(r.Offset), Time: r.TimeMicros, Reason: clip(r.Reason)}
	}
	return list, nil
}
