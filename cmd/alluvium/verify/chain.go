package verify

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/attestation"
)

// readChain reads all commits and computes their hashes, ignoring the stored ones.
func (v *verifier) readChain(ctx context.Context) error {
	log := v.st.CommitLog()
	for _, r := range log.RunsFrom(0) {
		records, err := recovery.ReadCommitRecords(ctx, v.Store, r)
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
		packed, corrupt := clusterstate.DecodeCommits(records)
		if err = cmp.Or(err, corrupt); err != nil {
			return &ForgeryError{First: r.First, Last: r.Last, Reason: err.Error()}
		}
		v.commits = append(v.commits, packed.Commits...)
	}
	v.commits = slices.AppendSeq(v.commits, log.All())
	var hash []byte
	for i, c := range v.commits {
		if c.Number != uint64(i+1) {
			return forged(uint64(i+1), "the commit is missing")
		}
		hash = clusterstate.CommitHash(hash, c)
		v.hashes = append(v.hashes, hash)
		if err := v.exportCommit(c); err != nil {
			return err
		}
	}
	v.report.Commits = uint64(len(v.commits))
	return nil
}

func (v *verifier) hasHash(commit uint64, hash string) bool {
	return 0 < commit && commit <= v.report.Commits && hex.EncodeToString(v.hashes[commit-1]) == hash
}

func (v *verifier) openHead(key string, signed *attestation.Envelope) (*attestation.Head, error) {
	head := &attestation.Head{}
	err := signed.Open(v.Keys, head)
	if err == nil && attestation.HeadKey(head.Cluster, head.Commit) != key {
		err = fmt.Errorf("%w: the signature file has the wrong name: it contains the signature for commit %d of cluster %s",
			attestation.ErrBadSignature, head.Commit, head.Cluster)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	return head, nil
}

// checkSignatures compares the recomputed hash chain with the signed heads and with the receipt.
func (v *verifier) checkSignatures(ctx context.Context) error {
	r, last := v.report.Receipt, v.report.Commits
	if r != nil && r.Head > last {
		return fmt.Errorf("%w: the receipt was issued at commit %d, but the last commit in the deep store is %d", ErrTruncated, r.Head, last)
	}
	if err := v.checkHeads(ctx); err != nil || r == nil {
		return err
	}
	if !v.hasHash(r.Head, r.HeadHash) {
		return &ForgeryError{First: 1, Last: r.Head, Reason: "the hash chain does not match that of cluster " + r.Cluster + ", which issued the receipt"}
	}
	v.report.Signed = max(v.report.Signed, r.Head)
	return nil
}

// checkHeads checks that the hash chain contains every signed head of every timeline. The latest head
// alone proves nothing about a history that was signed earlier and then replaced.
func (v *verifier) checkHeads(ctx context.Context) error {
	var latest *attestation.Envelope
	// matched and forks hold, by cluster, the last signed commit that is and is not in the chain.
	matched, forks := map[string]uint64{}, map[string]uint64{}
	otherKeys := map[string]bool{}
	err := attestation.ReadHeads(ctx, v.Store, v.heads, func(key string, signed *attestation.Envelope) error {
		cluster := path.Base(path.Dir(key))
		switch head, err := v.openHead(key, signed); {
		case errors.Is(err, attestation.ErrWrongKey) && cluster != v.Cluster && slices.Contains(v.AllowForks, cluster):
			otherKeys[cluster] = true
		case err != nil:
			return err
		case v.hasHash(head.Commit, head.Hash):
			latest, v.report.Head, v.report.Signed = signed, head, head.Commit
			matched[head.Cluster] = head.Commit
		case head.Cluster == v.Cluster:
			return v.headMismatch(head, matched[head.Cluster])
		case slices.Contains(v.AllowForks, head.Cluster):
			forks[head.Cluster] = head.Commit
		default:
			return fmt.Errorf("%w; the signature is from cluster %[2]s: if a restore abandoned its commits on purpose, pass --allow-fork %[2]s",
				v.headMismatch(head, matched[head.Cluster]), head.Cluster)
		}
		return nil
	})
	for _, cluster := range slices.Sorted(maps.Keys(forks)) {
		v.warn("cluster %s has signed a different history, up to its commit %d", cluster, forks[cluster])
	}
	for _, cluster := range slices.Sorted(maps.Keys(otherKeys)) {
		v.warn("cluster %s has heads that were signed with another key, which were not checked", cluster)
	}
	if err != nil || latest == nil {
		return err
	}
	return v.export("head", latest)
}

// headMismatch returns the error for the first signed head that the hash chain does not contain.
// matched is the commit of the previous head of the same cluster. If heads are missing, the error may
// name a range of commits.
func (v *verifier) headMismatch(bad *attestation.Head, matched uint64) error {
	if last := v.report.Commits; bad.Commit > last {
		return fmt.Errorf("%w: commit %d is missing, although the chain was signed up to commit %d", ErrTruncated, last+1, bad.Commit)
	}
	e := &ForgeryError{First: matched + 1, Last: bad.Commit, Reason: "the commit record does not match the signed hash chain"}
	commit := bad.Commit - uint64(len(bad.Prefixes)/attestation.PrefixBytes)
	for prefix := range slices.Chunk(bad.Prefixes, attestation.PrefixBytes) {
		if commit++; !bytes.HasPrefix(v.hashes[commit-1], prefix) {
			e.Last = commit
			break
		}
		e.First = min(commit+1, e.Last)
	}
	return e
}

// checkMetadata checks the cluster state that queries use against the verified hash chain: the
// stored commit hashes, the summaries of archived commits, and the object definitions.
func (v *verifier) checkMetadata(context.Context) error {
	recorded := clusterstate.Definitions{}
	v.definedBy = map[uint32]uint64{}
	for i, c := range v.commits {
		if c.Hash != nil && !bytes.Equal(c.Hash, v.hashes[i]) {
			return forged(c.Number, "the commit record does not match its hash")
		}
		// An unsigned commit could otherwise change which signed commit a timestamp refers to.
		if i > 0 && c.TimeMicros <= v.commits[i-1].TimeMicros {
			return forged(c.Number, "the commit is not later than the previous commit")
		}
		c.Hash = v.hashes[i]
		recorded.Apply(c.Definitions...)
		for _, d := range c.Definitions {
			if d.Commit != c.Number {
				return forged(c.Number, "the definition of %s %q names another commit", d.Kind, d.Name)
			}
			v.definedBy[d.Id] = c.Number
		}
	}
	next := uint64(1)
	for _, r := range v.st.CommitLog().RunsFrom(0) {
		if r.First != next || r.Last < next || r.Last >= v.report.Commits {
			return forged(next, "the summary of archived commits covers the wrong range of commit numbers")
		}
		if err := checkRun(r, v.commits[r.First-1:r.Last]); err != nil {
			return err
		}
		next = r.Last + 1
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
		// the hash chain with the first commit that writes to it.
		case d.Kind != clusterstate.KindTable || len(v.st.Table(d.Id).Ancestors) > 0:
			unrecorded = &ForgeryError{First: 1, Last: v.report.Commits, Reason: fmt.Sprintf("%s %q exists, but no commit created it", d.Kind, d.Name)}
		}
	}
	return unrecorded
}

// checkRun compares the summary of archived commits with their verified records.
func checkRun(stored *pb.CommitRun, commits []*pb.Commit) error {
	const reason = "the summary of archived commits differs from the commit record"
	want, _, err := clusterstate.PackCommits(nil, commits)
	if err != nil {
		return err
	}
	if want.Object, want.Tokens = stored.Object, stored.Tokens; proto.Equal(want, stored) {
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
