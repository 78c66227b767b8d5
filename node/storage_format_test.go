package node

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/objstore/s3test"
)

// dirWith returns a new directory with the given files. Their age makes them eligible for any
// cleanup.
func dirWith(t *testing.T, files map[string]string) string {
	dir, old := t.TempDir(), time.Now().AddDate(-1, 0, 0)
	for name, content := range files {
		path := filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o750), os.WriteFile(path, []byte(content), 0o600), os.Chtimes(path, old, old))
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// treeOf returns the content of each file below dir by path. Directories have no content.
func treeOf(t *testing.T, dir string) map[string]string {
	tree := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !d.IsDir() {
			content, err = os.ReadFile(path)
		}
		tree[path] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

func TestOtherStorageFormatIsRefusedUnchanged(t *testing.T) {
	type entryPoint func(Config) error
	role := func(start func(context.Context, Config) (*Node, error)) entryPoint {
		return func(cfg Config) error {
			n, err := start(t.Context(), cfg)
			if err == nil {
				n.Close()
			}
			return err
		}
	}
	entryPoints := map[string]entryPoint{
		"standalone": role(StartStandalone), "controller": role(StartController), "server": role(StartServer), "minion": role(StartMinion),
		"restore": func(cfg Config) error {
			_, err := Restore(t.Context(), cfg, recovery.RestoreOptions{})
			return err
		},
		"verify": func(cfg Config) error {
			_, _, _, err := OpenDeepStore(t.Context(), cfg)
			return err
		},
	}
	f := func(dataFiles, deepFiles map[string]string, unaffected, want string) {
		t.Helper()
		for name, run := range entryPoints {
			if name == unaffected {
				continue
			}
			data, deep := dirWith(t, dataFiles), dirWith(t, deepFiles)
			dataBefore, deepBefore := treeOf(t, data), treeOf(t, deep)
			cfg := ephemeralConfig(data)
			cfg.DeepStore = "file://" + deep
			if err := run(cfg); !errors.Is(err, errStorageFormat) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want a refusal with %q", name, err, want)
			}
			if !maps.Equal(treeOf(t, data), dataBefore) || !maps.Equal(treeOf(t, deep), deepBefore) {
				t.Errorf("%s changed files despite %q", name, want)
			}
		}
	}
	const next = "alluvium storage format 999"
	f(map[string]string{"controller/raft/log/1": "x"}, nil, "verify", "(controller/raft/log/1) but no FORMAT file")
	f(map[string]string{"server/CLUSTER": "x"}, nil, "verify", "(server/CLUSTER) but no FORMAT file")
	f(map[string]string{formatFile: next}, nil, "verify", next)
	f(nil, map[string]string{"state/c/1": "x"}, "", "(state/c/1) but no FORMAT file")
	f(nil, map[string]string{"segments/t/a.seg": "x", ".tmp/a": "x"}, "", "(segments/t/a.seg) but no FORMAT file")
	f(nil, map[string]string{formatFile: next}, "", next)
}

func TestUnrelatedFilesAreAccepted(t *testing.T) {
	// FORMAT.tmp and LOCK remain after a crash during the first start.
	dir := dirWith(t, map[string]string{
		"lost+found/1": "x", "server/lost+found/1": "x", "secrets/a": "x", secretFile: "x", "FORMAT.tmp": "all", "LOCK": "",
	})
	for range 2 {
		unlock, err := lockDataDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(os.WriteFile(filepath.Join(dir, "server", "CLUSTER"), nil, 0o600), unlock()); err != nil {
			t.Fatal(err)
		}
	}
}

// startDeepStore runs the deep store's part of the start of a process.
func startDeepStore(t *testing.T, uri, endpoint string) (objstore.Store, error) {
	cfg := ephemeralConfig("")
	cfg.DeepStore, cfg.S3Endpoint = uri, endpoint
	n := &Node{cfg: cfg, log: cfg.Logger}
	if err := n.checkDeepStoreAtStart(t.Context()); err != nil {
		return nil, err
	}
	store, err := n.openDeepStore(t.Context())
	if err == nil {
		t.Cleanup(func() { store.Close() })
	}
	return store, err
}

func putSegment(t *testing.T, store objstore.Store) error {
	return store.Put(t.Context(), "segments/t/new.seg", strings.NewReader("x"), 1)
}

func TestProcessesMarkDeepStoreAtOnce(t *testing.T) {
	dir := dirWith(t, map[string]string{"lost+found/1": "x", "incoming/a.csv": "x"})
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			store, err := startDeepStore(t, "file://"+dir, "")
			if err == nil {
				err = putSegment(t, store)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if got := treeOf(t, dir)[filepath.Join(dir, formatFile)]; got != storageFormat+"\n" {
		t.Errorf("the marker is %q", got)
	}
}

// A process starts while its deep store is unavailable, and checks the format before the first
// request that gets through.
func TestDeepStoreFormatCheckIsPostponed(t *testing.T) {
	s3 := s3test.Start(t, "fresh", "unmarked")
	s3.Put("unmarked", "segments/t/a.seg", "x")
	var unavailable atomic.Bool
	var requests atomic.Int64
	s3.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		requests.Add(1)
		return unavailable.Load() && s3test.Reject(w, http.StatusForbidden, "AccessDenied", "Access Denied")
	})
	f := func(bucket string, want error, keys ...string) {
		t.Helper()
		unavailable.Store(true)
		store, err := startDeepStore(t, "s3://"+bucket, s3.URL)
		if err != nil {
			t.Fatal(err)
		}
		if putSegment(t, store) == nil {
			t.Errorf("%s: a write succeeded during the outage", bucket)
		}
		unavailable.Store(false)
		if err := putSegment(t, store); !errors.Is(err, want) || objstore.IsTransient(err) {
			t.Errorf("%s: got %v, want %v", bucket, err, want)
		}
		if got := s3.Keys(bucket, ""); !slices.Equal(got, keys) {
			t.Errorf("%s holds %q, want %q", bucket, got, keys)
		}
	}
	f("unmarked", errStorageFormat, "segments/t/a.seg")
	f("fresh", nil, formatFile, "segments/t/new.seg")

	requests.Store(0)
	store, err := startDeepStore(t, "s3://fresh", s3.URL)
	if err == nil {
		err = putSegment(t, store)
	}
	if err != nil || requests.Load() != 2 {
		t.Errorf("a start and a write took %d requests, want 2: %v", requests.Load(), err)
	}
}
