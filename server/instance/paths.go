package instance

import (
	"path/filepath"
	"strconv"

	"github.com/alluviumdb/alluvium/segment/journal"
)

// SegmentDir returns the root directory of segment files.
func (e *Env) SegmentDir() string { return filepath.Join(e.DataDir, "segments") }

// KeysDir returns the directory of primary-key checkpoints.
func (e *Env) KeysDir() string { return filepath.Join(e.DataDir, "keys") }

// JournalDir returns the directory of a consuming segment's journal.
func (e *Env) JournalDir(tableID uint32, name string) string {
	return filepath.Join(e.ConsumingDir(), strconv.Itoa(int(tableID)), name)
}

// ConsumingDir returns the root directory of journals.
func (e *Env) ConsumingDir() string { return filepath.Join(e.DataDir, "consuming") }

// RemoveJournal deletes a segment's journal.
func (e *Env) RemoveJournal(tableID uint32, name string) error {
	return journal.Remove(e.FS, e.JournalDir(tableID, name))
}

// SegmentPath returns the path of a segment's local file.
func (e *Env) SegmentPath(tableID uint32, name string) string {
	return filepath.Join(e.SegmentDir(), strconv.Itoa(int(tableID)), name+".seg")
}
