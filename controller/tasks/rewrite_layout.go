package tasks

import (
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func init() {
	// ALTER TABLE starts a rewrite, and its plan grows by one subtask per round.
	Add(&Type{Name: schema.TaskRewrite, Urgent: true})
}

// RewriteRound returns the subtask for the current round of a table's rewrite, given the earlier ones.
// It returns false while some of the round's rows are not in the deep store.
func RewriteRound(st *state.State, tab *pb.Table, earlier []Subtask) (Subtask, bool) {
	copied := map[string]bool{}
	for _, s := range earlier {
		for _, name := range s.Reads {
			copied[name] = true
		}
	}
	s := Subtask{Table: tab.Id}
	for b, end := range tab.Rewrite.Ends {
		segs, waits := durablePrefix(st, tab.Id, schema.Bucket(b), end)
		if waits != nil {
			return s, false
		}
		for _, seg := range segs {
			if seg.FirstSeq < end && seg.Rows > 0 && !copied[seg.Name] {
				s.Reads, s.Rows, s.Bytes = append(s.Reads, seg.Name), s.Rows+seg.Rows, s.Bytes+seg.Bytes
			}
		}
	}
	return s, true
}
