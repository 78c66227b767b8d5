package clusterstate

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"math/bits"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// testLog is a commit log whose first commits are archived.
type testLog struct {
	commits []*pb.Commit
	runs    []*pb.CommitRun
	records map[uint64][]byte
	reads   int
}

func newTestLog(t *testing.T, author string, size int, runSizes ...int) *testLog {
	l := &testLog{records: map[uint64][]byte{}}
	for i := range size {
		c := &pb.Commit{Number: uint64(i + 1), Author: author}
		c.Hash = CommitHash(c)
		l.commits = append(l.commits, c)
	}
	rest := l.commits
	for _, n := range runSizes {
		r, records, err := PackCommits(rest[:n])
		if err != nil {
			t.Fatal(err)
		}
		l.runs, l.records[r.First], rest = append(l.runs, r), records, rest[n:]
	}
	return l
}

func (l *testLog) tree(t *testing.T) *CommitTree {
	tree, err := NewCommitTree(l.runs, func(n uint64) *pb.Commit { return l.commits[n-1] }, func(r *pb.CommitRun) ([]byte, error) {
		l.reads++
		return l.records[r.First], nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// naiveRoot follows RFC 9162, section 2.1.1.
func naiveRoot(list []*pb.Commit) []byte {
	if len(list) == 1 {
		return list[0].Hash
	}
	k := 1 << (bits.Len(uint(len(list)-1)) - 1)
	sum := sha256.Sum256(slices.Concat([]byte{1}, naiveRoot(list[:k]), naiveRoot(list[k:])))
	return sum[:]
}

func TestProofsDoNotDependOnRuns(t *testing.T) {
	for _, runSizes := range [][]int{nil, {64, 64}, {1, 70, 3, 45}} {
		l := newTestLog(t, "a", 140, runSizes...)
		tree := l.tree(t)
		for size := uint64(1); size <= 140; size++ {
			root, err := tree.Root(size)
			if err != nil || !bytes.Equal(root, naiveRoot(l.commits[:size])) {
				t.Fatalf("runs %v: wrong root of size %d (error %v)", runSizes, size, err)
			}
			for _, n := range []uint64{1, size/2 + 1, size} {
				inclusion, err := tree.ProveInclusion(n, size)
				consistency, otherErr := tree.ProveConsistency(n, size)
				if err = errors.Join(err, otherErr, VerifyInclusion(n, size, l.commits[n-1].Hash, root, inclusion),
					VerifyConsistency(n, size, naiveRoot(l.commits[:n]), root, consistency)); err != nil {
					t.Fatalf("runs %v: commit %d of %d: %v", runSizes, n, size, err)
				}
			}
		}
	}
}

func TestInclusionProofReadsOneRun(t *testing.T) {
	l := newTestLog(t, "a", 650, slices.Repeat([]int{64}, 10)...)
	if _, err := l.tree(t).ProveInclusion(200, 650); err != nil || l.reads != 1 {
		t.Errorf("%d reads, error %v", l.reads, err)
	}
}

// TestForgedCommitsUnderAnAuthenticRoot keeps the hashes from which the root is computed.
func TestForgedCommitsUnderAnAuthenticRoot(t *testing.T) {
	l, forged := newTestLog(t, "a", 65, 64), newTestLog(t, "b", 65, 64)
	pages, _ := pagesOf(l.runs[0], l.records[1])
	forgedPages, _ := pagesOf(forged.runs[0], forged.records[1])
	for name, list := range map[string][]*pb.CommitPage{
		"records":      {pages[0], {Subtrees: pages[1].Subtrees, Records: forgedPages[1].Records}},
		"page hash":    {pages[0], {Subtrees: forgedPages[1].Subtrees, Records: pages[1].Records}},
		"page":         {pages[0], forgedPages[1]},
		"missing page": pages[:1],
		"extra page":   {pages[0], pages[1], pages[1]},
	} {
		l.records[1], _ = proto.Marshal(&pb.PackedCommits{Pages: list})
		if _, err := UnpackCommits(l.runs[0], l.records[1]); !errors.Is(err, ErrCommitRecords) {
			t.Errorf("%s: UnpackCommits returned %v", name, err)
		}
		if _, err := l.tree(t).Commit(40); !errors.Is(err, ErrCommitRecords) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	l.commits[64].Author = "b"
	if _, err := l.tree(t).Commit(65); err == nil {
		t.Error("accepted a forged recent commit")
	}
	if _, err := NewCommitTree(slices.Concat(forged.runs, l.runs), nil, nil); err == nil {
		t.Error("accepted overlapping runs")
	}
}
