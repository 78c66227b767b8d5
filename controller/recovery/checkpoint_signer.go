package recovery

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/attestation"
)

const (
	// signPeriod is the minimum interval at which a running leader signs a checkpoint.
	signPeriod = 10 * time.Second
	// maxPrefixes limits how many commits have a truncated hash listed in one signed document (see
	// attestation.Checkpoint.Prefixes). The limit matters when a long commit log is signed for the
	// first time.
	maxPrefixes = 1 << 20
)

// checkpointSigner writes signed checkpoints of the commit log to the deep store.
// It is not safe for concurrent use.
//
// INVARIANT: only archived commits are signed. A checkpoint beyond the archived log is therefore
// evidence that the log was truncated.
type checkpointSigner struct {
	arc  *Archive
	last *attestation.Checkpoint // nil until it is read from the deep store
	// unsigned follows last, and waits for the KMS or the deep store. It is kept for the retries, because
	// computing it can read all archived commits.
	unsigned *attestation.Checkpoint
	// runTotals caches the totals of the runs of commits up to lastInRuns, which never change.
	runTotals  attestation.Totals
	lastInRuns uint64
}

// run signs the commit log of each state that the archiver sends. It has its own goroutine,
// so that a slow KMS does not delay archiving.
func (s *checkpointSigner) run(ctx context.Context, archived <-chan *state.State) {
	for {
		select {
		case <-ctx.Done():
			return
		case st := <-archived:
			if s.signIfChanged(ctx, st) {
				s.arc.Cluster.Sleep(ctx, signPeriod)
			}
		}
	}
}

// signIfChanged signs the commit log in st, unless it is already signed, and
// reports whether it tried. Failures are only logged.
func (s *checkpointSigner) signIfChanged(ctx context.Context, st *state.State) bool {
	head := st.CommitLog().Head()
	if s.arc.Signer == nil || head == 0 || s.last != nil && s.last.Commit == head {
		return false
	}
	if err := s.sign(ctx, st); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		s.arc.Log.Error("could not sign a checkpoint of the commit log", "commit", head, "err", err)
	}
	return true
}

// sign writes a checkpoint for the latest commit in st.
func (s *checkpointSigner) sign(ctx context.Context, st *state.State) (err error) {
	if s.last == nil {
		if s.last, err = s.readLatest(ctx, st.ClusterID, st.CommitLog().Head()); err != nil {
			return err
		}
	}
	for s.last.Commit < st.CommitLog().Head() { // another controller may have signed this commit already
		if s.unsigned == nil {
			if s.unsigned, err = s.nextCheckpoint(ctx, st); err != nil {
				return err
			}
		}
		if err := s.publish(ctx, s.unsigned); err != nil {
			return err
		}
		s.last, s.unsigned = s.unsigned, nil
	}
	return nil
}

// publish signs a checkpoint and writes it to the deep store.
func (s *checkpointSigner) publish(ctx context.Context, c *attestation.Checkpoint) error {
	c.SignedAt = s.arc.Now().UTC()
	signed, err := attestation.Sign(ctx, s.arc.Signer, c)
	if err != nil {
		return err
	}
	data, err := json.Marshal(signed)
	if err != nil {
		return err
	}
	err = s.arc.DeepStore.PutIfAbsent(ctx, attestation.CheckpointKey(c.Cluster, c.Commit), bytes.NewReader(data), int64(len(data)))
	if errors.Is(err, objstore.ErrExists) {
		return nil
	}
	return err
}

// checkSummaries compares the summaries of archived commits with their records. A restored cluster takes
// the summaries from the deep store, where nothing authenticates them, and is about to sign their totals.
func checkSummaries(ctx context.Context, deep objstore.Store, log *state.CommitLog) error {
	for _, run := range log.RunsFrom(0) {
		records, err := ReadCommitRecords(ctx, deep, run)
		if err != nil {
			return err
		}
		commits, err := clusterstate.UnpackCommits(run, records)
		if err != nil {
			return err
		}
		want := clusterstate.SummarizeCommits(commits)
		if want.Object, want.Tokens, want.Charges = run.Object, run.Tokens, run.Charges; !proto.Equal(want, run) {
			return fmt.Errorf("the summary of commits %d to %d differs from their records; run alluvium verify", run.First, run.Last)
		}
	}
	return nil
}

// nextCheckpoint returns the checkpoint of st, or an error if its log does not extend the last checkpoint.
func (s *checkpointSigner) nextCheckpoint(ctx context.Context, st *state.State) (*attestation.Checkpoint, error) {
	log := st.CommitLog()
	if s.last.Commit == 0 {
		if err := checkSummaries(ctx, s.arc.DeepStore, log); err != nil {
			return nil, err
		}
	}
	tree, err := OpenCommitTree(ctx, s.arc.DeepStore, log)
	if err != nil {
		return nil, err
	}
	next := &attestation.Checkpoint{Cluster: st.ClusterID, Commit: log.Head(), Previous: s.last.Commit, Totals: s.totals(log)}
	if next.Root, err = tree.Root(next.Commit); err != nil {
		return nil, err
	}
	if next.Consistency, err = tree.ProveConsistency(next.Previous, next.Commit); err != nil {
		return nil, err
	}
	if !next.Extends(s.last) {
		return nil, fmt.Errorf("the commit log does not extend the checkpoint of commit %d; run alluvium verify", s.last.Commit)
	}
	for n := next.Commit - min(next.Commit-next.Previous, maxPrefixes) + 1; n <= next.Commit; n++ {
		c, err := tree.Commit(n)
		if err != nil {
			return nil, err
		}
		next.Prefixes = append(next.Prefixes, c.Hash[:attestation.PrefixBytes]...)
	}
	return next, nil
}

// totals does not continue from the last checkpoint, because the signer has not checked its signature.
func (s *checkpointSigner) totals(log *state.CommitLog) attestation.Totals {
	if s.runTotals.Entries == nil {
		s.runTotals.Entries = map[uint32]uint64{}
	}
	for _, r := range log.RunsFrom(s.lastInRuns + 1) {
		for _, t := range r.Tables {
			for range clusterstate.PastRowsOf(t) {
				s.runTotals.Entries[t.TableId]++
			}
		}
		s.runTotals.Definitions, s.lastInRuns = clusterstate.DigestDefinitions(s.runTotals.Definitions, r.Definitions...), r.Last
	}
	totals := attestation.Totals{Entries: maps.Clone(s.runTotals.Entries), Definitions: s.runTotals.Definitions}
	for c := range log.All() {
		for _, t := range c.Tables {
			totals.Entries[t.TableId]++
		}
		totals.Definitions = clusterstate.DigestDefinitions(totals.Definitions, c.Definitions...)
	}
	return totals
}

// readLatest returns the latest checkpoint in the deep store, or an empty one if there is none. It does
// not check the signature, because the key may have been rotated.
func (s *checkpointSigner) readLatest(ctx context.Context, cluster string, head uint64) (latest *attestation.Checkpoint, err error) {
	// A busy cluster writes millions of checkpoints a year, so search backwards from head, the latest commit.
	var keys []string
	for from, step := head, uint64(1024); len(keys) == 0 && from > 0; step *= 2 {
		from -= min(from, step)
		if keys, err = attestation.ListCheckpoints(ctx, s.arc.DeepStore, cluster, from); err != nil {
			return nil, err
		}
	}
	latest = &attestation.Checkpoint{}
	if len(keys) == 0 {
		return latest, nil
	}
	signed, err := attestation.ReadCheckpoint(ctx, s.arc.DeepStore, keys[len(keys)-1])
	if err == nil {
		err = json.Unmarshal([]byte(signed.Payload), latest)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", keys[len(keys)-1], err)
	}
	return latest, nil
}

// OpenCommitTree returns the Merkle tree of a log, which uses ctx to read archived commits.
func OpenCommitTree(ctx context.Context, deep objstore.Store, log *state.CommitLog) (*clusterstate.CommitTree, error) {
	return clusterstate.NewCommitTree(log.RunsFrom(0), log.Commit, func(r *pb.CommitRun) ([]byte, error) { return ReadCommitRecords(ctx, deep, r) })
}

// ReadCommitRecords returns the compressed records of a run of archived commits.
func ReadCommitRecords(ctx context.Context, deep objstore.Store, r *pb.CommitRun) ([]byte, error) {
	in, err := deep.Get(ctx, r.Object)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return io.ReadAll(in)
}
