package recovery

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/attestation"
)

// compareCheckpoints fills in res.LostCheckpoints. It does not check signatures, because a restore has no public
// key. A false checkpoint can only cause a false warning.
func (res *Restored) compareCheckpoints(ctx context.Context, st *state.State, deep objstore.Store) error {
	keys, err := attestation.ListCheckpoints(ctx, deep, "", 0)
	if err != nil || len(keys) == 0 {
		return err
	}
	tree, err := OpenCommitTree(ctx, deep, st.CommitLog())
	if err != nil {
		return err
	}
	// A root alone would not reveal a changed record whose stored hash is authentic.
	head := st.CommitLog().Head()
	for n := range head {
		if _, err := tree.Commit(n + 1); err != nil {
			return err
		}
	}
	res.LostCheckpoints = map[string]uint64{}
	return attestation.ReadCheckpoints(ctx, deep, keys, func(key string, signed *attestation.Envelope) error {
		var c attestation.Checkpoint
		if err := json.Unmarshal([]byte(signed.Payload), &c); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		root, err := tree.Root(min(c.Commit, head))
		if err == nil && !bytes.Equal(root, c.Root) {
			res.LostCheckpoints[c.Cluster] = c.Commit
		}
		return err
	})
}
