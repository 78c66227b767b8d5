package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/frame"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

const (
	blockSuffix = ".block"
	rowsSuffix  = ".rows"
)

func blockName(k int) string       { return fmt.Sprintf("%06d%s", k, blockSuffix) }
func rowsName(block, n int) string { return fmt.Sprintf("%06d-%06d%s", block, n, rowsSuffix) }

// Restored describes the result of recovery.
type Restored struct {
	// Note is the opaque string that the caller saved with the recovered checkpoint, or "" if there
	// is none.
	Note string
	// ReadWatermark is an upper bound on the rows that queries have seen.
	ReadWatermark uint32
	// Damage describes files or frames that were unreadable. The recovered segment is still
	// consistent.
	Damage error
}

// ErrUnreadable means that a read of the journal failed for a reason that may pass, such as an I/O error or a lack
// of file descriptors.
var ErrUnreadable = errors.New("could not read the journal")

// Open recovers a consuming segment after a crash or restart by replaying the journal in dir, which it creates if needed. It
// returns the segment with its journal. If end is not empty, checkpoints past that offset are
// ignored. Corrupt and missing files are reported in Restored.Damage, and the files that depend on them are deleted.
//
// Open fails, and deletes nothing, if mutable.New rejects cfg, the encryption key is unavailable (vfs.ErrLocked)
// or a read fails (ErrUnreadable).
func Open(fsys vfs.FS, dir string, cfg mutable.Config, end string) (*Journal, *mutable.Segment, Restored, error) {
	return (&recovery{end: end}).run(fsys, dir, cfg)
}

// Salvage is like Open, but treats a failed read as damage. It is the last resort if ErrUnreadable persists.
func Salvage(fsys vfs.FS, dir string, cfg mutable.Config, end string) (*Journal, *mutable.Segment, Restored, error) {
	return (&recovery{end: end, salvages: true}).run(fsys, dir, cfg)
}

func (rec *recovery) run(fsys vfs.FS, dir string, cfg mutable.Config) (*Journal, *mutable.Segment, Restored, error) {
	j := &Journal{
		fs: fsys, dir: dir, cfg: cfg, key: keyOf(&cfg), writer: make(chan struct{}, 1),
		watermark: watermarkFile{fs: fsys, path: filepath.Join(dir, watermarkName)},
	}
	_ = j.makeDir() // the first write tries again, and reports the error
	rec.j = j
	watermark, err := j.watermark.read()
	if err := rec.tolerate(watermarkName, err); err != nil {
		return nil, nil, Restored{}, err
	}
	j.watermark.rows.Store(watermark)
	seg, err := rec.open()
	if err != nil {
		return nil, nil, Restored{}, err
	}
	return j, seg, Restored{Note: rec.note, ReadWatermark: j.Watermark(), Damage: rec.err}, nil
}

// Remove deletes the journal directory of a segment that was sealed, dropped or moved.
func Remove(fsys vfs.FS, dir string) error { return fsys.RemoveAll(dir) }

// recovery searches for the latest complete checkpoint.
type recovery struct {
	j        *Journal
	end      string
	salvages bool             // see Salvage
	blocks   []*mutable.Block // blocks read so far, from block 0 without gaps
	broken   bool             // true if the block after those in blocks is unreadable
	note     string
	err      error
}

// tolerate records an error in the named file as damage. It returns an error instead if the file may be intact, so
// that recovery must not continue without it. err may be nil.
func (rec *recovery) tolerate(name string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, vfs.ErrLocked):
		return err
	case rec.salvages, errors.Is(err, segment.ErrCorrupt), errors.Is(err, fs.ErrNotExist):
		rec.err = errors.Join(rec.err, fmt.Errorf("%s: %w", name, err))
		return nil
	}
	return fmt.Errorf("%w: %s: %w", ErrUnreadable, name, err)
}

// open restores the segment from the newest usable rows file.
func (rec *recovery) open() (*mutable.Segment, error) {
	names, err := rec.j.fs.List(rec.j.dir)
	if !errors.Is(err, fs.ErrNotExist) {
		if err := rec.tolerate(rec.j.dir, err); err != nil {
			return nil, err
		}
	}
	slices.Sort(names)
	for _, name := range slices.Backward(names) {
		var block, number int
		if _, err := fmt.Sscanf(name, "%06d-%06d"+rowsSuffix, &block, &number); err != nil {
			continue
		}
		seg, err := mutable.New(rec.j.cfg)
		if err != nil {
			return nil, err
		}
		stop, err := rec.restore(seg, name, block)
		if errors.Is(err, errPastEnd) {
			continue
		}
		if err := cmp.Or(rec.tolerate(name, stop), rec.tolerate(name, err)); err != nil {
			return nil, err
		}
		if err != nil {
			continue
		}
		rec.j.blocks, rec.j.rows.number, rec.j.old = block, number, []string{name}
		for k := range block {
			// Fsync the block again, in case it was not synced before the restart.
			rec.j.unsynced = append(rec.j.unsynced, blockName(k))
		}
		rec.clear(names, name)
		return seg, nil
	}
	rec.note = ""
	rec.clear(names, "")
	return mutable.New(rec.j.cfg)
}

// clear removes all files except the given rows file, its blocks and the watermark.
func (rec *recovery) clear(names []string, rows string) {
	for _, name := range names {
		kept := name == rows || name == watermarkName || name == unknownWatermarkName || strings.HasSuffix(name, blockSuffix) && name < blockName(rec.j.blocks)
		if !kept {
			rec.j.fs.Remove(rec.j.path(name)) // best effort: a file that remains is overwritten later
		}
	}
}

var errPastEnd = errors.New("all journal entries are past the segment's end offset")

// restore loads a rows file and its preceding blocks into seg. It reads one frame at a time, because every frame
// repeats the strings that its rows use, so the file can be far larger than the segment.
//
// After an error, seg is unusable. If only a later frame is unusable, stop says why, and seg has the rows before it.
func (rec *recovery) restore(seg *mutable.Segment, name string, block int) (stop, err error) {
	f, err := rec.j.fs.Open(rec.j.path(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size == 0 {
		return nil, segment.Corruptf("the file is empty")
	}
	rec.note = ""
	frames := frame.NewScanner(f, size)
	rows, at, err := rec.readRows(frames, block, mutable.Position{})
	if err != nil {
		return nil, err
	}
	if err := rec.openBlocks(block); err != nil {
		return nil, err
	}
	usable := func(yield func(*mutable.Rows, mutable.Position) bool) {
		for stop == nil && yield(rows, at) {
			rows, at, stop = rec.readRows(frames, block, at)
		}
	}
	err = segment.Guard(func() error { return seg.Restore(rec.blocks[:block], usable) })
	if errors.Is(stop, io.EOF) || errors.Is(stop, errPastEnd) {
		return nil, err
	}
	return stop, err
}

// openBlocks extends rec.blocks to at least n blocks.
func (rec *recovery) openBlocks(n int) error {
	for len(rec.blocks) < n && !rec.broken {
		b, err := rec.j.openBlock(len(rec.blocks), false)
		if err != nil {
			rec.broken = true
			return err
		}
		rec.blocks = append(rec.blocks, b)
	}
	if len(rec.blocks) < n {
		return segment.Corruptf("cannot recover rows that follow a damaged journal block")
	}
	return nil
}

// readRows decodes the frame that follows position at, and returns its rows and the position after them. It fails with
// io.EOF after the last frame, and with errPastEnd if the frame is past rec.end.
func (rec *recovery) readRows(frames *frame.Scanner, block int, at mutable.Position) (*mutable.Rows, mutable.Position, error) {
	r, err := frames.Next()
	if err != nil {
		return nil, at, err
	}
	if r.Text() != rec.j.key || r.Uint() != uint64(block) {
		return nil, at, segment.Corruptf("journaled rows belong to another segment")
	}
	next, note := readPosition(r, at), r.Text()
	if rec.end != "" && next.NextOffset > rec.end {
		return nil, at, errPastEnd
	}
	rows, err := mutable.ReadRows(r, rec.j.cfg.Table.Schema)
	if err != nil {
		return nil, at, err
	}
	rec.note = note
	return rows, next, nil
}

// IsFile reports whether name is a valid journal file name. It is used when copying journals
// between servers.
func IsFile(name string) bool {
	var block, number int
	if _, err := fmt.Sscanf(name, "%06d-%06d"+rowsSuffix, &block, &number); err == nil && name == rowsName(block, number) {
		return true
	}
	_, err := fmt.Sscanf(name, "%06d"+blockSuffix, &block)
	return err == nil && name == blockName(block) || name == watermarkName
}
