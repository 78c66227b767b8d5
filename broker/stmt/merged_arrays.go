package stmt

import (
	"context"
	"maps"
	"slices"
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

// CheckArrays implements txn.Txn.CheckArrays. In a table with a stream, servers merge rows after the commit, when
// it is too late to reject them. The commit therefore has them merged beforehand too.
//
// That check does not see concurrent commits, so together they can exceed segment.MaxMergedArrayBytes. To bound the
// excess, a broker lets only that many bytes of a table be between their check and their commit.
func (env *Env) CheckArrays(ctx context.Context, writes *txn.WriteSet, commit func() error) error {
	sizes := writes.BlockBytes()
	for _, id := range slices.Sorted(maps.Keys(sizes)) { // a fixed order prevents deadlocks
		rel := env.Catalog().ByTableID(id)
		if rel == nil || rel.Table == nil || !rel.Table.GrowsArrays() {
			continue
		}
		release, err := env.admitArrayWrite(ctx, id, min(sizes[id], segment.MaxMergedArrayBytes))
		if err != nil {
			return err
		}
		defer release()
		if err := env.mergeUncommitted(ctx, rel.Table, writes); err != nil {
			return err
		}
	}
	return commit()
}

func (env *Env) admitArrayWrite(ctx context.Context, table uint32, bytes int64) (release func(), _ error) {
	stored, _ := env.arrayWrites.LoadOrStore(table, semaphore.NewWeighted(segment.MaxMergedArrayBytes))
	inFlight := stored.(*semaphore.Weighted)
	limited, done := env.BeginPlanning(ctx, "") // for cancellation and the statement timeout
	defer done()
	if inFlight.Acquire(limited.Context, bytes) != nil {
		return nil, context.Cause(limited.Context)
	}
	return func() { inFlight.Release(bytes) }, nil
}

// mergeUncommitted reads the latest rows of t together with writes. Any such query fails with 54000 if an array
// grows too large (see upsert.Index.Overlay).
func (env *Env) mergeUncommitted(ctx context.Context, t *schema.Table, writes *txn.WriteSet) error {
	opt := leaf.Options{Writes: writes}
	if env.CatchUp != nil {
		opt.CatchUp = func() (time.Duration, error) { return env.CatchUp(CatchUpBeforeWrite) }
	}
	count := sql.Select{Columns: []*pg.Node{sql.CountAll()}, From: sql.From(syntax.PermanentTableRef(t.Name, ""))}
	_, err := env.runCommitCheck(ctx, new(sql.Builder).Statement(count.Node()), plan.OneTable{Table: t}, opt)
	return err
}
