package state

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// A busy stream produces hundreds of thousands of commits a day, so the state keeps only recent
// commits in full. Older commits are archived into runs. A run summarizes consecutive commits in a
// few bytes each, which suffices for time travel. Authors, messages and digests move to records in
// the deep store, or stay in the state if there is no deep store.

func runEntity(r *pb.CommitRun) *pb.Change {
	return &pb.Change{Entity: &pb.Change_CommitRun{CommitRun: r}}
}

// Entities yields the log as changes for watchers and snapshots: first the runs of archived
// commits, then the unarchived commits. It returns false if yield does.
func (l *CommitLog) Entities(yield func(*pb.Change) bool) bool {
	for r := range valuesWithPrefix(l.runs, "") {
		if !yield(runEntity(r)) {
			return false
		}
	}
	for c := range l.All() {
		if !yield(commitEntity(c)) {
			return false
		}
	}
	return true
}

// AddRun stores a run of archived commits, and indexes its idempotency tokens and the tables that
// it changed.
func (l *CommitLog) AddRun(r *pb.CommitRun) {
	l.runs.Set(key64(r.GetLast()), r)
	// Apply the catalog definitions in r only if its commits are new to this log. Otherwise they
	// were applied when the individual commits were added.
	if r.GetLast() > l.head {
		l.addDefinitions(r.Definitions)
		l.permanentBytes += definitionBytes(r.Definitions)
		for _, c := range r.Charges {
			l.chargePermanent(c.User, c.PermanentBytes)
		}
	}
	l.head = max(l.head, r.GetLast())
	for _, c := range r.GetCharges() {
		addToSum(&l.summaryByUser, c.User, c.SummaryBytes)
		l.summaryBytes += c.SummaryBytes
	}
	for _, k := range r.GetTokens() {
		l.addToken(k.Token, k.Number)
	}
	for _, t := range r.GetTables() {
		key := key32(t.GetTableId())
		last, _ := l.lastChange.Get(key)
		l.lastChange.Set(key, max(last, t.GetLast()))
	}
}

// RunsFrom returns, in order, the runs of archived commits that end at or after the given commit.
func (l *CommitLog) RunsFrom(number uint64) (runs []*pb.CommitRun) {
	for _, r := range entriesFrom(l.runs, key64(number)) {
		runs = append(runs, r)
	}
	return runs
}

// runOf returns the run that contains a commit, or nil if the commit is not archived.
func (l *CommitLog) runOf(number uint64) *pb.CommitRun {
	for _, r := range entriesFrom(l.runs, key64(number)) {
		if r.First <= number {
			return r
		}
		break
	}
	return nil
}

// PastCommit returns the time and log index of a commit, archived or not, or zero if it does not
// exist.
func (l *CommitLog) PastCommit(number uint64) clusterstate.PastCommit {
	for c := range clusterstate.PastCommits(l.runOf(number)) {
		if c.Number == number {
			return c
		}
	}
	c := l.Commit(number)
	return clusterstate.PastCommit{Number: c.GetNumber(), Micros: c.GetTimeMicros(), Index: c.GetIndex()}
}

// RunAt returns the run of archived commits that starts at commit number first, or nil.
func (l *CommitLog) RunAt(first uint64) *pb.CommitRun {
	if r := l.runOf(first); r.GetFirst() == first {
		return r
	}
	return nil
}

// OldCommits returns the oldest n unarchived commits. It returns nil if fewer than keep would remain, or
// if the log is an excerpt (see clusterview.State.HasAllCommits).
func (l *CommitLog) OldCommits(n, keep int) (list []*pb.Commit) {
	if l.commits.Len() < n+keep {
		return nil
	}
	for c := range l.All() {
		if list = append(list, c); len(list) == n {
			break
		}
	}
	if first := list[0].Number; first+uint64(l.commits.Len()) != l.head+1 || first > 1 && l.runOf(first-1) == nil {
		return nil
	}
	return list
}

// commitBytes estimates the memory that archiving a commit frees in a process that has all roles.
func commitBytes(c *pb.Commit) int64 {
	const entryBytes, blockBytes = 512, 128
	n := entryBytes + len(c.GetMessage())
	for _, t := range c.GetTables() { // one for each bucket
		n += entryBytes + blockBytes*len(t.GetBlocks())
	}
	return int64(n)
}

// ExcessCommits returns 0 if the unarchived commits take at most limit bytes. Otherwise it returns how many of the
// oldest ones take half of that, so that runs do not become tiny. The latest commit is never among them.
func (l *CommitLog) ExcessCommits(limit int64) (n int) {
	if l.recordBytes <= limit {
		return 0
	}
	var size int64
	for c := range l.All() {
		if size > limit/2 || c.Number == l.head {
			break
		}
		n, size = n+1, size+commitBytes(c)
	}
	return n
}

// Archive replaces the oldest commits with a run, their compact archived form.
func (l *CommitLog) Archive(e logEntry, c *pb.ArchiveCommits) (proto.Message, error) {
	r := c.GetRun()
	if old, ok := l.runs.Get(key64(r.GetLast())); ok && old.First == r.First {
		return nil, nil
	}
	last, first := l.Commit(r.GetLast()), uint64(0)
	for oldest := range l.All() {
		first = oldest.Number
		break
	}
	switch {
	case last == nil || r.GetFirst() != first || !bytes.Equal(last.Hash, r.Hash):
		return nil, apierr.Conflict("cannot archive commits %d to %d: they do not match the oldest unarchived commits, which begin at commit %d",
			r.GetFirst(), r.GetLast(), first)
	case last.Number == l.head:
		return nil, apierr.Conflict("cannot archive commit %d because it is the latest commit", last.Number)
	case r.Object == "":
		return nil, apierr.Invalid("cannot archive commits %d to %d: the request must name the object that holds their records", r.First, r.Last)
	}
	for n := r.First; n <= r.Last; n++ {
		l.recordBytes -= commitBytes(l.Commit(n))
		l.commits.Delete(key64(n))
	}
	l.AddRun(r)
	e.Emit(runEntity(r))
	return nil, nil
}

// Snapshot emits the key hashes. Entities yields the rest of the log.
func (l *CommitLog) Snapshot(put func(*pb.SnapshotRecord) bool) {
	for k := range valuesWithPrefix(l.keys, "") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_CommitKeys{CommitKeys: k}})
	}
}
