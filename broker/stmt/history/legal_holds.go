package history

import (
	"fmt"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// createHold executes CREATE HOLD. A legal hold protects rows from EXPIRE, ERASE and DROP.
func createHold(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	t, err := temporalTable(env, ex, c)
	if err != nil {
		return err
	}
	f, err := env.Txn.HistoryPruner("CREATE HOLD")
	if err != nil {
		return err
	}
	now, _ := f.Horizons(t)
	h := &clusterstate.Hold{Table: t.ID, Where: c.Where, CreatedCommit: env.Txn.Head(), From: c.From, To: c.To, Reason: c.Message}
	if h.From == 0 {
		h.From = now.GetCommit()
	}
	if h.To > 0 && h.To < h.From {
		return sqlerr.New(sqlerr.InvalidPeriod, "the legal hold's end (commit %d) is before its start (commit %d)", h.To, h.From)
	}
	if h.Where != "" {
		if _, err := checkKeyCondition(ex, t, h.Where); err != nil {
			return err
		}
	}
	if err := setHoldPeriod(env, ex, c, t, h); err != nil {
		return err
	}
	if env.Catalog().ObjectNamed(catalog.KindHold, c.Tag) != nil {
		return sqlerr.New(sqlerr.DuplicateObject, "hold %q already exists", c.Tag)
	}
	return object.Create(ex.Ctx, env, ex, catalog.KindHold, object.Name{Raw: c.Tag}, catalog.Definition{Hold: h}, []uint32{t.ID}, sqlerr.DuplicateObject)
}

// setHoldPeriod evaluates the valid time range of a legal hold.
func setHoldPeriod(env *stmt.Env, ex *stmt.Execution, c *sql.Command, t *schema.Table, h *clusterstate.Hold) error {
	if c.Valid.Node == nil {
		return nil
	}
	var ends [2]int64
	for i, p := range []sql.TimePoint{c.Valid, c.Until} {
		if p.Node == nil || p.Kind != sql.PointTime {
			return sqlerr.New(sqlerr.SyntaxError, "the valid time of a legal hold must have the form FROM a TO b, where a and b are dates or timestamps")
		}
		v, err := env.ValueOf(ex, syntax.CastNode(p.Node, t.ValidType()))
		if err != nil {
			return err
		}
		if v.Null {
			return sqlerr.New(sqlerr.InvalidParameter, "the start and end times of a legal hold must not be null")
		}
		ends[i] = v.I
		if i > 0 {
			h.Valid += " to "
		}
		text, err := validTimeOf(env, ex, p.Node, t.ValidType())
		if err != nil {
			return err
		}
		h.Valid += text
	}
	if ends[0] >= ends[1] {
		return sqlerr.New(sqlerr.InvalidPeriod, "the legal hold covers an empty range of valid time: %s", h.Valid)
	}
	h.ValidFrom, h.ValidTo = &ends[0], &ends[1]
	return nil
}

// createHeldTag creates a tag, and a legal hold of the same name on the tagged commit of every
// table that the tag covers.
func createHeldTag(env *stmt.Env, ex *stmt.Execution, c *sql.Command, tag *clusterstate.Tag) error {
	tables := append([]uint32{tag.Table}, tag.Related...)
	if tag.Table == 0 {
		if tables = env.Catalog().TemporalTableIDs(); len(tables) == 0 {
			return sqlerr.New(sqlerr.ObjectNotInState, "cannot create a legal hold because there are no temporal tables")
		}
	}
	if env.Catalog().ObjectNamed(catalog.KindHold, c.Tag) != nil {
		return sqlerr.New(sqlerr.DuplicateObject, "hold %q already exists", c.Tag)
	}
	hold := &clusterstate.Hold{Table: tables[0], Related: tables[1:], CreatedCommit: env.Txn.Head(), From: tag.Commit, To: tag.Commit, Reason: "tag " + c.Tag}
	for _, id := range tag.Related {
		if rel := env.Catalog().ByID(id); rel != nil {
			ex.Notice("NOTICE", sqlerr.SuccessfulCompletion,
				fmt.Sprintf("the hold also protects table %q, which a view or function reads together with the tagged table", rel.Table.Name))
		}
	}
	var cmds []*pb.Command
	for _, o := range []struct {
		kind string
		uses []uint32
		def  catalog.Definition
	}{{catalog.KindTag, nil, catalog.Definition{Tag: tag}}, {catalog.KindHold, tables, catalog.Definition{Hold: hold}}} {
		cmd, err := ddl.PutObjectCommand(&pb.SQLObject{Kind: o.kind, Name: c.Tag, Uses: o.uses, Owner: env.Authz.User}, o.def)
		if err != nil {
			return err
		}
		cmds = append(cmds, cmd)
	}
	return object.Apply(ex.Ctx, env, ex, sqlerr.DuplicateObject, cmds...)
}

func dropHold(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	o := env.Catalog().ObjectNamed(catalog.KindHold, c.Tag)
	if o == nil || o.Name != c.Tag {
		return sqlerr.New(sqlerr.UndefinedObject, "hold %q does not exist", c.Tag).WithHint("Query system.holds to list the existing holds.")
	}
	return object.Apply(ex.Ctx, env, ex, ddl.DependentObjects, ddl.DropObject(o))
}

// LegalHoldError returns the error for removing data that legal hold o protects.
func LegalHoldError(o *pb.SQLObject, what string) error {
	_, hold := clusterstate.ParseTagOrHold(o)
	reason := ""
	if hold != nil {
		reason = hold.Reason
	}
	return sqlerr.New(sqlerr.RowsHeld, "legal hold %q prevents the removal of %s", o.Name, what).
		WithDetail("Reason for the hold: %s", reason).
		WithHint("Use DROP HOLD to release the hold.")
}
