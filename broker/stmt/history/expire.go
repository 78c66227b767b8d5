package history

import (
	"iter"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// alterTemporal executes ALTER TABLE … RETAIN and ALTER TABLE … PARTITION BY.
func alterTemporal(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	rel, err := object.RequireRelation(ex.Ctx, env, c.Table)
	if err != nil {
		return err
	}
	if !rel.Table.Model().KeepsHistory() || rel.Object != nil {
		return sqlerr.New(sqlerr.WrongObjectType, "%q is not a temporal table", c.Table.Relname).At(int(c.Table.Location))
	}
	return object.EditTable(ex.Ctx, env, ex, rel, func(t *ddl.Table) error {
		if err := t.PartitionBy(c.PartitionBy); err != nil {
			return err
		}
		return t.Retain(c.Retain)
	})
}

// expireColumns describe the result of EXPIRE: the new retention horizon, before which history is
// dropped, and the amount of data removed.
var expireColumns = []plan.OutCol{
	{Name: "earliest_commit", Type: schema.Int64},
	{Name: "valid_from", Type: schema.Text},
	{Name: "rows", Type: schema.Int64},
	{Name: "bytes", Type: schema.Int64},
	{Name: "kept_for", Type: schema.Text},
}

// expireTable executes EXPIRE, which drops the history outside the RETAIN period. The rows are
// removed in the background.
func expireTable(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	t, err := temporalTable(env, ex, c)
	if err != nil {
		return err
	}
	f, err := env.Txn.HistoryPruner("EXPIRE")
	if err != nil {
		return err
	}
	old, due := f.Horizons(t)
	if due == nil {
		return sqlerr.New(sqlerr.ObjectNotInState, "table %q has no history retention period", catalog.BaseName(t.Name)).
			WithHint("Set a retention period first, for example with ALTER TABLE … RETAIN SYSTEM_TIME '7 years'.")
	}
	next := clusterstate.NextHorizon(old, due, t.ID, f.Objects())
	if next == nil {
		next = old
	}
	rows, bytes, err := countExpirable(env, ex, t, due)
	if err != nil {
		return err
	}
	if !c.DryRun {
		if err := expire(env, ex, t, due); err != nil {
			return err
		}
	}
	out := &column.Batch{N: 1}
	for _, c := range expireColumns {
		out.Cols = append(out.Cols, column.New(c.Type, 1))
	}
	text := func(col int, v string) {
		out.Cols[col].Append(column.Value{Type: schema.Text, B: []byte(v), Null: v == ""})
	}
	out.Cols[0].Append(column.IntValue(schema.Int64, int64(next.GetCommit())))
	from := ""
	if next.GetHasValid() {
		from = textio.FormatValue(ex.FnCtx, column.IntValue(t.ValidType(), next.Valid))
	}
	text(1, from)
	out.Cols[2].Append(column.IntValue(schema.Int64, rows))
	out.Cols[3].Append(column.IntValue(schema.Int64, bytes))
	text(4, pinningObjects(next, f.Objects(), t.ID))
	ex.Batches = []*column.Batch{out}
	return nil
}

// expire commits a new retention horizon, the point before which the table's history is dropped.
func expire(env *stmt.Env, ex *stmt.Execution, t *schema.Table, to *pb.Horizon) error {
	if env.Txn.DefersCommit() {
		return sqlerr.New(sqlerr.ActiveTransaction, "EXPIRE cannot run inside a transaction block")
	}
	if err := env.Authz.CheckDDL(); err != nil {
		return err
	}
	env.Txn.CommitClause = &sql.CommitClause{Message: "EXPIRE"}
	defer func() { env.Txn.CommitClause = nil }()
	return env.Txn.Apply(ex.Ctx, txn.Change{Table: t.ID, Horizon: to})
}

// pinningObjects lists the tags and legal holds that prevent history older than the retention
// horizon from expiring.
func pinningObjects(h *pb.Horizon, objects iter.Seq[*pb.SQLObject], table uint32) string {
	var names []string
	for o := range objects {
		tag, hold := clusterstate.ParseTagOrHold(o)
		keeps := func(p *pb.Pin) bool {
			return tag.Covers(table) && p.From <= tag.Commit && tag.Commit <= p.To ||
				hold.Covers(table) &&
					(p.Hold == o.Id || p.Hold == 0 && p.From <= max(hold.From, p.From) && hold.From <= p.To)
		}
		if slices.ContainsFunc(h.GetPins(), keeps) {
			names = append(names, o.Kind+" "+o.Name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// countExpirable counts the rows that would expire under the retention horizon h, and estimates
// their size.
func countExpirable(env *stmt.Env, ex *stmt.Execution, t *schema.Table, h *pb.Horizon) (rows, bytes int64, err error) {
	times := sql.Times{System: &sql.TimeClause{Kind: sql.TimeExpired, From: sql.Version(h.Commit), Current: true}}
	if h.HasValid {
		from := textio.FormatValue(&fn.Context{Context: ex.Ctx}, column.IntValue(t.ValidType(), h.Valid))
		times.Valid = &sql.TimeClause{
			Kind: sql.TimeFromTo,
			From: sql.TimePoint{Node: syntax.CastNode(sql.String(from), t.ValidType())},
			To:   sql.TimePoint{Node: sql.String("infinity")},
		}
	}
	var b sql.Builder
	expired, segments, name, count := b.Alias("expired"), b.Alias("segments"), b.Alias("name"), b.Alias("count")
	perSegment := sql.Select{
		Columns: []*pg.Node{sql.As(sql.Column("_segment"), name), sql.As(sql.CountAll(), count)},
		From:    sql.From(b.WithTimes(env.TableRef(t, ""), times)),
		GroupBy: []*pg.Node{sql.Column("_segment")},
	}
	total := func(x *pg.Node) *pg.Node {
		return syntax.CastNode(sql.Coalesce(sql.Call("sum", x), sql.Int(0)), schema.Int64)
	}
	n := sql.Column(expired, count)
	size := sql.Op(sql.Op(n, "*", sql.Column(segments, "bytes")), "/", sql.Greatest(sql.Column(segments, "rows"), sql.Int(1)))
	sameSegment := sql.Equal(sql.Column(segments, "segment_name"), sql.Column(expired, name))
	row, err := env.FirstRow(ex, b.Statement(sql.Select{
		Columns: []*pg.Node{total(n), total(size)},
		From:    sql.LeftJoin(perSegment.As(expired), sql.Table("system", "segments", segments), sameSegment),
	}.Node()))
	if err != nil || row == nil {
		return 0, 0, err
	}
	return row.Cols[0].Value(0).I, row.Cols[1].Value(0).I, nil
}
