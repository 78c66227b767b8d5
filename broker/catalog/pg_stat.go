package catalog

import (
	"crypto/tls"
	"net/netip"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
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
	r := newRowset(d, "pid", "usesysid", "usename", "application_name", "client_addr", "client_port",
		"backend_start", "query_start", "state_change", "state", "query")
	for _, s := range c.visibleSessions(ctx) {
		var began, addr, port any
		if !s.Started.IsZero() {
			began = s.Started
		}
		if client, err := netip.ParseAddrPort(s.Client); err == nil {
			ip := client.Addr().Unmap()
			addr, port = textio.AppendInet(nil, netip.PrefixFrom(ip, ip.BitLen())), int(client.Port())
		}
		r.Add(s.PID, ids[s.User], s.User, s.App, addr, port, s.Opened, began, s.Changed, s.State, shown(s.User, s.Text))
	}
	return r.Done(map[string]any{"datid": oidDatabase, "datname": c.src.Database(), "backend_type": "client backend"}), nil
}

// visibleSessions returns the sessions that pg_stat_activity shows to the querying session.
func (c *Catalog) visibleSessions(ctx *fn.Context) []Session {
	return slices.DeleteFunc(slices.Clone(c.src.Sessions(ctx, ctx.User)), func(s Session) bool { return !seesSession(ctx, s.User, s.PID) })
}

// seesSession reports whether the querying session may know of the session with the given user and process ID.
func seesSession(ctx *fn.Context, user string, pid int32) bool {
	switch privileges := sessionPrivileges(ctx); {
	case privileges == nil || privileges.Can(access.Monitor) || pid == ctx.Session.BackendPID():
		return true
	case privileges.IsTenant(): // other tenants can have the same user name
		return false
	default:
		return user == ctx.User && runsOwnSQL(ctx) || privileges.CanViewRole(user)
	}
}

// TLSStatus describes an encrypted connection for pg_stat_ssl. The distinguished names are "" if
// the client sent no certificate.
type TLSStatus struct {
	Version, Cipher    string
	ClientDN, IssuerDN string
}

// TLSStatusOf describes a connection. It returns nil if state is nil.
func TLSStatusOf(state *tls.ConnectionState) *TLSStatus {
	if state == nil {
		return nil
	}
	out := &TLSStatus{Version: strings.Replace(tls.VersionName(state.Version), " ", "v", 1), Cipher: tls.CipherSuiteName(state.CipherSuite)}
	if certs := state.PeerCertificates; len(certs) > 0 {
		out.ClientDN, out.IssuerDN = certs[0].Subject.String(), certs[0].Issuer.String()
	}
	return out
}

func statSSLRows(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "pid", "ssl", "version", "cipher", "bits", "client_dn", "issuer_dn")
	for _, s := range c.visibleSessions(ctx) {
		if s.TLS == nil {
			r.Add(s.PID, false, nil, nil, nil, nil, nil)
			continue
		}
		bits := 256
		if strings.Contains(s.TLS.Cipher, "_128_") {
			bits = 128
		}
		r.Add(s.PID, true, s.TLS.Version, s.TLS.Cipher, bits, optional(s.TLS.ClientDN), optional(s.TLS.IssuerDN))
	}
	return r.Done(nil), nil
}

// statGSSAPIRows lists the sessions, none of which can use GSSAPI.
func statGSSAPIRows(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "pid")
	for _, s := range c.visibleSessions(ctx) {
		r.Add(s.PID)
	}
	return r.Done(map[string]any{"gss_authenticated": false, "encrypted": false}), nil
}

// statDatabaseRows builds pg_stat_database. The counters that Alluvium does not keep are NULL.
func statDatabaseRows(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "datid", "datname", "numbackends")
	r.Add(oidDatabase, c.src.Database(), len(c.src.Sessions(ctx, ctx.User)))
	return r.Done(nil), nil
}

func statTableRows(c *Catalog, ctx *fn.Context, d *relationDef, names nameFilter) (*column.Batch, error) {
	var entries []*entry
	var tables []*schema.Table
	for _, e := range c.snapshot().entries {
		if kind := e.kind(); (kind == "r" || kind == "m") && names.has(e.name) {
			entries, tables = append(entries, e), append(tables, e.parts()...)
		}
	}
	stats := c.stats(ctx, tables, nil)
	r := newRowset(d, "relid", "schemaname", "relname", "n_live_tup", "n_tup_ins", "n_dead_tup")
	for _, e := range entries {
		var size tableStats
		if c.CanViewSize(sessionPrivileges(ctx), e.oid) {
			size = stats.sum(e.parts())
		}
		r.Add(e.oid, e.namespace, e.name, size.rows, size.rows, size.hidden)
	}
	return r.Done(map[string]any{
		"seq_scan": 0, "seq_tup_read": 0, "idx_scan": 0, "idx_tup_fetch": 0, "n_tup_upd": 0,
		"n_tup_del": 0, "n_tup_hot_upd": 0, "n_mod_since_analyze": 0, "n_ins_since_vacuum": 0,
		"vacuum_count": 0, "autovacuum_count": 0, "analyze_count": 0, "autoanalyze_count": 0,
	}), nil
}
