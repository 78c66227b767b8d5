package history

import (
	"encoding/json"
	"fmt"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/sql"
)

// createTag executes CREATE TAG, which names a commit and optionally a valid time.
func createTag(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	tag := &clusterstate.Tag{Note: c.Message}
	var err error
	typ := schema.Unknown
	if c.Table != nil {
		t, err := temporalTable(env, ex, c)
		if err != nil {
			return err
		}
		tag.Table, typ = t.ID, t.ValidType()
	}
	if c.At.Node == nil {
		if err := env.Txn.CheckNoPendingCommit(ex.Ctx); err != nil {
			return err
		}
	}
	if tag.Commit, err = CommitAt(env, ex, tag.Table, c.At); err != nil {
		return err
	}
	if c.Valid.Node != nil {
		if c.Valid.Kind != sql.PointTime {
			return sqlerr.New(sqlerr.SyntaxError, "the valid time of a tag must be a date or timestamp").At(int(c.Valid.Node.GetAConst().GetLocation()))
		}
		if tag.Valid, err = validTimeOf(env, ex, c.Valid.Node, typ); err != nil {
			return err
		}
	}
	if env.Catalog().ObjectNamed(catalog.KindTag, c.Tag) != nil {
		return sqlerr.New(sqlerr.DuplicateObject, "tag %q already exists", c.Tag).WithHint("A tag cannot be moved. Use DROP TAG first to reuse its name.")
	}
	if tag.Table != 0 {
		if tag.Related, err = relatedTables(env, tag); err != nil {
			return err
		}
		tag.Related = withoutExpired(env, ex, tag.Related, tag.Commit)
		if err := checkImportedTogether(env, ex, tag, c.At); err != nil {
			return err
		}
	}
	if c.Hold {
		return createHeldTag(env, ex, c, tag)
	}
	return object.Create(ex.Ctx, env, ex, catalog.KindTag, object.Name{Raw: c.Tag}, catalog.Definition{Tag: tag}, nil, sqlerr.DuplicateObject)
}

// relatedTables returns the sorted IDs of the other temporal tables that a published figure can
// depend on: those that some view or function reads together with the tagged table.
func relatedTables(env *stmt.Env, tag *clusterstate.Tag) ([]uint32, error) {
	uses, err := dependenciesAt(env, tag.Commit)
	if err != nil {
		return nil, err
	}
	usedBy := map[uint32][]uint32{}
	for id, list := range uses {
		for _, used := range list {
			usedBy[used] = append(usedBy[used], id)
		}
	}
	readers := clusterstate.Reachable(usedBy, tag.Table)
	return slices.DeleteFunc(clusterstate.Reachable(uses, readers...), func(id uint32) bool {
		rel := env.Catalog().ByID(id)
		return id == tag.Table || rel == nil || !rel.Table.Model().KeepsHistory()
	}), nil
}

// checkImportedTogether rejects a tag at an imported system time if its commit shows a related table as of
// another time. That happens if the tables were imported one after the other.
func checkImportedTogether(env *stmt.Env, ex *stmt.Execution, tag *clusterstate.Tag, p sql.TimePoint) error {
	if p.Node == nil || p.Kind != sql.PointTime {
		return nil
	}
	st := env.Txn.Writer.Log().State
	at, err := env.ValueOf(ex, syntax.CastNode(p.Node, schema.TimestampTZ))
	if err != nil || at.I >= st.CommitMicros(tag.Commit) {
		return err
	}
	for _, id := range tag.Related {
		if t := st.Tables[id]; t != nil && t.LastCommit(tag.Commit) != t.LastCommit(st.CommitAtSystemTime(t, at.I, st.Head())) {
			return sqlerr.New(sqlerr.ObjectNotInState, "commit %d, which imported that time, shows table %q as of another time", tag.Commit, t.Def.Name).
				WithHint("Import the tables that views read together in the same transactions, or tag the commit with AT VERSION.")
		}
	}
	return nil
}

// withoutExpired removes the tables that no longer retain a commit, with a warning for each. Otherwise any
// user could prevent a tag by creating a view.
func withoutExpired(env *stmt.Env, ex *stmt.Execution, tables []uint32, commit uint64) []uint32 {
	if env.Past == nil {
		return tables
	}
	return slices.DeleteFunc(tables, func(id uint32) bool {
		t := env.Past.State().Tables[id]
		if t == nil {
			return false
		}
		_, retained := clusterstate.Retains(t.Horizon(), commit)
		if !retained {
			ex.Notice("WARNING", sqlerr.NotCoveredByTag, fmt.Sprintf("the tag does not cover table %q, in which commit %d has expired", t.Def.Name, commit))
		}
		return !retained
	})
}

// dependenciesAt maps the ID of each view and function to the IDs of the objects that it uses. Like a
// query at a tag, it takes the definition at the given commit, or else the current one.
func dependenciesAt(env *stmt.Env, commit uint64) (map[uint32][]uint32, error) {
	uses := map[uint32][]uint32{}
	for _, o := range env.Catalog().Objects() {
		if o.Kind == catalog.KindView || o.Kind == catalog.KindFunction {
			uses[o.Id] = o.Uses
		}
	}
	if env.Past == nil {
		return uses, nil
	}
	past := clusterstate.Definitions{}
	for _, d := range env.Past.State().CatalogHistory(commit) {
		if d.Kind == catalog.KindView || d.Kind == catalog.KindFunction {
			past.Apply(d)
		}
	}
	for id, d := range past {
		var body catalog.Definition
		if err := json.Unmarshal(d.Body, &body); err != nil {
			return nil, fmt.Errorf("could not read %s %s as of commit %d: %w", d.Kind, d.Name, commit, err)
		}
		uses[id] = object.Uses(body.Refs)
	}
	return uses, nil
}

// validTimeOf evaluates a valid time and formats it independently of session settings. If typ is
// unknown, the value keeps its own type, so that a date is the same day in every time zone.
func validTimeOf(env *stmt.Env, ex *stmt.Execution, x *pg.Node, typ schema.Type) (string, error) {
	typed := x
	if typ != schema.Unknown {
		typed = syntax.CastNode(x, typ)
	}
	v, err := env.ValueOf(ex, typed)
	if err == nil && !v.Null && (!v.Type.IsTime() || v.Type.ID == schema.TypeTime) {
		v, err = env.ValueOf(ex, syntax.CastNode(x, schema.Timestamp))
	}
	switch {
	case err != nil:
		return "", err
	case v.Null:
		return "", sqlerr.New(sqlerr.InvalidParameter, "the valid time of a tag must not be null")
	}
	return textio.FormatValue(&fn.Context{Context: ex.Ctx}, v), nil
}

func dropTag(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	o := env.Catalog().ObjectNamed(catalog.KindTag, c.Tag)
	if o == nil || o.Name != c.Tag {
		return sqlerr.New(sqlerr.UnknownCommit, "tag %q does not exist", c.Tag)
	}
	if held := env.Catalog().ObjectNamed(catalog.KindHold, c.Tag); held != nil && held.Name == c.Tag {
		return LegalHoldError(held, "the tag with the same name")
	}
	return object.Apply(ex.Ctx, env, ex, ddl.DependentObjects, ddl.DropObject(o))
}
