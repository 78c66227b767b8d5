// Package history executes the statements that manage the history of temporal tables: CREATE and
// DROP of tags and legal holds, ALTER TABLE … RETAIN and PARTITION BY, EXPIRE, ERASE, ROLLBACK
// TABLE, VERIFY, RECEIPT and SHOW SNAPSHOT. Package session dispatches to it.
//
// Terms:
//
//   - A tag is a name for a commit.
//   - A legal hold protects rows from EXPIRE, ERASE and DROP.
//   - The horizon of a table is the point before which its history has been dropped.
//   - A receipt is a signed record of a query's result as of one commit.
//   - A bucket is one hash partition of a temporal table, with its own range of row sequence
//     numbers.
package history

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// command is a prepared history command, such as CREATE TAG, EXPIRE or VERIFY.
type command struct{ *sql.Command }

var commandHandlers = map[string]func(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error{
	"ALTER TABLE":    alterTemporal,
	"CREATE HOLD":    createHold,
	"DROP HOLD":      dropHold,
	"EXPIRE":         expireTable,
	"ERASE":          eraseFrom,
	"CREATE TAG":     createTag,
	"DROP TAG":       dropTag,
	"ROLLBACK TABLE": rollbackTable,
	"VERIFY":         verifyTable,
	"RECEIPT":        issueReceipt,
	"SHOW SNAPSHOT":  showSnapshot,
}

// commandColumns are the result columns of the commands that return rows.
var commandColumns = map[string][]plan.OutCol{"VERIFY": verifyColumns, "SHOW SNAPSHOT": snapshotColumns, "EXPIRE": expireColumns, "RECEIPT": receiptColumns}

// Prepare prepares a history command, such as CREATE TAG, EXPIRE or VERIFY.
func Prepare(p *stmt.Prepared, c *sql.Command) {
	p.Statement, p.Columns = command{c}, commandColumns[c.Name]
}

// Execute implements stmt.Statement.
func (c command) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, _ []column.Value) error {
	if need := requiredPrivileges[c.Name]; need != 0 && !(c.Name == "EXPIRE" && c.DryRun) {
		if err := env.Authz.Require(need); err != nil {
			return err
		}
	}
	if commandColumns[c.Name] == nil {
		if err := env.Authz.CheckDDL(); err != nil {
			return err
		}
	}
	env.BeginWithRunner(ctx, ex, p.Text(), false)
	ex.Tag = c.Name
	// The commands act on the latest commit that this broker knows. ERASE, for example, spares later rows.
	if err := env.CatchUpForCommand(ex, commandColumns[c.Name] == nil || c.Name == "EXPIRE" && !c.DryRun); err != nil {
		return ex.ClientError(err)
	}
	return commandHandlers[c.Name](env, ex, c.Command)
}

// requiredPrivileges lists the database privilege that each command requires.
var requiredPrivileges = map[string]access.Privileges{
	"ALTER TABLE": access.Operate, "CREATE HOLD": access.Operate, "DROP HOLD": access.Operate, "CREATE TAG": access.Operate, "DROP TAG": access.Operate,
	"EXPIRE": access.Erase, "ERASE": access.Erase, "ROLLBACK TABLE": access.Operate,
	// A receipt (a signed query result) reveals the hash of the latest commit, with which a user
	// could confirm a guess about the contents of any table. RECEIPT therefore requires the audit
	// privilege.
	"RECEIPT": access.Audit,
}

// temporalTable resolves the temporal table that a command names. Commands on its rows require unrestricted
// read access. That is checked here, because the name could resolve to another table a second time.
func temporalTable(env *stmt.Env, ex *stmt.Execution, c *sql.Command) (*schema.Table, error) {
	rel, err := object.RequireRelation(ex.Ctx, env, c.Table)
	if err != nil {
		return nil, err
	}
	o, ok := env.Catalog().Protected(catalog.OID(rel.ID))
	switch privileges := env.Authz.Privileges(); {
	case !rel.Table.Model().KeepsHistory():
		return nil, sqlerr.New(sqlerr.WrongObjectType, "%q is not a temporal table", c.Table.Relname).At(int(c.Table.Location))
	case !ok:
		return nil, sqlerr.New(sqlerr.UndefinedTable, "table %q was dropped concurrently", c.Table.Relname)
	case c.Name == "CREATE TAG", c.Name == "VERIFY" && privileges.Can(access.Audit):
	case !privileges.ReadsAll(o), c.Name == "ROLLBACK TABLE" && !privileges.On(o, 0).Has(access.AllCommands):
		return nil, authz.Denied(o)
	}
	return rel.Table, nil
}

// CommitAt resolves a version, tag or timestamp to a commit number. It returns the latest commit if
// p is empty (p.Node is nil). A timestamp is a system time of the table with the given ID, which matters
// if the table has imported history. The ID may be 0.
func CommitAt(env *stmt.Env, ex *stmt.Execution, tableID uint32, p sql.TimePoint) (uint64, error) {
	if p.Node == nil {
		return env.Txn.Head(), nil
	}
	table, condition := "commits", sql.Equal(sql.Column("commit"), syntax.CastNode(p.Node, schema.Int64))
	switch p.Kind {
	case sql.PointTag:
		table, condition = "tags", sql.Equal(sql.Column("tag"), syntax.CastNode(p.Node, schema.Text))
	case sql.PointTime:
		condition = sql.Op(sql.Column("committed_at"), "<=", syntax.CastNode(p.Node, schema.TimestampTZ))
		if tableID == 0 {
			break
		}
		at, err := env.ValueOf(ex, syntax.CastNode(p.Node, schema.TimestampTZ))
		if err != nil {
			return 0, err
		}
		if st := env.Txn.Writer.Log().State; !at.Null && at.I < st.CommitMicros(st.Head()) {
			condition = sql.Op(sql.Column("commit"), "<=", sql.Int(int64(st.CommitAtSystemTime(st.Tables[tableID], at.I, st.Head()))))
		}
	}
	v, err := env.Scalar(ex, sql.Select{
		Columns: []*pg.Node{syntax.CastNode(sql.Call("max", sql.Column("commit")), schema.Int64)},
		From:    sql.From(sql.Table("system", table, "")),
		Where:   []*pg.Node{condition},
	})
	if err != nil {
		return 0, err
	}
	if v.Null {
		return 0, sqlerr.New(sqlerr.UnknownCommit, "commit or tag does not exist").
			At(int(p.Node.GetAConst().GetLocation())).
			WithHint("Query system.commits and system.tags to list the existing commits and tags.")
	}
	return uint64(v.I), nil
}
