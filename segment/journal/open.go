package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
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

// Restored tells what Open found.
type Restored struct {
	// Note is that of the position where the segment stands, "" if it is empty.
	Note string
	// Shown is the number of rows up to which queries may have seen the segment.
	Shown uint32
	// Fault tells why files could not be read; what was restored is sound.
	Fault error
}

// Open returns the journal of a segment in a folder of its own and the segment
// with the rows that are there, at most those before the offset end unless it is
// empty. It fails only for what mutable.New refuses, and while the key of its files is away (vfs.ErrLocked).
func Open(fsys vfs.FS, dir string, cfg mutable.Config, end string) (*Journal, *mutable.Segment, Restored, error) {
	j := &Journal{fs: fsys, dir: dir, cfg: cfg, key: keyOf(&cfg), shown: shownFile{fs: fsys, path: filepath.Join(dir, shownName)}}
	o := opener{j: j, end: end}
	seg, err := o.open()
	if err != nil {
		return nil, nil, Restored{}, err
	}
	j.shown.rows.Store(j.shown.read())
	return j, seg, Restored{Note: o.note, Shown: j.Shown(), Fault: o.fault}, nil
}

// Remove deletes the folder of a segment that is sealed, gone or elsewhere.
func Remove(fsys vfs.FS, dir string) error { return fsys.RemoveAll(dir) }

// opener looks for the latest position whose rows are all there.
type opener struct {
	j      *Journal
	end    string
	blocks []*mutable.Block // whole ones from the first on
	broken bool             // the next one is not
	note   string
	fault  error
}

// open restores the segment from the newest file of rows that can be used.
func (o *opener) open() (*mutable.Segment, error) {
	names, err := o.j.fs.List(o.j.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.fault = err
	}
	slices.Sort(names)
	for _, name := range slices.Backward(names) {
		var block, number int
		if _, err := fmt.Sscanf(name, "%06d-%06d"+rowsSuffix, &block, &number); err != nil {
			continue
		}
		seg, err := mutable.New(o.j.cfg)
		if err != nil {
			return nil, err
		}
		if err := o.restore(seg, name, block); errors.Is(err, errBehindEnd) {
			continue
		} else if errors.Is(err, vfs.ErrLocked) {
			return nil, err // the files stay as they are
		} else if err != nil {
			o.fault = errors.Join(o.fault, fmt.Errorf("%s: %w", name, err))
			continue
		}
		o.j.blocks, o.j.rows.number, o.j.old = block, number, []string{name}
		for k := range block {
			o.j.unsynced = append(o.j.unsynced, blockName(k)) // the last sync may have failed
		}
		o.clear(names, name)
		return seg, nil
	}
	o.note = ""
	o.clear(names, "")
	return mutable.New(o.j.cfg)
}

// clear removes the files that are of no use beside a file of rows.
func (o *opener) clear(names []string, rows string) {
	for _, name := range names {
		kept := name == rows || name == shownName || strings.HasSuffix(name, blockSuffix) && name < blockName(o.j.blocks)
		if !kept {
			o.j.fs.Remove(o.j.path(name)) // one that stays is written over
		}
	}
}

var (
	errNothing   = errors.New("the journal has no usable rows")
	errBehindEnd = errors.New("all journal entries are past the segment's end offset")
)

// restore gives a segment the rows of a file and of the blocks before it.
func (o *opener) restore(seg *mutable.Segment, name string, block int) error {
	raw, err := vfs.ReadFile(o.j.fs, o.j.path(name))
	if errors.Is(err, segment.ErrCorrupt) && len(raw) > 0 {
		o.fault = err // the frames before the damage count
	} else if err != nil {
		return err
	}
	rows, at, err := o.readRows(encoding.AlignedCopy(raw), block)
	if err != nil {
		return err
	}
	for len(o.blocks) < block && !o.broken {
		b, err := o.j.openBlock(len(o.blocks), false)
		if err != nil {
			o.broken = true
			return err
		}
		o.blocks = append(o.blocks, b)
	}
	if len(o.blocks) < block {
		return segment.Corruptf("an earlier block is damaged")
	}
	return segment.Guard(func() error { return seg.Restore(o.blocks[:block], rows, at) })
}

// readRows reads the frames of a file of rows up to the first that is torn or
// lies behind the end. The last one says where the segment stands.
func (o *opener) readRows(raw []byte, block int) (rows []*column.Batch, at mutable.Position, err error) {
	o.note = ""
	for len(raw) > 0 {
		var r *frame.Reader
		if r, raw, err = frame.Next(raw, true); err != nil {
			break
		}
		if r.Text() != o.j.key || r.Uint() != uint64(block) {
			return nil, at, segment.Corruptf("rows belong to another segment")
		}
		next := readPosition(r, at)
		note := r.Text()
		if o.end != "" && next.NextOffset > o.end {
			if len(rows) == 0 {
				return nil, at, errBehindEnd
			}
			break
		}
		b, rerr := mutable.ReadRows(r, o.j.cfg.Table.Schema)
		if rerr != nil {
			err = rerr
			break
		}
		rows, at, o.note = append(rows, b), next, note
	}
	if len(rows) == 0 {
		return nil, at, errors.Join(errNothing, err)
	}
	if err != nil {
		o.fault = err
	}
	return rows, at, nil
}

// IsFile tells whether a name is that of a file of a segment's folder, so that its
// files can be copied from one server to another.
func IsFile(name string) bool {
	var block, number int
	if _, err := fmt.Sscanf(name, "%06d-%06d"+rowsSuffix, &block, &number); err == nil && name == rowsName(block, number) {
		return true
	}
	_, err := fmt.Sscanf(name, "%06d"+blockSuffix, &block)
	return err == nil && name == blockName(block) || name == shownName
}
