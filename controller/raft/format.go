package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// ErrFormat indicates a Raft directory whose format this binary cannot read.
var ErrFormat = errors.New("was written by an incompatible build of Alluvium")

// formatFile names the format of the log and the snapshots. Without that file, a log in another
// format would look corrupt, and the node would move it aside.
const (
	formatFile = "format"
	formatName = "alluvium raft 1\n"
)

// ensureFormat records the format in a Raft directory that has no log yet. If the directory has
// another format, it changes nothing and returns ErrFormat.
func ensureFormat(dir string) error {
	name, err := os.ReadFile(filepath.Join(dir, formatFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("could not access the Raft directory: %w", err)
	}
	if string(name) == formatName {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, logDir)); err == nil || len(name) > 0 {
		return fmt.Errorf("the Raft log in %s %w: run that build, or use an empty data directory", dir, ErrFormat)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("could not access the Raft directory: %w", err)
	}
	return writeSynced(dir, formatFile, formatName)
}
