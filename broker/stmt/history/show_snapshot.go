package history

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// snapshotColumns describe the result of SHOW SNAPSHOT: the point in time that the session reads by
// default.
var snapshotColumns = []plan.OutCol{
	{Name: "snapshot", Type: schema.Text},
	{Name: "commit", Type: schema.Int64},
	{Name: "committed_at", Type: schema.TimestampTZ},
	{Name: "valid_time", Type: schema.Text},
}

// showSnapshot executes SHOW SNAPSHOT.
func showSnapshot(env *stmt.Env, ex *stmt.Execution, _ *sql.Command) error {
	out := &column.Batch{N: 1}
	for _, c := range snapshotColumns {
		out.Cols = append(out.Cols, column.New(c.Type, 1))
	}
	text := func(i int, name string) {
		v, _ := env.Settings.Get(name)
		out.Cols[i].Append(column.Value{Type: schema.Text, B: []byte(v), Null: v == ""})
	}
	text(0, "snapshot")
	text(3, "valid_time")
	commit, at := column.NullValue(schema.Int64), column.NullValue(schema.TimestampTZ)
	// The commit number and time stay NULL if the snapshot setting is in use, because a snapshot ID
	// has no commit number.
	if p := env.Settings.Parsed(); p.Snapshot == "" {
		n := env.Txn.BaseCommit()
		if t := p.SystemTime; t != nil {
			var err error
			if n, err = CommitAt(env, ex, 0, sql.TimePoint{Kind: t.From.Kind, Node: literalOf(t.From.Expr)}); err != nil {
				return err
			}
		}
		var err error
		if at, err = env.Scalar(ex, sql.Select{
			Columns: []*pg.Node{sql.Call("max", sql.Column("committed_at"))},
			From:    sql.From(sql.Table("system", "commits", "")),
			Where:   []*pg.Node{sql.Equal(sql.Column("commit"), sql.Int(int64(n)))},
		}); err != nil {
			return err
		}
		commit = column.IntValue(schema.Int64, int64(n))
	}
	out.Cols[1].Append(commit)
	out.Cols[2].Append(at)
	ex.Batches = []*column.Batch{out}
	return nil
}

// literalOf converts a plan constant back to a syntax node.
func literalOf(e plan.Expr) *pg.Node {
	v := e.(*plan.Const).Value
	if v.Type == schema.Int64 {
		return sql.Int(v.I)
	}
	return sql.String(string(v.B))
}
