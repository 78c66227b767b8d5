package tables

import (
	"cmp"
	"context"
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
	owners, ownerOf := map[string]bool{}, after.CachedOwner()
	for _, c := range changes {
		switch {
		case c.Deleted:
		case c.GetTable() != nil:
			owners[ownerOf(c.GetTable().Id)] = true
		case c.GetObject() != nil:
			owners[ownerOf(state.OwningID(c.GetObject()))] = true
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

// ProposeWithinLimit proposes any command. If it has definitions of a user other than an administrator, it
// first calls checkCatalogSize on the latest state, because each of the user's concurrent transactions has
// passed that check only alone.
func (mgr *Manager) ProposeWithinLimit(ctx context.Context, cmd *pb.Command) (res *pb.ApplyResponse, err error) {
	user := definerOf(cmd)
	if user == "" || mgr.Cluster.State().User(user).GetAdmin() {
		return mgr.Cluster.Propose(ctx, cmd)
	}
	ended := mgr.Commits.Run(ctx, user, func() {
		if err = mgr.checkCommit(ctx, cmd, user); err == nil {
			res, err = mgr.Cluster.Propose(ctx, cmd)
		}
	})
	return res, cmp.Or(ended, err)
}

// checkCommit applies the DDL of cmd to a copy of the latest state, and checks the size of the result.
func (mgr *Manager) checkCommit(ctx context.Context, cmd *pb.Command, user string) error {
	if err := mgr.Cluster.CatchUp(ctx); err != nil {
		return err
	}
	before := mgr.Cluster.State()
	if _, done := before.Applied(cmd.Key); done {
		return nil
	}
	d := &ddlChecker{mgr: mgr, st: before}
	for _, part := range partsOf(cmd) {
		if part.GetCommitWrites() == nil {
			_ = d.apply(part, user) // the proposal reports a conflict
		}
	}
	return checkCatalogSize(before, d.st, d.changes)
}

// definerOf returns the user for whom cmd creates or changes a table or an object, or "".
func definerOf(cmd *pb.Command) string {
	for _, part := range partsOf(cmd) {
		if part.GetCreateTable() != nil || part.GetChangeTable() != nil || part.GetPutObject() != nil {
			return cmp.Or(part.User, cmd.User)
		}
	}
	return ""
}

// partsOf returns the commands of a batch, or cmd itself.
func partsOf(cmd *pb.Command) []*pb.Command {
	if batch := cmd.GetBatch(); batch != nil {
		return batch.Commands
	}
	return []*pb.Command{cmd}
}
