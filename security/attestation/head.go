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

	"github.com/alluviumdb/alluvium/internal/objstore"
)

// PrefixBytes is the number of leading bytes of each commit hash that Head.Prefixes stores.
const PrefixBytes = 8

// Head is a document, signed by the cluster, that records the hash of a commit. Commits form a hash
// chain, so it also authenticates all earlier commits.
type Head struct {
	Cluster  string    `json:"cluster"`
	Commit   uint64    `json:"commit"`
	Hash     string    `json:"hash"` // hexadecimal
	SignedAt time.Time `json:"signedAt"`
	// Prefixes concatenates the first PrefixBytes bytes of the hash of each recent commit, up to
	// and including Commit. It locates tampering: if an attacker alters a commit and recomputes the
	// hash chain, the first prefix that differs identifies that commit.
	Prefixes []byte `json:"prefixes"`
}

func (*Head) documentType() string { return "alluvium chain head 1" }

func headPrefix(cluster string) string { return path.Join("heads", cluster) + "/" }

// HeadKey returns the deep store key of a signed head.
func HeadKey(cluster string, commit uint64) string {
	return fmt.Sprintf("%s%020d.json", headPrefix(cluster), commit)
}

// ListHeads returns the deep store keys of a cluster's signed heads, in the order of their commits.
// If cluster is "", it returns the heads of all clusters: each restore starts one with a new ID.
func ListHeads(ctx context.Context, store objstore.Store, cluster string) (keys []string, err error) {
	err = store.List(ctx, headPrefix(cluster), func(info objstore.Info) error {
		keys = append(keys, info.Key)
		return nil
	})
	slices.SortStableFunc(keys, func(a, b string) int { return strings.Compare(path.Base(a), path.Base(b)) })
	return keys, err
}

const maxHeadBytes = 16 << 20

// ReadHead reads a signed head without checking its signature.
func ReadHead(ctx context.Context, store objstore.Store, key string) (*Envelope, error) {
	in, err := store.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	e := &Envelope{}
	return e, json.NewDecoder(io.LimitReader(in, maxHeadBytes)).Decode(e)
}

// concurrentReads is the number of heads that ReadHeads requests at a time.
const concurrentReads = 64

// ReadHeads passes the signed heads with the given keys to visit, in order, without checking their
// signatures. It stops at the first error.
func ReadHeads(ctx context.Context, store objstore.Store, keys []string, visit func(key string, signed *Envelope) error) error {
	for batch := range slices.Chunk(keys, concurrentReads) {
		var wg sync.WaitGroup
		heads, errs := make([]*Envelope, len(batch)), make([]error, len(batch))
		for i, key := range batch {
			wg.Go(func() { heads[i], errs[i] = ReadHead(ctx, store, key) })
		}
		wg.Wait()
		for i, key := range batch {
			if errs[i] != nil {
				return fmt.Errorf("%s: %w", key, errs[i])
			}
			if err := visit(key, heads[i]); err != nil {
				return err
			}
		}
	}
	return nil
}
