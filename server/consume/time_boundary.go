package consume

import (
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// boundaryCheck is a consumer's state for reporting rows that arrive at or before the time boundary of a
// hybrid table. Queries read that range from the OFFLINE table, so they do not see such rows.
type boundaryCheck struct {
	offlineID     uint32 // ID of the hybrid table's OFFLINE table; 0 if the table is not hybrid
	tablesVersion uint64 // version of the cluster's tables when offlineID was looked up
	logged        bool
}

// timeBoundary returns the boundary of the consumer's table, or nil if it has none.
func (c *Consumer) timeBoundary() *pb.TimeBoundary {
	st, l := c.env.View.State(), &c.lateRows
	if l.tablesVersion != st.TablesVersion {
		l.offlineID, l.tablesVersion = 0, st.TablesVersion
		own := st.Tables[c.table.ID]
		for id, t := range st.Tables {
			if own != nil && id != c.table.ID && t.Name == own.Name && t.Def != nil && t.Def.Type == schema.Offline {
				l.offlineID = id
			}
		}
	}
	return st.Tables[l.offlineID].Boundary()
}

// reportLateRows counts the late rows of the batch that was just appended, and logs a warning once
// for each segment.
func (c *Consumer) reportLateRows() {
	boundary := c.timeBoundary()
	if boundary == nil || c.out.Rows.N == 0 {
		return
	}
	at := c.table.Schema.Index(c.table.Config.TimeColumn)
	if at < 0 {
		return
	}
	late := countUpTo(c.out.Column(at), boundary.Time)
	if late == 0 {
		return
	}
	c.env.Metrics.LateRows.WithLabelValues(c.table.Name).Add(float64(late))
	if !c.lateRows.logged {
		c.lateRows.logged = true
		c.env.Log.Warn("ingested rows are older than the hybrid table's time boundary; they are visible only in the REALTIME table",
			"table", c.table.Name, "segment", c.seg.Name, "rows", late)
	}
}

// countUpTo counts the times that are not after limit, which is in the units of Segment.MaxTime.
func countUpTo(times *column.Encoded, limit int64) (n int) {
	scale := int64(1)
	if times.Values.Type.ID == schema.TypeDate {
		scale = (24 * time.Hour).Microseconds()
	}
	for i := range times.N {
		id := i
		if times.IDs != nil {
			id = int(times.IDs[i])
		}
		if !times.Nulls.Get(i) && !times.Values.IsNull(id) && times.Values.Value(id).I*scale <= limit {
			n++
		}
	}
	return n
}
