package catalog

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/access"
)

// queryTextFilter returns a function that hides the SQL of other users from non-administrators, as
// in PostgreSQL.
func (c *Catalog) queryTextFilter(ctx *fn.Context) func(owner, text string) string {
	user, all := ctx.User, c.Access().Role(ctx.User).GetAdmin()
	if privileges := sessionPrivileges(ctx); privileges != nil {
		if all = privileges.Can(access.Administer); privileges.Name() == "" || len(privileges.Filters()) > 0 || privileges.Author() != nil {
			// Other principals, such as tokens with different row filters, may share this user
			// name. A matching name therefore does not prove ownership of a query.
			user = ""
		}
	}
	return func(owner, text string) string {
		if all || owner == user {
			return text
		}
		return "<insufficient privilege>"
	}
}

// activityRows shows the sessions of all brokers.
func activityRows(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	ids, shown := map[string]uint32{}, c.queryTextFilter(ctx)
	for _, u := range c.roles() {
		ids[u.Name] = u.oid
	}
	r := newRowset(d, "pid", "usesysid", "usename", "application_name", "client_addr", "backend_start", "query_start", "state_change", "state", "query")
	for _, s := range c.src.Sessions(ctx) {
		var began any
		if !s.Started.IsZero() {
			began = s.Started
		}
		r.Add(s.PID, ids[s.User], s.User, s.App, optional(s.Client), s.Opened, began, s.Changed, s.State, shown(s.User, s.Text))
	}
	return r.Done(map[string]any{"datid": oidDatabase, "datname": c.src.Database(), "backend_type": "client backend"}), nil
}

// tableStats are sums over the segments of a table.
type tableStats struct {
	segments, consuming, rows, bytes int64
	// partial is true if no server reported the size of some consuming segment.
	partial bool
}

// stats sums up the segments of each table. The result is keyed by table name with the _OFFLINE or
// _REALTIME suffix.
func (c *Catalog) stats(ctx context.Context) map[string]*tableStats {
	out := map[string]*tableStats{}
	seen := c.src.Observe(ctx)
	for _, s := range c.src.Segments() {
		if !s.Visible() {
			continue
		}
		t := out[s.Table]
		if t == nil {
			t = &tableStats{}
			out[s.Table] = t
		}
		t.segments++
		if s.State == "CONSUMING" {
			t.consuming++
		}
		rows, bytes, ok := seen.Size(&s)
		t.rows += seen.LiveRows(&s, rows)
		t.bytes += bytes
		t.partial = t.partial || !ok
	}
	return out
}

func statTableRows(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	stats := c.stats(ctx)
	r := newRowset(d, "relid", "schemaname", "relname", "n_live_tup", "n_tup_ins")
	for _, e := range c.snapshot().entries {
		if kind := e.kind(); kind != "r" && kind != "m" {
			continue
		}
		rows := int64(0)
		for _, part := range []*schema.Table{e.realtime, e.offline} {
			if part != nil && stats[part.NameWithType()] != nil {
				rows += stats[part.NameWithType()].rows
			}
		}
		if !c.CanViewSize(sessionPrivileges(ctx), e.oid) {
			rows = 0
		}
		r.Add(e.oid, e.namespace, e.name, rows, rows)
	}
	return r.Done(map[string]any{
		"seq_scan": 0, "seq_tup_read": 0, "idx_scan": 0, "idx_tup_fetch": 0, "n_tup_upd": 0,
		"n_tup_del": 0, "n_tup_hot_upd": 0, "n_dead_tup": 0, "n_mod_since_analyze": 0, "n_ins_since_vacuum": 0,
		"vacuum_count": 0, "autovacuum_count": 0, "analyze_count": 0, "autoanalyze_count": 0,
	}), nil
}
