package bench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/bench/ssb"
)

// QPSOptions configures QPS.
type QPSOptions struct {
	Rows    int
	Clients []int
	// Length is the time of each measurement.
	Length time.Duration
	// Alone disables work sharing between identical concurrent queries.
	Alone bool
	Cache string
}

// workload is a query that many clients send.
type workload struct {
	name, sql string
	keys      int
}

// workloads returns the queries whose throughput is measured: lookups of a fixed and of a random
// key, a top-10 query and daily totals.
func workloads(rows int) []workload {
	sql := map[string]string{}
	for _, q := range ssb.Dashboard {
		sql[q.Name] = q.SQL
	}
	return []workload{
		{"Lookup of one key (d01)", sql["d01"], 0},
		{"Lookup of a random key",
			"SELECT count(*) AS cnt, sum(lo_revenue) AS revenue, max(lo_orderdate) AS last_order FROM lineorder_flat WHERE lo_custkey = $1",
			ssb.Customers(rows)},
		{"Top 10 customers (d02)", sql["d02"], 0},
		{"Daily totals (d03)", sql["d03"], 0},
	}
}

// QPS measures query throughput over HTTP and the PostgreSQL wire protocol. The clients run in a
// separate process on the same machine.
func QPS(ctx context.Context, w io.Writer, o QPSOptions) error {
	fmt.Fprintf(w, "%s.\n\n", report.Machine())
	return measureQPS(ctx, w, o, []string{protoHTTP, protoSimple, protoPrepared})
}

// measureQPS writes a table with a row per workload, number of clients and protocol.
func measureQPS(ctx context.Context, w io.Writer, o QPSOptions, protocols []string) error {
	d, err := openDataset(o.Cache, ssb.Table(), o.Rows)
	if err != nil {
		return err
	}
	a, err := startAlluvium(ctx)
	if err != nil {
		return err
	}
	defer a.close()
	if _, err := a.load(ctx, d); err != nil {
		return err
	}
	settings, notes := a.disableShortcuts(ctx)
	if o.Alone {
		settings = append(settings, [2]string{"shared_work", "off"})
	}
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s rows, %v per measurement.\n\n", report.WithCommas(float64(o.Rows)), o.Length)
	fmt.Fprint(&b, "| Query | Protocol | Clients | Queries/s | CPU ms per query | p50 ms | p99 ms | Errors |\n|---|---|--:|--:|--:|--:|--:|--:|\n")
	failed := 0
	for _, l := range workloads(o.Rows) {
		for _, clients := range o.Clients {
			for _, proto := range protocols {
				before := proc.CPUTime(a.pid())
				r, err := runLoadJob(ctx, loadJob{Protocol: proto, Addr: a.addr(proto), Clients: clients, Warm: o.Length / 10,
					Length: o.Length, SQL: l.sql, Keys: l.keys, Settings: settings})
				if err != nil {
					return fmt.Errorf("%s, %d clients, %s: %w", l.name, clients, proto, err)
				}
				failed += r.Errors
				cpu := report.Millis(proc.CPUTime(a.pid())-before) / float64(max(r.Sent, 1))
				fmt.Fprintf(&b, "| %s | %s | %d | %s | %.3f | %.1f | %.1f | %s |\n", l.name, proto, clients,
					report.WithCommas(r.QPS), cpu, report.Millis(r.P50), report.Millis(r.P99), showErrors(r))
			}
		}
	}
	for _, n := range notes {
		fmt.Fprintf(&b, "\n%s\n", n)
	}
	if err := report.WriteAll(w, b.Bytes()); err != nil {
		return err
	}
	if failed > 0 {
		return fmt.Errorf("qps: %w (%d)", errFailed, failed)
	}
	return nil
}

// disableShortcuts turns off the features that return results without scanning rows (see
// plainSettings). It returns the settings that the server accepted, and a note for each setting
// that it rejected.
func (a *alluvium) disableShortcuts(ctx context.Context) (accepted [][2]string, notes []string) {
	for _, kv := range plainSettings {
		if err := a.set(ctx, kv[0], kv[1]); err != nil {
			notes = append(notes, fmt.Sprintf("`SET %s = %s` was rejected: %v.", kv[0], kv[1], err))
			continue
		}
		accepted = append(accepted, kv)
	}
	return accepted, notes
}

// addr returns the listener address for a protocol.
func (s *store) addr(proto string) string {
	if proto == protoHTTP {
		return s.broker
	}
	return s.pg
}

func showErrors(r loadResult) string {
	if r.Errors == 0 {
		return "0"
	}
	return fmt.Sprintf("%d: %s", r.Errors, r.Error)
}
