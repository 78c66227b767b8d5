package minion

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// emptyCluster is a fake controller that sends one empty snapshot, with cluster ID "own", and then
// stops the view.
type emptyCluster struct {
	api.Controller
	stop context.CancelFunc
}

func (c emptyCluster) Watch(_ context.Context, _ *pb.WatchRequest, send func(*pb.WatchEvent) error) error {
	defer c.stop()
	return send(&pb.WatchEvent{Index: 1, ClusterId: "own", Snapshot: true, SnapshotEnd: true})
}

func TestOrphanCleanupRespectsIdleClusters(t *testing.T) {
	dir := t.TempDir()
	deep, err := objstore.Open(t.Context(), "file://"+dir, objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer deep.Close()
	view := clusterview.New("minion", slog.New(slog.DiscardHandler))
	ctx, stop := context.WithCancel(t.Context())
	view.Run(ctx, emptyCluster{stop: stop})
	w := &Work{m: &Minion{cfg: Config{DeepStore: deep}, view: view}}
	for _, cluster := range []string{"own", "other"} {
		path, old := filepath.Join(dir, "state", cluster, "1.snapshot"), time.Now().AddDate(-1, 0, 0)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600), os.Chtimes(path, old, old)); err != nil {
			t.Fatal(err)
		}
		if err := w.checkSoleCluster(t.Context()); (err == nil) != (cluster == "own") {
			t.Errorf("with a year-old state of cluster %q: %v", cluster, err)
		}
	}
}
