package resource

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// Spill is a size-limited directory for spill files. It is safe for concurrent use.
//
// Files are unlinked right after creation, so the OS reclaims them even after a crash. If that
// fails, Close or the next OpenSpill removes them.
type Spill struct {
	*spillDir
	user string // "" if no user is responsible for the files
}

// spillDir is the state that a Spill shares with the results of For.
type spillDir struct {
	fs    vfs.FS
	dir   string
	last  atomic.Uint64
	bytes SharedLimit
	// open counts the files. Its limit leaves file descriptors for connections and data.
	open SharedLimit
}

// OpenSpill creates or empties dir. limit bounds the total size in bytes; 0 means half of the free
// disk space.
func OpenSpill(fsys vfs.FS, dir string, limit int64) (*Spill, error) {
	if err := fsys.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("could not access the spill directory: %w", err)
	}
	old, err := fsys.List(dir)
	if err != nil {
		return nil, fmt.Errorf("could not access the spill directory: %w", err)
	}
	for _, name := range old {
		fsys.Remove(filepath.Join(dir, name)) // best effort
	}
	if limit == 0 {
		used, total := DiskBytes(dir)
		if limit = int64((total - used) / 2); total == 0 {
			limit = fallbackBytes
		}
	}
	return &Spill{spillDir: &spillDir{fs: fsys, dir: dir, bytes: SharedLimit{Limit: limit}, open: SharedLimit{Limit: FileLimit() / 2}}}, nil
}

// For returns the same directory, but charges new files to a user's share. It returns nil if s is nil.
func (s *Spill) For(user string) *Spill {
	if s == nil {
		return nil
	}
	return &Spill{s.spillDir, user}
}

// Used returns the bytes of all files.
func (s *Spill) Used() int64 { return s.bytes.Used() }

// Files returns the number of files created so far.
func (s *Spill) Files() uint64 { return s.last.Load() }

// Limit returns the maximum total size of the spill files, in bytes.
func (s *Spill) Limit() int64 { return s.bytes.Limit }

// SpillFile is a temporary file. It is written by one goroutine, and read once it is
// written. Close removes it.
type SpillFile struct {
	s     *Spill
	f     vfs.File
	name  string // path that Close must delete; "" if the file is already unlinked
	owner string
	size  int64
}

// Create creates a spill file. owner names the operator in error messages.
func (s *Spill) Create(owner string) (*SpillFile, error) {
	if !s.open.Take(s.user, 1) {
		return nil, sqlerr.New(sqlerr.ConfigLimitExceeded, "could not spill the %s: all queries together can have %d temporary files", owner, s.open.Limit).
			WithDetail(shareDetail).
			WithHint("Close cursors, or raise the process's limit on open files.")
	}
	name := filepath.Join(s.dir, strconv.FormatUint(s.last.Add(1), 10)+".tmp")
	f, err := s.fs.Create(name)
	if err != nil {
		s.open.Release(s.user, 1)
		return nil, s.failed(owner, err)
	}
	if s.fs.Remove(name) == nil {
		name = ""
	}
	return &SpillFile{s: s, f: f, name: name, owner: owner}, nil
}

func (s *Spill) failed(owner string, err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return sqlerr.New(sqlerr.DiskFull, "disk full: could not spill the %s to %s", owner, s.dir).
			WithHint("Free disk space, increase memory_limit, or reduce the number of rows that the query holds.")
	}
	return sqlerr.New(sqlerr.IOError, "could not access the spill file for the %s: %w", owner, err)
}

// Size returns the bytes that were written.
func (f *SpillFile) Size() int64 { return f.size }

// Write appends p. It fails with SQLSTATE 53100 if the user's share is exhausted or the disk is full.
func (f *SpillFile) Write(p []byte) (int, error) {
	if !f.s.bytes.Take(f.s.user, int64(len(p))) {
		return 0, sqlerr.New(sqlerr.DiskFull, "disk full: could not spill the %s to %s: the limit for all queries is %s (--spill-bytes)",
			f.owner, f.s.dir, Bytes(f.s.Limit())).
			WithDetail(shareDetail).
			WithHint("Increase memory_limit or --spill-bytes, or reduce the number of rows that the query holds.")
	}
	f.size += int64(len(p))
	n, err := f.f.Write(p)
	if err != nil {
		return n, f.s.failed(f.owner, err)
	}
	return n, nil
}

// ReadAt reads what was written.
func (f *SpillFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.f.ReadAt(p, off)
	if err != nil && n < len(p) {
		return n, f.s.failed(f.owner, err)
	}
	return n, nil
}

// Close removes the file. It does nothing if f is nil or already closed.
func (f *SpillFile) Close() {
	if f == nil || f.f == nil {
		return
	}
	f.f.Close() // errors do not matter, because the content is discarded
	if f.name != "" {
		f.s.fs.Remove(f.name) // if this fails, the next OpenSpill removes the file
	}
	f.s.bytes.Release(f.s.user, f.size)
	f.s.open.Release(f.s.user, 1)
	f.f, f.size = nil, 0
}
