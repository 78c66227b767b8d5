package iceberg

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/columnar"
)

const (
	// blockRows is the number of rows passed to the Parquet writer at a time. A fixed size makes a
	// file's bytes, and thus its content hash, independent of how the input was batched.
	blockRows = 8192
	// A file is closed when it has fileBytes of uncompressed rows. When all open files reach
	// openBytes, the largest is closed.
	fileBytes = 64 << 20
	openBytes = 256 << 20
)

// Writer writes the data files of one snapshot. It is not safe for concurrent use.
type Writer struct {
	table  *Table
	shape  *Shape
	layout *layout
	old    map[string]string // URIs of the parent snapshot's files, by content hash (see stemOf)
	prefix string            // name prefix for new files
	open   map[string]*part  // Iceberg partitions being written, by their encoded partition values
	size   int64             // approximate bytes of buffered rows and open files
	parts  int64             // number of partitions that were begun
	files  []*dataFile
	ended  map[string]bool // content hashes of the finished files (see stemOf)
}

// part is a partition that is being written.
type part struct {
	values []any
	rows   *column.Batch // buffered rows that are not yet written to the file
	file   *rowFile
	size   int64 // uncompressed bytes in file
	held   int64 // bytes of memory counted for this partition in Writer.size
}

// Writer returns a writer for snapshot x, whose rows have shape s.
func (t *Table) Writer(ctx context.Context, s *Shape, x *Snapshot) (*Writer, error) {
	m := t.meta.clone()
	l, err := m.applyShape(s)
	if err != nil {
		return nil, err
	}
	before, _, err := m.chooseParent(x.ID)
	if err != nil {
		return nil, err
	}
	w := &Writer{table: t, shape: s, layout: l, open: map[string]*part{}, ended: map[string]bool{}, old: map[string]string{}}
	w.prefix = fmt.Sprintf("%s%d-%d-", dataDir, m.LastSequence+1, x.ID)
	files, err := t.files(ctx, m, before)
	for path, e := range files {
		if e.file.spec == l.Spec.ID {
			w.old[stemOf(path)] = path
		}
	}
	return w, err
}

// stemOf returns the content-derived part of a file name.
func stemOf(path string) string {
	name := path[strings.LastIndexByte(path, '/')+1:]
	if parts := strings.SplitN(name, "-", 3); len(parts) == 3 {
		return strings.TrimSuffix(parts[2], ".parquet")
	}
	return ""
}

// Partitions returns the effective partitioning. If the shape is sorted, rows must arrive ordered
// by partition first.
func (w *Writer) Partitions() []Partition { return w.layout.Partitions }

// Size returns the writer's approximate memory use in bytes.
func (w *Writer) Size() int64 {
	const columnBytes = 512 // a column's empty vector in a partition, and its statistics in that partition's files
	return w.size + w.parts*columnBytes*int64(len(w.shape.Columns))
}

// Add copies rows into the snapshot.
func (w *Writer) Add(ctx context.Context, b *column.Batch) error {
	flat := &column.Batch{N: b.N, Cols: make([]*column.Vector, len(b.Cols))}
	for i, v := range b.Cols {
		flat.Cols[i] = columnar.OneDimensional(v.Flatten())
		if err := w.shape.checkFinite(w.shape.Columns[i].Name, flat.Cols[i]); err != nil {
			return err
		}
	}
	var key, next []byte
	size := sizeOf(flat)
	for from := 0; from < b.N; {
		key = w.key(key[:0], flat, from)
		to := from + 1
		for ; to < b.N && len(w.layout.Partitions) > 0; to++ {
			if next = w.key(next[:0], flat, to); !bytes.Equal(key, next) {
				break
			}
		}
		if len(w.layout.Partitions) == 0 {
			to = b.N
		}
		if err := w.append(ctx, string(key), flat, from, to, size*int64(to-from)/int64(b.N)); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// key appends the partition key of row i.
func (w *Writer) key(dst []byte, b *column.Batch, i int) []byte {
	for _, p := range w.layout.Partitions {
		switch v := p.value(b.Cols[p.Column], i).(type) {
		case nil:
			dst = append(dst, 0)
		case bool:
			dst = append(dst, 1, map[bool]byte{true: 1}[v])
		case int64:
			dst = binary.BigEndian.AppendUint64(append(dst, 2), uint64(v))
		case string:
			dst = append(binary.BigEndian.AppendUint64(append(dst, 3), uint64(len(v))), v...)
		}
	}
	return dst
}

// append adds rows of one partition.
func (w *Writer) append(ctx context.Context, key string, b *column.Batch, from, to int, size int64) error {
	p := w.open[key]
	if p == nil {
		if len(w.shape.Sort) > 0 { // the input is sorted, so earlier partitions are complete
			if err := w.endAll(ctx); err != nil {
				return err
			}
		}
		p = &part{rows: b.EmptyLike(0)}
		for _, x := range w.layout.Partitions {
			p.values = append(p.values, x.value(b.Cols[x.Column], from))
		}
		w.open[key] = p
		w.parts++
	}
	p.rows.Extend(b.Slice(from, to))
	p.held, w.size = p.held+size, w.size+size
	for p.rows.N >= blockRows {
		rest := b.EmptyLike(0)
		rest.Extend(p.rows.Slice(blockRows, p.rows.N))
		block := p.rows.Slice(0, blockRows)
		p.rows = rest
		if err := w.block(p, block); err != nil {
			return err
		}
		if p.size >= fileBytes {
			if err := w.end(ctx, p); err != nil {
				return err
			}
		}
	}
	if w.size < openBytes {
		return nil
	}
	for _, x := range w.open {
		if x.held > p.held {
			p = x
		}
	}
	return w.end(ctx, p)
}

// sizeOf returns the logical size of flat vectors in bytes, ignoring spare capacity.
func sizeOf(b *column.Batch) (n int64) {
	for _, v := range b.Cols {
		n += vectorSize(v, 0, v.N)
	}
	return n
}

func vectorSize(v *column.Vector, from, to int) int64 {
	switch rows := int64(to - from); v.Kind() {
	case schema.KindBool:
		return rows
	case schema.KindInt32, schema.KindFloat32:
		return 4 * rows
	case schema.KindBytes:
		return 4*rows + int64(v.Offsets[to]-v.Offsets[from])
	case schema.KindList:
		return 4*rows + vectorSize(v.Elems, int(v.Offsets[from]), int(v.Offsets[to]))
	case schema.KindDecimal, schema.KindInterval:
		return 16 * rows
	default:
		return 8 * rows
	}
}

// block writes a batch of rows to a partition's current file, and creates that file if necessary.
func (w *Writer) block(p *part, b *column.Batch) (err error) {
	if p.file == nil {
		if p.file, err = newRowFile(w.layout); err != nil {
			return err
		}
	}
	p.size += sizeOf(b)
	return p.file.add(b)
}

func (w *Writer) endAll(ctx context.Context) error {
	for _, p := range w.open {
		if err := w.end(ctx, p); err != nil {
			return err
		}
	}
	clear(w.open)
	return nil
}

// end closes a partition's file and uploads it, unless the parent snapshot has an identical one.
// Remaining rows go to the next file.
func (w *Writer) end(ctx context.Context, p *part) error {
	if p.rows.N > 0 && p.size < fileBytes {
		rest := p.rows
		p.rows = rest.EmptyLike(0)
		if err := w.block(p, rest); err != nil {
			return err
		}
	}
	if p.file == nil {
		return nil
	}
	f, err := p.file.end()
	if err != nil {
		return err
	}
	stem := f.path
	if w.ended[stem] { // identical files in one snapshot need distinct names
		stem += "-" + strconv.Itoa(len(w.files))
	}
	w.ended[stem] = true
	if f.path, err = w.reusableFile(ctx, stem); err == nil && f.path == "" {
		name := w.prefix + stem + ".parquet"
		f.path, err = w.table.store.URI(w.table.prefix+name), w.table.put(ctx, name, p.file.out.Bytes())
	}
	f.partition = p.values
	w.files = append(w.files, f)
	w.size -= p.held
	p.file, p.size, p.held = nil, 0, 0
	return err
}

// reusableFile returns the URI of the parent snapshot's file that has the given content hash (see
// stemOf), or "". It checks that the file still exists, because another program may have deleted it
// after a compaction.
func (w *Writer) reusableFile(ctx context.Context, stem string) (string, error) {
	path := w.old[stem]
	if path == "" {
		return "", nil
	}
	key, err := w.table.store.Key(path)
	if err == nil {
		_, err = w.table.store.Head(ctx, key)
	}
	if isNotFound(err) {
		delete(w.old, stem)
		return "", nil
	}
	return path, err
}
