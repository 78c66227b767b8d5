package session

import (
	"context"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/access"
)

// sessionFuncs implements fn.Session, through which SQL functions access the session.
type sessionFuncs struct{ s *Session }

var _ catalog.Viewer = sessionFuncs{}

func (s *Session) funcs() fn.Session { return sessionFuncs{s} }

// KnownSince implements fn.HistoryInfo.
func (f sessionFuncs) KnownSince(table uint32) (commit uint64, micros int64) {
	if w := f.s.eng.cfg.Writer; w != nil {
		return w.KnownSince(table)
	}
	return 0, 0
}

// DescribeCommit implements fn.HistoryInfo.
func (f sessionFuncs) DescribeCommit(ctx *fn.Context, commit uint64) (author, message string, err error) {
	return f.s.txn.Shared.DescribeCommit(ctx, commit)
}

// ErasuresSinceTag implements fn.HistoryInfo.
func (f sessionFuncs) ErasuresSinceTag(name string) ([]uint64, error) {
	w, err := f.s.txn.HistoryPruner("erasures_since_tag")
	if err != nil {
		return nil, err
	}
	tag, _ := clusterstate.ParseTagOrHold(f.s.txn.Catalog().ObjectNamed(catalog.KindTag, name))
	if tag == nil {
		return nil, sqlerr.New(sqlerr.UnknownCommit, "tag %q does not exist", name).WithHint("Query system.tags to list the existing tags.")
	}
	return w.Erasures(tag), nil
}

func (f sessionFuncs) CheckCallOrder(function string, oid uint32, row int) error {
	return f.s.sequences.order.add(function, oid, row)
}

func (f sessionFuncs) NextValue(ctx *fn.Context, oid uint32) (v int64, err error) {
	return f.s.sequences.NextValue(ctx, oid)
}

func (f sessionFuncs) CurrentValue(oid uint32) (int64, error) { return f.s.sequences.CurrentValue(oid) }

func (f sessionFuncs) SetValue(ctx *fn.Context, oid uint32, value int64, called bool) error {
	return f.s.sequences.SetValue(ctx, oid, value, called)
}

func (f sessionFuncs) SequenceState(ctx *fn.Context, oid uint32) (last int64, called bool, err error) {
	return f.s.sequences.SequenceState(ctx, oid)
}

func (f sessionFuncs) ExportSnapshot(ctx *fn.Context) (string, error) {
	q := f.s.running.Load()
	if q == nil || q.Execution == nil {
		return "", sqlerr.Unsupported("pg_export_snapshot outside a query")
	}
	return f.s.env.ExportSnapshot(ctx, q.Execution)
}

func (f sessionFuncs) Cursors() []fn.Cursor { return f.s.cursors.List() }

func (f sessionFuncs) Database() string { return f.s.opt.Database }

func (f sessionFuncs) SearchPath() []string { return f.s.settings.SearchPath() }

func (f sessionFuncs) Setting(name string) (string, bool) {
	if name == callerIDSetting {
		return f.s.callerID(), true
	}
	return f.s.settings.Get(name)
}

func (f sessionFuncs) BackendPID() int32 { return f.s.pid }

func (f sessionFuncs) EndBackend(pid int32, session bool) bool {
	if f.s.authz.CheckNotReadOnly() != nil {
		// An API token with row filters has its creator's user name, but must not cancel the
		// creator's sessions.
		return false
	}
	return f.s.eng.CancelAnywhere(context.Background(), CancelRequest{
		PID:     pid,
		Session: session,
		User:    f.s.owner(),
		All:     f.s.authz.Privileges().Can(access.Operate),
	})
}

func (f sessionFuncs) SetSetting(name, value string, local bool) error {
	if f.s.opt.ReadsOnly {
		// Changing a setting counts as a write, because other users can see some settings, such as
		// application_name.
		return txn.ErrReadOnlyRequest
	}
	if tx := &f.s.block; tx.onCommit == nil {
		// No transaction is open, so a local setting lasts only for this statement. Save the
		// settings for endStatement to restore.
		tx.before, tx.onCommit = f.s.settings.Clone(), f.s.settings.Clone()
	}
	return f.s.setScoped(name, value, local)
}

func (f sessionFuncs) LookupRegclass(name string) (uint32, bool) {
	return f.s.txn.Catalog().LookupRegclass(f.s.settings.SearchPath(), name)
}

func (f sessionFuncs) RegclassName(oid uint32) (string, bool) {
	return f.s.txn.Catalog().RegclassName(f.s.settings.SearchPath(), oid)
}

func (f sessionFuncs) LookupRegtype(name string) (uint32, bool) {
	return f.s.txn.Catalog().LookupRegtype(f.s.settings.SearchPath(), name)
}

func (f sessionFuncs) LookupRegproc(name string) (uint32, bool) {
	return f.s.txn.Catalog().LookupRegproc(name)
}

func (f sessionFuncs) RegprocName(oid uint32) (string, bool) {
	return f.s.txn.Catalog().RegprocName(oid)
}

func (f sessionFuncs) LookupRegnamespace(name string) (uint32, bool) {
	return f.s.txn.Catalog().LookupRegnamespace(name)
}

func (f sessionFuncs) RegnamespaceName(oid uint32) (string, bool) {
	return f.s.txn.Catalog().RegnamespaceName(oid)
}

func (f sessionFuncs) TableVisible(oid uint32) bool {
	return f.s.txn.Catalog().TableVisible(f.s.settings.SearchPath(), oid)
}

func (f sessionFuncs) RoleName(oid uint32) (string, bool) { return f.s.txn.Catalog().RoleName(oid) }

func (f sessionFuncs) LookupRole(name string) (uint32, bool) {
	return f.s.txn.Catalog().LookupRole(name)
}

func (f sessionFuncs) RegtypeName(oid uint32) (string, bool) {
	return f.s.txn.Catalog().RegtypeName(f.s.settings.SearchPath(), oid)
}

func (f sessionFuncs) IndexDef(oid uint32, n int) (string, bool) {
	return f.s.txn.Catalog().IndexDef(oid, n)
}

func (f sessionFuncs) ConstraintDef(oid uint32) (string, bool) {
	return f.s.txn.Catalog().ConstraintDefIn(f.s.settings.SearchPath(), oid)
}

func (f sessionFuncs) ViewDef(oid uint32) (string, bool) {
	return f.s.txn.Catalog().ViewDefIn(f.s.settings.SearchPath(), oid)
}

func (f sessionFuncs) FunctionText(oid uint32, part fn.FunctionPart) (string, bool) {
	return f.s.txn.Catalog().FunctionText(oid, part)
}

func (f sessionFuncs) Description(oid uint32, sub int32) (string, bool) {
	return f.s.txn.Catalog().Description(oid, sub)
}

func (f sessionFuncs) Notify(channel, payload string) error { return f.s.Notify(channel, payload) }

func (f sessionFuncs) ListeningChannels() []string { return f.s.ListeningChannels() }

func (f sessionFuncs) IsUpdatable(oid uint32) bool { return f.s.txn.Catalog().IsUpdatable(oid) }

func (f sessionFuncs) RelationBytes(oid uint32) int64 {
	if !f.s.txn.Catalog().CanViewSize(f.s.authz.Privileges(), oid) {
		return 0
	}
	return f.s.txn.Catalog().RelationBytes(oid)
}

func (f sessionFuncs) DatabaseBytes() int64 {
	return f.s.txn.Catalog().DatabaseBytes(f.s.authz.Privileges())
}

// Privileges implements catalog.Viewer.
func (f sessionFuncs) Privileges() *access.EffectivePrivileges { return f.s.authz.Privileges() }

// Allowed implements fn.PrivilegeChecker.
func (f sessionFuncs) Allowed(q fn.PrivilegeCheck) (allowed, known bool) {
	return f.s.txn.Catalog().Allowed(f.s.authz.PrivilegesOf(q.User), q)
}

// HasRole implements fn.PrivilegeChecker.
func (f sessionFuncs) HasRole(user, role, how string) bool {
	e := f.s.authz.PrivilegesOf(user)
	return map[string]func(string) bool{"member": e.Member, "usage": e.Has, "set": e.CanSetRole, "admin": e.Administers}[how](role)
}

// RowSecurity implements fn.PrivilegeChecker.
func (f sessionFuncs) RowSecurity(table uint32) bool {
	o, ok := f.s.txn.Catalog().Protected(table)
	return ok && f.s.authz.Privileges().Rows(o, access.Select) != nil
}

// Attribute implements fn.PrivilegeChecker.
func (f sessionFuncs) Attribute(name string) (string, bool) {
	return f.s.authz.Privileges().Attribute(strings.ToLower(name))
}

// SessionUser implements fn.PrivilegeChecker.
func (f sessionFuncs) SessionUser() string { return f.s.authz.Identity().SessionUser }

// SequenceOf implements fn.Sequences.
func (f sessionFuncs) SequenceOf(table, name string) (string, error) {
	oid, ok := f.LookupRegclass(table)
	if !ok {
		return "", sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", table)
	}
	rel := f.s.txn.Catalog().ByID(catalog.ObjectID(oid))
	if rel == nil || rel.Table == nil {
		return "", nil
	}
	i := rel.Table.Schema.Index(name)
	if i < 0 {
		return "", sqlerr.New(sqlerr.UndefinedColumn, "column %q of relation %q does not exist", name, table)
	}
	found := f.s.txn.Catalog().SequenceOf(rel.ID, &rel.Table.Schema.Fields[i])
	if found == nil {
		return "", nil
	}
	return catalog.QualifiedName(found.Object.Name), nil
}

// CanViewUsageOf implements fn.Session.
func (f sessionFuncs) CanViewUsageOf(user string) bool {
	return user == f.s.opt.User || f.s.authz.Privileges().Can(access.Monitor)
}

// AuthorizeAuditRead implements fn.Session.
func (f sessionFuncs) AuthorizeAuditRead() error { return f.s.audit.AuthorizeRead(f.s.running.Load()) }

// Statements implements fn.SessionObjects.
func (f sessionFuncs) Statements() []fn.PreparedStatement {
	out := make([]fn.PreparedStatement, 0, len(f.s.stored))
	for name, p := range f.s.stored {
		if name == "" {
			continue
		}
		types := p.ClientParamTypes()
		params := make([]uint32, len(types))
		for i, t := range types {
			params[i] = t.OID()
		}
		out = append(out, fn.PreparedStatement{Name: name, Text: p.Text(), Params: params, Stored: p.StoredAt, FromSQL: p.FromSQL})
	}
	return out
}

// AdvisoryLock implements fn.AdvisoryLocker.
func (f sessionFuncs) AdvisoryLock(ctx context.Context, l fn.AdvisoryLock, wait bool) (bool, error) {
	if f.s.opt.SingleRequest && !l.Transaction {
		return false, sqlerr.Unsupported("a session-level advisory lock over HTTP").
			WithHint("An HTTP session ends with its request. Use pg_advisory_xact_lock, or connect with the PostgreSQL protocol.")
	}
	if err := f.s.reserve(entryBytes); err != nil {
		return false, err
	}
	return f.s.acquireLock(wait, func(h *locks.Holder, w *locks.Wait) (bool, error) {
		return h.LockAdvisory(ctx, advisoryOf(l), l.Transaction, w)
	})
}

// AdvisoryUnlock implements fn.AdvisoryLocker.
func (f sessionFuncs) AdvisoryUnlock(l fn.AdvisoryLock) bool {
	return f.s.txn.Locks.Load().Unlock(advisoryOf(l))
}

// AdvisoryUnlockAll implements fn.AdvisoryLocker.
func (f sessionFuncs) AdvisoryUnlockAll() { f.s.txn.Locks.Load().UnlockAll() }
