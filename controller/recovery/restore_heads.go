package recovery

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/attestation"
)

// compareHeads fills in res.LostHeads. It does not check signatures, because a restore has no public
// key. A false head can only cause a false warning.
func (res *Restored) compareHeads(ctx context.Context, st *state.State, deep objstore.Store) error {
	keys, err := attestation.ListHeads(ctx, deep, "")
	if err != nil || len(keys) == 0 {
		return err
	}
	hashes := [][]byte{nil} // by commit number
	read := func(r *pb.CommitRun) ([]byte, error) { return ReadCommitRecords(ctx, deep, r) }
	for c, err := range clusterstate.AllCommits(st.CommitLog().RunsFrom(0), st.CommitLog().All(), read) {
		if err != nil {
			return err
		}
		hashes = append(hashes, clusterstate.CommitHash(hashes[len(hashes)-1], c))
	}
	res.LostHeads = map[string]uint64{}
	return attestation.ReadHeads(ctx, deep, keys, func(key string, signed *attestation.Envelope) error {
		var head attestation.Head
		if err := json.Unmarshal([]byte(signed.Payload), &head); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		if head.Commit >= uint64(len(hashes)) || head.Hash != hex.EncodeToString(hashes[head.Commit]) {
			res.LostHeads[head.Cluster] = head.Commit
		}
		return nil
	})
}
