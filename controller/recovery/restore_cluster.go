package recovery

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// Source is a copy of the cluster state that a restore can start from.
type Source string

// The sources of a restore.
const (
	FromNewest  Source = ""        // whichever of the two is newer
	FromLog     Source = "log"     // the Raft log in the data directory
	FromArchive Source = "archive" // the archive in the deep store
)

// RestoreOptions are the operator's choices for a restore.
type RestoreOptions struct {
	// Cluster is the ID of the timeline to restore. It is needed if the data directory is empty and
	// the deep store has several timelines.
	Cluster string
	From    Source
	// Point is the ID of an archive.Point to restore instead of the latest state.
	Point string
	// To, unless it is zero, selects the last state at or before that time instead of the latest one.
	To time.Time
	// KeepServers lets the servers rejoin with their disks. A Raft log in the data directory implies it.
	KeepServers bool
	DryRun      bool
}

// RestoreConfig configures Restore.
type RestoreConfig struct {
	RestoreOptions
	// DataDir is empty or belongs to a stopped controller. It may be "" in a dry run.
	DataDir string
	// DeepStore may be nil if DataDir holds a state.
	DeepStore objstore.Store
	// Imported, if not nil, is restored instead of any Source.
	Imported *state.State
	// Secret is the cluster secret, which decrypts the credentials in the archive.
	Secret string
	Cipher *crypt.LogCipher
	Logger *slog.Logger
}

// Restored describes a new timeline.
type Restored struct {
	// Cluster is the ID of the new timeline, and From that of the old one.
	Cluster, From string
	// Position is the recovery point: the last entry of the old timeline that the new one includes.
	archive.Position
	// Source is where the state came from. It is not set for an imported state.
	Source Source
	// Log and Archive are the positions of the two sources. Each is zero if it was not read.
	Log, Archive archive.Position
	// LostEntries are the entries after the recovery point that a damaged Raft log had.
	LostEntries []raft.LostEntry
	// Tables is empty without a deep store.
	Tables []RestoredTable
	// LostCheckpoints holds, by cluster ID, the last signed commit that the new timeline lacks or contradicts.
	LostCheckpoints map[string]uint64
	// CheckpointsError is set if not all checkpoints could be compared. That does not prevent a recovery.
	CheckpointsError error
	// Users lists the users who need a new password. If no administrator can log in, the first
	// controller creates the user "admin" with the password from its configuration.
	Users []string
	// Servers are the IDs of the servers that can rejoin with their disks.
	Servers []string
	// OldDir is the directory to which the old Raft log was moved, or "" if there was none.
	OldDir string
}

// RaftDir returns the directory of the Raft log within a data directory.
func RaftDir(dataDir string) string { return filepath.Join(dataDir, "raft") }

// Restore starts a new timeline: it makes cfg.DataDir the only controller of a cluster that continues
// from an old state. This one operation recovers from the loss of all disks, from the loss of a
// quorum, from a damaged log, from a return to older disks and from a mistake. The new cluster ID keeps
// the two histories apart in the deep store, and fences off any process that has seen a later state.
func Restore(ctx context.Context, cfg RestoreConfig) (*Restored, error) {
	id := make([]byte, 12)
	rand.Read(id) // crypto/rand.Read never fails
	res := &Restored{Cluster: hex.EncodeToString(id)}
	hasLog := cfg.DataDir != "" && raft.HasState(RaftDir(cfg.DataDir))
	cfg.KeepServers = cfg.KeepServers || hasLog

	st, err := cfg.Imported, error(nil)
	switch {
	case st == nil:
		if st, err = res.chooseState(ctx, cfg); err != nil {
			return nil, err
		}
	case hasLog:
		return nil, fmt.Errorf("%s already contains a cluster state: an import requires an empty directory", cfg.DataDir)
	}
	res.From, res.Index = st.ClusterID, cmp.Or(res.Index, st.Index)
	if cfg.KeepServers && hasSealedSecrets(st) {
		return nil, errors.New("could not decrypt the credentials in the deep store: the cluster secret is missing or wrong")
	}
	if cfg.DeepStore != nil {
		res.CheckpointsError = res.compareCheckpoints(ctx, st, cfg.DeepStore)
		if st, err = res.inspectTables(ctx, st, cfg); err != nil {
			return nil, err
		}
	}
	if cfg.KeepServers {
		for in := range st.Instances() {
			if in.Role == pb.Role_ROLE_SERVER {
				res.Servers = append(res.Servers, in.Id)
			}
		}
		st = st.Recovered(res.Cluster, time.Now())
	} else {
		st = withoutSealedSecrets(res.resetPasswords(st)).ForNewCluster(res.Cluster)
	}
	if !cfg.DryRun {
		res.OldDir, err = raft.Seed(RaftDir(cfg.DataDir), st, cfg.Cipher)
	}
	return res, err
}

// chooseState reads the sources that cfg allows, and returns the state to continue from.
func (res *Restored) chooseState(ctx context.Context, cfg RestoreConfig) (st *state.State, err error) {
	var local raft.Survivor
	if cfg.DataDir != "" {
		if local, err = raft.ReadSurvivor(RaftDir(cfg.DataDir), cfg.Cipher, cfg.Logger); err != nil {
			return nil, err
		}
	}
	if cfg.Cluster != "" && local.Cluster != "" && cfg.Cluster != local.Cluster {
		return nil, fmt.Errorf("data directory belongs to cluster %s, not to cluster %s", local.Cluster, cfg.Cluster)
	}
	if local.State != nil {
		res.Log = archive.Position{Index: local.State.Index, Term: local.Term, Time: local.Time}
	}
	if res.Source, err = cfg.source(local.State != nil); err != nil {
		return nil, err
	}
	if !cfg.To.IsZero() {
		return res.readPast(ctx, cfg, cmp.Or(cfg.Cluster, local.Cluster))
	}
	if res.Source != FromLog {
		var point archive.Point
		st, point, err = archive.ReadPoint(ctx, cfg.DeepStore, cmp.Or(cfg.Cluster, local.Cluster), cfg.Point, cfg.Secret)
		if err != nil && res.Source == FromNewest {
			return nil, fmt.Errorf("%w\nThe Raft log in the data directory reaches %s; --from log restores it", err, res.Log)
		} else if err != nil {
			return nil, err
		}
		res.Archive = point.Position
	}
	if res.Source == FromNewest {
		if res.Source, err = res.newerSource(cfg); err != nil {
			return nil, err
		}
	}
	if res.Position = res.Archive; res.Source == FromLog {
		st, res.Position = local.State, res.Log
	}
	res.LostEntries = slices.DeleteFunc(local.Lost, func(e raft.LostEntry) bool { return e.Index <= st.Index })
	return st, nil
}

// readPast returns the state that a cluster had at cfg.To.
func (res *Restored) readPast(ctx context.Context, cfg RestoreConfig, cluster string) (*state.State, error) {
	now := time.Now()
	if cfg.To.After(now) {
		return nil, fmt.Errorf("cannot restore to %s, which is in the future", cfg.To.Format(time.RFC3339Nano))
	}
	past, err := archive.ReadAt(ctx, cfg.DeepStore, cluster, cfg.To, now, cfg.Secret)
	if err != nil {
		return nil, err
	}
	if cfg.To.After(past.Latest.Time) && res.Log.After(past.Latest) {
		return nil, fmt.Errorf("the Raft log in the data directory continues after the archive ends: choose between --to %s and --from log (%s)",
			past.Latest.Time.UTC().Format(time.RFC3339Nano), res.Log)
	}
	res.Position, res.Archive = past.Position, past.Latest
	return past.State, nil
}

// newerSource returns the source that continues the other one, or archive.ErrForked if neither does.
func (res *Restored) newerSource(cfg RestoreConfig) (Source, error) {
	forked := fmt.Errorf("%w: choose between --from log (%s) and --from archive (%s)", archive.ErrForked, res.Log, res.Archive)
	switch {
	case res.Archive.Contradicts(res.Log):
		return "", forked
	case res.Archive.After(res.Log):
		return FromArchive, nil
	}
	// A log that has grown after a return to older disks is newer too, but lacks the archive's last entry.
	term, stamped, err := raft.ReadEntry(RaftDir(cfg.DataDir), cfg.Cipher, cfg.Logger, res.Archive.Index)
	if own := (archive.Position{Term: term, Time: stamped}); res.Log.Index < res.Archive.Index || own.Disproves(res.Archive) {
		return "", forked
	}
	return FromLog, err
}

// source returns the source to restore from. It returns FromNewest only if both are available.
func (cfg *RestoreConfig) source(hasLog bool) (Source, error) {
	needsArchive := cfg.From == FromArchive || cfg.Point != "" || !cfg.To.IsZero() || !hasLog
	switch {
	case cfg.From != FromNewest && cfg.From != FromLog && cfg.From != FromArchive:
		return "", fmt.Errorf("--from must be %s or %s, not %q", FromLog, FromArchive, cfg.From)
	case cfg.From == FromLog && cfg.Point != "":
		return "", errors.New("--point names a state in the archive, so it cannot be combined with --from log")
	case !cfg.To.IsZero() && (cfg.From == FromLog || cfg.Point != ""):
		return "", errors.New("--to selects a state in the archive by its time, so it cannot be combined with --from log or --point")
	case cfg.From == FromLog && !hasLog:
		return "", errors.New("--from log: the data directory holds no intact cluster state")
	case needsArchive && cfg.DeepStore == nil:
		return "", errors.New("--deep-store is required to read the archive")
	case needsArchive:
		return FromArchive, nil
	case cfg.DeepStore == nil:
		return FromLog, nil
	}
	return cfg.From, nil
}

// inspectTables fills in res.Tables, and returns st without the segments whose files are lost.
func (res *Restored) inspectTables(ctx context.Context, st *state.State, cfg RestoreConfig) (*state.State, error) {
	stored, err := listSizes(ctx, cfg.DeepStore)
	if err != nil {
		return nil, err
	}
	for tab := range st.Tables() {
		if st, err = adoptRebuiltFiles(ctx, st, tab, cfg.DeepStore, stored); err != nil {
			return nil, err
		}
		t, gone, err := inspectTable(ctx, st, tab, cfg, stored)
		if err != nil {
			return nil, err
		}
		if cfg.KeepServers {
			t.ServerOnlyRows += t.MissingUnsealedRows
			t.MissingUnsealedRows = 0
		}
		// A file that the old timeline has deleted is normally gone from the servers too. After a
		// return to older disks, however, the servers have it and upload it again.
		if cfg.From == FromLog {
			t.ServerOnlyRows += t.MissingSegmentRows
			t.MissingSegments, t.MissingSegmentRows, gone = nil, 0, nil
		}
		res.Tables = append(res.Tables, t)
		if st, err = dropMissing(st, tab, gone); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(res.Tables, func(a, b RestoredTable) int { return cmp.Compare(a.Name, b.Name) })
	return st, nil
}

// resetPasswords fills in res.Users, and returns st without the passwords that cannot be decrypted.
func (res *Restored) resetPasswords(st *state.State) *state.State {
	for u := range st.Users() {
		if u.ScramVerifier != "" && !archive.Sealed(u.ScramVerifier) || u.ScramVerifier == "" && u.NoLogin {
			continue
		}
		res.Users = append(res.Users, u.Name)
		st = st.WithoutPassword(u)
	}
	return st
}

// withoutSealedSecrets returns st without the stream credentials that cannot be decrypted. Later restores and
// wipes would take them as a sign that the new cluster's own secret is wrong.
func withoutSealedSecrets(st *state.State) *state.State {
	if !hasSealedSecrets(st) {
		return st
	}
	return st.WithSecrets(func(secret string) string {
		if archive.Sealed(secret) {
			return ""
		}
		return secret
	})
}

func hasSealedSecrets(st *state.State) (sealed bool) {
	st.WithSecrets(func(secret string) string {
		sealed = sealed || archive.Sealed(secret)
		return secret
	})
	return sealed
}

// listSizes returns the listed size in bytes of every object in a deep store, by key.
func listSizes(ctx context.Context, deep objstore.Store) (map[string]int64, error) {
	sizes := map[string]int64{}
	return sizes, deep.List(ctx, "", func(info objstore.Info) error {
		sizes[info.Key] = info.Bytes
		return nil
	})
}

// applyOffline applies a command without a Raft log.
func applyOffline(st *state.State, cmd *pb.Command) (*state.State, error) {
	next, res := st.Apply(st.Index+1, cmd)
	return next, res.Err()
}
