package controller

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"slices"

	"github.com/alluviumdb/alluvium/api"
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
	Tables        []FoundedTable
	// Users cannot log in before they get a new password. When no administrator can,
	// the first controller makes the user admin with the password that it is given.
	Users []string
}

// FoundedTable is what a new cluster has of a table.
type FoundedTable struct {
	Name string
	// Segments and Rows are in the deep store.
	Segments int
	Rows     uint64
	// Gone are segments whose copy the deep store does not have any more.
	Gone []string
	// Sealed tells that secrets of the stream are to be set again.
	Sealed bool
	// Owed is what is read from the stream, by partition.
	Owed []Owed
}

// Owed is what a partition's stream has to give (again): all from an offset on.
type Owed struct {
	Partition uint32
	From      string // as the source prints it
	// Segments had been ended behind that, with Rows; their offsets stay.
	Segments int
	Rows     uint64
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
	for tab := range st.Tables() {
		t := f.table(st, tab, deep, there)
		if st, err = dropGone(st, tab, t.Gone); err != nil {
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

func (f *Founding) table(st *state.State, tab *pb.Table, deep objstore.Store, there map[string]bool) FoundedTable {
	t := FoundedTable{Name: tab.Name + "_" + tab.Type}
	for _, v := range api.TableSecrets(tab) {
		t.Sealed = t.Sealed || archive.Sealed(v)
	}
	owed := map[uint32]*Owed{}
	for seg := range st.TableSegments(tab.Id) {
		if seg.Status == pb.SegmentStatus_SEGMENT_DURABLE {
			if key, err := deep.Key(seg.Uri); err == nil && !there[key] {
				t.Gone = append(t.Gone, seg.Name)
				continue
			}
			t.Segments++
			t.Rows += seg.Rows
			continue
		}
		o := owed[seg.Partition]
		if o == nil {
			o = &Owed{Partition: seg.Partition, From: seg.StartOffsetText}
			owed[seg.Partition] = o
		}
		if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			o.Segments++
			o.Rows += seg.Rows
		}
	}
	for _, o := range owed {
		t.Owed = append(t.Owed, *o)
	}
	slices.SortFunc(t.Owed, func(a, b Owed) int { return cmp.Compare(a.Partition, b.Partition) })
	f.Tables = append(f.Tables, t)
	return t
}

// dropGone takes segments out of the state that nobody has: they had been deleted
// when the state was written, or somebody deleted the object.
func dropGone(st *state.State, tab *pb.Table, names []string) (*state.State, error) {
	if len(names) == 0 {
		return st, nil
	}
	return amended(st, &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{
		TableId: tab.Id, Segments: names, Reason: "not in the deep store when the cluster was restored", Lost: tab.Type == "REALTIME" || tab.Temporal}}})
}

// amended returns a state after one more command.
func amended(st *state.State, cmd *pb.Command) (*state.State, error) {
	state.SetVersion(cmd, state.WithPrivileges) // later ones let no last administrator lose its password, which the first controller gives here
	next, res := st.Apply(st.Index+1, cmd)
	return next, res.Err()
}
