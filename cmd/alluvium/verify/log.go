package verify

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// checkLog reads the commits that the verification needs, and checks them against the signatures.
func (v *verifier) checkLog(ctx context.Context) error {
	r, last := v.report.Receipt, v.report.Commits
	if r != nil && r.Head > last {
		return fmt.Errorf("%w: the receipt was issued at commit %d, but the last commit in the deep store is %d", ErrTruncated, r.Head, last)
	}
	// If the excerpt is damaged, the whole log shows which commit is affected.
	if r != nil && v.checkExcerpt(ctx) == nil {
		return nil
	}
	return v.checkWholeLog(ctx)
}

// checkWholeLog reads and checks all commits, and the hashes and summaries that the state has of them.
func (v *verifier) checkWholeLog(ctx context.Context) (err error) {
	v.excerpt, v.commits, v.definitions = nil, nil, nil
	if err := v.readCommits(ctx); err != nil {
		return err
	}
	v.report.Commits = uint64(len(v.commits))
	if v.tree, err = clusterstate.NewCommitTree(nil, v.commit, nil); err != nil {
		return err
	}
	if err := cmp.Or(v.checkSignatures(), v.checkOrder()); err != nil {
		return err
	}
	log, next := v.st.CommitLog(), uint64(1)
	for c := range log.All() {
		if !bytes.Equal(c.Hash, v.commit(c.Number).Hash) {
			return forged(c.Number, "the commit record does not match its hash")
		}
	}
	for _, r := range log.RunsFrom(0) {
		if r.First != next || r.Last < next || r.Last >= v.report.Commits {
			return forged(next, "the summary of archived commits covers the wrong range of commit numbers")
		}
		if err := checkRun(r, v.commits[r.First-1:r.Last]); err != nil {
			return err
		}
		next = r.Last + 1
	}
	return nil
}

// readCommits reads all commits and computes their hashes, ignoring the stored ones.
func (v *verifier) readCommits(ctx context.Context) error {
	log := v.st.CommitLog()
	for _, r := range log.RunsFrom(0) {
		records, err := recovery.ReadCommitRecords(ctx, v.Store, r)
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
		commits, corrupt := clusterstate.DecodeCommits(records)
		if err = cmp.Or(err, corrupt); err != nil {
			return &ForgeryError{First: r.First, Last: r.Last, Reason: err.Error()}
		}
		v.commits = append(v.commits, commits...)
	}
	for c := range log.All() {
		c = proto.CloneOf(c)
		c.Hash = clusterstate.CommitHash(c)
		v.commits = append(v.commits, c)
	}
	for i, c := range v.commits {
		if c.Number != uint64(i+1) {
			return forged(uint64(i+1), "the commit is missing")
		}
		v.definitions = append(v.definitions, c.Definitions...)
	}
	return nil
}

// commit returns a commit that the verifier has read, or nil.
func (v *verifier) commit(number uint64) *pb.Commit {
	if i, ok := slices.BinarySearchFunc(v.commits, number, func(c *pb.Commit, n uint64) int { return cmp.Compare(c.Number, n) }); ok {
		return v.commits[i]
	}
	return nil
}

// checkOrder checks that no commit claims to be earlier than it is. An unsigned commit could otherwise
// change what a timestamp or a name refers to at a signed commit.
func (v *verifier) checkOrder() error {
	for i, c := range v.commits {
		if i > 0 && c.TimeMicros <= v.commits[i-1].TimeMicros {
			return forged(c.Number, "the commit is not later than the previous commit")
		}
		for _, d := range c.Definitions {
			if d.Commit != c.Number {
				return forged(c.Number, "the definition of %s %q names another commit", d.Kind, d.Name)
			}
		}
	}
	return nil
}

// checkDefinitions checks the tables and objects in the cluster state against the verified definitions.
func (v *verifier) checkDefinitions(context.Context) error {
	recorded := clusterstate.Definitions{}
	recorded.Apply(v.definitions...)
	v.definedBy = map[uint32]uint64{}
	for _, d := range v.definitions {
		v.definedBy[d.Id] = d.Commit
	}
	if len(v.definedBy) == 0 {
		// No commit has recorded object definitions yet, so there is nothing to compare.
		return nil
	}
	var unrecorded error
	for _, d := range recorded.ChangesTo(clusterstate.CoveredDefinitions(v.st, recorded)) {
		switch commit := v.definedBy[d.Id]; {
		case d.Dropped:
			return forged(commit, "%s %q is missing, but no commit dropped it", d.Kind, d.Name)
		case commit > 0:
			return forged(commit, "%s %q differs from what the commit recorded", d.Kind, d.Name)
		// No commit has recorded this object. That is legitimate only for a new table, which enters
		// the commit log with the first commit that writes to it.
		case d.Kind != clusterstate.KindTable || len(v.st.Table(d.Id).Ancestors) > 0:
			unrecorded = &ForgeryError{First: 1, Last: v.report.Commits, Reason: fmt.Sprintf("%s %q exists, but no commit created it", d.Kind, d.Name)}
		}
	}
	return unrecorded
}

// checkRun compares the summary of archived commits with their verified records.
func checkRun(stored *pb.CommitRun, commits []*pb.Commit) error {
	const reason = "the summary of archived commits differs from the commit record"
	want := clusterstate.SummarizeCommits(commits)
	if want.Object, want.Tokens, want.Charges = stored.Object, stored.Tokens, stored.Charges; proto.Equal(want, stored) {
		return nil
	}
	for i, d := range want.Definitions {
		if i >= len(stored.Definitions) || !proto.Equal(d, stored.Definitions[i]) {
			return forged(d.Commit, reason)
		}
	}
	times := slices.Collect(clusterstate.PastCommits(stored))
	for i, c := range slices.Collect(clusterstate.PastCommits(want)) {
		if i >= len(times) || c != times[i] {
			return forged(c.Number, reason)
		}
	}
	return &ForgeryError{First: stored.First, Last: stored.Last, Reason: reason}
}
