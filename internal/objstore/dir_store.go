package objstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/interruptible"
)

// dirStore stores objects as files below a root. Files are written to tempDir, synced and moved, so
// objects appear atomically and crash leftovers are easy to find.
type dirStore struct {
	root       string
	readOnly   bool
	checkSpace func(dir, key string, bytes int64) error // see Options
}

const (
	tempDir = ".tmp"
	// tempLife is the age at which a temporary file is abandoned. Another process may still be
	// writing younger ones.
	tempLife = 24 * time.Hour
)

func openDir(root string, o Options) (*dirStore, error) {
	ds := &dirStore{root: filepath.Clean(root), checkSpace: o.CheckSpace}
	if err := os.MkdirAll(ds.tempDir(), 0o755); err != nil {
		return nil, fmt.Errorf("deep store: %w", err)
	}
	return ds, ds.removeOldTemps(time.Now().Add(-tempLife))
}

func (ds *dirStore) tempDir() string { return filepath.Join(ds.root, tempDir) }

func (ds *dirStore) removeOldTemps(before time.Time) error {
	entries, err := os.ReadDir(ds.tempDir())
	if err != nil {
		return fmt.Errorf("deep store: %w", err)
	}
	for _, e := range entries {
		st, err := e.Info()
		if err != nil || !st.ModTime().Before(before) {
			continue // deleted concurrently, or possibly still in use
		}
		if err := os.Remove(filepath.Join(ds.tempDir(), e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("deep store: %w", err)
		}
	}
	return nil
}

func (ds *dirStore) path(key string) (string, error) {
	if err := cleanKey(key); err != nil {
		return "", err
	}
	return filepath.Join(ds.root, filepath.FromSlash(key)), nil
}

func (ds *dirStore) Put(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...PutOption) error {
	return ds.put(ctx, key, r, size, opts, os.Rename)
}

// PutIfAbsent uses a hard link, which fails when the name is taken.
func (ds *dirStore) PutIfAbsent(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...PutOption) error {
	return ds.put(ctx, key, r, size, opts, func(tmp, path string) error {
		defer os.Remove(tmp)
		err := os.Link(tmp, path)
		if errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("%w: %s", ErrExists, key)
		}
		return err
	})
}

func (ds *dirStore) put(ctx context.Context, key string, r io.ReadSeeker, size int64, opts []PutOption, publish func(tmp, path string) error) error {
	if err := ds.check(opts); err != nil {
		return err
	}
	path, err := ds.path(key)
	if err != nil {
		return err
	}
	if err := ds.checkRoom(key, size); err != nil {
		return err
	}
	dir := filepath.Dir(path)
	if err := makeDir(dir); err != nil {
		return err
	}
	tmp, err := ds.writeTemp(ctx, r, size)
	if err != nil {
		return err
	}
	// Concurrent puts can all have passed the first check.
	if err = ds.checkRoom(key, 0); err == nil {
		err = publish(tmp, path)
	}
	if err != nil {
		os.Remove(tmp)
		return err
	}
	return syncDir(dir)
}

func (ds *dirStore) checkRoom(key string, bytes int64) error {
	if ds.checkSpace == nil {
		return nil
	}
	if err := ds.checkSpace(ds.root, key, bytes); err != nil {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	return nil
}

// check rejects encryption options. Storage classes affect only price and are ignored.
func (ds *dirStore) check(opts []PutOption) error {
	s, err := Storage{}.with(opts)
	if err == nil && s.SSE != "" {
		return fmt.Errorf("%w: local directory %s does not support server-side encryption (%s); use an S3 deep store", ErrRejected, ds.base(), s.SSE)
	}
	return err
}

func (ds *dirStore) Rewrite(ctx context.Context, key string, opts ...PutOption) error {
	if err := ds.check(opts); err != nil {
		return err
	}
	_, err := ds.Head(ctx, key)
	return err
}

// writeTemp writes and syncs a new temporary file and returns its path.
//
// The name is random because any number of stores share the directory: each role of a process
// opens its own, and processes in different containers or on different hosts can have the same
// process ID. Two writers of one temporary file would publish each other's bytes. os.CreateTemp
// is not used because its mode, 0600, would hide the object from processes of other users.
func (ds *dirStore) writeTemp(ctx context.Context, r io.Reader, size int64) (string, error) {
	path := filepath.Join(ds.tempDir(), rand.Text())
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return "", err
	}
	n, err := io.Copy(out, interruptible.NewReader(r, ctx.Err))
	if err == nil && n != size {
		err = fmt.Errorf("%w: got %d bytes, expected %d", ErrSize, n, size)
	}
	if err == nil {
		err = out.Sync()
	}
	if err = errors.Join(err, out.Close()); err != nil {
		os.Remove(path)
		return "", err
	}
	return path, nil
}

// makeDir durably creates a directory and its parents.
func makeDir(dir string) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	parent := filepath.Dir(dir)
	if parent != dir {
		if err := makeDir(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDir(parent)
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func notFound(key string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s", ErrNotFound, key)
	}
	return err
}

func (ds *dirStore) Get(_ context.Context, key string) (io.ReadCloser, error) {
	path, err := ds.path(key)
	if err != nil {
		return nil, err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, notFound(key, err)
	}
	return file, nil
}

func (ds *dirStore) GetRange(_ context.Context, key string, off int64, p []byte) error {
	path, err := ds.path(key)
	if err != nil {
		return err
	}
	file, err := os.Open(path)
	if err != nil {
		return notFound(key, err)
	}
	defer file.Close()
	if _, err := file.ReadAt(p, off); errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: %s at offset %d", ErrRange, key, off)
	} else if err != nil {
		return err
	}
	return nil
}

func (ds *dirStore) Head(_ context.Context, key string) (Info, error) {
	path, err := ds.path(key)
	if err != nil {
		return Info{}, err
	}
	st, err := os.Stat(path)
	if err != nil {
		return Info{}, notFound(key, err)
	}
	return fileInfo(key, st), nil
}

func fileInfo(key string, st fs.FileInfo) Info {
	t := st.ModTime()
	return Info{Key: key, Bytes: st.Size(), Version: strconv.FormatInt(t.UnixNano(), 10), Modified: t}
}

func (ds *dirStore) List(ctx context.Context, prefix string, each func(Info) error) error {
	return ds.ListAfter(ctx, prefix, "", each)
}

// ListAfter implements Store.
func (ds *dirStore) ListAfter(ctx context.Context, prefix, after string, each func(Info) error) error {
	var infos []Info
	// The trailing separator makes WalkDir follow a root that is a symbolic link.
	err := filepath.WalkDir(ds.root+string(filepath.Separator), func(path string, d fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil // deleted meanwhile
		case err != nil:
			return err
		case d.IsDir() && path == ds.tempDir():
			return fs.SkipDir
		}
		rel, err := filepath.Rel(ds.root, path)
		if err != nil {
			return err
		}
		key := filepath.ToSlash(rel)
		if d.IsDir() {
			// Unrelated directories may be large or, like lost+found, unreadable.
			if key != "." && !strings.HasPrefix(key+"/", prefix) && !strings.HasPrefix(prefix, key+"/") {
				return fs.SkipDir
			}
			return ctx.Err()
		}
		if !strings.HasPrefix(key, prefix) || key <= after {
			return nil
		}
		st, err := d.Info()
		if err != nil {
			return nil // deleted meanwhile
		}
		infos = append(infos, fileInfo(key, st))
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	// An empty listing tells callers that objects are lost, so a root that was removed or unmounted
	// must be an error. Checking the root is not enough: a mount point remains, and Put recreates it.
	// A read-only store has not created tempDir, and a copy of a store often lacks it.
	witness := ds.tempDir()
	if ds.readOnly {
		witness = ds.root
	}
	if _, err := os.Stat(witness); err != nil {
		return fmt.Errorf("directory %s was removed or is not mounted: %w", ds.root, err)
	}
	slices.SortFunc(infos, func(a, b Info) int { return strings.Compare(a.Key, b.Key) })
	for _, i := range infos {
		if err := each(i); err != nil {
			return err
		}
	}
	return nil
}

func (ds *dirStore) Delete(_ context.Context, key string) error {
	path, err := ds.path(key)
	if err != nil {
		return err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (ds *dirStore) base() string { return "file://" + filepath.ToSlash(ds.root) }

// PresignPut implements Store.
func (ds *dirStore) PresignPut(context.Context, string, int64, uint32, ...PutOption) (string, http.Header, error) {
	return "", nil, errors.ErrUnsupported
}

// ClusterKey implements Store.
func (ds *dirStore) ClusterKey() string { return "" }

func (ds *dirStore) URI(key string) string { return ds.base() + "/" + key }

func (ds *dirStore) Key(uri string) (string, error) { return keyOf(ds.base(), uri) }

func (ds *dirStore) Close() error { return nil }
