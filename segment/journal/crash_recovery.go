package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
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

// restore loads a rows file and its preceding blocks into seg.
func (rec *recovery) restore(seg *mutable.Segment, name string, block int) error {
	raw, err := vfs.ReadFile(rec.j.fs, rec.j.path(name))
	if errors.Is(err, segment.ErrCorrupt) && len(raw) > 0 {
		rec.err = err // frames before the corruption are still usable
	} else if err != nil {
		return err
	}
	rows, at, err := rec.readRows(encoding.AlignedCopy(raw), block)
	if err != nil {
		return err
	}
	for len(rec.blocks) < block && !rec.broken {
		b, err := rec.j.openBlock(len(rec.blocks), false)
		if err != nil {
			rec.broken = true
			return err
		}
		rec.blocks = append(rec.blocks, b)
	}
	if len(rec.blocks) < block {
		return segment.Corruptf("cannot recover rows that follow a damaged journal block")
	}
	return segment.Guard(func() error { return seg.Restore(rec.blocks[:block], rows, at) })
}

// readRows decodes frames until one is torn or past rec.end, and returns their rows and the last
// position.
func (rec *recovery) readRows(raw []byte, block int) (rows []*mutable.Rows, at mutable.Position, err error) {
	rec.note = ""
	for len(raw) > 0 {
		var r *frame.Reader
		if r, raw, err = frame.Next(raw, true); err != nil {
			break
		}
		if r.Text() != rec.j.key || r.Uint() != uint64(block) {
			return nil, at, segment.Corruptf("journaled rows belong to another segment")
		}
		next := readPosition(r, at)
		note := r.Text()
		if rec.end != "" && next.NextOffset > rec.end {
			if len(rows) == 0 {
				return nil, at, errPastEnd
			}
			break
		}
		b, rerr := mutable.ReadRows(r, rec.j.cfg.Table.Schema)
		if rerr != nil {
			err = rerr
			break
		}
		rows, at, rec.note = append(rows, b), next, note
	}
	if len(rows) == 0 {
		return nil, at, errors.Join(errNoUsableRows, err)
	}
	if err != nil {
		rec.err = err
	}
	return rows, at, nil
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
