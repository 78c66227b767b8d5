package catalog

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

func systemRoutes(c *Catalog, _ *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "broker", "server", "state", "since", "running", "requests", "failed", "hedges_lost", "relative_latency", "p50_ms", "p99_ms",
		"last_error", "failed_at")
	ms := func(d time.Duration) any { return ifKnown(d > 0, float64(d.Microseconds())/1000) }
	for _, x := range c.src.Routes() {
		r.Add(c.src.Broker(), x.Server, x.State, x.Since, x.Running, x.Requests, x.Failed, x.HedgesLost, x.RelativeLatency, ms(x.P50), ms(x.P99),
			optional(x.LastError), x.FailedAt)
	}
	return r.Done(nil), nil
}
