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
	k := &copyToFiles{address: address, opt: o, query: query}
	if o.Format == "binary" {
		return nil, sqlerr.Unsupported("COPY to files in binary format")
	}
	for _, name := range o.PartitionBy {
		i := slices.IndexFunc(query.Columns, func(c plan.OutCol) bool { return c.Name == name })
		if i < 0 {
			return nil, sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", name)
		}
		k.by = append(k.by, i)
	}
	if len(k.by) >= len(query.Columns) {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "cannot use all columns in partition_by")
	}
	return k, nil
}

// Execute implements stmt.Statement.
func (k *copyToFiles) Execute(ctx context.Context, env *stmt.Env, r *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	if err := env.ReprepareIfStale(ctx, p); err != nil {
		return err
	}
	k = p.Statement.(*copyToFiles)
	if err := env.RunQuery(ctx, r, k.query, params); err != nil {
		return err
	}
	store, prefix, err := env.Files.Open(r.Ctx, k.address)
	if err != nil {
		return fileError(k.address, err)
	}
	defer store.Close()
	out := &fileSetWriter{copyToFiles: k, ctx: r.Ctx, fn: r.FnCtx, store: store, prefix: prefix, open: map[string]*outputFile{}, memory: resource.Reservation{Account: r.Memory}}
	n, err := out.writeAll(r)
	if err != nil {
		out.undo()
		return err
	}
	r.Tag = "COPY " + strconv.FormatInt(n, 10)
	return nil
}

// fileError adds the URL and a SQLSTATE to an object store error.
func fileError(address string, err error) error {
	if _, ok := errors.AsType[*sqlerr.Error](err); ok {
		return err
	}
	code := sqlerr.IOError
	if errors.Is(err, objstore.ErrRefused) {
		code = sqlerr.SystemError
	}
	return sqlerr.New(code, "%s: %w", address, err)
}

// fileSetWriter writes the files of one COPY, such as prefix/part-00000.csv. With partition_by, the
// files are in Hive-style column=value directories.
type fileSetWriter struct {
	*copyToFiles
	ctx     context.Context
	fn      *fn.Context
	store   objstore.Store
	prefix  string
	open    map[string]*outputFile // the file being written in each partition directory
	size    int64                  // bytes of the rows in all open files
	memory  resource.Reservation
	written []string // keys of the uploaded objects
	text    []byte
}

// outputFile is a file that is being built in memory.
type outputFile struct {
	dir     string
	size    int64 // bytes of its rows before encoding
	data    bytes.Buffer
	line    []byte
	lines   *CopyWriter             // encoder for the text and CSV formats
	parquet *columnar.ParquetWriter // encoder for the Parquet format
}

// writeAll writes all rows of r to files and then writes the _SUCCESS marker. It fails if the
// destination is not empty.
func (o *fileSetWriter) writeAll(r *stmt.Execution) (n int64, err error) {
	err = o.store.List(o.ctx, o.prefix, func(i objstore.Info) error {
		return sqlerr.New(duplicateFile, "COPY destination %s is not empty: found %s", o.address, i.Key).WithHint("Use a different prefix, or delete the existing files.")
	})
	if err != nil {
		return 0, fileError(o.address, err)
	}
	for {
		b, err := r.Next()
		if err != nil {
			return 0, err
		}
		if b == nil {
			break
		}
		n += int64(b.N)
		if err := o.add(b); err != nil {
			return 0, r.ClientError(err)
		}
	}
	if n == 0 && len(o.by) == 0 {
		// Write a file even for an empty result, so that readers can still see the column names.
		if _, err := o.file(""); err != nil {
			return 0, err
		}
	}
	for _, f := range o.open {
		if err := o.uploadFile(f); err != nil {
			return 0, r.ClientError(err)
		}
	}
	return n, r.ClientError(o.put(o.prefix+successMark, nil))
}

func (o *fileSetWriter) add(b *column.Batch) error {
	if len(o.by) == 0 {
		return o.append("", b)
	}
	rows := map[string][]int{}
	for i := range b.N {
		dir := o.dirOf(b, i)
		rows[dir] = append(rows[dir], i)
	}
	for dir, list := range rows {
		part := &column.Batch{N: len(list)}
		for k, v := range b.Cols {
			if slices.Contains(o.by, k) {
				continue
			}
			part.Cols = append(part.Cols, v.Gather(list))
		}
		if err := o.append(dir, part); err != nil {
			return err
		}
	}
	return nil
}

// dirOf returns the partition directory of a row.
func (o *fileSetWriter) dirOf(b *column.Batch, i int) (out string) {
	for _, k := range o.by {
		o.text = o.text[:0]
		if !b.Cols[k].IsNull(i) {
			o.text = textio.FormatText(o.text, o.fn, b.Cols[k], i)
		}
		out += hive.DirName(o.query.Columns[k].Name, o.text) + "/"
	}
	return out
}

// append adds rows to the open file of a directory.
func (o *fileSetWriter) append(dir string, b *column.Batch) error {
	f, err := o.file(dir)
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
	if o.size += size; f.size >= copyFileBytes {
		return o.uploadFile(f)
	}
	if o.size >= copyOpenBytes {
		largest := f
		for _, x := range o.open {
			if x.size > largest.size {
				largest = x
			}
		}
		return o.uploadFile(largest)
	}
	return o.memory.Set(o.size)
}

// file returns the open file of a directory, creating it if necessary.
func (o *fileSetWriter) file(dir string) (*outputFile, error) {
	if f := o.open[dir]; f != nil {
		return f, nil
	}
	f := &outputFile{dir: dir}
	var cols []plan.OutCol
	for i, c := range o.query.Columns {
		if !slices.Contains(o.by, i) {
			cols = append(cols, c)
		}
	}
	if o.opt.Format == "parquet" {
		list := make([]columnar.Column, len(cols))
		for i, c := range cols {
			list[i] = columnar.Column{Name: c.Name, Type: c.Type}
		}
		var err error
		if f.parquet, err = columnar.NewParquet(&f.data, list, 1<<20); err != nil {
			return nil, err
		}
	} else {
		f.lines = NewCopyWriter(o.opt, o.fn, cols)
		if o.opt.Header {
			f.data.Write(o.opt.AppendHeader(nil, cols))
		}
	}
	o.open[dir] = f
	return f, nil
}

// uploadFile closes and uploads a file.
func (o *fileSetWriter) uploadFile(f *outputFile) error {
	delete(o.open, f.dir)
	ending := o.opt.Format
	if ending == "text" {
		ending = "txt"
	}
	if f.parquet != nil {
		if err := f.parquet.Close(); err != nil {
			return err
		}
	}
	if err := o.put(fmt.Sprintf("%s%spart-%05d.%s", o.prefix, f.dir, len(o.written), ending), f.data.Bytes()); err != nil {
		return err
	}
	o.size -= f.size
	return o.memory.Set(o.size)
}

func (o *fileSetWriter) put(key string, data []byte) error {
	if err := o.store.PutIfAbsent(o.ctx, key, bytes.NewReader(data), int64(len(data))); err != nil {
		return fileError(o.store.URI(key), err)
	}
	o.written = append(o.written, key)
	return nil
}

// undo deletes the files that a failed COPY has uploaded.
func (o *fileSetWriter) undo() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(o.ctx), cleanupTimeout)
	defer cancel()
	for _, key := range o.written {
		if err := o.store.Delete(ctx, key); err != nil {
			return // best effort: without _SUCCESS, readers see that the export is incomplete
		}
	}
}
