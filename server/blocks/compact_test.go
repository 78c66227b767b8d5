package blocks

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

func rowsOf(id string) []byte { return []byte("the rows of " + id) }

func put(t *testing.T, s *Store, ids ...string) {
	for _, id := range ids {
		if err := s.Put(Block{ID: id, Staged: time.Unix(1, 0), Data: rowsOf(id), Sum: crc32c.Sum(rowsOf(id))}); err != nil {
			t.Error(err)
		}
	}
}

func expect(t *testing.T, s *Store, ids ...string) {
	for _, id := range ids {
		if data, err := s.Get(id); err != nil || !bytes.Equal(data, rowsOf(id)) {
			t.Errorf("block %s: %q, %v", id, data, err)
		}
	}
}

// onDisk returns the bytes of all files.
func onDisk(t *testing.T, fs vfs.FS) (all []byte) {
	t.Helper()
	names, err := fs.List("blocks")
	for _, name := range names {
		data, bad := vfs.ReadFile(fs, filepath.Join("blocks", name))
		all, err = append(all, data...), errors.Join(err, bad)
	}
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Compact erases dropped blocks, including recovered ones, concurrently with reads and writes.
func TestCompact(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	put(t, s, "bob 1", "ann 1")
	s.Close()
	s = open(t, fs)
	defer s.Close()
	put(t, s, "ann 2", "bob 2")
	s.Committed("bob 2")
	s.DropWhere(func(id string, _ time.Time) bool { return strings.HasPrefix(id, "ann") })
	if !bytes.Contains(onDisk(t, fs), rowsOf("ann 2")) {
		t.Fatal("there is nothing to compact")
	}
	all := []string{"bob 1", "bob 2"}
	var beside sync.WaitGroup
	beside.Go(func() {
		for i := range 200 {
			all = append(all, fmt.Sprint("eve ", i))
			put(t, s, all[len(all)-1], "spare")
			s.Drop("spare")
			expect(t, s, "bob 1", "bob 2", all[len(all)/2])
		}
	})
	for range 20 {
		if err := s.Compact(); err != nil {
			t.Error(err)
		}
	}
	beside.Wait()
	crashed := fs.CrashClone()
	if bytes.Contains(onDisk(t, crashed), []byte("ann")) {
		t.Error("dropped blocks are still on disk")
	}
	after := open(t, crashed)
	defer after.Close()
	expect(t, after, all...)

	s.Sweep(func() (map[string]bool, bool) { return nil, true }, time.Unix(0, 0))
	if _, err := s.Get("bob 2"); !errors.Is(err, ErrNotFound) {
		t.Errorf("compaction lost a block's committed flag: %v", err)
	}
}

// A failure or crash at any step of Compact loses no live block, and a retry erases the dropped
// ones.
func TestCompactThatFails(t *testing.T) {
	compact := func(s *Store) error {
		s.DropWhere(func(id string, _ time.Time) bool { return id == "ann" })
		return s.Compact()
	}
	for step, err := int64(1), vfs.ErrInjected; err != nil; step++ {
		mem := vfs.NewMem()
		fs := &vfs.ErrorFS{FS: mem, Sticky: true}
		s := open(t, fs)
		put(t, s, "bob", "ann", "eve")
		fs.FailAt = fs.Count() + step
		err = compact(s)
		fs.FailAt = 0
		crashed := mem.CrashClone()
		for disk, s := range map[*vfs.MemFS]*Store{mem: s, crashed: open(t, crashed)} {
			expect(t, s, "bob", "eve")
			if err := compact(s); err != nil || bytes.Contains(onDisk(t, disk.CrashClone()), []byte("ann")) {
				t.Errorf("after a fault at step %d, dropped blocks are still on disk: %v", step, err)
			}
			expect(t, open(t, disk.CrashClone()), "bob", "eve")
		}
	}
}
