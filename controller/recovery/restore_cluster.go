package recovery

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// Restored describes a new cluster that starts from another cluster's state.
type Restored struct {
	// Cluster is the new ID. From and Index identify the source cluster and its log position.
	Cluster, From string
	Index         uint64
	// Time is the recovery point: the state includes every commit that was acknowledged before it. It
	// is zero if the deep store does not record it.
	Time   time.Time
	Tables []RestoredTable
	// Users lists the users who need a new password. If no administrator can log in, the first
	// controller creates the user "admin" with the password from its configuration.
	Users []string
}

// Restore initializes an empty data directory as a new cluster with the state st. The cluster has the
// segments in the deep store and re-ingests later records from the streams. An empty dataDir means
// a dry run.
func Restore(ctx context.Context, dataDir string, st *state.State, deep objstore.Store, cipher *crypt.LogCipher) (*Restored, error) {
	id := make([]byte, 12)
	rand.Read(id) // crypto/rand.Read never fails
	res := &Restored{Cluster: hex.EncodeToString(id), From: st.ClusterID, Index: st.Index}
	there, err := listKeys(ctx, deep)
	if err != nil {
		return nil, err
	}
	if res.Time, err = archive.TimeOf(ctx, deep, st); err != nil {
		return nil, err
	}
	for tab := range st.Tables() {
		t, gone, err := inspectTable(ctx, st, tab, deep, there)
		if err != nil {
			return nil, err
		}
		res.Tables = append(res.Tables, t)
		if st, err = dropMissing(st, tab, gone); err != nil {
			return nil, err
		}
	}
	for u := range st.Users() {
		if u.ScramVerifier != "" && !archive.Sealed(u.ScramVerifier) || u.ScramVerifier == "" && u.NoLogin {
			continue
		}
		res.Users = append(res.Users, u.Name)
		st = st.WithoutPassword(u)
	}
	slices.SortFunc(res.Tables, func(a, b RestoredTable) int { return cmp.Compare(a.Name, b.Name) })
	if dataDir == "" {
		return res, nil
	}
	return res, raft.Seed(RaftDir(dataDir), st.ForNewCluster(res.Cluster), cipher)
}

// listKeys returns all keys in a deep store.
func listKeys(ctx context.Context, deep objstore.Store) (map[string]bool, error) {
	there := map[string]bool{}
	return there, deep.List(ctx, "", func(info objstore.Info) error {
		there[info.Key] = true
		return nil
	})
}

// applyOffline applies a command without a Raft log.
func applyOffline(st *state.State, cmd *pb.Command) (*state.State, error) {
	next, res := st.Apply(st.Index+1, cmd)
	return next, res.Err()
}
