package state

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// A busy stream produces hundreds of thousands of commits a day, so the state keeps only recent
// commits in full. Older commits are archived into runs, which take a few bytes per commit and
// suffice for time travel. Authors, messages and digests move to records in the deep store, or stay
// in the state if there is no deep store.

func runEntity(r *pb.CommitRun) *pb.Change {
	return &pb.Change{Entity: &pb.Change_CommitRun{CommitRun: r}}
}

// commitEntities yields the archived runs, then the unarchived commits.
func (s *State) commitEntities(yield func(*pb.Change) bool) bool {
	return each(s.runs.values(""), yield, runEntity) && each(s.Commits(), yield, commitEntity)
}

// addRun stores a run and indexes its tokens and tables.
func (s *State) addRun(r *pb.CommitRun) {
	s.runs.set(indexKey(r.GetLast()), r)
	s.head = max(s.head, r.GetLast())
	for _, k := range r.GetTokens() {
		s.tokens.set(k.Token, k.Number)
	}
	for _, t := range r.GetTables() {
		key := tableKey(t.GetTableId())
		last, _ := s.touched.get(key)
		s.touched.set(key, max(last, t.GetLast()))
	}
}

// runOf returns the run that contains a commit, or nil if the commit is not archived.
func (s *State) runOf(number uint64) *pb.CommitRun {
	for _, r := range s.runs.from(indexKey(number)) {
		if r.First <= number {
			return r
		}
		break
	}
	return nil
}

// PastCommit returns the time and log index of a commit, archived or not, or zero if it does not
// exist.
func (s *State) PastCommit(number uint64) clusterstate.PastCommit {
	for c := range clusterstate.PastCommits(s.runOf(number)) {
		if c.Number == number {
			return c
		}
	}
	c := s.Commit(number)
	return clusterstate.PastCommit{Number: c.GetNumber(), Micros: c.GetTimeMicros(), Index: c.GetIndex()}
}

// CommitRecords returns the run that starts at commit first, or nil, and its records if they are
// stored inline.
func (s *State) CommitRecords(first uint64) (*pb.CommitRun, []byte) {
	r := s.runOf(first)
	if r.GetFirst() != first {
		return nil, nil
	}
	packed, _ := s.packed.get(indexKey(first))
	return r, packed.GetData()
}

// OldCommits returns the oldest n unarchived commits and the hash of their predecessor. It returns
// nil if fewer than keep would remain.
func (s *State) OldCommits(n, keep int) (before []byte, list []*pb.Commit) {
	if s.commits.len() < n+keep {
		return nil, nil
	}
	for c := range s.Commits() {
		if list = append(list, c); len(list) == n {
			break
		}
	}
	last, _ := s.runs.get(indexKey(list[0].Number - 1))
	return last.GetHash(), list
}

// archiveCommits replaces the oldest commits with a run.
func (t *tx) archiveCommits(c *pb.ArchiveCommits) (proto.Message, error) {
	r := c.GetRun()
	if old, ok := t.runs.get(indexKey(r.GetLast())); ok && old.First == r.First {
		return nil, nil
	}
	last, first := t.Commit(r.GetLast()), uint64(0)
	for oldest := range t.Commits() {
		first = oldest.Number
		break
	}
	switch {
	case last == nil || r.GetFirst() != first || !bytes.Equal(last.Hash, r.Hash):
		return nil, conflict("cannot archive commits %d to %d: they do not match the oldest unarchived commits, which begin at commit %d", r.GetFirst(), r.GetLast(), first)
	case last.Number == t.head:
		return nil, conflict("cannot archive commit %d because it is the latest commit", last.Number)
	case r.Object == "" && len(c.Records) == 0:
		return nil, invalid("cannot archive commits %d to %d: the command has neither their records nor a deep store location", r.First, r.Last)
	}
	for n := r.First; n <= r.Last; n++ {
		t.commits.delete(indexKey(n))
	}
	t.addRun(r)
	if r.Object == "" {
		t.packed.set(indexKey(r.First), &pb.CommitRecords{First: r.First, Data: slices.Clone(c.Records)})
	}
	t.changed(runEntity(r))
	return nil, nil
}
