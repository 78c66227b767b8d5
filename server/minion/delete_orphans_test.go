package minion

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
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

// allOrphans is a fake controller that references no object.
type allOrphans struct{ Controller }

func (allOrphans) ReportSubtask(_ context.Context, r *pb.ReportSubtaskRequest) (*pb.ReportSubtaskResponse, error) {
	return &pb.ReportSubtaskResponse{Orphans: r.Objects}, nil
}

// lockedObject is a deep store that refuses to delete one object.
type lockedObject struct {
	objstore.Store
	key string
}

func (s lockedObject) Delete(ctx context.Context, key string) error {
	if key == s.key {
		return objstore.ErrRejected
	}
	return s.Store.Delete(ctx, key)
}

func TestOrphanCleanupContinuesAfterFailedDeletion(t *testing.T) {
	deep, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer deep.Close()
	keys := []string{"segments/a", "segments/b", "loads/c"}
	for _, key := range keys {
		if err := deep.Put(t.Context(), key, strings.NewReader("x"), 1); err != nil {
			t.Fatal(err)
		}
	}
	view := clusterview.New("minion", slog.New(slog.DiscardHandler))
	ctx, stop := context.WithCancel(t.Context())
	view.Run(ctx, emptyCluster{stop: stop})
	cfg := Config{Instance: &pb.Instance{}, Controller: allOrphans{}, DeepStore: lockedObject{deep, keys[0]}}
	w := newWork(&Minion{cfg: cfg, view: view, log: slog.New(slog.DiscardHandler)}, &pb.SubtaskAttempt{Settings: []byte(`{"olderThanNanos":-1000000000}`)})
	if err := deleteOrphans(t.Context(), w); !errors.Is(err, objstore.ErrRejected) {
		t.Errorf("got %v, want the error of the failed deletion", err)
	}
	left := slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
		_, err := deep.Head(t.Context(), key)
		return errors.Is(err, objstore.ErrNotFound)
	})
	if !slices.Equal(left, keys[:1]) {
		t.Errorf("the objects %v are left, want %v", left, keys[:1])
	}
}
