package session

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Temporary views are objects like those of the cluster's state, but only their session has
// them: commands about them end here, and the session's catalog shows them as changes that
// are not published.

// firstTempID is where the ids of what only a session has begin.
var firstTempID = catalog.ObjectID(firstTempOID)

// resolveViewName is where a new view is to be: among what only the session has, if it is
// temporary or reads anything temporary.
func resolveViewName(env *Env, r *Execution, v *pg.RangeVar, readsOwn bool) (Name, error) {
	if !isTemporary(v) && !readsOwn {
		return resolveNewName(env, v.Schemaname, v.Relname, int(v.Location))
	}
	if v.Schemaname != "" && v.Schemaname != tempSchema {
		return Name{}, sqlerr.New(invalidDefinition, "cannot create temporary relation in non-temporary schema").At(int(v.Location))
	}
	if !isTemporary(v) {
		r.notice("NOTICE", sqlerr.SuccessfulCompletion, `view "`+v.Relname+`" will be a temporary view`)
	}
	return Name{raw: schema.JoinSchema(tempSchema, v.Relname), base: v.Relname, schema: tempSchema}, nil
}

// applyTempViewDDL carries out the commands that are about what only the session has, and returns
// the others.
func (tx *Txn) applyTempViewDDL(cmds []*pb.Command) []*pb.Command {
	var others []*pb.Command
	for _, c := range cmds {
		o := c.GetPutObject().GetObject()
		space, _ := schema.SplitSchema(o.GetName())
		switch id := c.GetDeleteObject().GetId(); {
		case space == tempSchema:
			tx.saveTemps()
			tx.temps.putView(o)
		case id >= firstTempID:
			tx.saveTemps()
			tx.temps.dropView(id)
		default:
			others = append(others, c)
		}
	}
	return others
}

// putView adds a view, or replaces the one with its id.
func (t *TempSpace) putView(o *pb.SQLObject) {
	if o.Id == 0 {
		t.made++
		o.Id = catalog.ObjectID(firstTempOID + 8*t.made)
	}
	o.Version++
	t.views = append(without(t.views, o.Id), o)
	t.version++
}

// dropView forgets a view and those that read it.
func (t *TempSpace) dropView(id uint32) {
	t.views = without(t.views, id)
	t.version++
	t.dropReaders(id)
}

func without(views []*pb.SQLObject, id uint32) []*pb.SQLObject {
	return slices.DeleteFunc(slices.Clone(views), func(o *pb.SQLObject) bool { return o.Id == id })
}

// dropReaders forgets the views that read a relation of the session.
func (t *TempSpace) dropReaders(id uint32) {
	for _, o := range t.views {
		if slices.Contains(o.Uses, id) {
			t.dropView(o.Id)
		}
	}
}

// checkNoViews refuses to change the columns of a table that views read.
func (t *TempSpace) checkNoViews(x *TempTable) error {
	for _, o := range t.views {
		if slices.Contains(o.Uses, catalog.ObjectID(x.oid)) {
			return sqlerr.New(dependentObjects, "cannot alter the columns of temporary table %q because view %q depends on them", x.table.Name, baseName(o.Name)).
				WithHint("Drop the view first, and create it again afterwards.")
		}
	}
	return nil
}

// viewChanges are what the views change in the cluster's state for the session.
func (t *TempSpace) viewChanges() []*pb.Change {
	out := make([]*pb.Change, len(t.views))
	for i, o := range t.views {
		out[i] = &pb.Change{Entity: &pb.Change_Object{Object: o}}
	}
	return out
}
