package catalog

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/commitlog"
)

// totals sums up a commit's changes across all its tables.
type totals struct {
	rows, removed     uint64
	rollback, horizon uint64 // commit rolled back to, and oldest commit retained from now on; 0 if not applicable
	erased            bool
}

func totalsOf(c *pb.Commit) (x totals) {
	for _, t := range c.GetTables() {
		x.rows += t.EndSeq - t.FirstSeq
		x.removed += t.Removal.GetRows()
		x.rollback, x.horizon = max(x.rollback, t.Rollback), max(x.horizon, t.Removal.GetCommit())
		x.erased = x.erased || t.Removal.GetErased()
	}
	return x
}

// commitLineage returns the rows of system.lineage for the commits that rolled back, erased or expired
// the history of temporal tables.
func commitLineage(ctx context.Context, log commitlog.Log) (list []LineageEntry, _ error) {
	commits, err := log.Removals(ctx)
	for _, c := range commits {
		x := totalsOf(c)
		d := LineageEntry{
			Table: strings.Join(log.TableNames(commitlog.Summarize(c).Tables), ", "), Name: strconv.FormatUint(c.Number, 10),
			Rows: x.rows, Removed: x.removed, Parts: 1, At: time.UnixMicro(c.TimeMicros),
		}
		switch {
		case x.rollback == clusterstate.RollbackToEmpty:
			d.Kind = "rollback"
		case x.rollback > 0:
			d.Kind, d.From, d.To = "rollback", x.rollback, x.rollback
		case x.erased:
			d.Kind, d.From, d.To = "erasure", 1, c.Number
		case x.removed > 0:
			d.Kind, d.From, d.To = "expiry", 1, c.Number
		case x.horizon > 0:
			d.Kind, d.From, d.To = "horizon", x.horizon, c.Number
		default:
			continue
		}
		list = append(list, d)
	}
	return list, err
}
