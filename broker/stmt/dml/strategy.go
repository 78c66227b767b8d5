package dml

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/sql"
)

// strategy encapsulates how each kind of table (ordinary, temporal or upsert) changes stored rows.
// UPDATE, DELETE, ON CONFLICT DO UPDATE and MERGE all run a query for the affected rows and pass
// its output to a tableWriter. The strategy decides which values the query computes and how the old
// rows are removed or superseded.
type strategy interface {
	// checkWritable fails if the session's settings forbid a write that depends on stored rows.
	checkWritable(tx *txn.Txn, verb string) error
	// checkUpdate rejects the clauses of an UPDATE or DELETE that this kind of table does not
	// support.
	checkUpdate(parsed *sql.Statement, u updateClauses) error
	// assignments validates a SET list and returns the new row's expression for each column of the
	// table. A nil expression keeps the stored value.
	assignments(parsed *sql.Statement, set []*pg.Node) ([]*pg.Node, error)
	// tombstone returns the expressions and the operation of the row that is appended to delete a
	// stored row. values has the same form as the result of assignments. It is nil if the table
	// uses delete bitmaps instead.
	tombstone() (values []*pg.Node, op schema.Op, err error)
	// prepareConflict plans what an INSERT does with rows whose key is already stored. If
	// the INSERT can change stored rows, prepareConflict also checks the UPDATE privilege.
	prepareConflict(ctx context.Context, env *stmt.Env, p *stmt.Prepared, ins *insertPlan, n *pg.InsertStmt) (conflictHandler, error)
	// newApplier returns the applier for one attempt of a statement that writes to w.
	newApplier(ex *stmt.Execution, w *tableWriter) applier
}

// applier applies the changes of one attempt of a statement. The caller calls begin, passes the
// rows, calls validate and commit, and always calls close. ON CONFLICT DO UPDATE calls only retire,
// because the enclosing INSERT validates and commits.
type applier interface {
	// begin starts the detection of concurrent writes, so it must be called before the statement
	// reads the table. set lists the columns that an UPDATE changes.
	begin(verb string, set []string)
	// retire handles the old rows that the query of an UPDATE or DELETE has found, for example by
	// marking them as deleted. It returns the rows that up must change.
	retire(up *updatePlan, found *column.Batch) *column.Batch
	// retireMatched handles the old rows that a MERGE updates or deletes, as retire does for
	// UPDATE. clause holds the 1-based number of each row's WHEN clause, or 0. If a target row is
	// changed twice, either retireMatched or writeMerged returns errMergedTwice.
	retireMatched(m *mergePlan, found *column.Batch, clause []int) error
	// writeMerged writes the table rows that a WHEN clause has built.
	writeMerged(c mergeClause, rows *column.Batch) error
	// validate enforces the constraints that involve several rows, such as unique keys.
	validate() error
	// commit commits the changes, or adds them to the open transaction.
	commit() error
	close()
}

// conflictHandler deals with inserted rows whose key is already stored.
type conflictHandler interface {
	// begin sets up w before it receives rows.
	begin(ex *stmt.Execution, w *tableWriter)
	// resolve rejects, skips or applies the conflicting rows. If it skips or reorders rows, it
	// records in w.origins where each written row comes from.
	resolve(ex *stmt.Execution, w *tableWriter, params []column.Value) error
}

func strategyOf(t *schema.Table) strategy {
	switch t.Model() {
	case schema.ModelTemporal:
		return temporalStrategy{versionedStrategy{t}}
	case schema.ModelUpsert:
		return upsertStrategy{versionedStrategy{t}}
	}
	return bitmapStrategy{t}
}
