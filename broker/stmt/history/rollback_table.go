package history

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// rollbackTable executes ROLLBACK TABLE. It adds a commit that restores an earlier state; the
// commits in between remain readable.
func rollbackTable(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	if env.Txn.DefersCommit() {
		return sqlerr.New(sqlerr.ActiveTransaction, "ROLLBACK TABLE cannot run inside a transaction block")
	}
	t, err := temporalTable(env, ex, c)
	if err != nil {
		return err
	}
	to, err := CommitAt(env, ex, t.ID, c.At)
	if err != nil {
		return err
	}
	env.Txn.CommitClause = &sql.CommitClause{Message: c.Message}
	defer func() { env.Txn.CommitClause = nil }()
	then, err := env.Txn.Writer.TableAtCommit(t.ID, to)
	if err != nil {
		return err
	}
	change := txn.Change{Table: t.ID, Rollback: to}
	if then.Schema.Version == t.Schema.Version {
		return env.Txn.Apply(ex.Ctx, change)
	}
	return env.Txn.Atomically(ex.Ctx, func() error {
		if needsFill(then, t) {
			// The rewritten rows must not bring back a key that is erased concurrently.
			change.DependsOn = env.Txn.NewTemporalRead(t)
			change.DependsOn.AddWholeTable()
		}
		if err := conformRows(env, ex, then, t, to); err != nil {
			return err
		}
		// Within a commit, the rollback takes effect before the rows.
		return env.Txn.Apply(ex.Ctx, change)
	})
}

// needsFill reports whether a table has gained a column with a default or a generated value.
func needsFill(then, now *schema.Table) bool {
	return slices.ContainsFunc(now.Schema.Fields, func(f schema.Field) bool {
		return then.Schema.IndexID(f.ID) < 0 && (f.HasDefault || f.Computed != "" || f.Identity != "")
	})
}

// conformRows makes the rows at a commit, at which the table had the definition then, satisfy the
// definition now. It writes rows again with PUT, which fills the added columns and enforces the
// constraints. If no column needs filling, it selects only the rows that violate a constraint, so the
// PUT either fails or writes nothing.
func conformRows(env *stmt.Env, ex *stmt.Execution, then, now *schema.Table, commit uint64) error {
	var b sql.Builder
	times := sql.Times{System: &sql.TimeClause{From: sql.Version(commit), Current: true}, Valid: &sql.TimeClause{Kind: sql.TimeAll}}
	rows := sql.Select{From: sql.From(b.WithTimes(env.TableRef(now, ""), times))}
	var columns []string
	var violations []*pg.Node
	for _, f := range now.Schema.Fields {
		old := then.Schema.IndexID(f.ID)
		if old >= 0 && f.Identity != schema.GeneratedStored {
			columns, rows.Columns = append(columns, f.Name), append(rows.Columns, sql.Column(f.Name))
		}
		if f.NotNull && (old < 0 || !then.Schema.Fields[old].NotNull) {
			violations = append(violations, sql.IsNull(sql.Column(f.Name)))
		}
	}
	for _, k := range now.Schema.Checks {
		if k.NotValid || slices.ContainsFunc(then.Schema.Checks, func(old schema.Check) bool { return old.ID == k.ID && !old.NotValid }) {
			continue
		}
		check, err := b.Expression(k.Expression)
		if err != nil {
			return err
		}
		violations = append(violations, sql.Not(check))
	}
	if !needsFill(then, now) {
		if len(violations) == 0 {
			return nil
		}
		rows.Where = []*pg.Node{sql.Or(violations...)}
	}
	_, err := env.RunNested(ex.Ctx, &b, b.Put(env.TableRef(now, ""), columns, rows))
	return err
}
