package stmt

import (
	"context"
	"slices"
	"sync"
	"time"

	pg "github.com/sqlc-dev/oliphant"
	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/segment"
)

// CheckMerges implements txn.Txn.CheckMerges. In a table with a stream, servers merge rows after the commit, when
// it is too late to reject them. The commit therefore has them merged beforehand too.
//
// That check does not see concurrent commits, so together they can exceed segment.MaxMergedArrayBytes. To bound the
// excess, a broker lets only that many bytes of a table be between their check and their commit.
func (env *Env) CheckMerges(ctx context.Context, writes *txn.WriteSet, table uint32, bytes int64) (release func(), err error) {
	rel := env.Catalog().ByTableID(table)
	if rel == nil || rel.Table == nil || !rel.Table.MergeCanFail() {
		return func() {}, nil
	}
	if how := rel.Table.MergedBy(); !slices.Contains(how, schema.Append) && !slices.Contains(how, schema.Union) {
		return func() {}, env.mergeUncommitted(ctx, rel.Table, writes) // the size of a commit does not bound a sum
	}
	limited, done := env.BeginPlanning(ctx, "") // for cancellation and the statement timeout
	leave, err := env.arrayWrites.admit(limited.Context, table, min(bytes, segment.MaxMergedArrayBytes))
	if done(); err != nil {
		return nil, err
	}
	defer func() {
		if release == nil { // also after a panic
			leave()
		}
	}()
	if err := env.mergeUncommitted(ctx, rel.Table, writes); err != nil {
		return nil, err
	}
	return leave, nil
}

// arrayWrites has a semaphore for each table with a commit in CheckMerges or after it. The zero value is ready to use.
type arrayWrites struct {
	mu      sync.Mutex
	byTable map[uint32]tableArrayWrites
}

type tableArrayWrites struct {
	bytes   *semaphore.Weighted
	commits int // admitted or waiting
}

func (a *arrayWrites) admit(ctx context.Context, table uint32, bytes int64) (leave func(), _ error) {
	inFlight := a.count(table, 1)
	if inFlight.Acquire(ctx, bytes) != nil {
		a.count(table, -1)
		return nil, context.Cause(ctx)
	}
	return func() { inFlight.Release(bytes); a.count(table, -1) }, nil
}

// count adds n commits to a table, and returns its semaphore.
func (a *arrayWrites) count(table uint32, n int) *semaphore.Weighted {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byTable == nil {
		a.byTable = map[uint32]tableArrayWrites{}
	}
	w := a.byTable[table]
	if w.commits += n; w.bytes == nil {
		w.bytes = semaphore.NewWeighted(segment.MaxMergedArrayBytes)
	}
	if a.byTable[table] = w; w.commits == 0 {
		delete(a.byTable, table)
	}
	return w.bytes
}

// mergeUncommitted reads the latest rows of t together with writes. Any such query fails with 54000 if an array
// grows too large (see upsert.Index.Overlay).
func (env *Env) mergeUncommitted(ctx context.Context, t *schema.Table, writes *txn.WriteSet) error {
	opt := leaf.Options{Writes: writes}
	if env.CatchUp != nil {
		opt.CatchUp = func() (time.Duration, error) { return env.CatchUp(ctx, CatchUpBeforeWrite) }
	}
	count := sql.Select{Columns: []*pg.Node{sql.CountAll()}, From: sql.From(syntax.PermanentTableRef(t.Name, ""))}
	_, err := env.runCommitCheck(ctx, new(sql.Builder).Statement(count.Node()), plan.OneTable{Table: t}, opt)
	return err
}
