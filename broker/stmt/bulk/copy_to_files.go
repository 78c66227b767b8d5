package bulk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/columnar"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
)

const (
	// A file is closed when its rows reach copyFileBytes. The largest file is closed when all open
	// files together reach copyOpenBytes.
	copyFileBytes = 64 << 20
	copyOpenBytes = 256 << 20
	// openFileBytes is the memory of an open file without rows. A Parquet file also has encoders for each column.
	openFileBytes, parquetColumnBytes = 8 << 10, 16 << 10
	// cleanupTimeout limits how long a failed COPY spends deleting the files that it has written.
	cleanupTimeout = 30 * time.Second
)

// copyToFiles is a prepared COPY TO files.
type copyToFiles struct {
	address string
	opt     *Options
	query   *stmt.Prepared
	by      []int // indexes of the partition columns
}

func newCopyToFiles(address string, o *Options, query *stmt.Prepared) (*copyToFiles, error) {
	f := &copyToFiles{address: address, opt: o, query: query}
	if o.Format == "binary" {
		return nil, sqlerr.Unsupported("COPY to files in binary format")
	}
	for _, name := range o.PartitionBy {
		i := slices.IndexFunc(query.Columns, func(c plan.OutCol) bool { return c.Name == name })
		if i < 0 {
			return nil, sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", name)
		}
		f.by = append(f.by, i)
	}
	if len(f.by) >= len(query.Columns) {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "cannot use all columns in partition_by")
	}
	return f, nil
}

// Execute implements stmt.Statement.
func (f *copyToFiles) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	if err := env.ReprepareIfStale(ctx, p); err != nil {
		return err
	}
	f = p.Statement.(*copyToFiles)
	if err := env.RunQuery(ctx, ex, f.query, params); err != nil {
		return err
	}
	store, prefix, err := openDestination(ex.Ctx, env, f.address)
	if err != nil {
		return fileError(f.address, err)
	}
	defer store.Close()
	out := &fileSetWriter{
		copyToFiles: f,
		ctx:         ex.Ctx,
		fn:          ex.FnCtx,
		store:       store,
		prefix:      prefix,
		open:        map[string]*outputFile{},
		memory:      resource.Reservation{Account: ex.Memory},
		text:        []byte{},
	}
	n, err := out.writeAll(ex)
	if err != nil {
		out.undo()
		return err
	}
	// A failed request may still create the marker, so the files must not be deleted from here on.
	if err := out.put(prefix+successMark, nil); err != nil {
		return ex.ClientError(sqlerr.New(sqlerr.Code(err), "all data files were written, but the marker may be missing: %w", err))
	}
	ex.Tag = "COPY " + strconv.FormatInt(n, 10)
	return nil
}

// fileError adds the URL and a SQLSTATE to an object store error.
func fileError(address string, err error) error {
	if _, ok := errors.AsType[*sqlerr.Error](err); ok {
		return err
	}
	code := sqlerr.IOError
	if errors.Is(err, objstore.ErrRejected) {
		code = sqlerr.SystemError
	}
	return sqlerr.New(code, "%s: %w", address, err)
}

// fileSetWriter writes the files of one COPY, such as prefix/part-00000.csv. With partition_by, the
// files are in Hive-style column=value directories.
type fileSetWriter struct {
	*copyToFiles
	ctx      context.Context
	fn       *fn.Context
	store    objstore.Store
	prefix   string
	open     map[string]*outputFile // the file being written in each partition directory
	size     int64                  // bytes of the rows in all open files
	overhead int64                  // of all open files; closing files to lower it would make them tiny
	memory   resource.Reservation
	written  []string // keys of the uploaded objects
	text     []byte   // scratch buffer; never nil, because hive.DirName takes nil for NULL
}

// outputFile is a file that is being built in memory.
type outputFile struct {
	dir      string
	size     int64 // bytes of its rows before encoding
	overhead int64 // memory of its encoders
	data     bytes.Buffer
	line     []byte
	lines    *CopyWriter             // encoder for the text and CSV formats
	parquet  *columnar.ParquetWriter // encoder for the Parquet format
}

// writeAll writes all rows of ex to files. It fails if the destination is not empty.
func (w *fileSetWriter) writeAll(ex *stmt.Execution) (n int64, err error) {
	err = w.store.List(w.ctx, w.prefix, func(i objstore.Info) error {
		return sqlerr.New(duplicateFile, "COPY destination %s is not empty: found %s", w.address, i.Key).
			WithHint("Use a different prefix, or delete the existing files.")
	})
	if err != nil {
		return 0, fileError(w.address, err)
	}
	for {
		b, err := ex.Next()
		if err != nil {
			return 0, err
		}
		if b == nil {
			break
		}
		n += int64(b.N)
		if err := w.add(b); err != nil {
			return 0, ex.ClientError(err)
		}
	}
	if n == 0 && len(w.by) == 0 {
		// Write a file even for an empty result, so that readers can still see the column names.
		if _, err := w.file(""); err != nil {
			return 0, err
		}
	}
	for _, f := range w.open {
		if err := w.uploadFile(f); err != nil {
			return 0, ex.ClientError(err)
		}
	}
	return n, nil
}

func (w *fileSetWriter) add(b *column.Batch) error {
	if len(w.by) == 0 {
		return w.append("", b)
	}
	rows := map[string][]int{}
	for i := range b.N {
		dir := w.dirOf(b, i)
		rows[dir] = append(rows[dir], i)
	}
	for dir, list := range rows {
		part := &column.Batch{N: len(list)}
		for k, v := range b.Cols {
			if slices.Contains(w.by, k) {
				continue
			}
			part.Cols = append(part.Cols, v.Gather(list))
		}
		if err := w.append(dir, part); err != nil {
			return err
		}
	}
	return nil
}

// dirOf returns the partition directory of a row.
func (w *fileSetWriter) dirOf(b *column.Batch, i int) (out string) {
	for _, k := range w.by {
		var value []byte
		if !b.Cols[k].IsNull(i) {
			w.text = textio.FormatText(w.text[:0], w.fn, b.Cols[k], i)
			value = w.text
		}
		out += hive.DirName(w.query.Columns[k].Name, value) + "/"
	}
	return out
}

// append adds rows to the open file of a directory.
func (w *fileSetWriter) append(dir string, b *column.Batch) error {
	f, err := w.file(dir)
	if err != nil {
		return err
	}
	if f.parquet != nil {
		cols := make([]*column.Vector, len(b.Cols))
		for i, v := range b.Cols {
			cols[i] = v.Flatten()
		}
		if err := f.parquet.Add(cols, b.N); err != nil {
			return err
		}
	} else {
		for i := range b.N {
			f.line = f.lines.AppendRow(f.line[:0], b, i)
			f.data.Write(f.line)
		}
	}
	size := txn.BatchSize(b)
	f.size += size
	if w.size += size; f.size >= copyFileBytes {
		return w.uploadFile(f)
	}
	if w.size >= copyOpenBytes {
		largest := f
		for _, x := range w.open {
			if x.size > largest.size {
				largest = x
			}
		}
		return w.uploadFile(largest)
	}
	return w.memory.Set(w.size + w.overhead)
}

// file returns the open file of a directory, creating it if necessary.
func (w *fileSetWriter) file(dir string) (*outputFile, error) {
	if f := w.open[dir]; f != nil {
		return f, nil
	}
	f := &outputFile{dir: dir, overhead: openFileBytes}
	var cols []plan.OutCol
	for i, c := range w.query.Columns {
		if !slices.Contains(w.by, i) {
			cols = append(cols, c)
		}
	}
	if w.opt.Format == "parquet" {
		list := make([]columnar.Column, len(cols))
		for i, c := range cols {
			list[i] = columnar.Column{Name: c.Name, Type: c.Type}
		}
		var err error
		if f.parquet, err = columnar.NewParquet(&f.data, list, 1<<20); err != nil {
			return nil, err
		}
		f.overhead += parquetColumnBytes * int64(len(cols))
	} else {
		f.lines = NewCopyWriter(w.opt, w.fn, cols)
		if w.opt.Header {
			f.data.Write(w.opt.AppendHeader(nil, cols))
		}
	}
	w.open[dir] = f
	w.overhead += f.overhead
	return f, nil
}

// uploadFile closes and uploads a file.
func (w *fileSetWriter) uploadFile(f *outputFile) error {
	delete(w.open, f.dir)
	ending := w.opt.Format
	if ending == "text" {
		ending = "txt"
	}
	if f.parquet != nil {
		if err := f.parquet.Close(); err != nil {
			return err
		}
	}
	if err := w.put(fmt.Sprintf("%s%spart-%05d.%s", w.prefix, f.dir, len(w.written), ending), f.data.Bytes()); err != nil {
		return err
	}
	w.size, w.overhead = w.size-f.size, w.overhead-f.overhead
	return w.memory.Set(w.size + w.overhead)
}

func (w *fileSetWriter) put(key string, data []byte) error {
	err := w.store.PutIfAbsent(w.ctx, key, bytes.NewReader(data), int64(len(data)))
	if !errors.Is(err, objstore.ErrExists) { // any other failure may have created the object
		w.written = append(w.written, key)
	}
	if err != nil {
		return fileError(w.store.URI(key), err)
	}
	return nil
}

// undo deletes the files that a failed COPY has uploaded.
func (w *fileSetWriter) undo() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.ctx), cleanupTimeout)
	defer cancel()
	for _, key := range w.written {
		if err := w.store.Delete(ctx, key); err != nil {
			return // best effort: without _SUCCESS, readers see that the export is incomplete
		}
	}
}
