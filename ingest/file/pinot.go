package file

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/ingest/pinotseg"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// OpenSegment opens a Pinot input as a segment, which exposes its metadata. The caller must close
// it.
func OpenSegment(ctx context.Context, in Input, opt Options) (*pinotseg.Segment, error) {
	if isDir(in.Path) {
		seg, err := pinotseg.OpenDir(in.Path)
		return seg, segmentError(in, "", 0, err)
	}
	in.Format = Pinot
	s, err := openStream(ctx, in, opt)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	spool, err := newSpool(opt)
	if err != nil {
		return nil, &Error{Path: in.Path, Err: err}
	}
	seg, err := pinotseg.Unpack(s.text, spool)
	if err != nil && !errors.Is(err, pinotseg.ErrCorrupt) && !errors.Is(err, pinotseg.ErrUnsupported) && !errors.As(err, new(*fs.PathError)) {
		return nil, s.readError(err)
	}
	return seg, segmentError(in, "", 0, err)
}

// newSpool creates an unlinked temporary file. It writes through opt.FS, which may encrypt it.
func newSpool(opt Options) (vfs.File, error) {
	place, err := os.CreateTemp(opt.TempDir, "pinot-segment-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(place.Name())
	defer place.Close()
	return cmp.Or(opt.FS, vfs.OS).Create(place.Name())
}

func isDir(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.IsDir()
}

// pinotError makes a pinotseg error match this package's ErrCorrupt or ErrUnsupported.
type pinotError struct{ error }

func (e pinotError) Unwrap() error { return e.error }

func (e pinotError) Is(target error) bool {
	return target == ErrCorrupt && errors.Is(e.error, pinotseg.ErrCorrupt) || target == ErrUnsupported && errors.Is(e.error, pinotseg.ErrUnsupported)
}

// segmentError adds a location to err. It returns nil if err is nil.
func segmentError(in Input, column string, row int64, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Path: in.Path, Column: column, Row: row, Err: pinotError{err}}
}

// segmentDir describes a segment directory as one input, versioned by its newest file.
func segmentDir(dir string) (Input, error) {
	in, newest := Input{Path: dir, Format: Pinot}, int64(0)
	err := filepath.WalkDir(dir+string(filepath.Separator), func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		st, err := d.Info()
		if err == nil {
			in.Bytes, newest = in.Bytes+st.Size(), max(newest, st.ModTime().UnixNano())
		}
		return err
	})
	in.Version, in.ModifiedMicros = strconv.FormatInt(newest, 10), newest/1000
	return in, err
}

// pinotTypes maps Pinot types to inferred column types.
var pinotTypes = map[pinotseg.Type]schema.Type{
	pinotseg.Int: schema.Int32, pinotseg.Long: schema.Int64, pinotseg.Float: schema.Float32, pinotseg.Double: schema.Float64,
	pinotseg.Boolean: schema.Bool, pinotseg.Timestamp: schema.Timestamp, pinotseg.BigDecimal: schema.Numeric,
	pinotseg.String: schema.Text, pinotseg.JSON: schema.JSON, pinotseg.Bytes: schema.Bytea, pinotseg.Map: schema.JSON,
}

func (inf *inferrer) samplePinot(ctx context.Context, in Input) error {
	seg, err := OpenSegment(ctx, in, inf.opt.File)
	if err != nil {
		return err
	}
	for _, c := range seg.Columns {
		switch t, ok := pinotTypes[c.Type]; {
		case !ok:
			inf.skipColumn(c.Name, fmt.Sprintf("type %s is not supported", c.Type))
		case c.List:
			inf.column(c.Name).guess.declare(t.AsList())
		default:
			inf.column(c.Name).guess.declare(t)
		}
	}
	return seg.Close()
}

// pinotReader reads the rows of a Pinot segment.
type pinotReader struct {
	seg     *pinotseg.Segment
	rows    *rowFiller
	columns []pinotColumn
	text    []byte
	memory  *reservation
}

// pinotColumn is a Pinot column that a table field reads.
type pinotColumn struct {
	pinotseg.Column
	cursor *pinotseg.Cursor
	field  int
}

func openPinot(ctx context.Context, in Input, s *schema.Schema, opt Options) (Reader, error) {
	seg, err := OpenSegment(ctx, in, opt)
	if err != nil {
		return nil, err
	}
	return ReadSegment(ctx, in, seg, s, opt)
}

// ReadSegment is like Open for the result of OpenSegment. It takes ownership of seg, even if it fails.
func ReadSegment(ctx context.Context, in Input, seg *pinotseg.Segment, s *schema.Schema, opt Options) (Reader, error) {
	in.Partitions = nil // partition directories do not apply to Pinot segments
	rows, err := newRowFiller(in, s, opt)
	if err != nil {
		return nil, errors.Join(err, seg.Close())
	}
	r := &pinotReader{seg: seg, rows: rows, memory: newReservation(ctx, opt.pool)}
	r.seg.Reserve = r.reserve
	if err := r.resolve(&opt); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// maxHeldBytes bounds the dictionaries and chunks that are in memory while a segment is read.
const maxHeldBytes = 4 << 30

var errSegmentMemoryLimit = fmt.Errorf("%w: columns that need more than %d GiB of memory in total", pinotseg.ErrUnsupported, maxHeldBytes>>30)

// reserve grows the memory reservation to cover the open column cursors plus n more bytes.
func (r *pinotReader) reserve(n int) error {
	for i := range r.columns {
		n += r.columns[i].cursor.Bytes()
	}
	return r.charge(n)
}

// charge reserves total bytes for the column cursors, waiting for memory if necessary. It fails if
// total exceeds maxHeldBytes.
func (r *pinotReader) charge(total int) error {
	if int64(total) > maxHeldBytes {
		return errSegmentMemoryLimit
	}
	return r.memory.Reserve(usePage, total)
}

// resolve maps fields to columns. A field's name takes precedence over its path, because a segment
// holds table columns rather than source records.
func (r *pinotReader) resolve(opt *Options) error {
	fields, used, held := r.rows.schema.Fields, map[string]bool{}, 0
	var names []string
	for _, c := range r.seg.Columns {
		names = append(names, c.Name)
	}
	unmapped := r.rows.schema.Clone()
	for i := range unmapped.Fields {
		unmapped.Fields[i].Path = ""
	}
	byPath, _ := matchNames(r.rows.schema, &opt.Decode, names) // the columns of a segment have distinct names
	byName, _ := matchNames(unmapped, &opt.Decode, names)
	for i, m := range byName {
		if !m.Complete() {
			m = byPath[i]
		}
		if !m.Complete() {
			continue
		}
		c := r.seg.Columns[*m.Column]
		if c.List && !fields[i].Type.List {
			return &Error{
				Path:   r.rows.in.Path,
				Column: c.Name,
				Err: fmt.Errorf("%w: the file has lists, but the table column has non-array type %v",
					ErrMismatch, fields[i].Type),
			}
		}
		cursor, err := r.seg.Cursor(c)
		if err != nil {
			return segmentError(r.rows.in, c.Name, 0, err)
		}
		held += cursor.Bytes()
		if err := r.charge(held); err != nil {
			return segmentError(r.rows.in, c.Name, 0, err)
		}
		r.columns, r.rows.found[i], used[c.Name] = append(r.columns, pinotColumn{c, cursor, i}), true, true
	}
	for _, c := range r.seg.Columns {
		if !used[c.Name] && opt.Unused != nil {
			opt.Unused(noField(c.Name))
		}
	}
	return r.rows.anyFound()
}

// Next implements Reader. Batches are also limited in bytes, because dictionary decoding can
// greatly expand the data.
func (r *pinotReader) Next(ctx context.Context) (*column.Batch, error) {
	r.rows.begin()
	for size := 0; r.rows.row < int64(r.seg.Rows) && r.rows.batch.N < batchRows && (size < largeBatchBytes || r.rows.batch.N == 0); {
		if r.rows.row%batchRows == 0 && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		r.rows.row++
		held := 0
		for i := range r.columns {
			c := &r.columns[i]
			n, err := r.read(ctx, c)
			if err != nil {
				return nil, err
			}
			held += c.cursor.Bytes()
			if err := r.charge(held); err != nil {
				return nil, segmentError(r.rows.in, c.Name, r.rows.row, err)
			}
			size += n
		}
		r.rows.endRow()
	}
	if r.rows.batch.N == 0 {
		return nil, io.EOF
	}
	return r.rows.finish()
}

// read appends c's value for the current row and returns its size in bytes.
func (r *pinotReader) read(ctx context.Context, c *pinotColumn) (size int, err error) {
	values, null, err := c.cursor.Next()
	if err != nil {
		return 0, segmentError(r.rows.in, c.Name, r.rows.row, err)
	}
	for _, v := range values {
		size += len(v)
	}
	f, reason := r.rows.fillers[c.field], ""
	switch {
	case null && f.Null() == "":
		// f.Null has appended the NULL. For a NOT NULL field it fails, and the cases below append
		// the default value that Pinot stored for the row instead.
	case size > maxRecordBytes:
		reason = fmt.Sprintf("value exceeds %d bytes", maxRecordBytes)
	case c.List:
		reason = f.PutList(len(values), func(i int) string { return r.put(f, c.Type, values[i]) })
	default:
		reason = r.put(f, c.Type, values[0])
	}
	if reason != "" {
		err = r.rows.reject(ctx, c.field, reason)
	}
	return size + 4*len(values), err // each value also needs a 4-byte offset
}

func (r *pinotReader) put(f *decode.Filler, t pinotseg.Type, v []byte) string {
	ok := true
	switch t {
	case pinotseg.Int:
		return f.Int(int64(int32(binary.BigEndian.Uint32(v))))
	case pinotseg.Long:
		return f.Int(int64(binary.BigEndian.Uint64(v)))
	case pinotseg.Float:
		return f.Float(float64(math.Float32frombits(binary.BigEndian.Uint32(v))), 32)
	case pinotseg.Double:
		return f.Float(math.Float64frombits(binary.BigEndian.Uint64(v)), 64)
	case pinotseg.Boolean:
		return f.Bool(binary.BigEndian.Uint32(v) != 0)
	case pinotseg.Timestamp:
		return decode.PutInstant(f, int64(binary.BigEndian.Uint64(v)), 1e6)
	case pinotseg.BigDecimal:
		if r.text, ok = pinotseg.AppendDecimal(r.text[:0], v); ok {
			return f.Number(r.text)
		}
	case pinotseg.Map:
		if ok = r.writeMap(v); ok {
			return f.Cell(r.text)
		}
	case pinotseg.JSON:
		return f.Cell(v)
	case pinotseg.Bytes:
		return f.Binary(v)
	}
	switch {
	case !ok:
		return fmt.Sprintf("the value cannot be read as %s", t)
	case !utf8.Valid(v):
		return "text is not valid UTF-8"
	}
	return f.Text(v)
}

// writeMap formats a MAP value as a JSON object in r.text.
func (r *pinotReader) writeMap(v []byte) bool {
	r.text = append(r.text[:0], '{')
	ok := pinotseg.Members(v, func(key, value []byte) {
		r.text = append(append(decode.AppendQuoted(decode.AppendComma(r.text, len(r.text) > 1), key), ':'), value...)
	})
	r.text = append(r.text, '}')
	return ok
}

// BytesRead implements Reader.
func (r *pinotReader) BytesRead() int64 {
	return int64(float64(r.rows.in.Bytes) * float64(r.rows.row) / float64(max(r.seg.Rows, 1)))
}

// Close implements Reader.
func (r *pinotReader) Close() error {
	r.memory.Release()
	return r.seg.Close()
}
