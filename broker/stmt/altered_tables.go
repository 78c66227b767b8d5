package stmt

import (
	"context"

	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// GuardAltered calls txn.Txn.Guard for each of the tables that an earlier statement of the transaction
// has altered.
//
// BindAndAdmit calls it for every query, which is enough for correctness. A statement that has already
// started to read cannot catch up with writers, though, and would fail on a busy table. Callers that
// know their tables in advance therefore call it first.
func (env *Env) GuardAltered(ctx context.Context, ex *Execution, tables ...*schema.Table) error {
	for _, t := range tables {
		if !env.Txn.NeedsGuard(t.ID) || !env.othersCanWrite(t) {
			continue
		}
		var reading *snapshot.Tracker
		if ex.Runner != nil {
			reading = ex.Runner.Reading()
		}
		if err := env.Txn.Guard(ctx, t, reading); err != nil {
			return err
		}
	}
	return nil
}

// othersCanWrite reports whether the statements of other sessions can write to t. They cannot see a
// table that this transaction has created, and only streams and files fill a hybrid table.
func (env *Env) othersCanWrite(t *schema.Table) bool {
	if env.ClusterState == nil || !t.Source().AcceptsSQL() {
		return false
	}
	st := env.ClusterState()
	committed := st.Tables[t.ID]
	if committed == nil || committed.Pending() != nil {
		return false
	}
	return st.TableByName(committed.Name+"_"+string(schema.Offline)) == nil || st.TableByName(committed.Name+"_"+string(schema.Realtime)) == nil
}
