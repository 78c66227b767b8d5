package state

import (
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestDeleteFollowsDependencies(t *testing.T) {
	objs, e := &objectCatalog{}, logEntry{Index: 1, Command: &pb.Command{}, Emit: func(*pb.Change) {}}
	objs.Set(e, &pb.SQLObject{Id: 1, Kind: "view"})
	objs.Set(e, &pb.SQLObject{Id: 2, Kind: "view", Uses: []uint32{1}})
	objs.Set(e, &pb.SQLObject{Id: 3, Kind: "comment", Uses: []uint32{2}})
	if _, err := objs.Delete(e, &pb.DeleteObject{Id: 1}); !errors.Is(err, api.ErrConflict) {
		t.Errorf("dropping a view that another view uses: %v", err)
	}
	if _, err := objs.Delete(e, &pb.DeleteObject{Id: 2}); err != nil || objs.Get(3) != nil {
		t.Errorf("dropping a view with a comment: %v, comment %v", err, objs.Get(3))
	}
}

func TestObjectLookupsUseCurrentIndexes(t *testing.T) {
	objs, e := &objectCatalog{}, logEntry{Index: 1, Command: &pb.Command{}, Emit: func(*pb.Change) {}}
	objs.Set(e, &pb.SQLObject{Id: 3, Kind: "view", Name: "old", Uses: []uint32{1}})
	objs.Set(e, &pb.SQLObject{Id: 3, Kind: "view", Name: "οδος", Uses: []uint32{2}})
	objs.Set(e, &pb.SQLObject{Id: 4, Kind: "comment", Uses: []uint32{3}})
	objs.others = sortedMap[*pb.SQLObject]{} // a scan now finds nothing
	if objs.Named("view", "old") != nil || objs.CheckUnused(1, "") != nil {
		t.Error("the replaced version is still indexed")
	}
	if objs.Named("view", "ΟΔΟΣ") == nil || objs.CheckUnused(2, "") == nil || len(objs.OwnedBy(3)) != 1 {
		t.Error("the current version is not indexed")
	}
	if _, err := objs.Delete(e, &pb.DeleteObject{Id: 3}); err != nil || objs.byName.Len()+objs.byUse.Len() > 0 {
		t.Errorf("dropping the view left %d names and %d uses: %v", objs.byName.Len(), objs.byUse.Len(), err)
	}
}
