package blocks

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

func open(t *testing.T, fs vfs.FS) *Store {
	t.Helper()
	s, err := Open(fs, "blocks")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Acknowledged blocks survive a power failure intact.
func TestAcknowledgedBlocksOutliveACrash(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	data := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 10*i) }
	var all sync.WaitGroup
	for i := range 50 {
		all.Go(func() {
			if err := s.Put(Block{fmt.Sprint(i), time.UnixMicro(int64(i)), data(i), crc32c.Sum(data(i))},
				Block{fmt.Sprint(i + 50), time.UnixMicro(int64(i)), data(i), crc32c.Sum(data(i))}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if err := s.Put(Block{"7", time.Now(), []byte("another"), crc32c.Sum([]byte("another"))}); err != nil {
		t.Fatal(err)
	}
	s = open(t, fs.CrashClone())
	if s.Len() != 100 {
		t.Errorf("%d blocks after the crash", s.Len())
	}
	for i := range 50 {
		if got, err := s.Get(fmt.Sprint(i)); err != nil || !bytes.Equal(got, data(i)) {
			t.Errorf("block %d: %d bytes, %v", i, len(got), err)
		}
	}
	if _, err := s.Get("none"); !errors.Is(err, ErrNotFound) {
		t.Errorf("an unknown block: %v", err)
	}
	s.Committed("1")
	s.Committed("2")
	s.Sweep(func() (map[string]bool, bool) { return nil, false }, time.Now()) // drops nothing, because the set of referenced blocks is unknown
	s.Sweep(func() (map[string]bool, bool) {
		s.Committed("20") // committed during the sweep
		return map[string]bool{"2": true, "3": true}, true
	}, time.UnixMicro(10))
	for i := range 50 {
		want := i == 2 || i == 3 || i >= 10
		if _, err := s.Get(fmt.Sprint(i)); (err == nil) != want {
			t.Errorf("block %d after a sweep: %v", i, err)
		}
	}
	s.Sweep(func() (map[string]bool, bool) { return nil, true }, time.Now())
	if names, err := s.fs.List("blocks"); err != nil || len(names) != 0 || s.Len() != 0 {
		t.Errorf("%v are left, %v", names, err)
	}
}

// hookedFile calls beforeRead before each read.
type hookedFile struct {
	vfs.File
	beforeRead func()
}

func (f hookedFile) ReadAt(p []byte, at int64) (int, error) {
	f.beforeRead()
	return f.File.ReadAt(p, at)
}

// Drop must not close a file that Get, or Compact through Get, is reading.
func TestDropWaitsForReaders(t *testing.T) {
	fs := vfs.NewMem()
	if err := open(t, fs).Put(Block{"a", time.Now(), []byte("x"), crc32c.Sum([]byte("x"))}); err != nil {
		t.Fatal(err)
	}
	s := open(t, fs.CrashClone()) // the file no longer accepts appends
	dropped := make(chan struct{}, 1)
	in := s.byID["a"].in
	in.f = hookedFile{in.f, func() {
		go func() { s.Drop("a"); dropped <- struct{}{} }()
		for len(dropped) == 0 && s.reading.TryRLock() { // until Drop returns or waits for the lock
			s.reading.RUnlock()
			runtime.Gosched()
		}
		if len(dropped) > 0 {
			t.Error("Drop closed the file during a read")
		}
	}}
	if _, err := s.Get("a"); err != nil {
		t.Error(err)
	}
	<-dropped
}
