package tables

import (
	"cmp"
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// checkHistorySize rejects a user, other than an administrator, who exceeds a share of resource.StateBudget.History.
func (mgr *Manager) checkHistorySize(st *state.State, user string) error {
	own := st.CommitLog().PermanentBytesOf(user)
	others := st.CommitLog().PermanentBytes() - own
	if limit := resource.FairShare(mgr.Budget.History, others); own > limit && st.IsLimited(user) {
		return api.Errorf(http.StatusInsufficientStorage, "the definitions and commit tokens of %q in the commit log take %s of memory, "+
			"and only administrators can add more beyond %s: give the cluster's processes more memory", user, resource.Bytes(own), resource.Bytes(limit))
	}
	return nil
}

// checkNewDefinitions rejects changes that add definitions beyond a user's limit. Objects can always be dropped.
func (mgr *Manager) checkNewDefinitions(before, after *state.State, changes []*pb.Change, user string) error {
	grew := after.CommitLog().PermanentBytes() > before.CommitLog().PermanentBytes()
	for _, c := range changes {
		switch tab, o := c.GetTable(), c.GetObject(); {
		case c.Deleted:
		case tab.GetTemporal() && (grew || before.Table(tab.Id) == nil), // a later commit charges a new table to its owner
			o != nil && grew && clusterstate.MayBeCovered(o):
			if err := cmp.Or(mgr.checkHistorySize(after, user), mgr.checkHistorySize(after, after.Owner(tab.GetId()))); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkNewTokens rejects a command that adds a token beyond its author's limit. A retry adds none, and
// neither does a stream.
func (mgr *Manager) checkNewTokens(st *state.State, cmd *pb.Command) error {
	for _, part := range partsOf(cmd) {
		writes := part.GetCommitWrites()
		if info := writes.GetInfo(); info.GetToken() != "" && !state.FromStream(writes) {
			if _, known := st.CommitLog().ByToken(info.Token); !known {
				return mgr.checkHistorySize(st, info.Author)
			}
		}
	}
	return nil
}
