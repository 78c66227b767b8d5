// Package bulk executes COPY: from and to the client in text, CSV and binary format, and from and
// to files, including Parquet and Iceberg. It writes rows through dml.Loader.
package bulk

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/dml"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/csvtext"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/access"
)

// copyFromPlan is a prepared COPY FROM.
type copyFromPlan struct {
	table  *schema.Table
	loader dml.Loader
	cols   []int // for each input column, its index in the table's schema
	opt    *Options
	// where is the WHERE condition, or nil.
	where *constraint.RowCheck
	// address is the URL of the files, or "" for STDIN.
	address string
}

// PrepareCopyFrom prepares COPY FROM, for the client or for files.
func PrepareCopyFrom(ctx context.Context, env *stmt.Env, p *stmt.Prepared, c *pg.CopyStmt) (err error) {
	switch {
	case c.IsProgram:
		return sqlerr.New(sqlerr.InsufficientPrivilege, "COPY from a program is not allowed").
			WithHint("Use COPY … FROM STDIN to send rows from the client.")
	case c.Relation != nil && p.Parsed.TimesOf(c.Relation) != nil:
		return sqlerr.New(sqlerr.SyntaxError, "COPY FROM does not accept a FOR SYSTEM_TIME or FOR VALID_TIME clause").At(p.Parsed.TimesOf(c.Relation).At)
	}
	cp := &copyFromPlan{address: c.Filename}
	if cp.opt, err = copyOptions(c); err != nil {
		return err
	}
	if c.Filename != "" {
		if err := checkFileAccess(env, c); err != nil {
			return err
		}
		if cp.opt.Format == "binary" {
			return sqlerr.Unsupported("COPY from files in binary format")
		}
	}
	if cp.table, err = dml.ResolveTarget(ctx, env, p, c.Relation, access.Insert, c.Attlist); err != nil {
		return err
	}
	if cp.cols, err = syntax.ColumnsOf(p.Parsed, cp.table, c.Attlist); err != nil {
		return err
	}
	if cp.cols, err = copiedColumns(cp.table, cp.cols, len(c.Attlist) > 0); err != nil {
		return err
	}
	if cp.loader, err = dml.NewLoader(ctx, env, p, cp.table); err != nil {
		return err
	}
	if err = cp.readWhere(ctx, env, c.WhereClause); err != nil {
		return err
	}
	if err = cp.loader.SetColumns(ctx, env, p, c.Relation, cp.cols); err != nil {
		return err
	}
	for _, name := range slices.Concat(cp.opt.ForceNotNull, cp.opt.ForceNull) {
		if name != "*" && !slices.ContainsFunc(cp.cols, func(i int) bool { return cp.table.Schema.Fields[i].Name == name }) {
			return sqlerr.New(sqlerr.InvalidColumnReference, "FORCE column %q not referenced by COPY", name)
		}
	}
	p.Statement = cp
	return nil
}

// copiedColumns removes generated columns from an implicit column list, and rejects them in an
// explicit one.
func copiedColumns(t *schema.Table, cols []int, named bool) ([]int, error) {
	at := slices.IndexFunc(cols, func(i int) bool { return ddl.Generated(&t.Schema.Fields[i]) })
	switch {
	case at < 0:
		return cols, nil
	case named:
		return nil, sqlerr.New(sqlerr.InvalidColumnReference, "column %q is a generated column", t.Schema.Fields[cols[at]].Name).
			WithDetail("Generated columns cannot be used in COPY.")
	}
	return slices.DeleteFunc(cols, func(i int) bool { return ddl.Generated(&t.Schema.Fields[i]) }), nil
}

// Execute implements stmt.Statement. For STDIN it only sets ex.Transfer, through which the front
// end then supplies the input.
func (cp *copyFromPlan) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, _ []column.Value) error {
	if err := env.Txn.CheckWritable(); err != nil {
		return err
	}
	if err := env.CatchUpBeforeReplan(ctx, ex); err != nil {
		return err
	}
	if err := env.ReprepareIfStale(ctx, p); err != nil {
		return err
	}
	cp = p.Statement.(*copyFromPlan)
	env.BeginWithRunner(ctx, ex, p.Text(), false)
	in := &CopyIn{copyFromPlan: cp, ex: ex, txn: env.Txn, writer: cp.loader.Begin(env, ex)}
	if cp.address != "" {
		if err := in.begin(); err != nil {
			return err
		}
		return in.load(env.Files)
	}
	ex.Transfer = in
	return nil
}

// CopyIn receives the input of COPY FROM in chunks of any size. It must be closed, and writes
// nothing unless Finish succeeds.
type CopyIn struct {
	*copyFromPlan
	ex     *stmt.Execution
	txn    *txn.Txn
	writer *dml.Load
	// Binary decodes a value. The caller must set it if IsBinary returns true.
	Binary func(ctx *fn.Context, raw []byte, t schema.Type) (column.Value, error)

	fields      []copyField      // parses and buffers the values of each input column
	rest        []byte           // input after the last complete row
	buffers     resource.Buffers // charge for fields and rest
	partsBuffer resource.Buffers // charge for parts
	parsedBytes int              // size of the buffered values that addParsed has added
	uncharged   int              // number of values parsed since endRow last charged the buffers
	// need is the length that rest must reach before it is searched again for a complete row.
	need  int
	n     int             // buffered rows
	lines []int32         // line number of each buffered row
	line  int32           // current line number
	begun bool            // the header has been read
	ended bool            // the end-of-data marker has been read
	parts []csvtext.Field // fields of the current row; in the text and binary formats, Quoted marks NULL
	csv   *csvtext.Tokenizer
	valid bool   // the current chunk is known to be valid UTF-8
	file  string // current file; "" for STDIN

	partitions []hive.Partition // Hive-style column=value directories in the current file's path
	// partitionErr is the error for an invalid value in a column=value directory name. It is
	// reported only if a row needs the value.
	partitionErr error
}

// Columns returns the number of columns of the input.
func (c *CopyIn) Columns() int { return len(c.cols) }

// IsBinary reports whether the input has the binary format.
func (c *CopyIn) IsBinary() bool { return c.opt.Format == "binary" }

const (
	// columnBytes is the memory of an empty copyField with its vector, and maxValueBytes that of the widest value of a fixed size.
	columnBytes, maxValueBytes = 512, 24
	// valuesPerCharge is how many values are parsed between two charges. A chunk can grow many times as it is parsed.
	valuesPerCharge = 8 << 10
)

// begin allocates the parser's buffers. It is called lazily, because LoadRecords does not use the
// parser.
func (c *CopyIn) begin() error {
	const initialValues = 16 << 10
	rows := min(1024, initialValues/max(len(c.cols), 1))
	if err := c.chargeBuffers(len(c.cols) * rows * maxValueBytes); err != nil {
		return err
	}
	c.fields = make([]copyField, len(c.cols))
	for i, at := range c.cols {
		f := &c.table.Schema.Fields[at]
		c.fields[i] = newCopyField(f, c.opt, rows)
	}
	c.parts = make([]csvtext.Field, 0, len(c.cols)+1)
	c.csv = csvtext.NewTokenizer(csvtext.Dialect{Syntax: csvtext.Postgres, Delimiter: c.opt.Delimiter, Quote: c.opt.Quote, Escape: c.opt.Escape})
	return nil
}

// Write parses the next chunk of input. It does not retain data.
func (c *CopyIn) Write(data []byte) (err error) {
	defer sqlerr.RecoverAbort(&err)
	if err := context.Cause(c.ex.Ctx); err != nil {
		return c.ex.ClientError(err)
	}
	if len(c.rest) > 0 {
		// The old and the new array coexist while rest grows.
		if err := c.chargeBuffers(2 * (len(c.rest) + len(data))); err != nil {
			return err
		}
		c.rest = append(c.rest, data...)
		if len(c.rest) < c.need {
			return nil
		}
		data = c.rest
	}
	used, err := c.parseRows(data, false)
	if err != nil {
		return err
	}
	if len(data) > fn.SmallBytes { // the last row's fields would keep the chunk alive, or a copy of its quoted text
		c.parts, c.csv = nil, csvtext.NewTokenizer(c.csv.Dialect)
	}
	if err := c.chargeBuffers(len(data) - used); err != nil {
		return err
	}
	if c.need = 0; used == 0 {
		// No row is complete yet. Wait until the buffer has doubled, so that a very long row is not
		// rescanned for every chunk.
		c.need = min(2*len(data), maxCopyLine+1)
	}
	c.rest = append(c.rest[:0], data[used:]...)
	return nil
}

// parseRows parses complete rows and returns the number of bytes consumed.
func (c *CopyIn) parseRows(data []byte, last bool) (int, error) {
	if c.fields == nil {
		if err := c.begin(); err != nil {
			return 0, err
		}
	}
	if c.IsBinary() {
		return c.takeBinary(data, last)
	}
	return c.takeLines(data, last)
}

// Finish is called at the end of the input. It writes all rows atomically.
func (c *CopyIn) Finish() (err error) {
	defer sqlerr.RecoverAbort(&err)
	if _, err := c.parseRows(c.rest, true); err != nil {
		return err
	}
	c.rest = nil
	if err := c.flush(); err != nil {
		return err
	}
	n, err := c.writer.Finish()
	if err != nil {
		return err
	}
	c.ex.Tag = "COPY " + strconv.FormatInt(n, 10)
	return nil
}

// Close discards the rows unless Finish has succeeded.
func (c *CopyIn) Close() { c.writer.Close() }

// endRow completes a row, and flushes the buffer if it is full.
func (c *CopyIn) endRow() error {
	c.n++
	c.lines = append(c.lines, c.line)
	if c.uncharged += len(c.fields); c.uncharged >= valuesPerCharge {
		c.uncharged = 0
		if err := cmp.Or(c.chargeBuffers(len(c.rest)+valuesPerCharge*maxValueBytes), c.Canceled()); err != nil {
			return err
		}
	}
	if c.n < txn.BlockRows && c.parsedBytes < txn.BlockBytes && (c.n%256 != 0 || c.writer.MayBuffer(c.size())) {
		return nil
	}
	return c.flush()
}

// chargeBuffers charges the statement for the buffered rows, and for the given bytes of input.
func (c *CopyIn) chargeBuffers(input int) error {
	n := int64(input + columnBytes*len(c.cols))
	for i := range c.fields {
		n += c.fields[i].v.MemoryBytes()
	}
	return c.buffers.Cover(c.ex.Memory, n)
}

func (c *CopyIn) size() (n int) {
	for i := range c.fields {
		n += fn.ResultBytes(c.fields[i].v) + 16*c.n // like txn.BatchSize
	}
	return n
}

// flush filters, checks and writes the buffered rows.
func (c *CopyIn) flush() error {
	if c.n == 0 {
		return nil
	}
	if c.partitionErr != nil {
		return c.partitionErr
	}
	src := &column.Batch{N: c.n, Cols: make([]*column.Vector, len(c.fields))}
	for i := range c.fields {
		src.Cols[i] = c.fields[i].v
	}
	src, err := c.filter(src)
	if err != nil {
		return err
	}
	if src.N > 0 {
		rows, err := c.loader.BuildRows(c.ex.FnCtx, src)
		if err != nil {
			return c.locateError(src, err)
		}
		if err := c.writer.AddOwned(rows); err != nil {
			return err
		}
	}
	spare := c.writer.TakeSpare()
	for i, at := range c.cols {
		c.fields[i].v = dml.VectorFor(spare, at, constraint.UnboundedType(c.fields[i].field.Type), c.n)
	}
	c.n, c.parsedBytes, c.lines = 0, 0, c.lines[:0]
	return nil
}

// locateError finds the line that caused a batch to fail, by converting its rows one at a time.
func (c *CopyIn) locateError(src *column.Batch, err error) error {
	for i := 0; i < src.N && c.Canceled() == nil; i++ {
		one := &column.Batch{N: 1, Cols: make([]*column.Vector, len(src.Cols))}
		for k, v := range src.Cols {
			one.Cols[k] = v.Gather([]int{i})
		}
		if _, e := c.loader.BuildRows(c.ex.FnCtx, one); e != nil {
			return c.withInputPosition(e, c.lines[i], nil, nil)
		}
	}
	return err
}

// withInputPosition adds the input line and column to an error.
func (c *CopyIn) withInputPosition(err error, line int32, f *copyField, value []byte) error {
	e, ok := err.(*sqlerr.Error) //nolint:errorlint // annotating a wrapped error would drop its wrapper
	if !ok {
		return err
	}
	own := *e
	own.Where = "COPY " + c.table.Name + ", line " + strconv.Itoa(int(line))
	if c.file != "" {
		own.Where += " of " + c.file
	}
	if f != nil {
		own.Where += ", column " + f.field.Name
		if value != nil {
			own.Where += ": \"" + syntax.Clip(string(value)) + `"`
		}
	}
	return &own
}

func (c *CopyIn) inputError(code, format string, args ...any) error {
	return c.withInputPosition(sqlerr.New(code, format, args...), c.line, nil, nil)
}

// readWhere compiles the WHERE clause of COPY FROM, which may be nil.
func (cp *copyFromPlan) readWhere(ctx context.Context, env *stmt.Env, where *pg.Node) error {
	if where == nil {
		return nil
	}
	if err := ddl.ReserveForText(env.Planning.Memory, where); err != nil {
		return err
	}
	text, err := ddl.ExpressionText(where)
	if err != nil {
		return err
	}
	if cp.where, err = constraint.CompileFilter(ctx, env, cp.table, text); err != nil {
		return err
	}
	for _, f := range cp.where.Fields {
		if !slices.Contains(cp.cols, f) {
			return sqlerr.New(sqlerr.FeatureNotSupported,
				"the WHERE condition of COPY FROM cannot reference column %s because it is not in the column list",
				cp.table.Schema.Fields[f].Name)
		}
	}
	return nil
}

// filter returns the rows that satisfy WHERE. It runs before constraints are checked.
func (c *CopyIn) filter(src *column.Batch) (*column.Batch, error) {
	if c.where == nil {
		return src, nil
	}
	in := &column.Batch{N: src.N}
	for _, f := range c.where.Fields {
		var v column.Vector
		if i := slices.Index(c.cols, f); i >= 0 {
			v = *src.Cols[i]
		} else {
			// The column is not in the file. Its value comes from a column=value directory in the
			// file's path.
			v = *column.NewConst(c.loader.Constant(f), src.N)
		}
		v.Type = c.table.Schema.Fields[f].Type
		in.Cols = append(in.Cols, &v)
	}
	p, err := eval.Compile(c.where.Expr, nil)
	if err != nil {
		return nil, err
	}
	yes, err := p.Eval(c.ex.FnCtx, in, nil)
	if err != nil {
		return nil, err
	}
	keep := func(i int) bool { x := yes.Value(i); return !x.Null && x.I != 0 }
	lines := c.lines[:0]
	for i, line := range c.lines {
		if keep(i) {
			lines = append(lines, line)
		}
	}
	c.lines = lines
	return src.Where(keep), nil
}
