package tables

import (
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// catalogShare is the part of the controller's memory that the definitions of one owner may take. Every
// node holds all definitions and cannot evict them, so too many would end it again after each restart.
const catalogShare = 16

// checkCatalogSize rejects changes that grow an owner's definitions beyond the limit. Administrators
// have no limit.
func checkCatalogSize(before, after *state.State, changes []*pb.Change) error {
	owners := map[string]bool{}
	for _, c := range changes {
		switch {
		case c.Deleted:
		case c.GetTable() != nil:
			owners[after.Owner(c.GetTable().Id)] = true
		case c.GetObject() != nil:
			owners[after.ObjectOwner(c.GetObject())] = true
		}
	}
	limit := resource.Process().Total / catalogShare
	for owner := range owners {
		if owner == "" || after.User(owner).GetAdmin() {
			continue
		}
		if size := after.CatalogBytes(owner); size > limit && size > before.CatalogBytes(owner) {
			return api.Errorf(http.StatusInsufficientStorage, "the definitions of the objects that %q owns would take %s of memory, but the limit is %s: "+
				"drop objects, and use PURGE DROPPED TABLE", owner, resource.Bytes(size), resource.Bytes(limit))
		}
	}
	return nil
}
