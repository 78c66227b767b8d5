package define

import (
	"context"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// rewriteLayout moves the rows of a table to the buckets of the definition next, and waits for that.
func rewriteLayout(ctx context.Context, env *stmt.Env, table *schema.Table, next *ddl.Table) error {
	cmd, err := object.ChangeCommand(table, next)
	if cmd == nil || err != nil {
		return err
	}
	cmd.GetChangeTable().Rewrite = true
	if err := env.Authz.CheckDDL(cmd); err != nil {
		return err
	}
	pruner, err := env.Txn.HistoryPruner("changing the buckets of a table")
	if err == nil {
		err = pruner.AwaitErasure(ctx, table.ID)
	}
	if err != nil {
		return err
	}
	res, err := env.Txn.DDLApplier.ApplyDDL(ctx, env.Txn.NewDDLRequest(cmd))
	if res.GetIndex() == 0 {
		return txn.DDLError(err, "55006")
	}
	switch job, err := env.Txn.Writer.AwaitJob(ctx, res.Index); {
	case err != nil:
		// A rewrite can take hours, so it must not depend on a connection or on statement_timeout.
		return sqlerr.New(sqlerr.TransactionUnknown, "stopped waiting for job %s-%d, which continues to rewrite table %q", schema.TaskRewrite, res.Index, table.Name).
			WithHint("Watch the job in system.jobs.")
	case job.GetStatus() != pb.JobStatus_JOB_DONE:
		return sqlerr.New(sqlerr.ObjectNotInState, "could not change the buckets of table %q: %s", table.Name, job.GetError())
	}
	return nil
}
