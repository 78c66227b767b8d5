package history

import (
	"bytes"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// verifyStatistics makes the servers compare the footers of a table's segments with their rows, which
// digests do not cover. It returns the mismatch that a server has found, or "".
func verifyStatistics(env *stmt.Env, ex *stmt.Execution, t *schema.Table) (mismatch string, _ error) {
	var b sql.Builder
	events := sql.Times{System: &sql.TimeClause{Kind: sql.TimeEvents}}
	// Any query that visits every segment would do.
	scan := sql.Select{Columns: []*pg.Node{sql.Call("sum", sql.Column("_seq"))}, From: sql.From(b.WithTimes(env.TableRef(t, ""), events))}
	q, err := env.Prepare(ex.Ctx, syntax.Unguarded(b.Statement(scan.Node())), nil)
	if err != nil {
		return "", err
	}
	outer := ex.Runner
	defer func() { ex.Runner = outer }()
	ex.Runner = env.NewRunner(leaf.Options{
		QueryID: ex.Running.ID, User: env.Authz.User, Roles: env.Authz.BillingPrincipal().Roles, Charge: ex.Charge,
		Settings: map[string]string{plan.SettingCheckStatistics: "on"},
	})
	err = env.ForEachBatch(ex, q, nil, func(*column.Batch) error { return nil })
	if err != nil && sqlerr.Code(err) == plan.FalseStatistics {
		return err.Error(), nil
	}
	return "", err
}

// replaceOK replaces every successful state in the output of VERIFY. False statistics can change the
// result of a query at any commit.
func replaceOK(out *column.Batch, state string) {
	old := out.Cols[2]
	out.Cols[2] = column.New(schema.Text, out.N)
	for i := range out.N {
		if bytes.HasPrefix(old.Bytes(i), []byte(verified)) {
			out.Cols[2].AppendString(state)
		} else {
			out.Cols[2].Append(old.Value(i))
		}
	}
}
