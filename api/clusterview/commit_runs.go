package clusterview

import (
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// tableRun holds one table's part of a pb.CommitRun, the compact form in which consecutive old
// commits are archived.
type tableRun struct {
	*pb.TableRun
	rows clusterstate.RowIndex
	// times maps commit numbers to commit times. It covers all commits of the enclosing
	// pb.CommitRun, including those to other tables.
	times clusterstate.TimeIndex
}

// addRun adds a run of archived commits to the index and removes the individual commits that the
// run replaces.
func (b *builder) addRun(r *pb.CommitRun) {
	e := b.editCommits(r.Last)
	e.addDefinitions(r.Definitions)
	b.unlinked = b.unlinked || r.First <= e.inherited
	e.runs = append(slices.Clip(e.runs), r)
	times := clusterstate.IndexTimes(r)
	for c := range clusterstate.PastCommits(r) {
		e.all = treemap.Delete(e.all, commitKey{number: c.Number})
	}
	e.times = append(slices.Clip(e.times), times)
	for _, tr := range r.Tables {
		t := e.bucket(tr.TableId, tr.FirstSeq)
		t.runs = append(slices.Clip(t.runs), tableRun{tr, clusterstate.IndexRows(tr), times})
		for c := range clusterstate.PastRowsOf(tr) {
			t.archived++
			t.m = treemap.Delete(t.m, commitKey{number: c.Number})
		}
		for _, m := range tr.Marks {
			t.recordEvents(m)
		}
	}
	b.setCommits(&e)
}

// OldCommits returns the runs of archived commits in ascending order.
func (s *State) OldCommits() []*pb.CommitRun { return s.commits.runs }

// HasAllCommits is false only in the temporary node of an offline verification, which can have just the
// commits that one query depends on. There, a timestamp resolves to the number before the next known
// commit, at which the query's tables have the same content.
func (s *State) HasAllCommits() bool {
	count := uint64(s.commits.all.Len())
	if runs := s.commits.runs; len(runs) > 0 {
		count += runs[len(runs)-1].Last
	}
	return count == s.Head()
}

// searchRuns binary-searches the archived commits for the first one for which reached is true, and
// returns the zero value if there is none. reached must also be true for all later commits.
func (s *State) searchRuns(reached func(clusterstate.PastCommit) bool) clusterstate.PastCommit {
	runs := s.commits.runs
	i := sort.Search(len(runs), func(i int) bool {
		return reached(clusterstate.PastCommit{Number: runs[i].Last, Index: runs[i].LastIndex, Micros: runs[i].LastMicros})
	})
	if i == len(runs) {
		return clusterstate.PastCommit{}
	}
	return s.commits.times[i].Search(reached)
}

// CommitMicros returns the time of a commit in µs, 0 if there is none.
func (s *State) CommitMicros(number uint64) int64 {
	if c := s.searchRuns(func(c clusterstate.PastCommit) bool { return c.Number >= number }); c.Number == number {
		return c.Micros
	}
	return s.Commit(number).GetTimeMicros()
}

func (c *tableCommits) firstRun(reaches func(*pb.TableRun) bool) int {
	return sort.Search(len(c.runs), func(i int) bool { return reaches(c.runs[i].TableRun) })
}

// runFrom binary-searches the runs (ranges of archived commits) for the first one for which reaches
// is true, and returns nil if there is none.
func (c *tableCommits) runFrom(reaches func(*pb.TableRun) bool) *tableRun {
	if i := c.firstRun(reaches); i < len(c.runs) {
		return &c.runs[i]
	}
	return nil
}

// spans yields each archived commit in r that wrote a row with sequence number seq or higher,
// together with its row range. It returns false if yield stopped the iteration.
func (r *tableRun) spans(seq uint64, yield func(CommitSpan) bool) bool {
	var cursor clusterstate.TimeCursor
	for c := range r.rows.From(func(c clusterstate.PastRows) bool { return c.EndSeq > seq }) {
		if c.FirstSeq < c.EndSeq && !yield(CommitSpan{c.Number, r.times.Seek(&cursor, c.Number), SeqRange{c.FirstSeq, c.EndSeq}}) {
			return false
		}
	}
	return true
}
