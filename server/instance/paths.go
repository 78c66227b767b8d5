package instance

import (
	"path/filepath"
	"strconv"

	"github.com/alluviumdb/alluvium/segment/journal"
)

func (e *Env) SegmentDir() string { return filepath.Join(e.DataDir, "segments") }

func (e *Env) KeysDir() string { return filepath.Join(e.DataDir, "keys") }

// JournalDir returns the directory of a consuming segment's journal.
func (e *Env) JournalDir(tableID uint32, name string) string {
	return filepath.Join(e.ConsumingDir(), strconv.Itoa(int(tableID)), name)
}

func (e *Env) ConsumingDir() string { return filepath.Join(e.DataDir, "consuming") }

// RemoveJournal deletes a segment's journal.
func (e *Env) RemoveJournal(tableID uint32, name string) error {
	return journal.Remove(e.FS, e.JournalDir(tableID, name))
}

// SegmentPath returns the path of a segment's local file.
func (e *Env) SegmentPath(tableID uint32, name string) string {
	return filepath.Join(e.SegmentDir(), strconv.Itoa(int(tableID)), name+".seg")
}
