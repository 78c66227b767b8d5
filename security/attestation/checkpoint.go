package attestation

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// PrefixBytes is the number of leading bytes of each commit hash that Checkpoint.Prefixes stores.
const PrefixBytes = 8

// Checkpoint is a document, signed by the cluster, that authenticates commits 1 to Commit through the
// root of their Merkle tree.
type Checkpoint struct {
	Cluster  string    `json:"cluster"`
	Commit   uint64    `json:"commit"`
	Root     []byte    `json:"root"`
	SignedAt time.Time `json:"signedAt"`
	// Consistency proves that the tree extends that of the cluster's checkpoint at commit Previous, which
	// is 0 in the first checkpoint.
	Previous    uint64   `json:"previous"`
	Consistency [][]byte `json:"consistency"`
	Totals
	// Prefixes concatenates the first PrefixBytes bytes of the hash of each recent commit, up to
	// and including Commit. If the root does not match, the first prefix that differs identifies the
	// altered commit.
	Prefixes []byte `json:"prefixes"`
}

func (*Checkpoint) documentType() string { return "alluvium checkpoint 2" }

// Extends reports whether c, which may be nil, proves that its tree extends that of older.
func (c *Checkpoint) Extends(older *Checkpoint) bool {
	return c != nil && c.Previous == older.Commit && clusterstate.VerifyConsistency(older.Commit, c.Commit, older.Root, c.Root, c.Consistency) == nil
}

// Totals describes all commits up to a checkpoint. An inclusion proof shows that a commit is in the
// log. Totals shows a verifier that reads only some commits that it has missed none that matter.
type Totals struct {
	// Entries holds the number of elements of pb.Commit.Tables, by table ID.
	Entries map[uint32]uint64 `json:"entries"`
	// Definitions is the result of clusterstate.DigestDefinitions.
	Definitions []byte `json:"definitions"`
}

func checkpointPrefix(cluster string) string { return path.Join("heads", cluster) + "/" }

// CheckpointKey returns the deep store key of a checkpoint.
func CheckpointKey(cluster string, commit uint64) string {
	return fmt.Sprintf("%s%020d.json", checkpointPrefix(cluster), commit)
}

// ListCheckpoints returns the deep store keys of a cluster's checkpoints, in the order of their commits.
// If cluster is "", it returns those of all clusters: each restore starts one with a new ID.
// It skips the checkpoints before commit from without listing all of them.
func ListCheckpoints(ctx context.Context, store objstore.Store, cluster string, from uint64) (keys []string, err error) {
	skipped := path.Base(CheckpointKey(cluster, from-1))
	err = objstore.Scan(ctx, store, checkpointPrefix(cluster), "", func(info objstore.Info) (skipTo string) {
		if dir, name := path.Split(info.Key); from > 0 && name <= skipped {
			return dir + skipped
		}
		keys = append(keys, info.Key)
		return ""
	})
	slices.SortStableFunc(keys, func(a, b string) int { return strings.Compare(path.Base(a), path.Base(b)) })
	return keys, err
}

const maxCheckpointBytes = 16 << 20

// ReadCheckpoint reads a checkpoint without checking its signature.
func ReadCheckpoint(ctx context.Context, store objstore.Store, key string) (*Envelope, error) {
	in, err := store.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	e := &Envelope{}
	return e, json.NewDecoder(io.LimitReader(in, maxCheckpointBytes)).Decode(e)
}

// concurrentReads is the number of checkpoints that ReadCheckpoints requests at a time.
const concurrentReads = 64

// ReadCheckpoints passes the checkpoints with the given keys to visit, in order, without checking their
// signatures. It stops at the first error.
func ReadCheckpoints(ctx context.Context, store objstore.Store, keys []string, visit func(key string, signed *Envelope) error) error {
	for batch := range slices.Chunk(keys, concurrentReads) {
		var wg sync.WaitGroup
		envelopes, errs := make([]*Envelope, len(batch)), make([]error, len(batch))
		for i, key := range batch {
			wg.Go(func() { envelopes[i], errs[i] = ReadCheckpoint(ctx, store, key) })
		}
		wg.Wait()
		for i, key := range batch {
			if errs[i] != nil {
				return fmt.Errorf("%s: %w", key, errs[i])
			}
			if err := visit(key, envelopes[i]); err != nil {
				return err
			}
		}
	}
	return nil
}
