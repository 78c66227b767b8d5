package file

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ParquetFile provides random access to the columns and row groups of a Parquet file, preserving
// dictionary encoding. It is safe for concurrent use.
type ParquetFile struct {
	in           Input
	blob         blob
	file         *parquetFile
	schema       *schema.Schema
	cols         []parquetColumn // indexed like schema.Fields
	chunkReaders sync.Pool       // pool of reusable *chunkReader values
	opt          Options
}

// parquetColumn locates a field's values in the file.
type parquetColumn struct {
	defaultValue *column.Vector // one row that replaces NULLs, or nil
	required     string         // if set, the reason for rejecting a NULL
	node         *parquetNode   // the field's node in the Parquet schema; nil if it is not read from the file
	// leaf is set if the field is decoded directly from one column chunk. Otherwise the nested
	// value at node is rebuilt as JSON, and mapKeys is the remainder of the field's path within
	// that value.
	leaf    *parquetLeaf
	mapKeys []string
}

// OpenParquet opens a Parquet file for reading as columns of s. A field that
// the file lacks has the value of its partition directory in all rows, or else its default or NULL.
func OpenParquet(ctx context.Context, in Input, s *schema.Schema, opt Options) (*ParquetFile, error) {
	b, err := openBlob(ctx, in, opt)
	if err != nil {
		return nil, &Error{Path: in.Path, Err: err}
	}
	opt.Decode.Scope = func() context.Context { return ctx }
	p := &ParquetFile{in: in, blob: b, schema: s, opt: opt}
	if p.file, err = openParquetFile(ctx, b, in.Bytes, opt.pool); err == nil && s != nil {
		err = p.resolve()
	}
	if err != nil {
		b.Close()
		return nil, located(Error{Path: in.Path}, err)
	}
	return p, nil
}

// resolve maps each table field to a Parquet column, a partition directory value or a default.
func (p *ParquetFile) resolve() (err error) {
	p.schema = decode.WithOwnColumns(p.schema, p.file.Root.ValueType())
	p.reportUnused(p.schema)
	if p.cols, err = p.locate(p.schema); err != nil {
		return &Error{Path: p.in.Path, Err: fmt.Errorf("%w: %w", ErrMismatch, err)}
	}
	found := make([]bool, len(p.cols))
	for i := range p.cols {
		c, f := &p.cols[i], &p.schema.Fields[i]
		if found[i] = c.node != nil; !found[i] {
			continue
		}
		if err := cmp.Or(c.check(f), c.resolveNull(f, p.opt.Decode)); err != nil {
			return &Error{Path: p.in.Path, Column: f.Name, Err: err}
		}
	}
	absent, err := p.in.absentValues(p.schema, p.opt.Decode, found, p.file.Rows > 0)
	for i, v := range absent {
		if v != nil && !v.IsNull(0) {
			p.cols[i].defaultValue = v
		}
	}
	return err
}

// reportUnused calls Options.Unused for each column that no field of s reads or that cannot be read.
func (p *ParquetFile) reportUnused(s *schema.Schema) {
	if p.opt.Unused == nil {
		return
	}
	inf := newInferrer(InferOptions{})
	inf.addParquetColumns(p.file.Root)
	p.opt.reportUnused(s, inf.cols)
	for _, what := range inf.skipped {
		p.opt.Unused(what)
	}
}

// HasColumns reports for each field of s whether the file has the column that the field reads.
func (p *ParquetFile) HasColumns(s *schema.Schema) []bool {
	s = decode.WithOwnColumns(s, p.file.Root.ValueType()).Clone()
	has := make([]bool, len(s.Fields))
	for i := range s.Fields {
		if keys, err := decode.OuterKeys(&s.Fields[i]); err == nil && s.Fields[i].Path != "" {
			has[i] = len(keys) == 0
			s.Fields[i].Path, _ = decode.JoinPath("$", keys...) // cannot fail: the keys were parsed from a path
		}
	}
	cols, _ := p.locate(s) // reading the file reports the error
	for i, c := range cols {
		has[i] = has[i] || c.node != nil
	}
	return has
}

// locate resolves each field's path to a node of the Parquet schema. If the path points into a map, it
// returns the map's node and the remaining keys.
func (p *ParquetFile) locate(s *schema.Schema) ([]parquetColumn, error) {
	out := make([]parquetColumn, len(s.Fields))
	matches, err := decode.MatchColumns(s, &p.opt.Decode, p.file.Root, (*parquetNode).members)
	for i, m := range matches {
		switch n := m.Column; {
		case m.Complete():
			if out[i].node = n; (n.Kind == listNode) == s.Fields[i].Type.List {
				out[i].leaf = n.ColumnLeaf()
			}
		case n != nil && (n.Kind == mapNode || n.Unsupported != nil):
			out[i] = parquetColumn{node: n, mapKeys: m.Rest}
		}
	}
	return out, err
}

// members returns the columns of a struct.
func (n *parquetNode) members() (names []string, columns []*parquetNode) {
	if n.Kind != structNode {
		return nil, nil
	}
	for _, child := range n.Children {
		names = append(names, child.name)
	}
	return names, n.Children
}

// check rejects a column whose type can never be converted to the field's.
func (c *parquetColumn) check(f *schema.Field) error {
	if err := c.node.FirstUnsupported(); err != nil {
		return err
	}
	if c.node.Kind != scalarNode && c.leaf == nil && c.mapKeys == nil {
		switch f.Type.Elem().ID {
		case schema.TypeJSON, schema.TypeJSONB, schema.TypeText, schema.TypeSymbol, schema.TypeVarchar, schema.TypeNested:
		default:
			return fmt.Errorf("%w: the file has lists or nested values, but the table column has type %v; use a JSON or text column", ErrMismatch, f.Type)
		}
	}
	return nil
}

// Groups returns the number of rows of each row group. Read-only.
func (p *ParquetFile) Groups() []int64 { return p.file.Groups }

// ColumnBytes returns the stored size of a field in a row group, or 0 unless the field has a column
// chunk of its own.
func (p *ParquetFile) ColumnBytes(group, field int) int64 {
	if l := p.cols[field].leaf; l != nil {
		return p.file.chunks[group][l.index].size
	}
	return 0
}

// FooterBytes estimates the memory of the decoded footer. A caller that keeps many files open must charge it.
func (p *ParquetFile) FooterBytes() int64 { return int64(p.file.bytes) }

// Close releases the file.
func (p *ParquetFile) Close() error { return p.blob.Close() }

// ReadColumn passes a field's values for rows [from, to) of a row group to f, in consecutive
// batches (runs). A run is valid until f returns, and its dictionary until ReadColumn returns.
func (p *ParquetFile) ReadColumn(ctx context.Context, group, field int, from, to int64, f func(*column.Encoded) error) error {
	memory := newReservation(ctx, p.opt.pool)
	defer memory.Release()
	return p.readColumn(ctx, memory, group, field, from, to, f, func(row int64, reason string) error { return p.mismatchError(group, field, row, reason) })
}

// rejectFunc is called for an inconvertible value; row is zero-based within the row group. If it
// returns nil, the read continues and the row's value is unspecified.
type rejectFunc func(row int64, reason string) error

func (p *ParquetFile) readColumn(
	ctx context.Context, memory *reservation, group, field int, from, to int64, f func(*column.Encoded) error, invalid rejectFunc,
) error {
	reject := func(row int64, reason string) error {
		if err := context.Cause(ctx); err != nil { // the value may be valid (see decode.Options.Scope)
			return err
		}
		return invalid(row, reason)
	}
	if v := p.cols[field].defaultValue; v != nil {
		f = fillNulls(v, f)
	}
	switch c := &p.cols[field]; {
	case from == to:
		return nil
	case c.node == nil:
		return f(allNull(p.schema.Fields[field].Type, int(to-from)))
	case c.leaf == nil:
		return p.wrapError(field, p.readNested(ctx, memory, group, field, from, to, f, reject))
	}
	r, err := p.chunkReader(field)
	if err == nil {
		r.reject = reject
		err = r.read(ctx, memory, group, from, to, f)
		p.chunkReaders.Put(r)
	}
	return p.wrapError(field, err)
}

// wrapError adds the file and column to an error that lacks them.
func (p *ParquetFile) wrapError(field int, err error) error {
	return located(Error{Path: p.in.Path, Column: p.schema.Fields[field].Name}, err)
}

// mismatchError returns an ErrMismatch for a zero-based row of a row group.
func (p *ParquetFile) mismatchError(group, field int, row int64, reason string) *Error {
	for _, n := range p.file.Groups[:group] {
		row += n
	}
	return &Error{Path: p.in.Path, Column: p.schema.Fields[field].Name, Row: row + 1, Err: fmt.Errorf("%w: %s", ErrMismatch, reason)}
}

func allNull(t schema.Type, n int) *column.Encoded {
	e := &column.Encoded{N: n, Values: column.New(t, 0), IDs: make([]uint32, n), Nulls: column.NewBitmap(n)}
	e.Nulls.SetAll(n)
	return e
}
