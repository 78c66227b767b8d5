package catalog

import (
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/access"
)

func systemUsage(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	rows, err := c.src.Usage(ctx)
	if err != nil {
		return nil, err
	}
	r := newRowset(d, "starts_at", "ends_at", "period", "table_name", "tenant", "queries", "query_cpu_seconds", "values_read",
		"ingested_rows", "ingested_bytes", "ingest_cpu_seconds", "stored_byte_hours", "disk_byte_hours",
		"store_reads", "store_read_bytes", "store_writes", "store_written_bytes", "user_name", "roles", "result_bytes", "memory_byte_seconds")
	for _, u := range rows {
		n, period := u.GetCounts(), strings.ToLower(strings.TrimPrefix(u.Span.String(), "USAGE_"))
		user, roles := optional(u.User), any(append([]string{}, u.Roles...))
		if !seesUsageOf(ctx, u.User) {
			user, roles = nil, []string{}
		}
		r.Add(time.Unix(u.Start, 0), clusterstate.UsageEnd(u), period, u.Table, u.Tenant, n.GetQueries(), n.GetQuerySeconds(), n.GetValuesRead(),
			n.GetIngestedRows(), n.GetIngestedBytes(), n.GetIngestSeconds(), n.GetStoredByteHours(), n.GetDiskByteHours(),
			n.GetStoreReads(), n.GetStoreReadBytes(), n.GetStoreWrites(), n.GetStoreWrittenBytes(), user, roles, n.GetResultBytes(), n.GetMemoryByteSeconds())
	}
	return r.Done(nil), nil
}

func seesUsageOf(ctx *fn.Context, user string) bool {
	return ctx.Session != nil && ctx.Session.CanViewUsageOf(user)
}

func systemQuotas(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "quota", "holder", "measure", "per_seconds", "allowed", "remaining", "rejected", "rule")
	for _, s := range c.src.QuotaStatuses() {
		if q := s.Quota; seesUsageOf(ctx, "") || q.PerUser() && seesUsageOf(ctx, s.Holder) {
			// The work of a query can depend on the values that a policy hides. MONITOR does not suffice to
			// see it, because application tokens can be analysts.
			var left any
			if p := sessionPrivileges(ctx); s.Measure == resource.Queries || p == nil || p.Can(access.Operate) {
				left = s.Left
			}
			r.Add(q.Name, optional(s.Holder), s.Measure.String(), q.Allowances[s.Measure].Per.Seconds(), s.Allowed, left, s.Rejected, q.Written)
		}
	}
	return r.Done(map[string]any{"broker": c.src.Broker()}), nil
}
