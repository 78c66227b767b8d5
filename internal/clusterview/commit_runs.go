package clusterview

import (
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// tableRun holds one table's part of a run of archived commits.
type tableRun struct {
	*pb.TableRun
	of *pb.CommitRun
}

// addRun replaces commits with their archived run.
func (b *builder) addRun(r *pb.CommitRun) {
	n := b.nextCommits(r.Last)
	n.addDefinitions(r.Definitions)
	b.unlinked = b.unlinked || r.First <= n.inherited
	n.runs = append(slices.Clip(n.runs), r)
	for c := range clusterstate.PastCommits(r) {
		n.all = treemap.Delete(n.all, commitKey{number: c.Number})
	}
	for _, tr := range r.Tables {
		t := n.of[tr.TableId]
		t.runs = append(slices.Clip(t.runs), tableRun{tr, r})
		for c := range clusterstate.PastRowsOf(tr) {
			t.m = treemap.Delete(t.m, commitKey{number: c.Number})
		}
		for _, m := range tr.Marks {
			t.recordEvents(m)
		}
		b.setTableCommits(&n, tr.TableId, t)
	}
	b.commits = n
}

// OldCommits returns the runs of archived commits in ascending order.
func (s *State) OldCommits() []*pb.CommitRun { return s.commits.runs }

// runFrom returns the first run that satisfies the monotonic predicate, or nil.
func (s *State) runFrom(reaches func(*pb.CommitRun) bool) *pb.CommitRun {
	runs := s.commits.runs
	if i := sort.Search(len(runs), func(i int) bool { return reaches(runs[i]) }); i < len(runs) {
		return runs[i]
	}
	return nil
}

// CommitMicros returns the time of a commit in µs, 0 if there is none.
func (s *State) CommitMicros(number uint64) int64 {
	if r := s.runFrom(func(r *pb.CommitRun) bool { return r.Last >= number }); r != nil {
		for c := range clusterstate.PastCommits(r) {
			if c.Number == number {
				return c.Micros
			}
		}
	}
	return s.Commit(number).GetTimeMicros()
}

func (c *tableCommits) firstRun(reaches func(*pb.TableRun) bool) int {
	return sort.Search(len(c.runs), func(i int) bool { return reaches(c.runs[i].TableRun) })
}

// runFrom returns the first run that satisfies the monotonic predicate, or nil.
func (c *tableCommits) runFrom(reaches func(*pb.TableRun) bool) *tableRun {
	if i := c.firstRun(reaches); i < len(c.runs) {
		return &c.runs[i]
	}
	return nil
}

// spans yields the run's commits that wrote rows at or after seq. It returns false if yield does.
func (r *tableRun) spans(seq uint64, yield func(CommitSpan) bool) bool {
	micros := make([]int64, 0, r.of.Last-r.of.First+1)
	for c := range clusterstate.PastCommits(r.of) {
		micros = append(micros, c.Micros)
	}
	for c := range clusterstate.PastRowsOf(r.TableRun) {
		if c.EndSeq <= seq || c.FirstSeq == c.EndSeq {
			continue
		}
		if !yield(CommitSpan{c.Number, micros[c.Number-r.of.First], SeqRange{c.FirstSeq, c.EndSeq}}) {
			return false
		}
	}
	return true
}
