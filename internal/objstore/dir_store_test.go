package objstore

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// interruptedReader calls interrupt before its first read.
type interruptedReader struct {
	io.ReadSeeker
	interrupt func()
}

func (r *interruptedReader) Read(p []byte) (int, error) {
	if r.interrupt != nil {
		r.interrupt()
		r.interrupt = nil
	}
	return r.ReadSeeker.Read(p)
}

// Two stores on the same directory, for example in two roles or two containers, must never use the
// same temporary file. The second store completes an upload in the middle of the first store's
// upload.
func TestStoresSharingDirectory(t *testing.T) {
	type putFunc func(Store, context.Context, string, io.ReadSeeker, int64, ...PutOption) error
	for name, put := range map[string]putFunc{"Put": Store.Put, "PutIfAbsent": Store.PutIfAbsent} {
		t.Run(name, func(t *testing.T) {
			ctx, dir := t.Context(), t.TempDir()
			var stores [2]Store
			for i := range stores {
				var err error
				if stores[i], err = openDir(dir, Options{}); err != nil {
					t.Fatal(err)
				}
			}
			// Each object has its own key as its content, which reveals any mix-up of the two
			// uploads.
			const outer, inner = "loads/t/7/merged.seg", "state/c/1.snapshot"
			source := &interruptedReader{strings.NewReader(outer), func() {
				if err := put(stores[1], ctx, inner, strings.NewReader(inner), int64(len(inner))); err != nil {
					t.Errorf("uploading %s: %v", inner, err)
				}
			}}
			if err := put(stores[0], ctx, outer, source, int64(len(outer))); err != nil {
				t.Errorf("uploading %s: %v", outer, err)
			}
			for _, key := range []string{inner, outer} {
				r, err := stores[0].Get(ctx, key)
				if err != nil {
					t.Fatal(err)
				}
				got, err := io.ReadAll(r)
				r.Close()
				if err != nil || string(got) != key {
					t.Errorf("%s holds %q, %v", key, got, err)
				}
			}
		})
	}
}

func TestListFailsWithoutRoot(t *testing.T) {
	root := filepath.Join(t.TempDir(), "deep")
	store, err := openDir(root, Options{})
	if err != nil {
		t.Fatal(err)
	}
	ignore := func(Info) error { return nil }
	if err := os.RemoveAll(root); err != nil {
		t.Fatal(err)
	}
	if err := store.List(t.Context(), "", ignore); err == nil {
		t.Error("listing a removed directory succeeded")
	}
	if err := os.Mkdir(root, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := store.List(t.Context(), "", ignore); err == nil {
		t.Error("listing an empty mount point succeeded")
	}
}

// Tools that copy objects, such as aws s3 sync, do not create the temporary directory.
func TestListOfReadOnlyCopy(t *testing.T) {
	root := t.TempDir()
	for _, name := range []string{"a/b/1", "a/bc/2", "a/c/3", "ab/4"} {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	store, err := Open(t.Context(), "file://"+root, Options{ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	for prefix, want := range map[string]int{"": 4, "a": 4, "a/": 3, "a/b": 2, "a/b/": 1, "a/b/1": 1, "b/": 0} {
		got := 0
		if err := store.List(t.Context(), prefix, func(Info) error { got++; return nil }); err != nil || got != want {
			t.Errorf("prefix %q: %d objects, %v; want %d", prefix, got, err, want)
		}
	}
}

func TestListFollowsLinkedRoot(t *testing.T) {
	root := filepath.Join(t.TempDir(), "deep")
	if err := os.Symlink(t.TempDir(), root); err != nil {
		t.Fatal(err)
	}
	store, err := openDir(root, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Put(t.Context(), "writes/a", strings.NewReader("x"), 1); err != nil {
		t.Fatal(err)
	}
	var keys []string
	err = store.List(t.Context(), "", func(i Info) error {
		keys = append(keys, i.Key)
		return nil
	})
	if err != nil || len(keys) != 1 || keys[0] != "writes/a" {
		t.Errorf("got keys %q, %v; want writes/a", keys, err)
	}
}

// A put that has passed the first check can still find that concurrent puts have used up the space.
func TestPutIntoFullDirectoryLeavesNothing(t *testing.T) {
	for _, failAt := range []int64{3, 0} {
		store, err := openDir(t.TempDir(), Options{CheckSpace: func(_, _ string, bytes int64) error {
			if bytes == failAt {
				return syscall.ENOSPC
			}
			return nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		if err := store.Put(t.Context(), "a", strings.NewReader("abc"), 3); !errors.Is(err, ErrFull) || !IsTransient(err) {
			t.Errorf("put: got %v", err)
		}
		if _, err := store.Head(t.Context(), "a"); !errors.Is(err, ErrNotFound) {
			t.Errorf("head: got %v", err)
		}
		if left, err := os.ReadDir(store.tempDir()); err != nil || len(left) > 0 {
			t.Errorf("temporary files: %v, %v", left, err)
		}
	}
}
