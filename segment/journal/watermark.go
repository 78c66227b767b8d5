package journal

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"path/filepath"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// watermarkFile persists an upper bound on the number of rows that queries have seen, which
// provides monotonic reads across a crash or a power failure. The bound is raised in large steps,
// and fsynced, before the rows become visible. The last intact entry wins:
//
//	0  4  row count
//	4  4  CRC32C of the row count
type watermarkFile struct {
	fs   vfs.FS
	path string
	file vfs.File      // handle for appending entries; opened by the first write
	rows atomic.Uint32 // current watermark
}

const (
	watermarkName       = "watermark"
	watermarkEntryBytes = 8
)

// write appends an entry and makes it durable.
func (wf *watermarkFile) write(rows uint32) error {
	if err := wf.open(); err != nil {
		return err
	}
	var b [watermarkEntryBytes]byte
	binary.LittleEndian.PutUint32(b[:], rows)
	binary.LittleEndian.PutUint32(b[4:], crc32c.Sum(b[:4]))
	if _, err := wf.file.Write(b[:]); err != nil {
		wf.close() // reopening the file truncates any partially written entry
		return err
	}
	wf.rows.Store(rows)
	return wf.file.Sync()
}

// open opens the file for the next entry, and makes its name durable.
func (wf *watermarkFile) open() error {
	if wf.file != nil {
		return nil
	}
	f, err := wf.fs.OpenReadWrite(wf.path)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = wf.fs.Create(wf.path)
	}
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err == nil && size%watermarkEntryBytes != 0 {
		err = f.Truncate(size - size%watermarkEntryBytes)
	}
	if err == nil {
		err = syncJournalDir(wf.fs, filepath.Dir(wf.path))
	}
	if err != nil {
		f.Close()
		return err
	}
	wf.file = f
	return nil
}

// read returns the last intact entry, or 0.
func (wf *watermarkFile) read() (uint32, error) {
	raw, err := vfs.ReadFile(wf.fs, wf.path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	for n := len(raw) / watermarkEntryBytes; n > 0; n-- {
		b := raw[(n-1)*watermarkEntryBytes:][:watermarkEntryBytes]
		if crc32c.Sum(b[:4]) == binary.LittleEndian.Uint32(b[4:]) {
			return binary.LittleEndian.Uint32(b), nil
		}
	}
	return 0, nil
}

func (wf *watermarkFile) close() {
	if wf.file != nil {
		// A close error can be ignored, because read verifies each entry's checksum.
		wf.file.Close()
		wf.file = nil
	}
}

// watermarkStep is how many rows ahead of the published rows the watermark is set, so that the
// ingesting goroutine rarely waits for an fsync.
const watermarkStep = 1 << 18

// AdvanceWatermark records that queries may see up to the given number of rows. The ingesting
// goroutine must call it before publishing those rows. It writes to disk about once per
// watermarkStep rows. A failed write is not retried until the next step, so after a crash, rows
// that queries had seen may be briefly missing.
func (j *Journal) AdvanceWatermark(rows uint32) error {
	wf := &j.watermark
	if rows <= wf.rows.Load() {
		return nil
	}
	err := errors.Join(j.makeDir(), wf.write(rows+watermarkStep))
	wf.rows.Store(rows + watermarkStep)
	return err
}

// Watermark returns the current read watermark, in rows.
func (j *Journal) Watermark() uint32 { return j.watermark.rows.Load() }

// ReadWatermark returns the read watermark stored in dir, or 0 if there is none or it cannot be read.
func ReadWatermark(fsys vfs.FS, dir string) uint32 {
	rows, _ := (&watermarkFile{fs: fsys, path: filepath.Join(dir, watermarkName)}).read()
	return rows
}

// unknownWatermarkName is the name of an empty marker file. While it exists, the number of rows
// that queries have seen is unknown, whatever the watermark file says. The marker applies only to
// this replica, so IsFile excludes it from copies of the journal.
const unknownWatermarkName = "watermark.unknown"

// SetWatermarkUnknown sets or clears a flag that means the server no longer knows how many rows
// queries have seen, for example after a disk loss. Clearing the flag is not fsynced, because a
// stale flag merely delays queries.
func (j *Journal) SetWatermarkUnknown(unknown bool) error {
	path := j.path(unknownWatermarkName)
	if !unknown {
		return j.fs.RemoveAll(path)
	}
	return errors.Join(j.makeDir(), vfs.WriteFile(j.fs, path, nil), j.fs.SyncDir(filepath.Dir(j.dir)))
}

// WatermarkUnknown reports whether the journal in dir is flagged as not knowing how many rows
// queries have seen. See SetWatermarkUnknown.
func WatermarkUnknown(fsys vfs.FS, dir string) bool {
	_, err := fsys.Stat(filepath.Join(dir, unknownWatermarkName))
	return err == nil
}
