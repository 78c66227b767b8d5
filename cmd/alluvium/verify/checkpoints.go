package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/security/attestation"
)

// checkpoint is a checkpoint with a valid signature.
type checkpoint struct {
	*attestation.Checkpoint
	signed *attestation.Envelope
	// saved is true for Options.Checkpoint. inLog is true if the root matches the commit log.
	saved, inLog bool
}

// readCheckpoints reads the checkpoints of every timeline. The latest one alone proves nothing about a
// history that was signed earlier and then replaced.
func (v *verifier) readCheckpoints(ctx context.Context) error {
	from := uint64(0)
	if v.Checkpoint != nil {
		c := &checkpoint{Checkpoint: &attestation.Checkpoint{}, signed: &attestation.Envelope{}, saved: true}
		err := decodeStrictly(v.Checkpoint, c.signed)
		if err == nil {
			err = c.signed.Open(v.Keys, c.Checkpoint)
		}
		if err != nil {
			return fmt.Errorf("saved checkpoint: %w", err)
		}
		from, v.checkpoints = c.Commit, append(v.checkpoints, c)
	}
	keys, err := attestation.ListCheckpoints(ctx, v.Store, "", from)
	if err != nil {
		return err
	}
	return attestation.ReadCheckpoints(ctx, v.Store, keys, func(key string, signed *attestation.Envelope) error {
		c, cluster := &checkpoint{Checkpoint: &attestation.Checkpoint{}, signed: signed}, path.Base(path.Dir(key))
		switch err := signed.Open(v.Keys, c.Checkpoint); {
		case errors.Is(err, attestation.ErrWrongKey) && cluster != v.Cluster && slices.Contains(v.AllowForks, cluster):
			v.warnOnce("cluster %s has checkpoints that were signed with another key, which were not checked", cluster)
		case err != nil:
			return fmt.Errorf("%s: %w", key, err)
		case attestation.CheckpointKey(c.Cluster, c.Commit) != key:
			return fmt.Errorf("%s: %w: the signature file has the wrong name: it contains the signature for commit %d of cluster %s",
				key, attestation.ErrBadSignature, c.Commit, c.Cluster)
		default:
			v.checkpoints = append(v.checkpoints, c)
		}
		return nil
	})
}

// hasRoot reports whether the first size commits of the log have the given root.
func (v *verifier) hasRoot(size uint64, want []byte) (bool, error) {
	if size == 0 || size > v.report.Commits {
		return false, nil
	}
	root, err := v.tree.Root(size)
	return err == nil && bytes.Equal(root, want), err
}

// checkSignatures compares the commit log with the checkpoints and with the receipt.
func (v *verifier) checkSignatures() error {
	if err := v.checkRoots(); err != nil {
		return err
	}
	r := v.report.Receipt
	if err := v.checkTotals(); err != nil || r == nil {
		return err
	}
	if ok, err := v.hasRoot(r.Head, r.Root); err != nil {
		return err
	} else if !ok {
		return &ForgeryError{First: 1, Last: r.Head, Reason: "the commit log does not match that of cluster " + r.Cluster + ", which issued the receipt"}
	}
	v.report.Signed = max(v.report.Signed, r.Head)
	return nil
}

// checkRoots checks that the commit log extends every checkpoint.
func (v *verifier) checkRoots() (err error) {
	// A consistency proof in the cluster's next checkpoint saves reading the commits below an old root.
	next := map[string]*attestation.Checkpoint{}
	for _, c := range slices.Backward(v.checkpoints) {
		if c.inLog = next[c.Cluster].Extends(c.Checkpoint); !c.inLog {
			if c.inLog, err = v.hasRoot(c.Commit, c.Root); err != nil {
				return err
			}
		}
		if c.inLog {
			next[c.Cluster] = c.Checkpoint
		}
	}
	// matched and forks hold, by cluster, the last signed commit that is and is not in the log.
	matched, forks := map[string]uint64{}, map[string]uint64{}
	v.report.Checkpoint, v.report.Signed = nil, 0
	for _, c := range v.checkpoints {
		switch {
		case c.inLog:
			v.report.Checkpoint, v.report.Signed, matched[c.Cluster] = c.Checkpoint, c.Commit, c.Commit
		case c.Cluster == v.Cluster || c.saved:
			return v.rootMismatch(c, matched[c.Cluster])
		case slices.Contains(v.AllowForks, c.Cluster):
			forks[c.Cluster] = c.Commit
		default:
			return fmt.Errorf("%w; the signature is from cluster %[2]s: if a restore abandoned its commits on purpose, pass --allow-fork %[2]s",
				v.rootMismatch(c, matched[c.Cluster]), c.Cluster)
		}
	}
	for _, cluster := range slices.Sorted(maps.Keys(forks)) {
		v.warnOnce("cluster %s has signed a different history, up to its commit %d", cluster, forks[cluster])
	}
	return nil
}

// rootMismatch returns the error for the first checkpoint that the commit log does not extend. matched is
// the commit of the previous checkpoint of the same cluster. If checkpoints are missing, the error may
// name a range of commits.
func (v *verifier) rootMismatch(bad *checkpoint, matched uint64) error {
	if last := v.report.Commits; bad.Commit > last {
		return fmt.Errorf("%w: commit %d is missing, although the log was signed up to commit %d", ErrTruncated, last+1, bad.Commit)
	}
	e := &ForgeryError{First: matched + 1, Last: bad.Commit, Reason: "the commit record does not match the signed checkpoint"}
	commit := bad.Commit - uint64(len(bad.Prefixes)/attestation.PrefixBytes)
	for prefix := range slices.Chunk(bad.Prefixes, attestation.PrefixBytes) {
		if commit++; !bytes.HasPrefix(v.commit(commit).GetHash(), prefix) {
			e.First, e.Last = commit, commit
			break
		}
	}
	return e
}

// checkTotals compares the commits and definitions that were read with the totals of each checkpoint.
// For an excerpt, a match proves that nothing was omitted. For the whole log, it proves that the signer
// has counted honestly.
func (v *verifier) checkTotals() error {
	totals, commits, definitions := attestation.Totals{Entries: map[uint32]uint64{}}, v.commits, v.definitions
	for _, c := range v.checkpoints {
		if !c.inLog {
			continue
		}
		for ; len(commits) > 0 && commits[0].Number <= c.Commit; commits = commits[1:] {
			for _, t := range commits[0].Tables {
				totals.Entries[t.TableId]++
			}
		}
		for ; len(definitions) > 0 && definitions[0].Commit <= c.Commit; definitions = definitions[1:] {
			totals.Definitions = clusterstate.DigestDefinitions(totals.Definitions, definitions[0])
		}
		same := maps.Equal(totals.Entries, c.Entries)
		if v.excerpt != nil {
			same = !slices.ContainsFunc(v.excerpt.tables, func(id uint32) bool { return totals.Entries[id] != c.Entries[id] })
		}
		if !same || !bytes.Equal(totals.Definitions, c.Definitions) {
			return &ForgeryError{First: 1, Last: c.Commit, Reason: "the totals in the checkpoint of cluster " + c.Cluster + " do not match the commits"}
		}
	}
	return nil
}
