package session

import (
	"context"
	"sync"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/locks"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Env is the environment in which the statements of one session are prepared and executed. It is
// used by the session's goroutine.
type Env struct {
	*Services
	Host
	settings *Values
	txn      *Txn
	authz    *Checker

	loginDialect fn.Dialect
	loginLimit   int64           // LIMIT of queries that have none; 0 means no limit
	pinot        plan.PinotRules // Pinot's options for the current statement
	present      uint64          // see leaf.Options.Present
	// cteRelations returns the results of the current statement's data-modifying CTEs by their hidden
	// names. It is nil outside such a statement.
	cteRelations func() map[string]*plan.Relation
	spare        ReusableBatch

	lookups map[lookupID]*keyLookup
}

// catalog returns the session's view of the catalog.
func (env *Env) catalog() Reader { return env.txn.catalog() }

// Host is what statements need from the layer above them, which dispatches, caches and cancels
// statements. Package session implements it.
type Host interface {
	// Prepare prepares a nested statement of any kind.
	Prepare(ctx context.Context, parsed *sql.Statement, types []schema.Type) (*Prepared, error)
	// PlanQuery fills p with the plan of a query, using the plan cache.
	PlanQuery(ctx context.Context, p *Prepared, parsed *sql.Statement) error
	// Reparse undoes auto-parameterization: the returned tree has the constants of the text.
	Reparse(parsed *sql.Statement) (*sql.Statement, error)
	// RunNested runs a built statement with its own ID and audit entry, and counts its result rows.
	RunNested(ctx context.Context, b *sql.Builder, root *pg.Node) (int64, error)
	// Begin lists a statement as running, and gives it an ID, a deadline and a memory account.
	Begin(ctx context.Context, r *Execution, text string)
	// BeginPlanning makes planning subject to cancellation and limits, until done is called.
	BeginPlanning(ctx context.Context, text string) (_ context.Context, done func(), err error)
	// AcquireLock calls request with the session's lock holder, and with a Wait if wait is true.
	AcquireLock(wait bool, request func(*locks.Holder, *locks.Wait) (bool, error)) (bool, error)
	// FnContext returns the context in which expressions are evaluated.
	FnContext(ctx context.Context) *fn.Context
}

// Services are shared by all sessions of a broker, and are safe for concurrent use.
// session.Config documents the first group of fields.
type Services struct {
	Statistics          plan.StatisticsOf
	NewRunner           func(LeafOptions) LeafRunner
	TableAt             func(ctx *fn.Context, t *schema.Table, at plan.TimePoint) (*schema.Table, error)
	Files               Files
	KnowsStreamProperty func(cfg *schema.StreamConfig, key string) bool
	CatchUp             func(CatchUpMode) error
	Spill               *resource.Spill
	Rules               func() *resource.Rules
	now                 func() time.Time

	gate        *resource.Gate // admission queue
	planSeconds interface{ Observe(float64) }
	constraints TableCache // compiled constraints; used by package constraint
}

// TableCache caches one value for each version of a table definition. It is emptied when it is full.
type TableCache struct {
	mu     sync.Mutex
	values map[*schema.Table]any
}

const maxCachedTables = 1000

// Get returns the cached value, or nil.
func (c *TableCache) Get(t *schema.Table) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.values[t]
}

// Put caches a value, which must not be modified afterwards.
func (c *TableCache) Put(t *schema.Table, v any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.values == nil || len(c.values) >= maxCachedTables {
		c.values = map[*schema.Table]any{}
	}
	c.values[t] = v
}
