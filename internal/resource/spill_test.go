package resource

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

func TestSpillFile(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "spill")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	left := filepath.Join(dir, "1.tmp") // left behind by a killed process
	if err := os.WriteFile(left, []byte("old"), 0o644); err != nil {
		t.Fatal(err)
	}
	s, err := OpenSpill(vfs.OS, dir, 10)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(left); err == nil {
		t.Error("what a crash left behind is still there")
	}
	f, err := s.Create("sort")
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{"abc", "defgh"} {
		if _, err := f.Write([]byte(part)); err != nil {
			t.Fatal(err)
		}
	}
	if names, _ := os.ReadDir(dir); len(names) > 0 {
		t.Errorf("an open file has a name: a kill would leave it behind")
	}
	var got [4]byte
	if _, err := f.ReadAt(got[:], 2); err != nil || string(got[:]) != "cdef" {
		t.Errorf("read %q, %v", got, err)
	}
	_, err = f.Write([]byte("xyz"))
	if e := (*sqlerr.Error)(nil); !errors.As(err, &e) || e.Code != sqlerr.DiskFull ||
		!strings.Contains(e.Message, "sort") || !strings.Contains(e.Message, "10 bytes") || e.Hint == "" {
		t.Errorf("beyond the limit: %v", err)
	}
	if s.Used() != 8 {
		t.Errorf("%d bytes in use, want 8", s.Used())
	}
	f.Close()
	f.Close()
	if s.Used() != 0 {
		t.Errorf("%d bytes in use after Close", s.Used())
	}
}

// fullDisk fails every write with ENOSPC.
type fullDisk struct{ vfs.FS }

type fullFile struct{ vfs.File }

func (d fullDisk) Create(name string) (vfs.File, error) {
	f, err := d.FS.Create(name)
	return fullFile{f}, err
}

func (fullFile) Write([]byte) (int, error) {
	return 0, &os.PathError{Op: "write", Path: "x", Err: syscall.ENOSPC}
}

func TestSpillFullDisk(t *testing.T) {
	s, err := OpenSpill(fullDisk{vfs.OS}, t.TempDir(), 0)
	if err != nil {
		t.Fatal(err)
	}
	if s.Limit() <= 0 {
		t.Errorf("limit %d", s.Limit())
	}
	f, err := s.Create("join")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	_, err = f.Write([]byte("x"))
	if e := (*sqlerr.Error)(nil); !errors.As(err, &e) || e.Code != sqlerr.DiskFull || !strings.Contains(e.Message, "join") {
		t.Errorf("got %v", err)
	}
}

func TestUnderPressure(t *testing.T) {
	a := NewAccount(100)
	if err := a.Reserve(40); err != nil {
		t.Fatal(err)
	}
	if a.UnderPressure(10) || !a.UnderPressure(11) {
		t.Error("want memory pressure only above half of the account's limit")
	}
	if (*Account)(nil).UnderPressure(1 << 60) {
		t.Error("a nil account reports memory pressure")
	}
	p := NewPool(100 << 20)
	big, small := p.Open(context.Background(), 0, nil), p.Open(context.Background(), 0, nil)
	if err := big.Reserve(40 << 20); err != nil {
		t.Fatal(err)
	}
	if big.UnderPressure(0) || !big.UnderPressure(11<<20) || small.UnderPressure(10<<20) {
		t.Error("want memory pressure above half of the pool, but not for a small statement")
	}
	if !big.UnderPressure(36 << 20) {
		t.Error("want memory pressure when less than a quarter of the pool would be free")
	}
}

func TestSpillLimitsOpenFiles(t *testing.T) {
	s, err := OpenSpill(vfs.OS, t.TempDir(), 0)
	if err != nil {
		t.Fatal(err)
	}
	s.open.Limit = 1
	for range 2 {
		f, err := s.Create("cursor")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Create("cursor"); sqlerr.Code(err) != sqlerr.ConfigLimitExceeded {
			t.Errorf("a second file: %v", err)
		}
		f.Close()
	}
}

func TestSpillLeavesRoomForOtherUsers(t *testing.T) {
	for name, limits := range map[string]struct{ bytes, files int64 }{"bytes": {16, 100}, "files": {100, 16}} {
		s, err := OpenSpill(vfs.OS, t.TempDir(), limits.bytes)
		if err != nil {
			t.Fatal(err)
		}
		s.open.Limit = limits.files
		var files []*SpillFile
		// fill returns the number of one-byte files that a user can add.
		fill := func(user string) int {
			for n := 0; ; n++ {
				f, err := s.For(user).Create("cursor")
				if err != nil {
					return n
				}
				files = append(files, f)
				if _, err := f.Write([]byte{0}); err != nil {
					return n
				}
			}
		}
		for range 2 {
			if got, want := [...]int{fill("ann"), fill("bob"), fill("ann")}, [...]int{12, 3, 0}; got != want {
				t.Errorf("limit on %s: got %v files, want %v", name, got, want)
			}
			for _, f := range files {
				f.Close()
			}
		}
	}
}
