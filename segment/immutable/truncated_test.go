package immutable

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// TestTruncatedFile truncates a mapped file. Unopened columns must report corruption, and reads of
// open columns must return a memory fault whose address identifies the segment.
func TestTruncatedFile(t *testing.T) {
	rng := rand.New(rand.NewPCG(13, 13))
	tb := smallTable(rng, 5000)
	path := filepath.Join(t.TempDir(), "seg")
	tb.build(t, rng, vfs.OS, path)
	s, err := Open(vfs.OS, path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Release()
	fields := tb.cfg.Table.Schema.Fields
	var used []segment.Column
	for _, f := range fields[:len(fields)/2] {
		c, err := s.Column(f.ID)
		if err != nil {
			t.Fatal(err)
		}
		used = append(used, c)
	}
	if err := os.Truncate(path, 0); err != nil {
		t.Fatal(err)
	}
	var fault *segment.FaultError
	var v column.Vector
	err = segment.Guard(func() error {
		for _, c := range used { // try several columns, because a constant column never reads the mapping
			if err := c.Read(0, 5000, &v); err != nil {
				return err
			}
		}
		return nil
	})
	if !errors.As(err, &fault) || !errors.Is(err, segment.ErrCorrupt) || !s.Holds(fault.Addr) || s.Holds(0) {
		t.Errorf("reading used columns: %v", err)
	}
	for range 2 {
		if _, err := s.Column(fields[len(fields)-1].ID); !errors.Is(err, segment.ErrCorrupt) {
			t.Errorf("a column that was not used before: %v", err)
		}
	}
	if _, err := Open(vfs.OS, path, Options{}); !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("opening it again: %v", err)
	}
}
