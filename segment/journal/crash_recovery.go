package journal

import (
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

// Open recovers a consuming segment after a crash or restart by replaying the journal in dir, which it creates if needed. It
// returns the segment with its journal. If end is not empty, checkpoints past that offset are
// ignored. Open fails only if mutable.New rejects cfg or the encryption key is unavailable
// (vfs.ErrLocked); other errors are reported in Restored.Damage.
func Open(fsys vfs.FS, dir string, cfg mutable.Config, end string) (*Journal, *mutable.Segment, Restored, error) {
	j := &Journal{
		fs: fsys, dir: dir, cfg: cfg, key: keyOf(&cfg), writer: make(chan struct{}, 1),
		watermark: watermarkFile{fs: fsys, path: filepath.Join(dir, watermarkName)},
	}
	_ = j.makeDir() // the first write tries again, and reports the error
	rec := recovery{j: j, end: end}
	seg, err := rec.open()
	if err != nil {
		return nil, nil, Restored{}, err
	}
	j.watermark.rows.Store(j.watermark.read())
	return j, seg, Restored{Note: rec.note, ReadWatermark: j.Watermark(), Damage: rec.err}, nil
}

// Remove deletes the journal directory of a segment that was sealed, dropped or moved.
func Remove(fsys vfs.FS, dir string) error { return fsys.RemoveAll(dir) }

// recovery searches for the latest complete checkpoint.
type recovery struct {
	j      *Journal
	end    string
	blocks []*mutable.Block // blocks read so far, from block 0 without gaps
	broken bool             // true if the block after those in blocks is unreadable
	note   string
	err    error
}

// open restores the segment from the newest usable rows file.
func (rec *recovery) open() (*mutable.Segment, error) {
	names, err := rec.j.fs.List(rec.j.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		rec.err = err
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
		if err := rec.restore(seg, name, block); errors.Is(err, errPastEnd) {
			continue
		} else if errors.Is(err, vfs.ErrLocked) {
			return nil, err // the encryption key is unavailable, so keep all files
		} else if err != nil {
			rec.err = errors.Join(rec.err, fmt.Errorf("%s: %w", name, err))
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

var (
	errNoUsableRows = errors.New("the journal has no usable rows")
	errPastEnd      = errors.New("all journal entries are past the segment's end offset")
)

// restore loads a rows file and its preceding blocks into seg. It reads one frame at a time, because every frame
// repeats the strings that its rows use, so the file can be far larger than the segment.
func (rec *recovery) restore(seg *mutable.Segment, name string, block int) error {
	f, err := rec.j.fs.Open(rec.j.path(name))
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	rec.note = ""
	frames := frame.NewScanner(f, size)
	rows, at, err := rec.readRows(frames, block, mutable.Position{})
	if errors.Is(err, errPastEnd) {
		return err
	} else if err != nil {
		return errors.Join(errNoUsableRows, err)
	}
	if err := rec.openBlocks(block); err != nil {
		return err
	}
	var stop error // why there are no further rows
	usable := func(yield func(*mutable.Rows, mutable.Position) bool) {
		for stop == nil && yield(rows, at) {
			rows, at, stop = rec.readRows(frames, block, at)
		}
	}
	switch err := segment.Guard(func() error { return seg.Restore(rec.blocks[:block], usable) }); {
	case err != nil, errors.Is(stop, io.EOF), errors.Is(stop, errPastEnd):
		return err
	case errors.Is(stop, vfs.ErrLocked):
		return stop
	}
	rec.err = stop // the frames before the damage are still usable
	return nil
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
