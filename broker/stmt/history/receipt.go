package history

import (
	"cmp"
	"encoding/json"
	"time"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/attestation"
)

var receiptColumns = []plan.OutCol{{Name: "receipt", Type: schema.Text}}

const (
	// maxReceiptBytes limits the size of the query result that RECEIPT FOR signs. Each value counts
	// as its text length plus valueOverhead.
	maxReceiptBytes = 64 << 20
	valueOverhead   = 32
	// clockShift is the offset between the two clocks in runTwice. It changes the date, hour,
	// minute, second and microsecond, to expose queries that depend on any part of the current
	// time.
	clockShift = 4000*24*time.Hour + time.Hour + time.Minute + time.Second + time.Microsecond
)

// issueReceipt executes RECEIPT FOR, which runs a query as of one commit and signs its result.
func issueReceipt(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	parsed, err := parseReceiptQuery(env, c.Query)
	if err != nil {
		return err
	}
	if _, err := env.CatchUp(ex.Ctx, stmt.CatchUpStrict); err != nil {
		return err
	}
	st := env.Past.State()
	receipt := &attestation.Receipt{
		Cluster: st.ClusterID, Statement: c.Query, Settings: map[string]string{}, Snapshot: cmp.Or(c.From, st.Head()),
		Head: st.Head(), IssuedAt: env.Now().UTC(),
	}
	if receipt.Snapshot == 0 || receipt.Snapshot > st.Head() {
		return sqlerr.New(sqlerr.UnknownCommit, "commit %d does not exist: the latest commit is %d", max(receipt.Snapshot, 1), st.Head())
	}
	for _, name := range settings.ResultSettings {
		receipt.Settings[name], _ = env.Settings.Get(name)
	}
	receipt.Settings["float_sum"] = "exact" // see PlanAtCommit
	p, tables, err := env.PlanAtCommit(ex.Ctx, parsed, st, receipt.Snapshot)
	switch {
	case err != nil:
		return err
	case p.Query.Hides || p.Query.PolicyReads:
		return sqlerr.New(sqlerr.InsufficientPrivilege,
			"cannot issue a receipt: a policy hides rows or values from you, so a verifier would compute a different result")
	case len(p.Query.ParamTypes) > 0:
		return sqlerr.New(sqlerr.ObjectNotInState, "cannot issue a receipt: the query must not have parameters")
	case len(tables) == 0:
		return sqlerr.New(sqlerr.ObjectNotInState, "cannot issue a receipt: the query must read a temporal table")
	}
	result, err := runTwice(env, ex, p, receipt.Snapshot)
	if err != nil {
		return err
	}
	receipt.Tables, receipt.ResultHash = tables, result.Hash()
	if st.HasAllCommits() { // otherwise a verifier is asking, and needs only the result
		tree, err := env.Past.Catalog.Commits().Tree(ex.Ctx)
		if err == nil {
			err = receipt.Prove(tree)
		}
		if err != nil {
			return err
		}
	}
	signed, err := attestation.Sign(ex.Ctx, env.Signer, receipt)
	if err != nil {
		return sqlerr.New(sqlerr.SystemError, "could not sign the receipt: %w", err)
	}
	text, err := json.Marshal(attestation.SignedReceipt{Envelope: signed, Result: result, ClampedTables: ex.Runner.Stats().ClampedTables})
	if err != nil {
		return err
	}
	out := column.New(schema.Text, 1)
	out.Append(column.Value{Type: schema.Text, B: text})
	ex.Batches = []*column.Batch{{N: 1, Cols: []*column.Vector{out}}}
	return nil
}

// parseReceiptQuery checks that the session can issue a receipt, and parses its query.
func parseReceiptQuery(env *stmt.Env, text string) (*sql.Statement, error) {
	switch {
	case env.Signer == nil || env.Past == nil:
		return nil, sqlerr.New(sqlerr.ObjectNotInState, "cannot issue a receipt: this broker has no signing key").
			WithHint("Start the brokers and controllers with --signing-key.")
	case env.Txn.DefersCommit():
		return nil, sqlerr.New(sqlerr.ActiveTransaction, "RECEIPT cannot run inside a transaction block")
	case env.Settings.Dialect() != fn.Postgres:
		return nil, sqlerr.Unsupported("RECEIPT in Pinot's dialect")
	}
	list, err := env.ParseInner(text)
	if err != nil {
		return nil, err
	}
	if len(list) == 1 && list[0].Command == nil && !syntax.WritesInWith(list[0].Node) {
		if sel := list[0].Node.GetSelectStmt(); sel != nil && sel.IntoClause == nil && len(sel.LockingClause) == 0 {
			return &list[0], nil
		}
	}
	return nil, sqlerr.New(sqlerr.SyntaxError, "RECEIPT FOR requires a read-only query")
}

// runTwice runs a query with two different clocks, and fails if the results differ. A receipt that
// cannot be recomputed would later look like evidence of a forgery.
func runTwice(env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, commit uint64) (*attestation.Result, error) {
	defer env.ReadReproducibly(ex, commit)()
	result, err := collectResult(env, ex, p)
	if err != nil {
		return nil, err
	}
	ex.FnCtx.NowMicros += clockShift.Microseconds()
	again, err := collectResult(env, ex, p)
	if err != nil {
		return nil, err
	}
	if result.Hash() != again.Hash() {
		return nil, sqlerr.New(sqlerr.ObjectNotInState, "cannot issue a receipt: the result of the query is not reproducible").
			WithHint("The query must not depend on the current time, on random values or on the order of rows.")
	}
	return result, nil
}

func collectResult(env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (*attestation.Result, error) {
	result, size := &attestation.Result{Rows: [][]*string{}}, int64(0)
	for _, c := range p.Columns {
		result.Columns = append(result.Columns, attestation.Column{Name: c.Name, Type: c.Type.String()})
	}
	// The reservation is released when the statement ends.
	memory := resource.Reservation{Account: ex.Memory}
	return result, env.ForEachBatch(ex, p, nil, func(b *column.Batch) error {
		cols := b.Cols[:len(result.Columns)]
		size += int64(b.N) * valueOverhead
		for _, v := range cols {
			size += int64(fn.TextBytes(v, 0, b.N)) + int64(b.N)*valueOverhead
		}
		if size > maxReceiptBytes {
			return sqlerr.New("54000", "the result is too large for a receipt: the limit is %d MiB", maxReceiptBytes>>20)
		}
		// Reserve twice the size, to cover both the rows and their JSON encoding.
		if err := memory.Set(2 * size); err != nil {
			return err
		}
		for i := range b.N {
			row := make([]*string, len(cols))
			for k, v := range cols {
				if !v.IsNull(i) {
					row[k] = new(textio.FormatValue(ex.FnCtx, v.Value(i)))
				}
			}
			result.Rows = append(result.Rows, row)
		}
		return nil
	})
}
