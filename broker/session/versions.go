package session

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// extensionCommand is a prepared statement about versions of temporal tables, which PostgreSQL's grammar
// does not know.
type extensionCommand struct{ *sql.Command }

// extensionCommands carry them out, by name.
var extensionCommands = map[string]func(env *Env, r *Execution, c *sql.Command) error{
	"ALTER TABLE":    alterTemporal,
	"CREATE HOLD":    createHold,
	"DROP HOLD":      dropHold,
	"EXPIRE":         expireTable,
	"ERASE":          eraseFrom,
	"CREATE TAG":     createTag,
	"DROP TAG":       dropTag,
	"ROLLBACK TABLE": rollbackTable,
	"VERIFY":         verifyTable,
	"SHOW SNAPSHOT":  showSnapshot,
}

// extensionColumns are those of the commands that only tell something.
var extensionColumns = map[string][]plan.OutCol{"VERIFY": verifyColumns, "SHOW SNAPSHOT": snapshotColumns, "EXPIRE": expireColumns}

func (s *Session) prepareCommand(ctx context.Context, p *Prepared, c *sql.Command) error {
	switch {
	case c.Name == "REPEAT AUDIT":
		return s.prepareRepeat(ctx, p, c.From)
	case c.Mask != nil:
		prepareMask(p, c)
	case !prepareInspection(p, c):
		prepareHistory(p, c)
	}
	return nil
}

// prepareHistory prepares one of the commands that the package comment lists.
func prepareHistory(p *Prepared, c *sql.Command) {
	p.statement, p.Columns = extensionCommand{c}, extensionColumns[c.Name]
}

// Execute implements writing.
func (v extensionCommand) Execute(ctx context.Context, env *Env, r *Execution, p *Prepared, _ []column.Value) error {
	if err := authorizeCommand(ctx, env, v.Command); err != nil {
		return err
	}
	if extensionColumns[v.Name] == nil {
		if err := env.authz.checkDDL(); err != nil {
			return err
		}
	}
	env.beginWithRunner(ctx, r, p.Text(), false)
	r.tag = v.Name
	return extensionCommands[v.Name](env, r, v.Command)
}

// temporalTable finds the table of a command.
func temporalTable(env *Env, r *Execution, v *pg.RangeVar) (*schema.Table, error) {
	k, err := requireRelation(r.ctx, env, v)
	switch {
	case err != nil:
		return nil, err
	case k.Table.Temporal() == nil:
		return nil, sqlerr.New(sqlerr.WrongObjectType, "%q is not a temporal table", v.Relname).At(int(v.Location))
	}
	return k.Table, nil
}

// commitAt returns the number of the commit that a moment names; the latest for none.
func commitAt(env *Env, r *Execution, p sql.TimePoint) (uint64, error) {
	if p.Node == nil {
		return env.txn.head(), nil
	}
	table, condition := "commits", sql.Equal(sql.Column("commit"), castNode(p.Node, schema.Int64))
	switch p.Kind {
	case sql.PointTag:
		table, condition = "tags", sql.Equal(sql.Column("tag"), castNode(p.Node, schema.Text))
	case sql.PointTime:
		condition = sql.Op(sql.Column("committed_at"), "<=", castNode(p.Node, schema.TimestampTZ))
	}
	v, err := env.scalar(r, sql.Select{
		Columns: []*pg.Node{castNode(sql.Call("max", sql.Column("commit")), schema.Int64)},
		From:    sql.From(sql.Table("system", table, "")),
		Where:   []*pg.Node{condition},
	})
	if err != nil {
		return 0, err
	}
	if v.Null {
		return 0, sqlerr.New(sqlerr.UnknownCommit, "commit or tag does not exist").At(int(p.Node.GetAConst().GetLocation())).WithHint("Query system.commits and system.tags to list the existing commits and tags.")
	}
	return uint64(v.I), nil
}

// createTag names a state of the database, with a valid time or without.
func createTag(env *Env, r *Execution, c *sql.Command) error {
	tag := &api.Tag{Note: c.Message}
	var err error
	typ := schema.Unknown
	if c.Table != nil {
		t, err := temporalTable(env, r, c.Table)
		if err != nil {
			return err
		}
		tag.Table, typ = t.ID, t.ValidType()
	}
	if c.At.Node == nil {
		if err := env.txn.checkNoPendingCommit(r.ctx); err != nil {
			return err
		}
	}
	if tag.Commit, err = commitAt(env, r, c.At); err != nil {
		return err
	}
	if c.Valid.Node != nil {
		if c.Valid.Kind != sql.PointTime {
			return sqlerr.New(sqlerr.SyntaxError, "the valid time of a tag must be a date or timestamp").At(int(c.Valid.Node.GetAConst().GetLocation()))
		}
		if tag.Valid, err = validTimeOf(env, r, c.Valid.Node, typ); err != nil {
			return err
		}
	}
	if env.catalog().ObjectNamed(catalog.KindTag, c.Tag) != nil {
		return sqlerr.New(sqlerr.DuplicateObject, "tag %q already exists", c.Tag).WithHint("A tag cannot be moved. Use DROP TAG first to reuse its name.")
	}
	if c.Hold {
		return createHeldTag(env, r, c, tag)
	}
	return putObject(r.ctx, env, r, catalog.KindTag, Name{raw: c.Tag}, catalog.Definition{Tag: tag}, nil, sqlerr.DuplicateObject)
}

// checkNoPendingCommit rejects a tag of the present state if the transaction has written to a
// temporal table. These writes have no commit number yet, so the tag would omit them.
func (tx *Txn) checkNoPendingCommit(ctx context.Context) error {
	if err := tx.flushWrites(ctx); err != nil {
		return err
	}
	for _, cmd := range tx.writes.commands() {
		if writesTemporal(cmd.GetCommitWrites()) {
			return sqlerr.New(sqlerr.ActiveTransaction, "cannot tag the uncommitted changes of a transaction").
				WithHint("Run COMMIT first, or name an earlier commit with AT VERSION.")
		}
	}
	return nil
}

// validTimeOf returns the valid time of a tag as text that means the same in all sessions. One that is
// made on no table keeps the type that its time has: a date is the same day everywhere.
func validTimeOf(env *Env, r *Execution, x *pg.Node, typ schema.Type) (string, error) {
	typed := x
	if typ != schema.Unknown {
		typed = castNode(x, typ)
	}
	v, err := env.valueOf(r, typed)
	if err == nil && !v.Null && (!v.Type.IsTime() || v.Type.ID == schema.TypeTime) {
		v, err = env.valueOf(r, castNode(x, schema.Timestamp))
	}
	switch {
	case err != nil:
		return "", err
	case v.Null:
		return "", sqlerr.New(sqlerr.InvalidParameter, "the valid time of a tag must not be null")
	}
	return fn.FormatValue(&fn.Context{Context: r.ctx}, v), nil
}

func dropTag(env *Env, r *Execution, c *sql.Command) error {
	o := env.catalog().ObjectNamed(catalog.KindTag, c.Tag)
	if o == nil || o.Name != c.Tag {
		return sqlerr.New(sqlerr.UnknownCommit, "tag %q does not exist", c.Tag)
	}
	return applyCommands(r.ctx, env, r, dependentObjects, dropObject(o))
}

// rollbackTable makes a commit after which the table shows what it did at another one. What came
// between stays, and can be read as of its own time.
func rollbackTable(env *Env, r *Execution, c *sql.Command) error {
	if env.txn.defersCommit() {
		return sqlerr.New(sqlerr.ActiveTransaction, "ROLLBACK TABLE cannot run inside a transaction block")
	}
	t, err := temporalTable(env, r, c.Table)
	if err != nil {
		return err
	}
	to, err := commitAt(env, r, c.At)
	if err != nil {
		return err
	}
	env.txn.commitClause = &sql.CommitClause{Message: c.Message}
	defer func() { env.txn.commitClause = nil }()
	return env.txn.apply(r.ctx, Change{Table: t.ID, Rollback: to})
}
