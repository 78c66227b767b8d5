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
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// versionCommand is a prepared statement about versions of temporal tables, which PostgreSQL's grammar
// does not know.
type versionCommand struct{ *sql.Command }

// versionCommands carry them out, by name.
var versionCommands = map[string]func(s *Session, r *Result, c *sql.Command) error{
	"ALTER TABLE":    (*Session).alterTemporal,
	"CREATE HOLD":    (*Session).createHold,
	"CREATE MASK":    (*Session).createMask,
	"DROP MASK":      (*Session).dropMask,
	"DROP HOLD":      (*Session).dropHold,
	"EXPIRE":         (*Session).expireTable,
	"ERASE":          (*Session).eraseFrom,
	"CREATE TAG":     (*Session).createTag,
	"DROP TAG":       (*Session).dropTag,
	"ROLLBACK TABLE": (*Session).rollbackTable,
	"VERIFY":         (*Session).verifyTable,
	"SHOW SNAPSHOT":  (*Session).showSnapshot,
}

// versionColumns are those of the commands that only tell something.
var versionColumns = map[string][]plan.OutCol{"VERIFY": verifyColumns, "SHOW SNAPSHOT": snapshotColumns, "EXPIRE": expireColumns}

func (s *Session) prepareCommand(ctx context.Context, p *Prepared, c *sql.Command) error {
	if c.Name == "REPEAT AUDIT" {
		return s.prepareRepeat(ctx, p, c.From)
	}
	if x := (inspection{c}); x.columns() != nil {
		p.writing, p.Columns = x, x.columns()
		return nil
	}
	p.writing, p.Columns = versionCommand{c}, versionColumns[c.Name]
	return nil
}

// write implements writing.
func (v versionCommand) write(ctx context.Context, s *Session, r *Result, p *Prepared, _ []column.Value) error {
	if err := s.mayCommand(ctx, v.Command); err != nil {
		return err
	}
	if versionColumns[v.Name] == nil {
		if err := s.mayDefine(); err != nil {
			return err
		}
	}
	s.arm(ctx, r, p.Text(), false)
	r.tag = v.Name
	return versionCommands[v.Name](s, r, v.Command)
}

// temporalTable finds the table of a command.
func (s *Session) temporalTable(r *Result, v *pg.RangeVar) (*schema.Table, error) {
	k, err := s.mustKnow(r.ctx, v)
	switch {
	case err != nil:
		return nil, err
	case k.Table.Temporal() == nil:
		return nil, sqlerr.New(sqlerr.WrongObjectType, "%q is not a temporal table", v.Relname).At(int(v.Location))
	}
	return k.Table, nil
}

// commitAt returns the number of the commit that a moment names; the latest for none.
func (s *Session) commitAt(r *Result, p sql.TimePoint) (uint64, error) {
	if p.Node == nil {
		return s.head(), nil
	}
	table, condition := "commits", sql.Equal(sql.Column("commit"), castNode(p.Node, schema.Int64))
	switch p.Kind {
	case sql.PointTag:
		table, condition = "tags", sql.Equal(sql.Column("tag"), castNode(p.Node, schema.Text))
	case sql.PointTime:
		condition = sql.Op(sql.Column("committed_at"), "<=", castNode(p.Node, schema.TimestampTZ))
	}
	v, err := s.scalar(r, sql.Select{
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
func (s *Session) createTag(r *Result, c *sql.Command) error {
	tag := &api.Tag{Note: c.Message}
	var err error
	typ := schema.Unknown
	if c.Table != nil {
		t, err := s.temporalTable(r, c.Table)
		if err != nil {
			return err
		}
		tag.Table, typ = t.ID, t.ValidType()
	}
	if c.At.Node == nil {
		if err := s.checkNoPendingCommit(r.ctx); err != nil {
			return err
		}
	}
	if tag.Commit, err = s.commitAt(r, c.At); err != nil {
		return err
	}
	if c.Valid.Node != nil {
		if c.Valid.Kind != sql.PointTime {
			return sqlerr.New(sqlerr.SyntaxError, "the valid time of a tag must be a date or timestamp").At(int(c.Valid.Node.GetAConst().GetLocation()))
		}
		if tag.Valid, err = s.validTimeOf(r, c.Valid.Node, typ); err != nil {
			return err
		}
	}
	if s.catalog().ObjectNamed(catalog.KindTag, c.Tag) != nil {
		return sqlerr.New(duplicateObject, "tag %q already exists", c.Tag).WithHint("A tag cannot be moved. Use DROP TAG first to reuse its name.")
	}
	if c.Hold {
		return s.holdTag(r, c, tag)
	}
	return s.putObject(r.ctx, r, catalog.KindTag, place{raw: c.Tag}, catalog.Definition{Tag: tag}, nil, duplicateObject)
}

// checkNoPendingCommit rejects a tag of the present state if the transaction has written to a
// temporal table. These writes have no commit number yet, so the tag would omit them.
func (s *Session) checkNoPendingCommit(ctx context.Context) error {
	if err := s.stageLoose(ctx); err != nil {
		return err
	}
	for _, cmd := range s.tx.writes.commands() {
		if versioned(cmd.GetCommitWrites()) {
			return sqlerr.New(sqlerr.ActiveTransaction, "cannot tag the uncommitted changes of a transaction").
				WithHint("Run COMMIT first, or name an earlier commit with AT VERSION.")
		}
	}
	return nil
}

// validTimeOf returns the valid time of a tag as text that means the same in all sessions. One that is
// made on no table keeps the type that its time has: a date is the same day everywhere.
func (s *Session) validTimeOf(r *Result, x *pg.Node, typ schema.Type) (string, error) {
	typed := x
	if typ != schema.Unknown {
		typed = castNode(x, typ)
	}
	v, err := s.valueOf(r, typed)
	if err == nil && !v.Null && (!v.Type.IsTime() || v.Type.ID == schema.TypeTime) {
		v, err = s.valueOf(r, castNode(x, schema.Timestamp))
	}
	switch {
	case err != nil:
		return "", err
	case v.Null:
		return "", sqlerr.New(sqlerr.InvalidParameter, "the valid time of a tag must not be null")
	}
	return textio.FormatValue(&fn.Context{Context: r.ctx}, v), nil
}

func (s *Session) dropTag(r *Result, c *sql.Command) error {
	o := s.catalog().ObjectNamed(catalog.KindTag, c.Tag)
	if o == nil || o.Name != c.Tag {
		return sqlerr.New(sqlerr.UnknownCommit, "tag %q does not exist", c.Tag)
	}
	return s.define(r.ctx, r, dependentObjects, dropObject(o))
}

// rollbackTable makes a commit after which the table shows what it did at another one. What came
// between stays, and can be read as of its own time.
func (s *Session) rollbackTable(r *Result, c *sql.Command) error {
	if s.gathers() {
		return sqlerr.New(sqlerr.ActiveTransaction, "ROLLBACK TABLE cannot run inside a transaction block")
	}
	t, err := s.temporalTable(r, c.Table)
	if err != nil {
		return err
	}
	to, err := s.commitAt(r, c.At)
	if err != nil {
		return err
	}
	s.tx.clause = &sql.CommitClause{Message: c.Message}
	defer func() { s.tx.clause = nil }()
	return s.change(r.ctx, Change{Table: t.ID, Rollback: to})
}
