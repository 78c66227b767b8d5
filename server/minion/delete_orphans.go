package minion

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// orphanBatchSize is the number of object keys checked per controller request. maxReportedKeys is
// the maximum number of keys listed in the task's result.
const (
	orphanBatchSize = 500
	maxReportedKeys = 200
)

// deleteOrphans deletes the segments, manifests, ledgers and block objects that the cluster does
// not know. Everything else, such as the archive of the cluster's state, is left alone.
func deleteOrphans(ctx context.Context, w *Work) error {
	var how struct {
		OlderThan time.Duration `json:"olderThanNanos"`
		DryRun    bool          `json:"dryRun"`
	}
	if err := json.Unmarshal(w.Attempt.Settings, &how); err != nil {
		return fmt.Errorf("invalid task settings: %w", err)
	}
	if err := w.checkSoleCluster(ctx); err != nil {
		return err
	}
	o := orphanScanner{w: w, dry: how.DryRun, before: time.Now().Add(-how.OlderThan)}
	for _, prefix := range []string{"segments/", "loads/", "backups/", clusterstate.LedgerPrefix, clusterstate.BlockObjectPrefix} {
		if err := w.m.cfg.DeepStore.List(ctx, prefix, func(i objstore.Info) error { return o.visit(ctx, i) }); err != nil {
			return err
		}
		if err := o.flush(ctx); err != nil {
			return err
		}
	}
	if o.failures > 0 {
		return fmt.Errorf("deleted %d orphaned files, but could not delete %d: %w", o.found.Objects, o.failures, o.firstFailure)
	}
	return w.Result(o.found)
}

// orphanScanner holds the state of an orphan search.
type orphanScanner struct {
	w       *Work
	dry     bool
	before  time.Time
	pending []objstore.Info
	scanned uint64
	found   orphansFound
	// A failed deletion does not end the search, because every search would end at the same object.
	failures     int
	firstFailure error
}

// orphansFound is the result of the task.
type orphansFound struct {
	Objects int      `json:"objects"`
	Bytes   int64    `json:"bytes"`
	Deleted bool     `json:"deleted"`
	Keys    []string `json:"keys"` // at most maxReportedKeys
}

func (o *orphanScanner) visit(ctx context.Context, i objstore.Info) error {
	o.scanned++
	o.w.Progress(o.scanned, 0, "checking "+i.Key)
	if i.Modified.IsZero() || i.Modified.After(o.before) {
		return nil
	}
	o.pending = append(o.pending, i)
	if len(o.pending) < orphanBatchSize {
		return nil
	}
	return o.flush(ctx)
}

// flush deletes the pending objects that the controller reports as unreferenced.
func (o *orphanScanner) flush(ctx context.Context) error {
	asked := o.pending
	o.pending = nil
	if len(asked) == 0 {
		return nil
	}
	keys, sizes := make([]string, len(asked)), map[string]int64{}
	for i, a := range asked {
		keys[i], sizes[a.Key] = a.Key, a.Bytes
	}
	alone, err := o.w.Orphans(ctx, keys)
	if err != nil {
		return err
	}
	for _, key := range alone {
		if !o.dry {
			if err := o.w.m.cfg.DeepStore.Delete(ctx, key); ctx.Err() != nil {
				return ctx.Err()
			} else if err != nil {
				o.failures, o.firstFailure = o.failures+1, cmp.Or(o.firstFailure, err)
				continue
			}
			o.w.m.log.Info("orphaned file deleted", "key", key, "bytes", sizes[key])
		}
		o.found.Objects, o.found.Bytes, o.found.Deleted = o.found.Objects+1, o.found.Bytes+sizes[key], !o.dry
		if len(o.found.Keys) < maxReportedKeys {
			o.found.Keys = append(o.found.Keys, key)
		}
	}
	return nil
}

// checkSoleCluster returns an error if another cluster has archived its state in the deep store, such as
// the cluster that this one was restored from. The age of that state is irrelevant, because an idle
// or stopped cluster still needs its files.
func (w *Work) checkSoleCluster(ctx context.Context) error {
	own := w.m.view.State().ClusterID
	if own == "" {
		return fmt.Errorf("cannot delete orphaned files: the ID of this cluster is not known yet")
	}
	return w.m.cfg.DeepStore.List(ctx, "state/", func(i objstore.Info) error {
		id, _, _ := strings.Cut(strings.TrimPrefix(i.Key, "state/"), "/")
		if id != own {
			return fmt.Errorf("nothing was deleted because cluster %s also uses this deep store (%s was modified at %s)",
				id, i.Key, i.Modified.UTC().Format(time.RFC3339))
		}
		return nil
	})
}
