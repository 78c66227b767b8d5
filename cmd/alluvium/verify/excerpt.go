package verify

import (
	"cmp"
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/recovery"
)

// excerpt describes the part of the commit log on which a receipt depends.
//
// The summaries in the cluster state say which commits changed a table, but are not signed. The Merkle
// tree proves that each of those commits is authentic, and the totals in a checkpoint prove that there are
// no others. Commits after the latest checkpoint have no totals, so all of them are read.
type excerpt struct {
	// tables holds the IDs of the receipt's tables and of those that they inherit commits from.
	tables []uint32
	// objects holds the IDs of the objects that the query may use. A query that needs another tag fails.
	objects map[uint32]bool
}

// includes reports whether the excerpt has the definitions of an object. A nil excerpt is the whole log.
func (e *excerpt) includes(kind string, id uint32) bool {
	return e == nil || e.objects[id] || kind != clusterstate.KindTag && kind != clusterstate.KindHold
}

// checkExcerpt reads and checks only the commits on which the receipt depends.
func (v *verifier) checkExcerpt(ctx context.Context) (err error) {
	if v.tree, err = recovery.OpenCommitTree(ctx, v.Store, v.st.CommitLog()); err != nil {
		return err
	}
	v.excerpt = &excerpt{tables: slices.Clone(v.report.Receipt.Tables)}
	for _, id := range v.report.Receipt.Tables {
		for _, a := range v.st.Table(id).GetAncestors() { // checkDefinitions verifies the list
			v.excerpt.tables = append(v.excerpt.tables, a.TableId)
		}
	}
	if err := v.addCommits(v.scanSummaries()); err != nil {
		return err
	}
	if !slices.IsSortedFunc(v.definitions, func(a, b *pb.Definition) int { return cmp.Compare(a.Commit, b.Commit) }) {
		return forged(1, "the definitions are out of order")
	}
	if err := v.checkSignatures(); err != nil {
		return err
	}
	if v.report.Checkpoint == nil {
		return ErrUnsigned
	}
	counted := v.report.Checkpoint.Commit
	v.definitions = v.definitionHistory(counted)
	v.commits = slices.DeleteFunc(v.commits, func(c *pb.Commit) bool { return c.Number > counted })
	for n := counted; n < v.report.Commits; n++ {
		c, err := v.tree.Commit(n + 1)
		if err != nil {
			return err
		}
		v.commits, v.definitions = append(v.commits, c), append(v.definitions, c.Definitions...)
	}
	return cmp.Or(v.addCommits(v.selectContext()), v.checkOrder())
}

// scanSummaries returns the commits that changed the excerpt's tables and sets v.definitions, both as the
// cluster state claims them to be.
func (v *verifier) scanSummaries() (numbers []uint64) {
	log := v.st.CommitLog()
	for _, r := range log.RunsFrom(0) {
		v.definitions = append(v.definitions, r.Definitions...)
		for _, t := range r.Tables {
			if slices.Contains(v.excerpt.tables, t.TableId) {
				for c := range clusterstate.PastRowsOf(t) {
					numbers = append(numbers, c.Number)
				}
			}
		}
	}
	for c := range log.All() {
		v.definitions = append(v.definitions, c.Definitions...)
		if slices.ContainsFunc(c.Tables, func(t *pb.TableCommit) bool { return slices.Contains(v.excerpt.tables, t.TableId) }) {
			numbers = append(numbers, c.Number)
		}
	}
	return numbers
}

// selectContext sets the excerpt's objects. It returns the commits that the query needs although they may
// not change its tables: those that define objects, and those at which retained history begins or ends.
// The latter make a timestamp resolve to the right side of each boundary.
func (v *verifier) selectContext() []uint64 {
	r := v.report.Receipt
	numbers := []uint64{r.Snapshot, v.report.Checkpoint.Commit}
	v.excerpt.objects = v.dependencies(v.definitions)
	for _, id := range r.Tables {
		horizon := v.st.Table(id).GetHorizon()
		numbers = append(numbers, horizon.GetCommit())
		for _, p := range horizon.GetPins() {
			numbers, v.excerpt.objects[p.Hold] = append(numbers, p.From, p.To+1), true
		}
	}
	for _, d := range v.definitions {
		if v.excerpt.includes(d.Kind, d.Id) {
			numbers = append(numbers, d.Commit)
		}
	}
	return slices.DeleteFunc(numbers, func(n uint64) bool { return n == 0 || n > v.report.Commits })
}

// addCommits adds commits from the tree to v.commits, each only once.
func (v *verifier) addCommits(numbers []uint64) error {
	slices.Sort(numbers)
	for _, n := range slices.DeleteFunc(slices.Compact(numbers), func(n uint64) bool { return v.commit(n) != nil }) {
		c, err := v.tree.Commit(n)
		if err != nil {
			return err
		}
		v.commits = append(v.commits, c)
	}
	slices.SortFunc(v.commits, func(a, b *pb.Commit) int { return cmp.Compare(a.Number, b.Number) })
	return nil
}
