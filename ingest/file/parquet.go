package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/file"
	pq "github.com/apache/arrow/go/v17/parquet/schema"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

var errTooMuchText = fmt.Errorf("%w: more than 4 GiB of text in one page", ErrUnsupported)

// ParquetFile reads a Parquet file column by column: any column of any row
// group, in the encoded form that the file has it in. It is safe for
// concurrent use.
//
// The metadata and the frames of pages are read by the Arrow library, which
// panics on some bad input; every call into it is guarded. What is in the
// pages is decoded here, straight into vectors and dictionary ids.
type ParquetFile struct {
	in     Input
	blob   blob
	pf     *file.Reader
	schema *schema.Schema
	cols   []parquetColumn // by field
	groups []int64         // rows of each row group
	rows   int64
	states sync.Pool // *chunkReader
	opt    Options
}

// parquetColumn is where a field's values lie: in one column of the file, or in
// several, nested. A field that the file lacks has index -1 and no nested.
type parquetColumn struct {
	standIn *column.Vector // one row: what stands for NULL; nil: NULL
	index   int
	nested  *nestedColumn
	leaf
}

// leaf describes a column of a file.
type leaf struct {
	name     string   // of the field that takes it, "" for a part of a nested value
	keys     []string // the parts of the name
	nested   []string // without a name: the path of the value that it is a part of
	physical parquet.Type
	length   int // of fixed-length byte arrays
	logical  logical
	maxDef   int
	// list tells a column of lists; an entry has an element if its definition
	// level is at least elemDef, and is an empty list at elemDef-1.
	list    bool
	elemDef int
}

// OpenParquet opens a Parquet file for reading as columns of s. A field that
// the file lacks is NULL in all rows.
func OpenParquet(ctx context.Context, in Input, s *schema.Schema, opt Options) (*ParquetFile, error) {
	b, err := openBlob(ctx, in, opt)
	if err != nil {
		return nil, &Error{Path: in.Path, Err: err}
	}
	p := &ParquetFile{in: in, blob: b, schema: s, opt: opt}
	if err := p.open(ctx); err != nil {
		b.Close()
		return nil, err
	}
	return p, nil
}

func (p *ParquetFile) open(ctx context.Context) error {
	err := guard(func() (err error) {
		at := &blobReader{ctx: ctx, blob: p.blob}
		if p.pf, err = file.NewParquetReader(io.NewSectionReader(at, 0, p.in.Bytes)); err != nil {
			return corrupt(err)
		}
		return p.readLayout()
	})
	if err != nil {
		return &Error{Path: p.in.Path, Err: err}
	}
	if p.schema == nil {
		return nil
	}
	return p.resolve()
}

// leaves opens the file and returns its columns.
func (p *ParquetFile) leaves(ctx context.Context) (out []leaf, err error) {
	if err := p.open(ctx); err != nil {
		return nil, err
	}
	out, _ = leavesOf(p.pf.MetaData().Schema)
	return out, nil
}

// readLayout notes the row groups.
func (p *ParquetFile) readLayout() error {
	for i := range p.pf.NumRowGroups() {
		n := p.pf.MetaData().RowGroups[i].GetNumRows()
		if n < 0 || n > 1<<40 {
			return errPage("row group of %d rows", n)
		}
		p.groups = append(p.groups, n)
		p.rows += n
	}
	return nil
}

// blobReader is a blob as an io.ReaderAt.
type blobReader struct {
	ctx  context.Context
	blob blob
}

func (r *blobReader) ReadAt(b []byte, off int64) (int, error) {
	if err := r.blob.ReadAt(r.ctx, b, off); err != nil {
		return 0, err
	}
	return len(b), nil
}

// guard calls f and turns a panic into ErrCorrupt.
func guard(f func() error) (err error) {
	defer func() {
		if recover() != nil {
			err = errPage("its bytes make no sense")
		}
	}()
	return f()
}

// corrupt marks a fault of the library as one of the file's bytes, unless it
// came from reading them.
func corrupt(err error) error {
	for _, other := range []error{context.Canceled, context.DeadlineExceeded, ErrUnsupported, ErrCorrupt} {
		if errors.Is(err, other) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", ErrCorrupt, err)
}

// resolve finds the column of each field.
func (p *ParquetFile) resolve() error {
	leaves, groups := leavesOf(p.pf.MetaData().Schema)
	if p.opt.Unused != nil {
		f := newInferrer(InferOptions{})
		f.noteLeaves(leaves)
		p.opt.tellUnused(p.schema, f.cols)
	}
	found := false
	for i := range p.schema.Fields {
		f := &p.schema.Fields[i]
		c := parquetColumn{index: findLeaf(leaves, fieldPath(f), p.opt.Decode.IgnoreCase)}
		if c.index >= 0 {
			c.leaf = leaves[c.index]
			found = true
		} else if c.nested = groups[fieldPath(f)]; c.nested != nil {
			found = true
		}
		if err := c.check(f); err != nil {
			return &Error{Path: p.in.Path, Column: f.Name, Err: err}
		}
		standIn, err := defaultOf(f, p.opt.Decode)
		if err != nil {
			return &Error{Path: p.in.Path, Column: f.Name, Err: err}
		}
		c.standIn = standIn
		if c.index < 0 && c.nested == nil && standIn == nil && p.rows > 0 && p.required(i) {
			return &Error{Path: p.in.Path, Column: f.Name, Err: fmt.Errorf("%w: the file has no such column, and the field must have a value", ErrMismatch)}
		}
		p.cols = append(p.cols, c)
	}
	if !found {
		return &Error{Path: p.in.Path, Err: fmt.Errorf("%w: no column has the name of a field", ErrMismatch)}
	}
	return nil
}

// required tells whether a field must have a value.
func (p *ParquetFile) required(field int) bool {
	f := &p.schema.Fields[field]
	return f.NotNull || f.Name == p.opt.Decode.TimeColumn
}

// check refuses a column that can never fit its field.
func (c *parquetColumn) check(f *schema.Field) error {
	if c.nested != nil {
		return c.nested.check(f)
	}
	if c.index < 0 {
		return nil
	}
	if c.list && !f.Type.List {
		return fmt.Errorf("%w: the file has lists, the field is %v", ErrMismatch, f.Type)
	}
	if c.logical.kind == logicalUnknown {
		return fmt.Errorf("%w: columns of type %v", ErrUnsupported, c.physical)
	}
	_, err := decode.NewFiller(f, decode.Options{})
	return err
}

func findLeaf(leaves []leaf, name string, ignoreCase bool) int {
	folded := -1
	for i := range leaves {
		if leaves[i].name == name {
			return i
		}
		if ignoreCase && folded < 0 && strings.EqualFold(leaves[i].name, name) {
			folded = i
		}
	}
	return folded
}

// leavesOf describes the columns of a file, and by their paths the groups of
// several.
func leavesOf(s *pq.Schema) (leaves []leaf, groups map[string]*nestedColumn) {
	groups = map[string]*nestedColumn{}
	for i := range s.NumColumns() {
		c := s.Column(i)
		l := leaf{physical: c.PhysicalType(), length: c.TypeLength(), logical: logicalOf(c), maxDef: int(c.MaxDefinitionLevel())}
		path := c.ColumnPath()
		l.name, l.keys = path.String(), path
		if c.MaxRepetitionLevel() == 1 {
			l.setList(c.SchemaNode(), path)
		} else if c.MaxRepetitionLevel() > 1 {
			l.name = ""
		}
		if l.name == "" {
			l.nested = nestedPath(c.SchemaNode(), path)
		}
		for k := 1; k < len(path); k++ {
			name := path[:k].String()
			if groups[name] == nil {
				groups[name] = &nestedColumn{keys: path[:k]}
			}
			groups[name].leaves = append(groups[name].leaves, i)
		}
		leaves = append(leaves, l)
	}
	return leaves, groups
}

// setList names a leaf below one repeated node after the list that it is the
// element of; a leaf deeper inside elements gets no name.
func (l *leaf) setList(n pq.Node, path []string) {
	def, depth, below := l.maxDef, len(path), 0
	for ; n.RepetitionType() != parquet.Repetitions.Repeated; n = n.Parent() {
		if n.RepetitionType() == parquet.Repetitions.Optional {
			def--
		}
		depth--
		below++
	}
	l.list, l.elemDef, l.name = true, def, ""
	parent := n.Parent()
	switch {
	case below > 1:
	case parent != nil && parent.Parent() != nil && isList(parent):
		l.setName(path[:depth-1])
	case below == 0:
		l.setName(path[:depth])
	}
}

func (l *leaf) setName(keys []string) {
	l.keys, l.name = keys, parquet.ColumnPath(keys).String()
}

func isList(n pq.Node) bool {
	_, ok := n.LogicalType().(pq.ListLogicalType)
	return ok || n.ConvertedType() == pq.ConvertedTypes.List
}

// NumRows returns the number of rows.
func (p *ParquetFile) NumRows() int64 { return p.rows }

// Groups returns the number of rows of each row group. Read-only.
func (p *ParquetFile) Groups() []int64 { return p.groups }

// Close releases the file.
func (p *ParquetFile) Close() error { return p.blob.Close() }

// ReadColumn calls f with rows from…to of a row group of the column of a
// field, in order and in as many runs as the file has them. A run is valid
// until f returns, the dictionary of runs until ReadColumn does.
func (p *ParquetFile) ReadColumn(ctx context.Context, group, field int, from, to int64, f func(*column.Encoded) error) error {
	return p.readColumn(ctx, group, field, from, to, f, func(row int64, reason string) error { return p.misfit(group, field, row, reason) })
}

// refusal is told of a row of a row group, counted from 0, whose value does not fit. If it returns nil the read goes
// on, and the row has any value.
type refusal func(row int64, reason string) error

func (p *ParquetFile) readColumn(ctx context.Context, group, field int, from, to int64, f func(*column.Encoded) error, refuse refusal) error {
	if v := p.cols[field].standIn; v != nil {
		f = fillNulls(v, f)
	}
	if p.cols[field].nested != nil {
		return p.named(field, p.readNested(ctx, group, field, from, to, f, refuse))
	}
	if p.cols[field].index < 0 {
		return f(allNull(p.schema.Fields[field].Type, int(to-from)))
	}
	r, err := p.chunkReader(field)
	if err == nil {
		r.refuse = refuse
		err = r.read(ctx, group, from, to, f)
		p.states.Put(r)
	}
	return p.named(field, err)
}

// named names the file and the field in an error that does not.
func (p *ParquetFile) named(field int, err error) error {
	var own *Error
	if err == nil || errors.As(err, &own) {
		return err
	}
	return &Error{Path: p.in.Path, Column: p.schema.Fields[field].Name, Err: err}
}

func allNull(t schema.Type, n int) *column.Encoded {
	e := &column.Encoded{N: n, Values: column.New(t, 0), IDs: make([]uint32, n), Nulls: column.NewBitmap(n)}
	e.Nulls.SetAll(n)
	return e
}
