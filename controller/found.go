package controller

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
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/crypt"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// Founding describes a new cluster that begins with the state of another one.
type Founding struct {
	// Cluster is the new one's id, From that of the one whose state it has, as of
	// Index.
	Cluster, From string
	Index         uint64
	// Time is the recovery point: the state includes every commit that was acknowledged before it. It
	// is zero if the deep store does not record it.
	Time   time.Time
	Tables []FoundedTable
	// Users cannot log in before they get a new password. When no administrator can,
	// the first controller makes the user admin with the password that it is given.
	Users []string
}

// Found puts the state of another cluster into an empty data folder, as that of a new
// one: its segments are those of the deep store, and servers read from the streams
// what is behind them. dataDir "" only looks.
func Found(ctx context.Context, dataDir string, st *state.State, deep objstore.Store, box *crypt.Box) (*Founding, error) {
	id := make([]byte, 12)
	rand.Read(id) // crypto/rand.Read never fails
	f := &Founding{Cluster: hex.EncodeToString(id), From: st.ClusterID, Index: st.Index}
	there, err := keys(ctx, deep)
	if err != nil {
		return nil, err
	}
	if f.Time, err = archive.TimeOf(ctx, deep, st); err != nil {
		return nil, err
	}
	for tab := range st.Tables() {
		t, gone, err := inspectTable(ctx, st, tab, deep, there)
		if err != nil {
			return nil, err
		}
		f.Tables = append(f.Tables, t)
		if st, err = dropGone(st, tab, gone); err != nil {
			return nil, err
		}
	}
	for u := range st.Users() {
		if u.ScramVerifier != "" && !archive.Sealed(u.ScramVerifier) || u.ScramVerifier == "" && u.NoLogin {
			continue
		}
		f.Users = append(f.Users, u.Name)
		if u.ScramVerifier == "" {
			continue
		}
		if st, err = amended(st, &pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: access.WithoutPassword(u)}}}); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(f.Tables, func(a, b FoundedTable) int { return cmp.Compare(a.Name, b.Name) })
	if dataDir == "" {
		return f, nil
	}
	return f, raft.Found(raftDir(dataDir), st.Founded(f.Cluster), box)
}

// keys returns what a deep store has.
func keys(ctx context.Context, deep objstore.Store) (map[string]bool, error) {
	there := map[string]bool{}
	return there, deep.List(ctx, "", func(info objstore.Info) error {
		there[info.Key] = true
		return nil
	})
}

// amended returns a state after one more command.
func amended(st *state.State, cmd *pb.Command) (*state.State, error) {
	state.SetVersion(cmd, state.WithPrivileges) // later ones let no last administrator lose its password, which the first controller gives here
	next, res := st.Apply(st.Index+1, cmd)
	return next, res.Err()
}
