package recovery

import (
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

// QuorumRecoveryConfig configures RecoverQuorum.
type QuorumRecoveryConfig struct {
	// DataDir is the directory of a stopped surviving controller, or an empty directory.
	DataDir string
	// DeepStore may be nil if DataDir holds a state.
	DeepStore objstore.Store
	// Cluster is the ID of the cluster to recover. It is needed if DataDir is empty and the deep
	// store has archives of several clusters.
	Cluster string
	// Secret is the cluster secret, which decrypts the credentials in the archive.
	Secret string
	Box    *crypt.LogCipher
	DryRun bool
	Logger *slog.Logger
}

// Point is the log position of one copy of the cluster state.
type Point struct {
	// Index is the last log entry, or 0 if there is no such copy.
	Index uint64
	// Term is the Raft term of the last log entry, or 0 if it is unknown.
	Term uint64
	// Time is zero if it is unknown.
	Time time.Time
}

// After reports whether p is more recent than q. As in a Raft election, the term takes precedence:
// a deposed leader can have a long log whose last entries were never committed.
func (p Point) After(q Point) bool {
	if p.Term != q.Term && p.Term != 0 && q.Term != 0 {
		return p.Term > q.Term
	}
	return p.Index > q.Index
}

// QuorumRecovery is the result of RecoverQuorum.
type QuorumRecovery struct {
	OldCluster, NewCluster string
	// Survivor and Archive are the positions of the state in the data directory and in the deep
	// store. The archive was used if Archive.After(Survivor).
	Survivor, Archive Point
	// Servers are the IDs of the servers that can rejoin with their data.
	Servers []string
	// Dropped are the segments that were removed because their file is not in the deep store.
	Dropped []string
	// OldDir is the directory to which the controller's old Raft log was moved, or "" if it had no
	// log.
	OldDir string
}

// RecoverQuorum replaces a cluster that has lost its quorum. It initializes a data directory as the
// only controller of a new cluster, using the state in that directory or the state in the deep
// store, whichever is newer. The new cluster has a new ID, which fences off any process that has
// seen a later state of the old cluster.
func RecoverQuorum(ctx context.Context, cfg QuorumRecoveryConfig) (*QuorumRecovery, error) {
	id := make([]byte, 12)
	rand.Read(id) // crypto/rand.Read never fails
	rec := &QuorumRecovery{NewCluster: hex.EncodeToString(id)}
	st, err := rec.NewestState(ctx, cfg)
	if err != nil {
		return nil, err
	}
	rec.OldCluster = st.ClusterID
	for in := range st.Instances() {
		if in.Role == pb.Role_ROLE_SERVER {
			rec.Servers = append(rec.Servers, in.Id)
		}
	}
	if cfg.DeepStore != nil {
		if st, err = rec.dropDeletedSegments(ctx, st, cfg.DeepStore); err != nil {
			return nil, err
		}
	}
	if cfg.DryRun {
		return rec, nil
	}
	rec.OldDir, err = raft.Replace(RaftDir(cfg.DataDir), st.Recovered(rec.NewCluster, time.Now()), cfg.Box)
	return rec, err
}

// NewestState returns the state in the surviving controller's data directory or the state archived
// in the deep store, whichever is newer. It records the log positions of both in rec.
func (rec *QuorumRecovery) NewestState(ctx context.Context, cfg QuorumRecoveryConfig) (*state.State, error) {
	local, err := raft.ReadSurvivor(RaftDir(cfg.DataDir), cfg.Box, cfg.Logger)
	if err != nil {
		return nil, err
	}
	survivor, cluster := local.State, cfg.Cluster
	if survivor != nil {
		if cluster != "" && cluster != survivor.ClusterID {
			return nil, fmt.Errorf("data directory belongs to cluster %s, not to cluster %s", survivor.ClusterID, cluster)
		}
		cluster, rec.Survivor = survivor.ClusterID, Point{Index: survivor.Index, Term: local.Term, Time: local.Time}
	}
	if cfg.DeepStore == nil {
		if survivor == nil {
			return nil, errors.New("no cluster state to recover from: the data directory holds none; specify a deep store with --deep-store")
		}
		return survivor, nil
	}
	archived, err := archive.Read(ctx, cfg.DeepStore, cluster, cfg.Secret)
	if err != nil {
		return nil, err
	}
	if rec.Archive, err = archivedPoint(ctx, cfg.DeepStore, archived); err != nil {
		return nil, err
	}
	switch {
	case !rec.Archive.After(rec.Survivor):
		return survivor, nil
	case hasSealedSecrets(archived):
		return nil, errors.New("could not decrypt the credentials in the deep store: the cluster secret is missing or wrong")
	}
	return archived, nil
}

// archivedPoint returns the log position and timestamp of an archived state. If the archive records
// no timestamp, the time of the last upload is used, which is somewhat later than the last archived
// commit.
func archivedPoint(ctx context.Context, deep objstore.Store, st *state.State) (p Point, err error) {
	p.Index = st.Index
	if p.Term, err = archive.TermOf(ctx, deep, st); err != nil {
		return p, err
	}
	if p.Time, err = archive.TimeOf(ctx, deep, st); err == nil && p.Time.IsZero() {
		p.Time, err = archive.LastWritten(ctx, deep, st.ClusterID)
	}
	return p, err
}

func hasSealedSecrets(st *state.State) bool {
	for u := range st.Users() {
		if archive.Sealed(u.ScramVerifier) {
			return true
		}
	}
	for tab := range st.Tables() {
		for _, secret := range tab.GetSecrets() {
			if archive.Sealed(secret) {
				return true
			}
		}
	}
	return false
}

// dropDeletedSegments removes the segments whose files the old cluster deleted after the recovery
// point, for example because their table was dropped.
func (rec *QuorumRecovery) dropDeletedSegments(ctx context.Context, st *state.State, deep objstore.Store) (*state.State, error) {
	stored, err := listKeys(ctx, deep)
	if err != nil {
		return nil, err
	}
	for _, tab := range slices.Collect(st.Tables()) {
		var deleted []string
		for seg := range st.TableSegments(tab.Id) {
			if key, err := deep.Key(seg.Uri); seg.Status == pb.SegmentStatus_SEGMENT_DURABLE && err == nil && !stored[key] {
				deleted = append(deleted, seg.Name)
			}
		}
		if st, err = dropMissing(st, tab, deleted); err != nil {
			return nil, err
		}
		rec.Dropped = append(rec.Dropped, deleted...)
	}
	return st, nil
}

// RaftDir returns the directory of the Raft log within a data directory.
func RaftDir(dataDir string) string { return filepath.Join(dataDir, "raft") }

// Recover repairs the damaged log of a single-voter cluster. See raft.Recover.
func Recover(dataDir string, cipher *crypt.LogCipher, log *slog.Logger) (*raft.Recovery, error) {
	return raft.Recover(RaftDir(dataDir), cipher, log)
}
