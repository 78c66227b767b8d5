package clusterstate

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"sort"

	"github.com/transparency-dev/merkle/compact"
	"github.com/transparency-dev/merkle/proof"
	"github.com/transparency-dev/merkle/rfc6962"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

var (
	hasher = rfc6962.DefaultHasher // RFC 9162 keeps the tree of RFC 6962
	ranges = &compact.RangeFactory{Hash: hasher.HashChildren}
)

// minCachedLevel is the height from which a CommitTree remembers the nodes that it has computed.
const minCachedLevel = 5

// CommitTree is the Merkle tree of the commit log, as specified in RFC 9162, section 2.1. Commit n is leaf
// n-1, and the tree of size n holds commits 1 to n. It is not safe for concurrent use.
//
// The cluster state stores only the leaf hashes of recent commits and the subtree roots of each archived
// run. The tree reads a run's records only for a node inside the run, and decodes only the page that it needs.
//
// INVARIANT: a commit is checked against its page, and a page against its run. Therefore, if Root(n)
// matches a signed root, then what Commit returns up to n is authentic, even if all input is forged.
type CommitTree struct {
	runs   []*pb.CommitRun
	recent func(number uint64) *pb.Commit
	read   func(*pb.CommitRun) ([]byte, error)
	nodes  map[compact.NodeID][]byte

	// The run that was read last, its pages, and the commits of the page that was decoded last.
	run     *pb.CommitRun
	pages   []*pb.CommitPage
	decoded []*pb.Commit
}

// NewCommitTree returns the tree of the archived commits in runs and of the later commits, which recent
// returns, or nil if they do not exist. read fetches the records of a run.
func NewCommitTree(runs []*pb.CommitRun, recent func(number uint64) *pb.Commit, read func(*pb.CommitRun) ([]byte, error)) (*CommitTree, error) {
	end := uint64(0)
	for _, r := range runs {
		if s := spanOf(r); s.begin != end || !s.valid() {
			return nil, s.corrupt()
		}
		end = r.Last
	}
	return &CommitTree{runs: runs, recent: recent, read: read, nodes: map[compact.NodeID][]byte{}}, nil
}

// Root returns the root hash of the tree of a size, or nil for size 0.
func (t *CommitTree) Root(size uint64) ([]byte, error) {
	hashes, err := t.hashes(compact.RangeNodes(0, size, nil))
	if err != nil {
		return nil, err
	}
	r, err := ranges.NewRange(0, size, hashes)
	if err != nil {
		return nil, err
	}
	return r.GetRootHash(nil)
}

// ProveInclusion returns the proof that a commit is in the tree of a size.
func (t *CommitTree) ProveInclusion(commit, size uint64) ([][]byte, error) {
	return t.prove(proof.Inclusion(commit-1, size))
}

// ProveConsistency returns the proof that the tree of size newer extends the tree of size older.
func (t *CommitTree) ProveConsistency(older, newer uint64) ([][]byte, error) {
	return t.prove(proof.Consistency(older, newer))
}

// VerifyInclusion checks the result of ProveInclusion for a commit with the given hash.
func VerifyInclusion(commit, size uint64, hash, root []byte, path [][]byte) error {
	return proof.VerifyInclusion(hasher, commit-1, size, hash, path, root)
}

// VerifyConsistency checks the result of ProveConsistency.
func VerifyConsistency(older, newer uint64, olderRoot, newerRoot []byte, path [][]byte) error {
	return proof.VerifyConsistency(hasher, older, newer, path, olderRoot, newerRoot)
}

func (t *CommitTree) prove(nodes proof.Nodes, err error) ([][]byte, error) {
	if err != nil {
		return nil, err
	}
	hashes, err := t.hashes(nodes.IDs)
	if err != nil {
		return nil, err
	}
	return nodes.Rehash(hashes, hasher.HashChildren)
}

// Commit returns a commit that matches its leaf. Reading commits in order fetches each run once.
func (t *CommitTree) Commit(number uint64) (*pb.Commit, error) {
	r := t.runOf(number)
	if r == nil {
		c := t.recent(number)
		if c == nil || !bytes.Equal(c.Hash, CommitHash(c)) {
			return nil, fmt.Errorf("commit %d is missing or does not match its hash", number)
		}
		return c, nil
	}
	page, s, err := t.pageOf(r, number)
	if err != nil {
		return nil, err
	}
	if t.decoded == nil || t.decoded[0].Number != s.begin+1 {
		list, err := decodePage(page)
		if err != nil {
			return nil, err
		}
		if !s.holds(list) {
			return nil, s.corrupt()
		}
		t.decoded = list
	}
	return t.decoded[number-1-s.begin], nil
}

// runOf returns the run that contains a commit, or nil.
func (t *CommitTree) runOf(number uint64) *pb.CommitRun {
	if i := sort.Search(len(t.runs), func(i int) bool { return t.runs[i].Last >= number }); i < len(t.runs) && number > 0 {
		return t.runs[i]
	}
	return nil
}

// pageOf returns the page of r that contains a commit.
func (t *CommitTree) pageOf(r *pb.CommitRun, number uint64) (*pb.CommitPage, span, error) {
	if t.run != r {
		records, err := t.read(r)
		if err != nil {
			return nil, span{}, err
		}
		pages, err := pagesOf(r, records)
		if err != nil {
			return nil, span{}, err
		}
		t.run, t.pages = r, pages
	}
	i := int((number - r.First) / commitsPerPage)
	return t.pages[i], spanOfPage(r, t.pages, i), nil
}

// pagesOf returns the pages of a run, after checking that their subtrees add up to those of the run.
func pagesOf(r *pb.CommitRun, records []byte) ([]*pb.CommitPage, error) {
	packed, merged := &pb.PackedCommits{}, ranges.NewEmptyRange(r.First-1)
	if err := proto.Unmarshal(records, packed); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCommitRecords, err)
	}
	for i := range packed.Pages {
		s := spanOfPage(r, packed.Pages, i)
		part, err := ranges.NewRange(s.begin, s.end, s.subtrees)
		if err != nil || !s.valid() || merged.AppendRange(part, nil) != nil {
			return nil, spanOf(r).corrupt()
		}
	}
	if merged.End() != r.Last || !slices.EqualFunc(merged.Hashes(), r.Subtrees, bytes.Equal) {
		return nil, spanOf(r).corrupt()
	}
	return packed.Pages, nil
}

func (t *CommitTree) hashes(ids []compact.NodeID) (hashes [][]byte, err error) {
	hashes = make([][]byte, len(ids))
	for i, id := range ids {
		if hashes[i], err = t.node(id); err != nil {
			return nil, err
		}
	}
	return hashes, nil
}

// node returns the root of a perfect subtree.
func (t *CommitTree) node(id compact.NodeID) ([]byte, error) {
	if hash := t.nodes[id]; hash != nil {
		return hash, nil
	}
	if hash, err := t.storedNode(id); hash != nil || err != nil {
		return hash, err
	}
	left := compact.NewNodeID(id.Level-1, 2*id.Index)
	children, err := t.hashes([]compact.NodeID{left, left.Sibling()})
	if err != nil {
		return nil, err
	}
	hash := hasher.HashChildren(children[0], children[1])
	if id.Level >= minCachedLevel {
		t.nodes[id] = hash
	}
	return hash, nil
}

// storedNode returns the hash of a leaf, or of a subtree of a run or page. It returns nil for other nodes.
func (t *CommitTree) storedNode(id compact.NodeID) ([]byte, error) {
	begin, end := id.Coverage()
	r := t.runOf(end)
	if r == nil && id.Level == 0 {
		if hash := t.recent(end).GetHash(); len(hash) == sha256.Size {
			return hash, nil
		}
		return nil, fmt.Errorf("commit %d is missing", end)
	}
	if r == nil || begin+1 < r.First {
		return nil, nil
	}
	if hash := spanOf(r).find(id); hash != nil {
		return hash, nil
	}
	if id.Level == 0 {
		c, err := t.Commit(end)
		return c.GetHash(), err
	}
	_, page, err := t.pageOf(r, end)
	return page.find(id), err
}

// span is the range of leaves [begin, end), with the roots of the fewest perfect subtrees that cover it.
type span struct {
	begin, end uint64
	subtrees   [][]byte
}

func spanOf(r *pb.CommitRun) span { return span{r.GetFirst() - 1, r.GetLast(), r.GetSubtrees()} }

func spanOfPage(r *pb.CommitRun, pages []*pb.CommitPage, i int) span {
	begin := r.First - 1 + uint64(i)*commitsPerPage
	return span{begin, min(begin+commitsPerPage, r.Last), pages[i].Subtrees}
}

// subtreesOf returns span.subtrees for a non-empty list of consecutive commits.
func subtreesOf(list []*pb.Commit) [][]byte {
	r := ranges.NewEmptyRange(list[0].Number - 1)
	for _, c := range list {
		_ = r.Append(c.Hash, nil) // fails only for a range that was built from the wrong number of hashes
	}
	return r.Hashes()
}

func (s span) valid() bool {
	return s.begin < s.end && len(s.subtrees) == compact.RangeSize(s.begin, s.end) &&
		!slices.ContainsFunc(s.subtrees, func(hash []byte) bool { return len(hash) != sha256.Size })
}

// holds reports whether list consists of the span's leaves.
func (s span) holds(list []*pb.Commit) bool {
	for i, c := range list {
		if c.Number != s.begin+uint64(i)+1 {
			return false
		}
	}
	return s.valid() && uint64(len(list)) == s.end-s.begin && slices.EqualFunc(subtreesOf(list), s.subtrees, bytes.Equal)
}

// find returns the hash of a node if it is one of the subtrees, or nil.
func (s span) find(id compact.NodeID) []byte {
	if i := slices.Index(compact.RangeNodes(s.begin, s.end, nil), id); i >= 0 {
		return s.subtrees[i]
	}
	return nil
}

func (s span) corrupt() error {
	return fmt.Errorf("%w: the archive of commits %d to %d has the wrong commit numbers or hash", ErrCommitRecords, s.begin+1, s.end)
}
