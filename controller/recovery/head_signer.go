package recovery

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/attestation"
)

const (
	// signPeriod is the minimum interval at which a running leader signs the head of the commit
	// hash chain.
	signPeriod = 10 * time.Second
	// maxPrefixes limits how many commits have a truncated hash listed in one signed document (see
	// attestation.Head.Prefixes). The limit matters when a long commit hash chain is signed for the
	// first time.
	maxPrefixes = 1 << 20
)

// headSigner signs the latest hash (the head) of the commit hash chain and writes the result to the
// deep store. It is not safe for concurrent use.
//
// INVARIANT: only archived commits are signed. A signed head beyond the archived chain is therefore
// evidence that the chain was truncated.
type headSigner struct {
	arc  *Archive
	last *attestation.Head // most recently signed head; nil until it is read from the deep store
}

// run signs the commit hash chain of each state that the archiver sends. It has its own goroutine,
// so that a slow KMS does not delay archiving.
func (s *headSigner) run(ctx context.Context, archived <-chan *state.State) {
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

// signIfChanged signs the head of the commit hash chain in st, unless it is already signed, and
// reports whether it tried. Failures are only logged.
func (s *headSigner) signIfChanged(ctx context.Context, st *state.State) bool {
	head := st.CommitLog().Head()
	if s.arc.Signer == nil || head == 0 || s.last != nil && s.last.Commit == head {
		return false
	}
	if err := s.sign(ctx, st); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		s.arc.Log.Error("could not sign the head of the hash chain", "commit", head, "err", err)
	}
	return true
}

// sign signs the latest commit hash in st, after verifying that the hash chain continues from the
// last signed commit.
func (s *headSigner) sign(ctx context.Context, st *state.State) (err error) {
	if s.last == nil {
		if s.last, err = s.readLatest(ctx, st.ClusterID); err != nil {
			return err
		}
	}
	log := st.CommitLog()
	if log.Head() <= s.last.Commit { // another controller has already signed this commit
		return nil
	}
	hash, err := hex.DecodeString(s.last.Hash)
	if err != nil {
		return err
	}
	next := &attestation.Head{Cluster: st.ClusterID, Commit: log.Head(), SignedAt: s.arc.Now().UTC()}
	read := func(r *pb.CommitRun) ([]byte, error) { return ReadCommitRecords(ctx, s.arc.DeepStore, r) }
	for c, err := range clusterstate.AllCommits(log.RunsFrom(s.last.Commit+1), log.All(), read) {
		if err != nil {
			return err
		}
		if c.Number <= s.last.Commit {
			continue
		}
		if hash = clusterstate.CommitHash(hash, c); !bytes.Equal(hash, c.Hash) {
			return fmt.Errorf("hash chain mismatch: commit %d does not extend the chain that was signed at commit %d; run alluvium verify",
				c.Number, s.last.Commit)
		}
		if next.Commit-c.Number < maxPrefixes {
			next.Prefixes = append(next.Prefixes, hash[:attestation.PrefixBytes]...)
		}
	}
	next.Hash = hex.EncodeToString(hash)
	signed, err := attestation.Sign(ctx, s.arc.Signer, next)
	if err != nil {
		return err
	}
	data, err := json.Marshal(signed)
	if err != nil {
		return err
	}
	err = s.arc.DeepStore.PutIfAbsent(ctx, attestation.HeadKey(st.ClusterID, next.Commit), bytes.NewReader(data), int64(len(data)))
	if err != nil && !errors.Is(err, objstore.ErrExists) {
		return err
	}
	s.last = next
	return nil
}

// readLatest returns the most recently signed head of the commit hash chain from the deep store, or
// an empty head if there is none. It does not check the signature, because the key may have been
// rotated.
func (s *headSigner) readLatest(ctx context.Context, cluster string) (*attestation.Head, error) {
	keys, err := attestation.ListHeads(ctx, s.arc.DeepStore, cluster)
	if err != nil {
		return nil, err
	}
	head := &attestation.Head{}
	if len(keys) == 0 {
		return head, nil
	}
	signed, err := attestation.ReadHead(ctx, s.arc.DeepStore, keys[len(keys)-1])
	if err == nil {
		err = json.Unmarshal([]byte(signed.Payload), head)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", keys[len(keys)-1], err)
	}
	return head, nil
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
