// Package journal checkpoints a consuming segment to local files, so that a restarted server
// resumes from its last checkpoint instead of re-reading records that the stream may have expired.
// Stream offsets are opaque ordered strings.
//
// A segment's directory contains
//
//	000012.block        a closed block, memory-mapped in place of its heap copy
//	000013-000002.rows  the rows after block 12, with stream positions
//	watermark           the read watermark: how many rows queries may have seen
//	watermark.unknown   present while the read watermark is unknown, after a disk loss
//
// Block files are written once. Each checkpoint appends a frame to the rows file, which is rotated
// when a block closes, after maxFrames frames, and after a write error. Old rows files are deleted
// only once the new one is fsynced. Recovery uses the newest intact frame whose blocks are also
// intact. See segment/FORMAT.md for the encoding.
//
// Lock order: Journal.writer is held while taking a snapshot of the mutable segment.
package journal

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/frame"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

const (
	// maxFrames is the frame count at which a rows file is rotated, which bounds the recovery time
	// of a low-traffic partition.
	maxFrames = 256
	// syncEvery is the minimum number of non-empty checkpoints between fsyncs. Checkpoint fsyncs
	// only when there are old files to delete. Unsynced data survives a process crash, but not a
	// power failure.
	syncEvery = 16
)

// Journal writes the files of one consuming segment. Checkpoint, End, Shutdown and Close are
// serialized by a lock. AdvanceWatermark does not take it, so ingestion never waits for a
// checkpoint.
type Journal struct {
	fs  vfs.FS
	dir string
	cfg mutable.Config
	key string

	watermark watermarkFile
	hasDir    atomic.Bool // see makeDir

	// writer is the lock that guards the fields below. Unlike a mutex, it lets virtual time advance
	// while a write hangs.
	writer chan struct{}
	closed bool
	blocks int // number of block files written
	rows   rowsFile
	// unsynced lists the files that have not been fsynced yet. old lists the superseded rows files,
	// which recovery may need until the unsynced files are durable.
	unsynced, old []string
	checkpoints   int
}

func (j *Journal) lock() (unlock func()) {
	j.writer <- struct{}{}
	return func() { <-j.writer }
}

// rowsFile is the rows file being appended to.
type rowsFile struct {
	file   vfs.File // the open file, or nil if the next checkpoint must start a new one
	name   string
	number int // sequence number in the latest file name
	frames int
	at     mutable.Position
	note   string
}

// keyOf returns a string that identifies a segment, its schema version and its start position in
// the stream. Every journal frame stores this key, and recovery rejects files with a different one.
func keyOf(c *mutable.Config) string {
	return fmt.Sprintf("%q %d %d %d %d %q %d", c.Name, c.Table.ID, c.Table.Schema.Version, c.Partition, c.FirstSeq, c.StartOffset, c.CreatedMicros)
}

// scratch holds the reusable buffers of a checkpoint.
type scratch struct {
	frame frame.Writer
	rows  mutable.Rows
	out   *bufio.Writer
}

var scratches = sync.Pool{New: func() any { return &scratch{out: bufio.NewWriterSize(nil, 64<<10)} }}

// release returns s to the pool. Checkpoints are too frequent for the pool ever to drop s, so a large copy of
// rows is dropped here.
func (s *scratch) release() {
	const maxKeptBytes = 16 << 20
	var size int64
	for _, c := range s.rows.Cols {
		size += c.Values.MemoryBytes()
	}
	if size > maxKeptBytes {
		*s = scratch{out: s.out}
	}
	scratches.Put(s)
}

// Checkpoint writes newly closed blocks, the new rows of the open block, the stream position and an
// opaque note. It returns the newly mapped blocks by number, for mutable.Segment.Adopt. After an
// error, earlier checkpoints remain valid and the next call retries.
func (j *Journal) Checkpoint(seg *mutable.Segment, note string) (map[int]*mutable.Block, error) {
	defer j.lock()()
	if j.closed {
		return nil, nil
	}
	return j.checkpoint(seg.Snapshot(), note) // snapshot under the lock, so that checkpoints are monotonic
}

func (j *Journal) checkpoint(v *mutable.View, note string) (map[int]*mutable.Block, error) {
	at := v.Position()
	if last := &j.rows.at; j.rows.frames > 0 && last.Rows == at.Rows && last.NextOffset == at.NextOffset && j.rows.note == note {
		return nil, nil
	}
	if err := j.makeDir(); err != nil {
		return nil, err
	}
	s := scratches.Get().(*scratch)
	defer s.release()
	blocks, err := j.writeBlocks(v, s)
	if err != nil {
		return blocks, err
	}
	if err := j.writeRows(v, at, note, s); err != nil {
		j.abandon()
		return blocks, err
	}
	if j.checkpoints++; j.checkpoints >= syncEvery && len(j.old) > 0 {
		return blocks, j.sync()
	}
	return blocks, nil
}

// makeDir creates the journal's directory, unless it has succeeded before. The disk may be stalled or full when a segment
// begins. A directory that has been removed since is not created again, because its rows must stay deleted.
func (j *Journal) makeDir() error {
	if j.hasDir.Load() {
		return nil
	}
	err := j.fs.MkdirAll(j.dir)
	if err == nil {
		j.hasDir.Store(true)
	}
	return err
}

// writeBlocks writes the blocks closed since the last checkpoint.
func (j *Journal) writeBlocks(v *mutable.View, s *scratch) (map[int]*mutable.Block, error) {
	var out map[int]*mutable.Block
	for ; j.blocks < v.Blocks(); j.blocks++ {
		name := blockName(j.blocks)
		s.frame.Reset()
		s.frame.Text(j.key)
		s.frame.Uint(uint64(j.blocks))
		v.PutBlock(&s.frame, j.blocks)
		if err := j.create(name, s); err != nil {
			return out, err
		}
		if _, copies := j.fs.(vfs.SparseFS); copies {
			// Keep the heap copy. An encrypting file system would map the file by copying all of it
			// into memory that is not accounted for.
			continue
		}
		b, err := j.openBlock(j.blocks, true)
		if err != nil {
			return out, err
		}
		if out == nil {
			out = map[int]*mutable.Block{}
		}
		out[j.blocks] = b
	}
	return out, nil
}

// create writes a new file that contains the single frame in s.frame.
func (j *Journal) create(name string, s *scratch) error {
	f, err := j.fs.Create(j.path(name))
	if err != nil {
		return err
	}
	err = errors.Join(write(f, s), f.Close())
	if err != nil {
		j.fs.Remove(j.path(name)) // the next checkpoint writes the file again
		return err
	}
	j.unsynced = append(j.unsynced, name)
	return nil
}

func write(f vfs.File, s *scratch) error {
	s.out.Reset(f)
	defer s.out.Reset(nil)
	return s.frame.Write(s.out)
}

// writeRows appends a frame with the rows added since the last frame. After a rotation, the frame
// holds the whole open block.
func (j *Journal) writeRows(v *mutable.View, at mutable.Position, note string, s *scratch) error {
	r := &j.rows
	first := uint32(j.blocks) * segment.BlockRows
	if r.file == nil || r.at.Rows < first || r.frames >= maxFrames {
		if err := j.rotate(first); err != nil {
			return err
		}
	}
	s.frame.Reset()
	s.frame.Text(j.key)
	s.frame.Uint(uint64(j.blocks))
	putPosition(&s.frame, &at, &r.at)
	s.frame.Text(note)
	if err := v.PutRows(&s.frame, r.at.Rows, &s.rows); err != nil {
		return err
	}
	if err := write(r.file, s); err != nil {
		return err
	}
	r.at, r.note = at, note
	r.frames++
	return nil
}

// rotate starts an empty rows file.
func (j *Journal) rotate(first uint32) error {
	j.abandon()
	r := &j.rows
	r.number++
	r.name = rowsName(j.blocks, r.number)
	f, err := j.fs.Create(j.path(r.name))
	if err != nil {
		r.name = ""
		return err
	}
	r.file, r.frames, r.at = f, 0, mutable.Position{Rows: first}
	j.unsynced = append(j.unsynced, r.name)
	return nil
}

// abandon closes the rows file. A non-empty file is retained until its successor is fsynced.
func (j *Journal) abandon() {
	r := &j.rows
	if r.file == nil {
		return
	}
	// A close error can be ignored, because recovery detects lost writes by checksum.
	r.file.Close()
	if r.frames > 0 {
		j.old = append(j.old, r.name)
	} else {
		j.fs.Remove(j.path(r.name))
	}
	r.file, r.frames = nil, 0
}

// sync fsyncs the written files and their directories, then deletes the superseded rows files.
func (j *Journal) sync() error {
	j.checkpoints = 0
	for _, name := range slices.Compact(append(j.unsynced, j.rows.name)) {
		if err := j.syncFile(name); err != nil {
			return err
		}
	}
	if err := syncJournalDir(j.fs, j.dir); err != nil {
		return err
	}
	for _, name := range j.old {
		j.fs.Remove(j.path(name)) // if this fails, the file is deleted later with its directory
	}
	j.unsynced, j.old = nil, nil
	return nil
}

// syncJournalDir makes the names of a journal's files durable, and that of its directory.
func syncJournalDir(fsys vfs.FS, dir string) error {
	return errors.Join(fsys.SyncDir(dir), fsys.SyncDir(filepath.Dir(dir)))
}

func (j *Journal) syncFile(name string) error {
	f, err := j.fs.OpenReadWrite(j.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the file was removed after a write error
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// End writes the final checkpoint of a sealed segment, which protects its rows until the build
// finishes, and closes the journal. If v ends before the last checkpoint, the journal is durably
// rewound to v.
func (j *Journal) End(v *mutable.View, note string) error {
	defer j.lock()()
	if j.closed {
		return nil
	}
	defer j.close()
	return j.end(v, note)
}

func (j *Journal) end(v *mutable.View, note string) error {
	back := j.rewind(v)
	if _, err := j.checkpoint(v, note); err != nil || !back {
		return err
	}
	if err := j.sync(); err != nil {
		return err
	}
	// Make the deletion of the old rows files durable. Otherwise a crash could bring back rows past
	// the sealed end.
	return j.fs.SyncDir(j.dir)
}

// rewind reports whether the journal is ahead of v. If so, it makes the next checkpoint rewrite the
// open block of v.
func (j *Journal) rewind(v *mutable.View) bool {
	at, last := v.Position(), &j.rows.at
	if v.Blocks() >= j.blocks && at.NextOffset >= last.NextOffset && at.Records >= last.Records {
		return false
	}
	j.abandon()
	j.rows.at = mutable.Position{}
	j.blocks = min(j.blocks, v.Blocks())
	return true
}

// Shutdown writes the final checkpoint, like End, when the server stops gracefully. It also sets
// the read watermark (the number of rows that queries may have seen) to exactly shown and fsyncs
// all files, so that a restart re-reads nothing from the stream.
func (j *Journal) Shutdown(v *mutable.View, note string, shown uint32) error {
	defer j.lock()()
	if j.closed {
		return nil
	}
	defer j.close()
	if err := j.end(v, note); err != nil {
		return err
	}
	if err := j.watermark.write(shown); err != nil {
		return err
	}
	return j.sync()
}

// Remove ends the journal and deletes its files.
func (j *Journal) Remove() error {
	j.Close()
	return Remove(j.fs, j.dir)
}

// Close ends the journal and leaves its files. Nothing is written afterwards.
func (j *Journal) Close() {
	defer j.lock()()
	j.close()
}

func (j *Journal) close() {
	j.closed = true
	if j.rows.file != nil {
		// A close error can be ignored, because recovery detects lost writes by checksum.
		j.rows.file.Close()
		j.rows.file = nil
	}
	j.watermark.close()
}

func (j *Journal) path(name string) string { return filepath.Join(j.dir, name) }

// mapping owns a mapped block file, which is unmapped when the mapping is garbage-collected.
type mapping struct{ m *vfs.Mapping }

// Holds reports whether addr is in the mapped file.
func (m *mapping) Holds(addr uintptr) bool { return m.m.Holds(addr) }

// openBlock maps a block file. It skips verification if fresh, meaning that the file was just
// written.
func (j *Journal) openBlock(k int, fresh bool) (b *mutable.Block, err error) {
	m, err := j.fs.Map(j.path(blockName(k)))
	if err != nil {
		return nil, err
	}
	err = segment.Guard(func() (err error) {
		b, err = j.readBlock(m, k, fresh)
		return err
	})
	return b, err
}

func (j *Journal) readBlock(m *vfs.Mapping, k int, fresh bool) (*mutable.Block, error) {
	owner := &mapping{m}
	runtime.AddCleanup(owner, func(m *vfs.Mapping) { m.Unmap() }, m)
	r, _, err := frame.Next(m.Data, !fresh)
	if err != nil {
		return nil, err
	}
	if r.Text() != j.key || r.Uint() != uint64(k) {
		return nil, segment.Corruptf("journal block belongs to another segment")
	}
	return mutable.ReadBlock(r, j.cfg.Table.Schema, owner, fresh)
}
