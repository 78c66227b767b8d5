package session

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// assemble creates the session's components. Each one depends only on those created before it.
func (s *Session) assemble() {
	cfg, o := &s.eng.cfg, &s.opt
	s.txn = txn.New(txn.Config{
		Writer: cfg.Writer, DDLApplier: cfg.DDLApplier, Shared: cfg.Catalog, Spill: cfg.Spill.For(o.User),
		User: o.User, ReadsOnly: o.ReadsOnly, NewID: s.newID, Reserve: s.reserve,
	}, s.settings)
	s.authz = authz.NewChecker(authz.Login{
		User: o.User, Database: o.Database, Principal: o.Principal, Author: o.Author, Reader: o.Reader, ReadsOnly: o.ReadsOnly,
	}, s.settings, s.txn)
	s.env = &stmt.Env{
		Services: s.eng.services, Host: host{s}, Settings: s.settings, Txn: s.txn, Authz: s.authz,
		LoginDialect: o.Dialect, LoginLimit: o.DefaultLimit, Internal: o.internal,
	}
	s.sequences = newSessionSequences(&s.eng.sequences, s.env)
	s.txn.SearchKeys, s.txn.CheckMerges, s.txn.AwaitTableLocks = s.env.SearchKeys, s.env.CheckMerges, s.awaitTableLocks
}

// host implements stmt.Host, without adding its methods to the API that front ends see.
type host struct{ s *Session }

func (h host) Prepare(ctx context.Context, parsed *sql.Statement, types []schema.Type) (*stmt.Prepared, error) {
	return h.s.prepare(ctx, parsed, types)
}

func (h host) PlanQuery(ctx context.Context, p *stmt.Prepared, parsed *sql.Statement) error {
	return h.s.planQuery(ctx, p, parsed)
}

func (h host) Reparse(parsed *sql.Statement) (*sql.Statement, error) { return h.s.reparse(parsed) }

func (h host) RunNested(ctx context.Context, b *sql.Builder, root *pg.Node) (int64, error) {
	return h.s.runNested(ctx, b, root)
}

func (h host) Begin(ctx context.Context, ex *stmt.Execution, text string) {
	h.s.beginStatement(ctx, ex, text)
}

func (h host) BeginPlanning(ctx context.Context, text string) (_ *fn.Context, done func()) {
	return h.s.beginPlanning(ctx, text)
}

func (h host) AcquireLock(wait bool, request func(*locks.Holder, *locks.Wait) (bool, error)) (bool, error) {
	return h.s.acquireLock(wait, request)
}

// ParseInner implements stmt.Host.
func (h host) ParseInner(text string) ([]sql.Statement, error) { return h.s.parse(text, false) }
