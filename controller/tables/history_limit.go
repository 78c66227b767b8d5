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

// historyShare is the part of the controller's memory beyond which only administrators can add definitions and tokens
// to the commit log. Nothing ever frees those.
const historyShare = 8

// checkHistorySize rejects a user who has taken three quarters of what the other users have left of historyShare, so
// that some always remains for the next user.
func checkHistorySize(st *state.State, user string) error {
	own := st.CommitLog().PermanentBytesOf(user)
	others := st.CommitLog().PermanentBytes() - own
	if limit := (resource.Process().Total/historyShare - others) * 3 / 4; own > limit && isLimited(st, user) {
		return api.Errorf(http.StatusInsufficientStorage, "the definitions and commit tokens of %q in the commit log take %s of memory, "+
			"and only administrators can add more beyond %s: give the cluster's processes more memory", user, resource.Bytes(own), resource.Bytes(max(limit, 0)))
	}
	return nil
}

// checkNewDefinitions rejects changes that add definitions beyond a user's limit. Objects can always be dropped.
func checkNewDefinitions(before, after *state.State, changes []*pb.Change, user string) error {
	grew := after.CommitLog().PermanentBytes() > before.CommitLog().PermanentBytes()
	for _, c := range changes {
		switch tab, o := c.GetTable(), c.GetObject(); {
		case c.Deleted:
		case tab.GetTemporal() && (grew || before.Table(tab.Id) == nil), // a later commit charges a new table to its owner
			o != nil && grew && clusterstate.MayBeCovered(o):
			if err := cmp.Or(checkHistorySize(after, user), checkHistorySize(after, after.Owner(tab.GetId()))); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkNewTokens rejects a command that adds a token beyond its author's limit. A retry adds none, and
// neither does a stream.
func checkNewTokens(st *state.State, cmd *pb.Command) error {
	for _, part := range partsOf(cmd) {
		writes := part.GetCommitWrites()
		if info := writes.GetInfo(); info.GetToken() != "" && !state.FromStream(writes) {
			if _, known := st.CommitLog().ByToken(info.Token); !known {
				return checkHistorySize(st, info.Author)
			}
		}
	}
	return nil
}
