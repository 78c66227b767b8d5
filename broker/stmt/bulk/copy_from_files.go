package bulk

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/csvtext"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/interruptible"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// load loads all files at the URL atomically.
func (c *CopyIn) load(files stmt.Files) error {
	defer c.Close()
	ctx := c.ex.Ctx
	store, prefix, err := files.Open(ctx, c.address)
	if err != nil {
		return fileError(c.address, err)
	}
	defer store.Close()
	objects, prefix, err := findFiles(ctx, store, prefix)
	if err != nil {
		return fileError(c.address, err)
	}
	if len(objects) == 0 {
		return sqlerr.New(undefinedFile, "no files found at %s", c.address)
	}
	whole := c.copyFromPlan
	for _, object := range objects {
		c.copyFromPlan, c.file = whole, store.URI(object.Key)
		c.partitions, c.partitionErr = hive.Parse(prefix, object.Key), nil
		if c.opt.Format == "parquet" {
			err = c.loadParquet(files, store, object)
		} else {
			err = c.loadLines(store, object)
		}
		if err != nil {
			return c.ex.ClientError(fileError(c.file, err))
		}
	}
	return c.Finish()
}

// findFiles returns the data files under a prefix, or else the single object with that name.
func findFiles(ctx context.Context, store objstore.Store, prefix string) (out []objstore.Info, base string, err error) {
	err = store.List(ctx, prefix, func(i objstore.Info) error {
		if dataFile(prefix, i.Key) {
			out = append(out, i)
		}
		return nil
	})
	if name := strings.TrimSuffix(prefix, "/"); err == nil && len(out) == 0 && name != "" {
		i, err := store.Head(ctx, name)
		if errors.Is(err, objstore.ErrNotFound) {
			return nil, prefix, nil
		}
		return []objstore.Info{i}, name[:strings.LastIndexByte(name, '/')+1], err
	}
	return out, prefix, err
}

// applyPartitions fills the columns that the current file lacks from the column=value directories
// in its path. inFile reports whether the file has the ith column of the COPY. The other columns
// that the file lacks are left out if defaulted returns true for their index in the schema.
func (c *CopyIn) applyPartitions(inFile, defaulted func(i int) bool) {
	own := *c.copyFromPlan
	own.cols = nil
	constants := map[int]column.Value{}
	for i, at := range c.cols {
		f := &c.table.Schema.Fields[at]
		p, ok := hive.Lookup(c.partitions, f.Name)
		if inFile(i) || !ok && !defaulted(at) {
			own.cols = append(own.cols, at)
			continue
		} else if !ok {
			continue
		}
		v := column.NullValue(constraint.UnboundedType(f.Type))
		if p.Value != nil {
			var err error
			if v, err = textio.ParseText(c.ex.FnCtx, p.Value, v.Type); err != nil {
				c.partitionErr = constraint.InColumn(err, f)
			}
		}
		constants[at] = v
	}
	own.loader = c.loader.WithConstants(own.cols, constants)
	c.copyFromPlan = &own
}

// applyLinePartitions calls applyPartitions for a text or CSV file whose first line is in c.parts.
// The file has the partition columns if the line has a field for every column of the COPY, or if the
// line is a header that names them.
func (c *CopyIn) applyLinePartitions() error {
	first := c.parts
	c.applyPartitions(func(i int) bool {
		if complete := len(first) == len(c.cols); complete || !c.opt.Header {
			return complete
		}
		want := c.fields[i].field.Name
		return slices.ContainsFunc(first, func(p csvtext.Field) bool {
			name := string(bytes.TrimSpace(p.Text))
			return name == want || strings.ToLower(name) == want
		})
	}, func(int) bool { return false })
	err := c.begin()
	c.parts = first
	return err
}

// readBufferBytes is the read buffer size in bytes.
const readBufferBytes = 1 << 20

func (c *CopyIn) loadLines(store objstore.Store, object objstore.Info) error {
	if err := c.begin(); err != nil {
		return err
	}
	c.begun, c.ended, c.line, c.rest, c.need = false, false, 0, c.rest[:0], 0
	in, err := store.Get(c.ex.Ctx, object.Key)
	if err != nil {
		return err
	}
	defer in.Close()
	var src io.Reader = in
	if strings.HasSuffix(object.Key, ".gz") {
		if src, err = gzip.NewReader(interruptible.NewReader(in, c.Canceled)); err != nil {
			return err
		}
	}
	buf := make([]byte, readBufferBytes)
	for {
		// Do not use io.ReadFull here. It returns the same error for a short final read as gzip
		// does for a truncated stream.
		n, err := 0, error(nil)
		for read := 0; n < len(buf) && err == nil; n += read {
			read, err = src.Read(buf[n:])
		}
		if e := c.Write(buf[:n]); e != nil {
			return e
		}
		if err == io.EOF { //nolint:errorlint // a wrapped io.EOF means truncated input
			break
		}
		if err != nil {
			return err
		}
	}
	if _, err := c.parseRows(c.rest, true); err != nil {
		return err
	}
	c.rest = c.rest[:0]
	return c.flush()
}

// inputSchema returns the columns that are read from the input.
func (cp *copyFromPlan) inputSchema() *schema.Schema {
	table := cp.table.Schema
	s := &schema.Schema{Name: table.Name, Version: table.Version, PostgresInput: table.PostgresInput, Fields: make([]schema.Field, 0, len(cp.cols))}
	for _, at := range cp.cols {
		s.Fields = append(s.Fields, table.Fields[at])
	}
	return s
}

// defaultsOmitted reports whether a field gets its DEFAULT if a file has no column for it. WHERE is
// evaluated before defaults, so it sees NULL.
func (c *CopyIn) defaultsOmitted(field int) bool {
	return c.table.DefaultsOmitted(&c.table.Schema.Fields[field]) && (c.where == nil || !slices.Contains(c.where.Fields, field))
}

func (c *CopyIn) loadParquet(files stmt.Files, store objstore.Store, object objstore.Info) error {
	if len(c.partitions) > 0 || slices.ContainsFunc(c.cols, c.defaultsOmitted) {
		has, err := files.ParquetColumns(c.ex.Ctx, store, object, c.inputSchema())
		if err != nil {
			return err
		}
		c.applyPartitions(func(i int) bool { return has[i] }, c.defaultsOmitted)
	}
	ctx, endScope := c.ex.Memory.Pool().WithScope(c.ex.Ctx, c.ex.Memory.User())
	defer endScope()
	rows, err := files.Parquet(ctx, store, object, c.inputSchema())
	if err != nil {
		return err
	}
	defer rows.Close()
	for {
		b, err := rows.Next(ctx)
		if errors.Is(context.Cause(ctx), resource.ErrScopeEvicted) { // the reader reports it as an invalid value
			return sqlerr.New(sqlerr.OutOfMemory, "out of memory while converting a value to jsonb")
		}
		if err == io.EOF { //nolint:errorlint // a wrapped io.EOF means truncated input
			return nil
		}
		if err != nil {
			return err
		}
		if c.partitionErr != nil {
			return c.partitionErr
		}
		if b, err = c.filter(b); err != nil {
			return err
		}
		if b.N == 0 {
			continue
		}
		out, err := c.loader.BuildRows(c.ex.FnCtx, b)
		if err != nil {
			return err
		}
		if err := c.writer.AddBorrowed(out); err != nil {
			return err
		}
	}
}
