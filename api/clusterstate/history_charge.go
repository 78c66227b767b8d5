package clusterstate

import (
	"cmp"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Estimates of the memory that the commit log never frees.
const (
	// permanentEntryBytes covers a recorded definition or token without its text.
	permanentEntryBytes = 256
	// deltaBytes covers a commit's entry in CommitRun.Times or in TableRun.Commits.
	deltaBytes = 4
	// markBytes covers a pb.CommitMark and the pb.TableRun that it may begin.
	markBytes = 320
)

// DefinitionBytes estimates the memory of a recorded definition. A cached result or a view can have a copy.
func DefinitionBytes(d *pb.Definition) int64 {
	return permanentEntryBytes + 2*int64(len(d.GetName())+len(d.GetBody()))
}

// TokenBytes estimates the memory of a recorded idempotency token.
func TokenBytes(token string) int64 { return permanentEntryBytes + 2*int64(len(token)) }

// ChargePermanent calls charge for each definition of c and for its token.
func ChargePermanent(c *pb.Commit, charge func(user string, bytes int64)) {
	for _, d := range c.GetDefinitions() {
		charge(cmp.Or(d.GetPayer(), c.Author), DefinitionBytes(d))
	}
	if c.GetToken() != "" && !c.Streamed {
		charge(c.Author, TokenBytes(c.Token))
	}
}

// chargesOf divides the memory of r, the summary of list, among the users. The author of a streamed commit is no user.
func chargesOf(r *pb.CommitRun, list []*pb.Commit) []*pb.HistoryCharge {
	marks := map[uint64]int{}
	for _, t := range r.Tables {
		for _, m := range t.Marks {
			marks[m.Number]++
		}
	}
	charges := map[string]*pb.HistoryCharge{}
	chargeOf := func(user string) *pb.HistoryCharge {
		if charges[user] == nil {
			charges[user] = &pb.HistoryCharge{User: user}
		}
		return charges[user]
	}
	for _, c := range list {
		ChargePermanent(c, func(user string, bytes int64) { chargeOf(user).PermanentBytes += bytes })
		if !c.Streamed {
			chargeOf(c.Author).SummaryBytes += int64(deltaBytes*(1+len(c.Tables)) + markBytes*marks[c.Number])
		}
	}
	return slices.SortedFunc(maps.Values(charges), func(a, b *pb.HistoryCharge) int { return cmp.Compare(a.User, b.User) })
}
