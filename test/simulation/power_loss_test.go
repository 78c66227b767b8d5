package simulation

import (
	"bytes"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"time"
	_ "unsafe" // for go:linkname
)

// onSync runs instead of every fsync and fdatasync of the process.
//
//go:linkname onSync syscall.simSync
var onSync func(fd int)

// sectorBytes is the unit that a disk writes atomically.
const sectorBytes = 512

// losePowerInSync cuts the power of a controller in the middle of one of its next syncs. Its peers get
// no notification.
//
// The Raft libraries use the operating system's files, and one of them maps its file. The fault
// therefore intercepts their syncs instead of giving them a vfs.FS. It takes everything that was written
// before the fault, and every change to a directory, to be durable.
func (c *cluster) losePowerInSync(m *machine) (heal func()) {
	synced := map[uint64][]byte{} // by inode
	var open []*os.File           // keeps the inodes from being reused
	sync := func(path string, inode uint64) {
		f, err := os.Open(path)
		must(c.t, err)
		open = append(open, f)
		synced[inode], err = os.ReadFile(path)
		must(c.t, err)
	}
	c.walkFiles(m.dataDir, sync)

	var reconnect func()
	strike := func() {
		onSync, reconnect = func(int) {}, c.pause(m)
		dir := m.dataDir
		c.kill(m)
		c.walkFiles(dir, func(path string, inode uint64) {
			written, err := os.ReadFile(path)
			must(c.t, err)
			if !bytes.Equal(written, synced[inode]) {
				c.net.trace.printf("tearing %s", path)
				must(c.t, os.WriteFile(m.dataDir+path[len(dir):], tear(synced[inode], written), 0o600))
			}
		})
		for _, f := range open {
			f.Close()
		}
	}
	onSync = func(fd int) {
		var file syscall.Stat_t
		must(c.t, syscall.Fstat(fd, &file))
		var path string
		c.walkFiles(m.dataDir, func(p string, inode uint64) {
			if inode == file.Ino {
				path = p
			}
		})
		switch {
		case path == "": // a directory, or a file of another machine
		case rand.IntN(4) == 0:
			strike()
		default:
			sync(path, file.Ino)
		}
	}
	// Wait, so that no other fault finds the controller running or replaces onSync.
	for deadline := time.Now().Add(time.Second); reconnect == nil; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) { // the controller is idle
			strike()
		}
	}
	return func() {
		reconnect()
		c.start(m)
	}
}

// walkFiles calls f for each file below dir.
func (c *cluster) walkFiles(dir string, f func(path string, inode uint64)) {
	must(c.t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			f(path, info.Sys().(*syscall.Stat_t).Ino)
		}
		return err
	}))
}

// tear returns what a power loss leaves of a file: its size and each of its sectors are either as they
// were last synced or as they were last written.
func tear(synced, written []byte) []byte {
	torn := make([]byte, len(either(synced, written)))
	for at := 0; at < len(torn); at += sectorBytes {
		if version := either(synced, written); at < len(version) {
			copy(torn[at:], version[at:min(at+sectorBytes, len(version))])
		}
	}
	return torn
}

func either(a, b []byte) []byte { return [][]byte{a, b}[rand.IntN(2)] }
