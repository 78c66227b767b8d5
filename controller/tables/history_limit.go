package tables

import (
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// historyShare is the part of the controller's memory beyond which only administrators can add definitions and tokens
// to the commit log. Nothing ever frees those. All users share the limit, because archived commits have no authors.
const historyShare = 8

func checkHistorySize(st *state.State) error {
	if size, limit := st.CommitLog().PermanentBytes(), resource.Process().Total/historyShare; size > limit {
		return api.Errorf(http.StatusInsufficientStorage, "the definitions and commit tokens in the commit log take %s of memory, "+
			"and only administrators can add more beyond %s: give the cluster's processes more memory", resource.Bytes(size), resource.Bytes(limit))
	}
	return nil
}

// checkNewDefinitions rejects changes that add definitions to a full commit log. Objects can always be dropped.
func checkNewDefinitions(before, after *state.State, changes []*pb.Change) error {
	grew := after.CommitLog().PermanentBytes() > before.CommitLog().PermanentBytes()
	for _, c := range changes {
		switch tab, o := c.GetTable(), c.GetObject(); {
		case c.Deleted:
		case tab.GetTemporal() && (grew || before.Table(tab.Id) == nil), // a later commit records a new table
			o != nil && grew && clusterstate.MayBeCovered(o):
			return checkHistorySize(after)
		}
	}
	return nil
}

// checkNewTokens rejects a command that adds an ordinary user's token to a full commit log. A retry adds none, and
// neither does a stream.
func checkNewTokens(st *state.State, cmd *pb.Command) error {
	for _, part := range partsOf(cmd) {
		writes := part.GetCommitWrites()
		if info := writes.GetInfo(); info.GetToken() != "" && isLimited(st, info.Author) && !state.FromStream(writes) {
			if _, known := st.CommitLog().ByToken(info.Token); !known {
				return checkHistorySize(st)
			}
		}
	}
	return nil
}
