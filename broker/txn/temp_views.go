package txn

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Temporary views have the same representation as permanent ones. Their commands are applied
// locally instead of being sent to the controllers, and the session's catalog overlays them like
// uncommitted DDL.

// ApplyTempViewDDL applies the commands for temporary views, and returns the remaining commands.
func (tx *Txn) ApplyTempViewDDL(cmds []*pb.Command) ([]*pb.Command, error) {
	var others []*pb.Command
	for _, c := range cmds {
		o := c.GetPutObject().GetObject()
		space, _ := schema.SplitSchema(o.GetName())
		switch id := c.GetDeleteObject().GetId(); {
		case space == catalog.TempSchema:
			tx.SaveTemps()
			if err := tx.Temps.putView(o); err != nil {
				return nil, err
			}
			tx.keepForUndo(viewBytes(o))
		case id >= catalog.FirstTempID:
			tx.SaveTemps()
			tx.Temps.dropView(id)
		default:
			others = append(others, c)
		}
	}
	return others, nil
}

// viewBytes estimates the memory of a view. The session's catalog keeps its syntax tree, which can
// have a token for every byte.
func viewBytes(o *pb.SQLObject) int64 { return 4<<10 + 256*int64(len(o.Definition)) }

// putView adds a view, or replaces the one with its id.
func (t *TempSpace) putView(o *pb.SQLObject) error {
	if o.Id == 0 {
		oid, err := t.nextOID()
		if err != nil {
			return err
		}
		o.Id = catalog.ObjectID(oid)
	}
	o.Version++
	t.views = append(without(t.views, o.Id), o)
	t.version++
	return nil
}

// dropView drops a view and its dependents.
func (t *TempSpace) dropView(id uint32) {
	t.views = without(t.views, id)
	t.version++
	t.dropDependentViews(id)
}

func without(views []*pb.SQLObject, id uint32) []*pb.SQLObject {
	return slices.DeleteFunc(slices.Clone(views), func(o *pb.SQLObject) bool { return o.Id == id })
}

// dropDependentViews drops the views that depend on a temporary relation.
func (t *TempSpace) dropDependentViews(id uint32) {
	for _, o := range t.views {
		if slices.Contains(o.Uses, id) {
			t.dropView(o.Id)
		}
	}
}

// CheckNoViews returns an error if a view depends on the temporary table. The columns of such a
// table must not be changed.
func (t *TempSpace) CheckNoViews(x *TempTable) error {
	for _, o := range t.views {
		if slices.Contains(o.Uses, catalog.ObjectID(x.oid)) {
			return sqlerr.New(ddl.DependentObjects,
				"cannot alter the columns of temporary table %q because view %q depends on them",
				x.Table.Name, catalog.BaseName(o.Name)).
				WithHint("Drop the view first, and create it again afterwards.")
		}
	}
	return nil
}

// viewChanges returns the views as changes for the catalog overlay.
func (t *TempSpace) viewChanges() []*pb.Change {
	out := make([]*pb.Change, len(t.views))
	for i, o := range t.views {
		out[i] = &pb.Change{Entity: &pb.Change_Object{Object: o}}
	}
	return out
}
