// Package commitlog gives a broker random access to the commit records of temporal tables. Recent
// records are in the cluster state. Older records are archived in runs, which are compressed groups
// of consecutive commits (pb.CommitRun). The broker fetches and verifies a run only when a
// statement needs one of its commits.
package commitlog

import (
	"context"
	"iter"
	"regexp"
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Log reads the commits of one cluster state. Callers must not modify the records.
type Log struct {
	State *clusterview.State
	// Controller fetches the records of old commits that were archived out of State, and Cache
	// caches them. Both may be nil if no commits are archived.
	Controller api.Controller
	Cache      *Cache
}

// Summary holds the author, the message and the tables of a commit.
type Summary struct {
	Author, Message string
	Tables          []uint32
}

// Summarize returns the summary of a record, which may be nil.
func Summarize(c *pb.Commit) Summary {
	s := Summary{Author: c.GetAuthor(), Message: c.GetMessage()}
	for _, t := range c.GetTables() {
		if !slices.Contains(s.Tables, t.TableId) { // a table appears once for each bucket that the commit wrote
			s.Tables = append(s.Tables, t.TableId)
		}
	}
	return s
}

// runOf returns the archive that contains a commit, or nil if the commit is not archived.
func (l Log) runOf(number uint64) *pb.CommitRun {
	runs := l.State.OldCommits()
	if i := sort.Search(len(runs), func(i int) bool { return runs[i].Last >= number }); i < len(runs) && runs[i].First <= number {
		return runs[i]
	}
	return nil
}

// Record returns a commit, or nil if it does not exist.
func (l Log) Record(ctx context.Context, number uint64) (*pb.Commit, error) {
	r := l.runOf(number)
	if r == nil {
		return l.State.Commit(number), nil
	}
	list, err := l.records(ctx, r)
	if err != nil {
		return nil, err
	}
	return list[number-r.First], nil
}

// Summary returns the summary of a commit, or the zero value if the commit does not exist. Prefer
// it to Record: summaries are much smaller than full records, so they are more likely to be cached.
func (l Log) Summary(ctx context.Context, number uint64) (Summary, error) {
	r := l.runOf(number)
	if r == nil {
		c := l.State.Commit(number)
		if c == nil && 0 < number && number <= l.State.Head() { // see clusterview.State.HasAllCommits
			return Summary{}, sqlerr.New(sqlerr.UnknownCommit, "the record of commit %d is not available", number)
		}
		return Summarize(c), nil
	}
	s, err := l.summarize(ctx, r)
	if err != nil {
		return Summary{}, err
	}
	return s.distinct[s.codes[number-r.First]], nil
}

// Tree returns the Merkle tree of the commits, which uses ctx to fetch archives.
func (l Log) Tree(ctx context.Context) (*clusterstate.CommitTree, error) {
	return clusterstate.NewCommitTree(l.State.OldCommits(), l.State.Commit, func(r *pb.CommitRun) ([]byte, error) { return l.fetch(ctx, r) })
}

// TableNames returns the names of the tables that have not been dropped. The result is not nil.
func (l Log) TableNames(ids []uint32) []string {
	names := make([]string, 0, len(ids))
	for _, id := range ids {
		if t := l.State.Tables[id]; t != nil && t.Def != nil {
			names = append(names, t.Name)
		}
	}
	return names
}

// All iterates over all commits, until one cannot be read.
func (l Log) All(ctx context.Context) iter.Seq2[*pb.Commit, error] {
	return func(yield func(*pb.Commit, error) bool) {
		for n := uint64(1); n <= l.State.Head(); n++ {
			if c, err := l.Record(ctx, n); (c != nil || err != nil) && !yield(c, err) || err != nil {
				return
			}
		}
	}
}

// Removals returns the rollbacks, erasures and expirations, oldest first.
func (l Log) Removals(ctx context.Context) (list []*pb.Commit, _ error) {
	for _, r := range l.State.OldCommits() {
		s, err := l.summarize(ctx, r)
		if err != nil {
			return nil, err
		}
		list = append(list, s.removals...)
	}
	for c := range l.State.Commits(0) {
		if removesRows(c) {
			list = append(list, c)
		}
	}
	return list, nil
}

// streamToken matches the offset ranges that stream ingestion uses as the idempotency tokens of its
// commits, such as 0:100-250.
var streamToken = regexp.MustCompile(`^\d+:.*-`)

// WithToken returns the numbers of the commits with the given idempotency token, oldest first. ok
// is false if the token looks like a stream's offset range, because the summaries of archived
// commits omit such tokens.
func (l Log) WithToken(token string) (numbers []uint64, ok bool) {
	if streamToken.MatchString(token) {
		return nil, false
	}
	for _, r := range l.State.OldCommits() {
		for _, t := range r.Tokens {
			if t.Token == token {
				numbers = append(numbers, t.Number)
			}
		}
	}
	for c := range l.State.Commits(0) {
		if c.Token == token {
			numbers = append(numbers, c.Number)
		}
	}
	return numbers, true
}
