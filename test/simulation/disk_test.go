package simulation

import (
	"context"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/alluviumdb/alluvium/internal/vfs"
)

// disk is the storage of a machine. It outlives the machine's processes.
type disk struct {
	mem  *vfs.MemFS // holds the files of a server
	full atomic.Bool
	slow atomic.Pointer[slowdown]
}

// slowdown delays the writes to a disk until ended is closed.
type slowdown struct {
	delay func(isSync bool) time.Duration
	ended <-chan struct{}
}

// slowDown delays every write of the machine's node, in any role.
func (d *disk) slowDown(delay func(isSync bool) time.Duration) (heal func()) {
	ctx, cancel := context.WithCancel(context.Background())
	d.slow.Store(&slowdown{delay, ctx.Done()})
	return func() {
		d.slow.Store(nil)
		cancel()
	}
}

// fault returns the node.Platform.DiskFault of a process.
func (d *disk) fault(owner *process) func(isSync bool) error {
	return func(isSync bool) error {
		if s := d.slow.Load(); s != nil {
			select {
			case <-time.After(s.delay(isSync)):
			case <-s.ended:
			case <-owner.ctx.Done():
			}
		}
		if isSync && d.full.Load() { // so that the node's own probe of the disk fails too
			return syscall.ENOSPC
		}
		return nil
	}
}

// mountedDisk is the file system through which one simulated process accesses a disk. The
// goroutines of a killed process keep running for a while, so the file system rejects all their
// writes.
type mountedDisk struct {
	mem   *vfs.MemFS
	full  *atomic.Bool
	owner *process
	// root is the data directory of the process, which differs from one process to the next.
	root    string
	mounted time.Time
}

func (d *disk) mount(owner *process, root string) vfs.FS {
	return &mountedDisk{mem: d.mem, full: &d.full, owner: owner, root: root, mounted: time.Now()}
}

func (d *mountedDisk) path(name string) string { return "data" + strings.TrimPrefix(name, d.root) }

// change applies a change unless the process is dead, or the change needs space on a full disk.
func (d *mountedDisk) change(name string, needsSpace bool, apply func() error) error {
	switch {
	case d.owner.ctx.Err() != nil:
		return &fs.PathError{Op: "write", Path: name, Err: syscall.EIO}
	case needsSpace && d.full.Load():
		return &fs.PathError{Op: "write", Path: name, Err: syscall.ENOSPC}
	}
	return apply()
}

func (d *mountedDisk) open(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f := &diskFile{disk: d, name: name}
	err := d.change(name, false, func() (err error) {
		f.File, err = open(d.path(name))
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (d *mountedDisk) Create(name string) (vfs.File, error) { return d.open(name, d.mem.Create) }

func (d *mountedDisk) OpenReadWrite(name string) (vfs.File, error) {
	return d.open(name, d.mem.OpenReadWrite)
}

func (d *mountedDisk) Open(name string) (vfs.File, error)    { return d.mem.Open(d.path(name)) }
func (d *mountedDisk) Map(name string) (*vfs.Mapping, error) { return d.mem.Map(d.path(name)) }
func (d *mountedDisk) List(dir string) ([]string, error)     { return d.mem.List(d.path(dir)) }

// Stat reports the mount time as the modification time of every file. MemFS has no modification
// times, and with a zero time a server would delete unknown files as being older than an hour.
func (d *mountedDisk) Stat(name string) (vfs.Info, error) {
	info, err := d.mem.Stat(d.path(name))
	info.ModTime = d.mounted
	return info, err
}

func (d *mountedDisk) Rename(from, to string) error {
	return d.change(from, false, func() error { return d.mem.Rename(d.path(from), d.path(to)) })
}

func (d *mountedDisk) Remove(name string) error {
	return d.change(name, false, func() error { return d.mem.Remove(d.path(name)) })
}

func (d *mountedDisk) RemoveAll(name string) error {
	return d.change(name, false, func() error { return d.mem.RemoveAll(d.path(name)) })
}

func (d *mountedDisk) MkdirAll(dir string) error {
	return d.change(dir, false, func() error { return d.mem.MkdirAll(d.path(dir)) })
}

func (d *mountedDisk) SyncDir(dir string) error {
	return d.change(dir, false, func() error { return d.mem.SyncDir(d.path(dir)) })
}

type diskFile struct {
	vfs.File
	disk *mountedDisk
	name string
}

func (f *diskFile) Write(p []byte) (n int, err error) {
	err = f.disk.change(f.name, true, func() (err error) {
		n, err = f.File.Write(p)
		return err
	})
	return n, err
}

func (f *diskFile) Truncate(size int64) error {
	return f.disk.change(f.name, false, func() error { return f.File.Truncate(size) })
}

func (f *diskFile) Sync() error { return f.disk.change(f.name, false, f.File.Sync) }
