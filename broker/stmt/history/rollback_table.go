package history

import (
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// rollbackTable executes ROLLBACK TABLE. It adds a commit that restores an earlier state; the
// commits in between remain readable.
func rollbackTable(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	if env.Txn.DefersCommit() {
		return sqlerr.New(sqlerr.ActiveTransaction, "ROLLBACK TABLE cannot run inside a transaction block")
	}
	t, err := temporalTable(env, ex, c.Table)
	if err != nil {
		return err
	}
	to, err := CommitAt(env, ex, c.At)
	if err != nil {
		return err
	}
	env.Txn.CommitClause = &sql.CommitClause{Message: c.Message}
	defer func() { env.Txn.CommitClause = nil }()
	return env.Txn.Apply(ex.Ctx, txn.Change{Table: t.ID, Rollback: to})
}
