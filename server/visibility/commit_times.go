package visibility

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/api/clusterview"
)

// commitsPerLookup is the approximate cost of looking up one commit in the cluster state, relative
// to the cost of adding one commit to a commitList.
const commitsPerLookup = 16

// commitTimes maps rows to their commits and commit times. The goroutines of one leaf share it.
//
// A query for a few rows must not pay for all commits of the table, so commitTimes starts with
// lookups in the cluster state. It switches to a faster list of all commits once the lookups have
// cost as much as building that list.
type commitTimes struct {
	st     *clusterview.State
	bucket clusterview.Bucket
	now    int64 // the time of the statement, µs

	lookupsLeft atomic.Int64
	all         atomic.Pointer[commitList]
}

// commitList holds the commits that wrote rows, in ascending order.
type commitList struct {
	ends    []uint64 // for each commit, the sequence number after its last row
	commits []uint64
	micros  []int64
}

func newCommitTimes(st *clusterview.State, b clusterview.Bucket, now int64) *commitTimes {
	c := &commitTimes{st: st, bucket: b, now: now}
	c.lookupsLeft.Store(int64(b.CommitCount()/commitsPerLookup) + 1)
	return c
}

// list returns all commits of the bucket, building the list once c.lookupsLeft calls have been
// made. Until then it returns nil, and the caller must look up its commit in the cluster state.
func (c *commitTimes) list() *commitList {
	if l := c.all.Load(); l != nil || c.lookupsLeft.Add(-1) != 0 {
		return l
	}
	l := &commitList{}
	for x := range c.bucket.CommitRows(0) {
		l.ends, l.commits, l.micros = append(l.ends, x.Rows.To), append(l.commits, x.Number), append(l.micros, x.Micros)
	}
	c.all.Store(l)
	return l
}

// CommitOf implements temporal.Commits. Rows of an open transaction belong to the next commit.
func (c *commitTimes) CommitOf(seq uint64) (commit uint64) {
	if l := c.list(); l == nil {
		commit, _ = c.bucket.CommitOf(seq)
	} else if i := countAtMost(l.ends, seq); i < len(l.ends) {
		return l.commits[i]
	}
	return cmp.Or(commit, c.st.Head()+1)
}

// Micros implements temporal.Commits. It uses the statement's time for the pending commit.
func (c *commitTimes) Micros(commit uint64) int64 {
	if l := c.list(); l != nil {
		if i, found := slices.BinarySearch(l.commits, commit); found {
			return l.micros[i]
		}
	}
	return cmp.Or(c.bucket.SystemMicros(c.st, commit), c.now)
}
