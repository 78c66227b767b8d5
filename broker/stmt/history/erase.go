package history

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/sql"
)

// checkKeyCondition checks that a predicate references only key columns, and does not depend on the
// time or on session settings. Servers and other sessions evaluate it later and must select the
// same keys. It returns the IDs of the predicate's columns by name.
func checkKeyCondition(ex *stmt.Execution, t *schema.Table, where string) (map[string]uint32, error) {
	var words []string
	columns := map[string]uint32{}
	now, foreign := ex.FnCtx.NowMicros, false
	for _, ctx := range []fn.Context{
		{NowMicros: now}, {NowMicros: now + int64(400*24*time.Hour/time.Microsecond)},
		{NowMicros: now, Zone: "Asia/Tokyo"}, {NowMicros: now, Styles: pgtype.Styles{Order: pgtype.OrderDMY}},
	} {
		ctx.Context, ctx.Memory = ex.Ctx, ex.Memory
		leaf, err := compiler.FilteredLeafOf(&ctx, t, where)
		if err != nil {
			return nil, err
		}
		if leaf == nil || leaf.Filter == nil || len(leaf.Joins) > 0 {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "the WHERE condition must filter on the key columns of table %q", catalog.BaseName(t.Name))
		}
		for _, c := range leaf.Cols {
			if !t.Temporal().InKey(c.Name) {
				return nil, sqlerr.New(sqlerr.InvalidParameter,
					"the WHERE condition references %s, which is not a key column of table %q",
					c.Name, catalog.BaseName(t.Name)).
					WithHint("The key is %s.", strings.Join(t.Temporal().Key, ", "))
			}
			columns[c.Name] = c.ID
		}
		words = append(words, plan.ExprSQL(leaf.Filter))
		foreign = foreign || norm.DependsOnSession(leaf.Filter) || words[0] != words[len(words)-1] && len(words) > 2
	}
	switch {
	case words[0] != words[1]:
		return nil, sqlerr.New(sqlerr.InvalidParameter, "the WHERE condition must not depend on the current time")
	case foreign:
		return nil, sqlerr.New(sqlerr.InvalidParameter, "the WHERE condition must not depend on the session's time zone or date style").
			WithHint("Compare the columns directly with ISO dates such as '2024-01-31', or with timestamps that include a time zone, " +
				"such as '2024-01-31 09:00+01'.")
	}
	return columns, nil
}

// eraseFrom executes ERASE FROM, which removes all versions of some keys regardless of retention.
func eraseFrom(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	if env.Txn.DefersCommit() {
		return sqlerr.New(sqlerr.ActiveTransaction, "ERASE cannot run inside a transaction block")
	}
	t, err := temporalTable(env, ex, c)
	if err != nil {
		return err
	}
	f, err := env.Txn.HistoryPruner("ERASE")
	if err != nil {
		return err
	}
	ends := bucketEnds(env.Txn.Writer.Log().State, t)
	columns, err := checkKeyCondition(ex, t, c.Where)
	if err != nil {
		return err
	}
	for o := range f.Objects() {
		if _, hold := clusterstate.ParseTagOrHold(o); hold.Covers(t.ID) {
			if err := checkLegalHold(env, ex, t, c.Where, o, hold); err != nil {
				return err
			}
		}
	}
	if err := f.AwaitErasure(ex.Ctx, t.ID); err != nil {
		return err
	}
	params, err := json.Marshal(struct {
		Where   string            `json:"where"`
		Now     int64             `json:"nowMicros"`
		Columns map[string]uint32 `json:"columns"`
		clusterstate.BucketEnds
	}{c.Where, ex.FnCtx.NowMicros, columns, ends})
	if err != nil {
		return err
	}
	job := &pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: &pb.Job{TableId: t.ID, Parameters: params}}}}
	res, err := env.Txn.DDLApplier.ApplyDDL(ex.Ctx, &pb.ApplyDDLRequest{User: env.Authz.User, Commands: []*pb.Command{job}})
	if err != nil {
		return txn.DDLError(err, "55006")
	}
	for _, text := range res.Warnings {
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, text)
	}
	rows, err := f.Erased(ex.Ctx, res.Index)
	if err != nil {
		return err
	}
	ex.Tag = fmt.Sprint("ERASE ", rows)
	return nil
}

func bucketEnds(st *clusterview.State, t *schema.Table) clusterstate.BucketEnds {
	var ends []uint64
	known := st.Tables[t.ID]
	for b := range clusterstate.Buckets(known.Record()) {
		ends = append(ends, known.Bucket(b).NextSeq())
	}
	return clusterstate.BucketEnds{First: ends[0], Others: ends[1:], Layout: known.LayoutID()}
}

// checkLegalHold fails if a legal hold covers any key that is to be erased.
func checkLegalHold(env *stmt.Env, ex *stmt.Execution, t *schema.Table, where string, o *pb.SQLObject, hold *clusterstate.Hold) error {
	var b sql.Builder
	// events builds a query for the sequence numbers of all stored row versions that satisfy
	// condition. Columns may have been renamed since condition was written, so its column names are
	// resolved as of the point in time given by the second argument.
	events := func(condition string, names sql.TimePoint) (sql.Select, error) {
		x, err := b.Expression(condition)
		table := b.WithTimes(env.TableRef(t, ""), sql.Times{System: &sql.TimeClause{Kind: sql.TimeEvents, From: names}})
		return sql.Select{Columns: []*pg.Node{sql.Column("_seq")}, From: sql.From(table), Where: []*pg.Node{x}}, err
	}
	q, err := events(where, sql.TimePoint{})
	if err != nil {
		return err
	}
	if hold.Where != "" {
		heldRows, err := events(hold.Where, sql.Version(hold.CreatedCommit))
		if err != nil {
			return err
		}
		left, right := b.Alias("erased"), b.Alias("held")
		q = sql.Select{
			Columns: []*pg.Node{sql.Int(1)},
			From:    []*pg.Node{q.As(left), heldRows.As(right)},
			Where:   []*pg.Node{sql.Equal(sql.Column(left, "_seq"), sql.Column(right, "_seq"))},
		}
	}
	q.Limit = sql.Int(1)
	row, err := env.FirstRow(ex, b.Statement(q.Node()))
	if err == nil && row != nil {
		return LegalHoldError(o, "some of the keys")
	}
	return err
}
