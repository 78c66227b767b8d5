package stmt

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
)

// SearchKeys implements txn.KeySearch. It reads all committed row versions, regardless of the
// session's snapshot, uncommitted writes and privileges. It bypasses admission control, because the
// committing statement may already hold an admission slot.
func (env *Env) SearchKeys(ctx context.Context, t *schema.Table, keys *column.Batch, within clusterview.SeqRange) (bool, error) {
	var b sql.Builder
	table := b.Alias("table")
	v, where := KeyRelation(&b, t, table, t.Temporal().Key, &keys)
	events := sql.Times{System: &sql.TimeClause{Kind: sql.TimeEvents, Current: true}}
	seq := syntax.InternalColumn(table, "_seq")
	sel := sql.Select{
		Columns: []*pg.Node{seq},
		From:    sql.From(b.WithTimes(syntax.PermanentTableRef(t, table), events), VirtualRef(v.Name)),
		Where: append(where, sql.Op(seq, ">=", AddColumn(&b, v, schema.Int64)),
			sql.Op(seq, ">=", sql.Int(int64(within.From))), sql.Op(seq, "<", sql.Int(int64(within.To)))),
		Limit: sql.Int(1),
	}
	found := false
	err := env.runCommitCheck(ctx, b.Statement(sel.Node()), WithVirtual(plan.OneTable{Table: t}, v), leaf.Options{}, func(*column.Batch) { found = true })
	return found, err
}

// runCommitCheck runs a query on behalf of a commit, without privilege checks or admission control. It calls
// read with the first rows, if there are any.
func (env *Env) runCommitCheck(ctx context.Context, query *sql.Statement, tables plan.Catalog, opt leaf.Options, read func(*column.Batch)) error {
	q, err := env.PlanIn(ctx, syntax.Unguarded(query), nil, true, tables)
	if err != nil {
		return err
	}
	// BeginPlanning makes the query subject to cancellation and the statement timeout.
	limited, done := env.BeginPlanning(ctx, "")
	defer done()
	ctx = limited.Context
	ex := &Execution{Ctx: ctx, FnCtx: limited, CaughtUp: new(CatchUpState)}
	opt.QueryID, opt.User, opt.NoExchange = env.Txn.NewID(), env.Authz.User, true
	ex.Runner = env.NewRunner(opt)
	root, err := q.Bind(ex.FnCtx, nil)
	if err != nil {
		return err
	}
	rows, err := env.RunPlan(ex, &Prepared{Query: q, keyLookup: true}, root, rel.Env{})
	if err != nil {
		return err
	}
	defer rows.Close()
	for {
		b, err := rows.Next()
		if err != nil || b == nil {
			return err
		}
		if b.N > 0 {
			read(b)
			return nil
		}
	}
}
