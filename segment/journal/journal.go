// Package journal keeps the rows of a consuming segment in files, so that a
// server which stops or is killed goes on where it stood instead of reading them
// again from a stream that may have forgotten them. It knows segments and files;
// it knows nothing of streams but their offsets, which it does not read.
//
// The folder of a segment has
//
//	000012.block        a closed block of rows, mapped in place of its memory
//	000013-000002.rows  the rows behind block 12 and where the stream stood
//	shown               up to where queries may have seen rows
//
// A block is written once. A rows file grows by a frame at each step; another one
// takes its place when a block was closed, when it has many frames, and after a
// fault. Old ones stay until the new one is on the disk for good. So whatever is
// torn or damaged, the latest frame whose blocks are whole tells where to go on.
//
// FORMAT.md of segments describes the bytes.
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

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/frame"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

const (
	// maxFrames is the number of frames of a rows file beyond which a new one is
	// written, so that a quiet partition is quickly restored.
	maxFrames = 256
	// syncEvery is the number of steps with something to write between two
	// syncs. A killed process loses nothing that was written; only a machine
	// without power does.
	syncEvery = 16
)

// Journal writes the files of one segment. It is safe for concurrent use; Step
// and what ends the journal wait for each other, Show for neither.
type Journal struct {
	fs  vfs.FS
	dir string
	cfg mutable.Config
	key string

	shown shownFile

	mu     sync.Mutex // guards the fields below
	closed bool
	blocks int // written
	rows   rowsFile
	// unsynced are files that a loss of power may spoil, old those that are then
	// still needed.
	unsynced, old []string
	steps         int
}

// rowsFile is the file that grows.
type rowsFile struct {
	file   vfs.File // nil until the next step makes one
	name   string
	number int // of the last one made behind the same block
	frames int
	at     mutable.Position
	note   string
}

// keyOf names a segment and all that its rows depend on. Files with another key
// are not its own.
func keyOf(c *mutable.Config) string {
	return fmt.Sprintf("%q %d %d %d %d %q %d", c.Name, c.Table.ID, c.Table.Schema.Version, c.Partition, c.FirstSeq, c.StartOffset, c.CreatedMicros)
}

// scratch is the memory of a step.
type scratch struct {
	frame frame.Writer
	rows  column.Batch
	out   *bufio.Writer
}

var scratches = sync.Pool{New: func() any { return &scratch{out: bufio.NewWriterSize(nil, 64<<10)} }}

// Step writes what the segment has and the files lack: closed blocks, the rows of
// the open one, and the position with a note of the caller's. It returns the
// blocks that now lie in files, by number, for mutable.Segment.Adopt. After an
// error the next step tries again, and what was written before holds.
func (j *Journal) Step(seg *mutable.Segment, note string) (map[int]*mutable.Block, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.closed {
		return nil, nil
	}
	return j.step(seg.Snapshot(), note) // taken here, so that no step is behind another
}

func (j *Journal) step(v *mutable.View, note string) (map[int]*mutable.Block, error) {
	at := v.Position()
	if last := &j.rows.at; j.rows.frames > 0 && last.Rows == at.Rows && last.NextOffset == at.NextOffset && j.rows.note == note {
		return nil, nil
	}
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	blocks, err := j.writeBlocks(v, s)
	if err != nil {
		return blocks, err
	}
	if err := j.writeRows(v, at, note, s); err != nil {
		j.abandon()
		return blocks, err
	}
	if j.steps++; j.steps >= syncEvery && len(j.old) > 0 {
		return blocks, j.sync()
	}
	return blocks, nil
}

// writeBlocks writes the blocks that were closed since the last step.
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
			continue // a mapping would take as much memory as the block, where nobody counts it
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

// create writes a file of one frame.
func (j *Journal) create(name string, s *scratch) error {
	f, err := j.fs.Create(j.path(name))
	if err != nil {
		return err
	}
	err = errors.Join(write(f, s), f.Close())
	if err != nil {
		j.fs.Remove(j.path(name)) // it is written anew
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

// writeRows writes the rows that the last frame lacks, or all of the open block
// into a new file.
func (j *Journal) writeRows(v *mutable.View, at mutable.Position, note string, s *scratch) error {
	r := &j.rows
	first := uint32(j.blocks) * segment.BlockRows
	if r.file == nil || r.at.Rows < first || r.frames >= maxFrames {
		if err := j.nextRows(first); err != nil {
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

// nextRows begins a new file of rows, which has none yet.
func (j *Journal) nextRows(first uint32) error {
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

// abandon ends the file of rows. What it has stays good until another one is on
// the disk.
func (j *Journal) abandon() {
	r := &j.rows
	if r.file == nil {
		return
	}
	r.file.Close() // a fault shows when the file is read
	if r.frames > 0 {
		j.old = append(j.old, r.name)
	} else {
		j.fs.Remove(j.path(r.name))
	}
	r.file, r.frames = nil, 0
}

// sync makes what was written outlive a loss of power and removes what is then
// of no use.
func (j *Journal) sync() error {
	j.steps = 0
	for _, name := range slices.Compact(append(j.unsynced, j.rows.name)) {
		if err := j.syncFile(name); err != nil {
			return err
		}
	}
	if err := errors.Join(j.fs.SyncDir(j.dir), j.fs.SyncDir(filepath.Dir(j.dir))); err != nil {
		return err
	}
	for _, name := range j.old {
		j.fs.Remove(j.path(name)) // one that stays is removed with the folder
	}
	j.unsynced, j.old = nil, nil
	return nil
}

func (j *Journal) syncFile(name string) error {
	f, err := j.fs.OpenReadWrite(j.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // it was given up after a fault
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// End writes the rows of a sealed segment, which the files have until it is built,
// and closes the journal. The segment may have been sealed at an earlier end than
// the one that was written: the files then have the rows of the view alone.
func (j *Journal) End(v *mutable.View, note string) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.closed {
		return nil
	}
	defer j.close()
	return j.end(v, note)
}

func (j *Journal) end(v *mutable.View, note string) error {
	back := j.goBack(v)
	if _, err := j.step(v, note); err != nil || !back {
		return err
	}
	if err := j.sync(); err != nil {
		return err
	}
	return j.fs.SyncDir(j.dir) // the rows behind the end are gone for good
}

// goBack makes the next step write the open block of a view anew if the files are
// ahead of it, and tells whether they are.
func (j *Journal) goBack(v *mutable.View) bool {
	at, last := v.Position(), &j.rows.at
	if v.Blocks() >= j.blocks && at.NextOffset >= last.NextOffset && at.Records >= last.Records {
		return false
	}
	j.abandon()
	j.rows.at = mutable.Position{}
	j.blocks = min(j.blocks, v.Blocks())
	return true
}

// Settle is End at a stop: all of the view is there for good, so that nothing of
// it is read again. shown is up to which row queries have seen the segment.
func (j *Journal) Settle(v *mutable.View, note string, shown uint32) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.closed {
		return nil
	}
	defer j.close()
	if err := j.end(v, note); err != nil {
		return err
	}
	if err := j.shown.write(shown); err != nil {
		return err
	}
	j.unsynced = append(j.unsynced, shownName)
	return j.sync()
}

// Remove ends the journal and deletes its files.
func (j *Journal) Remove() error {
	j.Close()
	return Remove(j.fs, j.dir)
}

// Close ends the journal and leaves its files. Nothing is written afterwards.
func (j *Journal) Close() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.close()
}

func (j *Journal) close() {
	j.closed = true
	if j.rows.file != nil {
		j.rows.file.Close() // what was written is checked when it is read
		j.rows.file = nil
	}
	j.shown.close()
}

func (j *Journal) path(name string) string { return filepath.Join(j.dir, name) }

// mapping keeps a mapped block until nothing refers to it any more.
type mapping struct{ m *vfs.Mapping }

// Holds tells whether an address lies in the file.
func (m *mapping) Holds(addr uintptr) bool { return m.m.Holds(addr) }

// openBlock maps a block file. One that was written just now is not checked.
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
		return nil, segment.Corruptf("block belongs to another segment")
	}
	return mutable.ReadBlock(r, j.cfg.Table.Schema, owner, fresh)
}
