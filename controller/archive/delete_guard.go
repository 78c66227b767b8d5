package archive

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

const (
	// listingTTL is how long a Guard caches the list of clusters that use the deep store. A new
	// cluster can go unnoticed for this long.
	listingTTL = time.Second
	// stateTTL is how long a Guard caches another cluster's state. Staleness is safe: a cluster
	// gains references to this cluster's files only when it is created, so an older state can only
	// protect more files than necessary.
	stateTTL = time.Minute
)

// OtherClusters returns the IDs of the clusters other than own that have an archive in store. The
// age of an archive does not matter: an idle or stopped cluster still needs its files.
func OtherClusters(ctx context.Context, store objstore.Store, own string) ([]string, error) {
	ids, err := Clusters(ctx, store)
	return slices.DeleteFunc(ids, func(id string) bool { return id == own }), err
}

// Guard is a deep store whose Delete skips the objects that another cluster needs for any state in
// its restore window. A restored cluster shares its files with the original, and either may drop,
// merge or expire a segment that the other still serves. Guard is safe for concurrent use.
type Guard struct {
	objstore.Store
	archives objstore.Store
	own      func() string
	log      *slog.Logger

	// lock guards the fields below. It is held across slow requests to the deep store, so it is a
	// channel rather than a mutex: a waiter can give up when its context is canceled. Waiting on a
	// mutex would also stall the virtual clock in simulation tests.
	lock       chan struct{}
	refreshed  time.Time
	refreshErr error                  // cached, so that pending deletions do not each repeat a failing read
	others     map[string]cachedState // archived states of the other clusters in the deep store, by cluster ID
}

type cachedState struct {
	st     *state.State
	blocks map[string][]*pb.BlockLocation // the block objects of st and of the oldest state in its window
	newest string                         // key of the newest object at the time of reading
	read   time.Time
}

// NewGuard wraps store. archives is the same store with decryption, if the cluster encrypts. own
// returns the ID of this cluster, or "" while it is unknown.
func NewGuard(store, archives objstore.Store, own func() string, log *slog.Logger) *Guard {
	return &Guard{Store: store, archives: archives, own: own, log: log, lock: make(chan struct{}, 1), others: map[string]cachedState{}}
}

// Delete implements objstore.Store. It succeeds without deleting an object that another cluster
// needs, and fails if it cannot determine whether one does.
func (g *Guard) Delete(ctx context.Context, key string) error {
	user, err := g.otherUser(ctx, key)
	switch {
	case err != nil:
		return fmt.Errorf("could not check whether another cluster still uses deep store file %s: %w", g.URI(key), err)
	case user != "":
		g.log.Info("keeping a deep store object that another cluster needs", "key", key, "cluster", user)
		return nil
	}
	return g.Store.Delete(ctx, key)
}

// otherUser returns the ID of another cluster that needs the object, or "" if none does.
func (g *Guard) otherUser(ctx context.Context, key string) (string, error) {
	own := g.own()
	if own == "" {
		return "", errors.New("the ID of this cluster is not known yet")
	}
	if strings.HasPrefix(key, prefix+own+"/") {
		return "", nil
	}
	select {
	case g.lock <- struct{}{}:
	case <-ctx.Done():
		return "", ctx.Err()
	}
	defer func() { <-g.lock }()
	if time.Since(g.refreshed) >= listingTTL {
		err := g.refresh(ctx, own)
		if err != nil && ctx.Err() != nil {
			return "", err // do not cache an error caused by this caller's cancellation
		}
		g.refreshed, g.refreshErr = time.Now(), err
	}
	if g.refreshErr != nil {
		return "", g.refreshErr
	}
	for id, other := range g.others {
		if other.blocks[key] != nil || needs(other.st, key) {
			return id, nil
		}
	}
	return "", nil
}

// refresh updates the states of the other clusters. Reading one can take hundreds of requests, so
// an archive is read again only if it has grown.
func (g *Guard) refresh(ctx context.Context, own string) error {
	ids, err := OtherClusters(ctx, g.archives, own)
	if err != nil {
		return err
	}
	maps.DeleteFunc(g.others, func(id string, _ cachedState) bool { return !slices.Contains(ids, id) })
	for _, id := range ids {
		if time.Since(g.others[id].read) < stateTTL {
			continue
		}
		if err := g.refreshCluster(ctx, id); err != nil {
			return fmt.Errorf("could not read the state of cluster %s: %w", id, err)
		}
	}
	return nil
}

func (g *Guard) refreshCluster(ctx context.Context, id string) error {
	cached := g.others[id]
	if err := g.archives.ListAfter(ctx, prefix+id+"/", cached.newest, func(info objstore.Info) error {
		if _, ok := clusterOf(info.Key); ok {
			cached.newest, cached.st = info.Key, nil
		}
		return nil
	}); err != nil {
		return err
	}
	if cached.read = time.Now(); cached.st == nil {
		st, err := Read(ctx, g.archives, id, "")
		if err != nil {
			return err
		}
		cached.st, cached.blocks = st, st.BlockObjects()
		// A state records the files of its window, but not the block objects. Those of a predecessor
		// only ever leave the state, so the oldest state has them all.
		if len(st.Predecessors()) > 0 {
			oldest, err := ReadOldest(ctx, g.archives, id, st.RestoreStart(time.Now()))
			if err != nil {
				return err
			}
			maps.Copy(cached.blocks, oldest.BlockObjects())
		}
	}
	g.others[id] = cached
	return nil
}

// needs reports whether the cluster with the state st needs a deep store object, because st refers
// to the object, retains it for its restore window, or has the cluster ID in the object's path.
func needs(st *state.State, key string) bool {
	if st.FileRetained(key) || slices.Contains(strings.Split(key, "/"), st.ClusterID) {
		return true
	}
	isKey := func(uri string) bool { return strings.HasSuffix("/"+uri, "/"+key) }
	// A segment's file is named <segment>-<checksum>.seg. A segment that has no URI yet may be
	// uploaded under this key.
	if name := path.Base(key); strings.HasSuffix(name, ".seg") {
		seg := st.Segment(name[:max(strings.LastIndexByte(name, '-'), 0)])
		return seg != nil && (seg.Uri == "" || isKey(seg.Uri))
	}
	for b := range st.Backups() {
		if isKey(b.Uri) {
			return true
		}
	}
	for b := range st.AuditLog().Blocks(0) {
		if b.Object == key {
			return true
		}
	}
	return false
}
