package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// Every data directory and deep store has a marker that names the format of its files. The marker
// is written before any of those files, and is checked before anything in the location is changed.
// The headers of the files cannot serve this purpose: a role treats a file that it cannot parse as
// corrupt and replaces it, and deletes the files that the cluster state does not list.
const (
	formatFile = "FORMAT"
	// storageFormat is the content of formatFile. It is never encrypted. Release 0.1.0 has number 11.
	// Increment it if an earlier release would misread or discard new data. The markers of earlier
	// releases must then still be accepted, which test/formats checks.
	storageFormat = "alluvium storage format 11"
	// maxMarkerBytes limits how much of an unknown marker is read and quoted.
	maxMarkerBytes = 64
)

// The places where Alluvium keeps its data. Files elsewhere, such as certificates and secrets, may
// exist before the first start.
var (
	dataSubdirs       = []string{"controller", "server", "minion"}
	deepStorePrefixes = append([]string{"state/", "clusters/", "commits/", "heads/", "audit/", "backups/", "sources/"}, rowPrefixes...)
	// rowPrefixes are those of the objects that hold rows.
	rowPrefixes = []string{"segments/", "loads/", "writes/"}
)

// errStorageFormat marks the refusal of a data directory or deep store.
var errStorageFormat = errors.New("unsupported storage format")

// location is a data directory or a deep store.
type location struct {
	name string
	// openMarker returns fs.ErrNotExist or objstore.ErrNotFound if there is no marker.
	openMarker func() (io.ReadCloser, error)
	// findData returns the path of any one data file, or "" if there is none.
	findData func() (string, error)
}

// check returns errStorageFormat unless the location has this version's marker or holds no data.
// It changes nothing.
func (l location) check() (marked bool, err error) {
	if marked, err = l.checkMarker(); marked || err != nil {
		return marked, err
	}
	file, err := l.findData()
	if err != nil {
		return false, fmt.Errorf("could not check the format of %s: %w", l.name, err)
	}
	if file == "" {
		return false, nil
	}
	// Another process may have written the marker and then the file since the first look.
	if marked, err = l.checkMarker(); marked || err != nil {
		return marked, err
	}
	return false, fmt.Errorf("%w: %s contains data (%s) but no %s file. Use an empty location, "+
		"or run the version of Alluvium that wrote the data. If this is a partial copy, also copy %[4]s from the original",
		errStorageFormat, l.name, file, formatFile)
}

func (l location) checkMarker() (marked bool, err error) {
	r, err := l.openMarker()
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	var content []byte
	if err == nil {
		defer r.Close()
		content, err = io.ReadAll(io.LimitReader(r, maxMarkerBytes))
	}
	if err != nil {
		return false, fmt.Errorf("could not check the format of %s: %w", l.name, err)
	}
	if found := strings.TrimSpace(string(content)); found != storageFormat {
		return false, fmt.Errorf("%w: the %s file of %s says %q, but this version of Alluvium needs %q. "+
			"Use an empty location, or run the version of Alluvium that wrote the data",
			errStorageFormat, formatFile, l.name, found, storageFormat)
	}
	return true, nil
}

func dataDirLocation(dir string) location {
	return location{
		name:       "data directory " + dir,
		openMarker: func() (io.ReadCloser, error) { return os.Open(filepath.Join(dir, formatFile)) },
		findData:   func() (string, error) { return findDataFile(dir) },
	}
}

// findDataFile returns the relative path of a file in one of the dataSubdirs of dir, or "". Empty
// directories and lost+found do not count, because each subdirectory may be a mount point.
func findDataFile(dir string) (found string, err error) {
	for _, sub := range dataSubdirs {
		err = fs.WalkDir(os.DirFS(filepath.Clean(dir)), sub, func(path string, d fs.DirEntry, err error) error {
			switch {
			case errors.Is(err, fs.ErrNotExist):
				return nil
			case err != nil:
				return err
			case !d.IsDir():
				found = path
				return fs.SkipAll
			case d.Name() == "lost+found":
				return fs.SkipDir
			}
			return nil
		})
		if found != "" || err != nil {
			break
		}
	}
	return found, err
}

// MarkDirectory declares that the files in dir, a data directory or a local deep store, have the
// format of this version. The caller must be the only process that uses dir.
func MarkDirectory(dir string) error {
	return vfs.WriteFile(vfs.OS, filepath.Join(dir, formatFile), []byte(storageFormat+"\n"))
}

// deepStoreLocation describes a store without its encryption. A check takes one request if the
// store has a marker, and one more for each of the deepStorePrefixes if it does not.
func deepStoreLocation(ctx context.Context, store objstore.Store) location {
	return location{
		name:       "deep store " + strings.TrimSuffix(store.URI(""), "/"),
		openMarker: func() (io.ReadCloser, error) { return store.Get(ctx, formatFile) },
		findData:   func() (string, error) { return findDataObject(ctx, store) },
	}
}

// findDataObject returns the key of an object under one of the deepStorePrefixes, or "".
func findDataObject(ctx context.Context, store objstore.Store) (found string, err error) {
	for _, prefix := range deepStorePrefixes {
		err := store.List(ctx, prefix, func(object objstore.Info) error {
			found = object.Key
			return fs.SkipAll
		})
		if found != "" {
			return found, nil
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a directory store may not exist yet
			return "", err
		}
	}
	return "", nil
}

// checkDeepStore checks the format of a deep store. It opens the store read-only, because opening a
// directory for writing already changes it.
func (c Config) checkDeepStore(ctx context.Context, uri string) (marked bool, err error) {
	store, err := c.openDeepStore(ctx, uri, objstore.Options{ReadOnly: true})
	if err != nil {
		return false, err
	}
	defer store.Close()
	return deepStoreLocation(ctx, store).check()
}

// formatCheckTimeout is how long an unresponsive deep store can delay the start of a process.
const formatCheckTimeout = 2 * time.Second

// checkDeepStoreAtStart returns an error only if the deep store has an unsupported format. A
// process must be able to start during an outage, so any other failure leaves the check to
// requireFormat.
func (n *Node) checkDeepStoreAtStart(ctx context.Context) error {
	uri, err := n.deepStoreURI()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, formatCheckTimeout)
	defer cancel()
	marked, err := n.cfg.checkDeepStore(ctx, uri)
	if errors.Is(err, errStorageFormat) {
		return err
	}
	if err != nil {
		n.log.Warn("postponing the format check of the deep store until its first use", "err", err)
	}
	n.deepStoreMarked.Store(marked)
	return nil
}

// requireFormat wraps the deep store so that no request reaches it until it is known to have this
// version's marker. The first request marks a store that holds no data.
func (n *Node) requireFormat(store objstore.Store) objstore.Store {
	return objstore.WithHooks(store, objstore.Hooks{Before: func(ctx context.Context, _ objstore.Op, _ string) error {
		if n.deepStoreMarked.Load() {
			return nil
		}
		err := markDeepStore(ctx, store)
		if errors.Is(err, errStorageFormat) {
			return permanentError{err}
		}
		if err == nil {
			n.deepStoreMarked.Store(true)
		}
		return err
	}})
}

// permanentError is an error that objstore.IsTransient does not consider retryable.
type permanentError struct{ error }

func (e permanentError) Unwrap() []error { return []error{e.error, objstore.ErrRejected} }

// markDeepStore checks the format of a deep store, and writes the marker if the store holds no
// data. Any number of processes may call it at once.
func markDeepStore(ctx context.Context, store objstore.Store) error {
	l := deepStoreLocation(ctx, store)
	if marked, err := l.check(); marked || err != nil {
		return err
	}
	marker := strings.NewReader(storageFormat + "\n")
	err := store.PutIfAbsent(ctx, formatFile, marker, marker.Size())
	if errors.Is(err, objstore.ErrExists) {
		_, err = l.checkMarker() // the faster process may run another version
	}
	return err
}
