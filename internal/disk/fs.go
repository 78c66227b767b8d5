package disk

import (
	"errors"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/vfs"
)

// FS returns a file system whose writes the monitor watches. They fail with ErrStalled from the time
// that one of them has taken WriteDeadline until it has returned. They fail with syscall.ENOSPC if they would
// use the space that the monitor's level leaves free.
//
// Reads pass through. Most are page faults in mapped files, which nothing could interrupt.
func (m *Monitor) FS(inner vfs.FS) vfs.FS {
	if m == nil {
		return inner
	}
	return &monitoredFS{FS: inner, m: m}
}

type monitoredFS struct {
	vfs.FS
	m *Monitor
}

// Create implements vfs.FS.
func (s *monitoredFS) Create(name string) (vfs.File, error) { return s.open(name, s.FS.Create) }

// OpenReadWrite implements vfs.FS.
func (s *monitoredFS) OpenReadWrite(name string) (vfs.File, error) {
	return s.open(name, s.FS.OpenReadWrite)
}

// open opens a file for writing. If that succeeds after the deadline, the finalizer of os.File
// closes the file.
func (s *monitoredFS) open(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f := &monitoredFile{m: s.m}
	err := s.m.withDeadline(&write{}, func() (err error) {
		f.File, err = open(name)
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Rename implements vfs.FS.
func (s *monitoredFS) Rename(oldName, newName string) error {
	return s.m.withDeadline(&write{}, func() error { return s.FS.Rename(oldName, newName) })
}

// Remove implements vfs.FS.
func (s *monitoredFS) Remove(name string) error {
	return s.m.withDeadline(&write{}, func() error { return s.FS.Remove(name) })
}

// RemoveAll implements vfs.FS.
func (s *monitoredFS) RemoveAll(name string) error {
	return s.m.withDeadline(&write{}, func() error { return s.FS.RemoveAll(name) })
}

// MkdirAll implements vfs.FS.
func (s *monitoredFS) MkdirAll(dir string) error {
	return s.m.withDeadline(&write{}, func() error { return s.FS.MkdirAll(dir) })
}

// SyncDir implements vfs.FS.
func (s *monitoredFS) SyncDir(dir string) error {
	return s.m.withDeadline(syncOf(0), func() error { return s.FS.SyncDir(dir) })
}

type monitoredFile struct {
	vfs.File
	m *Monitor
}

// chunkBytes limits the size of one write, so that a deadline measures progress.
const chunkBytes = 256 << 10

var chunks = sync.Pool{New: func() any { return new([chunkBytes]byte) }}

// Write implements vfs.File. It writes a copy of p, which the caller may reuse while an abandoned
// write is still running.
func (f *monitoredFile) Write(p []byte) (written int, err error) {
	buf := chunks.Get().(*[chunkBytes]byte)
	for part := range slices.Chunk(p, chunkBytes) {
		n := copy(buf[:], part)
		accepted := 0
		err = f.m.withDeadline(&write{}, func() (err error) {
			if err = f.m.readSpace().check(f.m.level); err == nil {
				accepted, err = f.File.Write(buf[:n])
			}
			return err
		})
		if errors.Is(err, ErrStalled) {
			return written, err // the abandoned write keeps buf
		}
		if written += accepted; err != nil {
			break
		}
	}
	chunks.Put(buf)
	return written, err
}

// Truncate implements vfs.File.
func (f *monitoredFile) Truncate(size int64) error {
	return f.m.withDeadline(&write{}, func() error { return f.File.Truncate(size) })
}

// Sync implements vfs.File.
func (f *monitoredFile) Sync() error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	return f.m.withDeadline(syncOf(size), f.File.Sync)
}
