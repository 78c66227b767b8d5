package simulation

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// objectKinds are the kinds of objects that a fault can damage. Each function lists the keys of the
// objects that the archived state st needs, and of which the cluster has another copy.
var objectKinds = []struct {
	name string
	keys func(st *state.State, store objstore.Store, sizes map[string]int64) []string
}{
	{"snapshot or journal", func(st *state.State, _ objstore.Store, sizes map[string]int64) (keys []string) {
		for _, key := range slices.Sorted(maps.Keys(sizes)) { // in the order of the log
			switch {
			case !strings.Contains(key, st.ClusterID):
			case strings.HasSuffix(key, ".snapshot"): // the earlier objects only serve the restore window
				keys = []string{key}
			case strings.HasSuffix(key, ".journal"):
				keys = append(keys, key)
			}
		}
		return keys
	}},
	{"block object", func(st *state.State, _ objstore.Store, sizes map[string]int64) (keys []string) {
		for key, blocks := range st.BlockObjects() {
			var committed int64
			for _, at := range blocks {
				committed += blockstore.HeaderBytes + int64(at.Bytes)
			}
			if committed == sizes[key] { // any other block may be the only copy of an open transaction's rows
				keys = append(keys, key)
			}
		}
		return keys
	}},
	{"segment file", func(st *state.State, store objstore.Store, _ map[string]int64) (keys []string) {
		for seg := range st.Segments() {
			if key, err := store.Key(seg.Uri); err == nil && seg.Status == pb.SegmentStatus_SEGMENT_DURABLE && len(seg.Serving) > 0 {
				keys = append(keys, key)
			}
		}
		return keys
	}},
}

// damageObjects deletes or truncates up to three of the objects that choose returns. Healing waits
// until the cluster has repaired them, so that a restore would be complete again.
func (c *cluster) damageObjects(ctx context.Context, choose func(*state.State, objstore.Store, map[string]int64) []string) (heal func()) {
	store := c.bucket
	st := c.readArchive(ctx, store)
	sizes := map[string]int64{}
	must(c.t, store.List(ctx, "", func(o objstore.Info) error {
		sizes[o.Key] = o.Bytes
		return nil
	}))
	keys := choose(st, store, sizes)
	time.Sleep(2 * time.Second) // let the replicas fetch the latest blocks
	slices.Sort(keys)
	for range min(len(keys), 3) {
		key := pick(c.rng, keys...)
		truncate := c.rng.IntN(2) == 0
		c.log.Info("SIMULATION: damaging an object", "key", key, "truncate", truncate)
		if truncate {
			store.truncate(key)
		} else {
			must(c.t, store.Delete(ctx, key))
		}
	}
	return func() { c.awaitCompleteBackup(ctx) }
}

// readArchive returns the archived state of the running cluster.
func (c *cluster) readArchive(ctx context.Context, store objstore.Store) *state.State {
	if c.settings.encrypted {
		keys, err := keyring.New(c.encryption.Config)
		must(c.t, err)
		defer keys.Close()
		store = crypt.Store(keys, store, false)
	}
	st, err := archive.Read(ctx, store, c.id(ctx), clusterSecret)
	must(c.t, err)
	return st
}

// awaitCompleteBackup waits until a dry run of a restore finds every object that it needs.
func (c *cluster) awaitCompleteBackup(ctx context.Context) {
	id := c.id(ctx)
	c.eventually(func() error {
		cfg := node.Config{DeepStore: bucketURI, Secret: clusterSecret, Encryption: c.encryption, Logger: c.log, Platform: node.Platform{DeepStore: c.bucket}}
		restored, err := node.Restore(ctx, cfg, recovery.RestoreOptions{Cluster: id, DryRun: true})
		if err == nil {
			err = checkComplete(restored)
		}
		if err != nil {
			time.Sleep(5 * time.Second) // a dry run is expensive
		}
		return err
	})
}
