package catalog

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Route is a broker's view of one server's health and latency.
type Route struct {
	Server string
	State  string    // GOOD, LEAVING, SLOW, STARTING, SILENT
	Since  time.Time // last state change, or zero
	// Running counts requests in flight and Asked completed ones. Failed counts errors, and Outrun
	// requests that lost to a hedged request.
	Running, Asked, Failed, Outrun int64
	// Pace is the latency relative to similar requests; 1 is typical.
	Pace      float64
	P50, P99  time.Duration
	LastError string
	FailedAt  time.Time
}

func systemRoutes(c *Catalog, _ *fn.Context, d *relDef) (*column.Batch, error) {
	r := newRowset(d, "broker", "server", "state", "since", "running", "asked", "failed", "outrun", "pace", "p50_ms", "p99_ms",
		"last_error", "failed_at")
	ms := func(d time.Duration) any { return ifKnown(d > 0, float64(d.Microseconds())/1000) }
	for _, x := range c.src.Routes() {
		r.add(c.src.Broker(), x.Server, x.State, x.Since, x.Running, x.Asked, x.Failed, x.Outrun, x.Pace, ms(x.P50), ms(x.P99),
			optional(x.LastError), x.FailedAt)
	}
	return r.done(nil), nil
}
