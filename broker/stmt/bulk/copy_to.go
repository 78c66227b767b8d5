package bulk

import (
	"bytes"
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// PrepareCopyTo prepares COPY TO, for the client or for files.
func PrepareCopyTo(ctx context.Context, env *stmt.Env, p *stmt.Prepared, c *pg.CopyStmt) (err error) {
	if env.Files != nil { // only COPY to files has privileges beyond those of its query
		env.RecordVersions(p)
	}
	switch {
	case c.IsProgram:
		return sqlerr.New(sqlerr.InsufficientPrivilege, "COPY to a program is not allowed").
			WithHint("Use COPY … TO STDOUT to send the rows to the client.")
	case c.Filename != "":
		if err := checkFileAccess(env, c); err != nil {
			return err
		}
	}
	opt, err := copyOptions(c)
	if err != nil {
		return err
	}
	query, behind := c.Query, "("
	if c.Relation != nil {
		columns, err := columnsToCopy(ctx, env, c)
		if err != nil {
			return err
		}
		query, behind = selectOf(c.Relation, columns), "copy"
	}
	if err := env.PrepareInner(ctx, p, query, behind); err != nil {
		return err
	}
	switch {
	case p.Inner.Columns == nil:
		return sqlerr.New(sqlerr.FeatureNotSupported, "COPY query must have a RETURNING clause")
	case p.Inner.IsWrite() && c.Filename != "":
		return sqlerr.Unsupported("copying the result of a data-modifying statement to files").WithHint("Use COPY … TO STDOUT to send the rows to the client.")
	}
	for _, name := range opt.ForceQuote {
		if name != "*" && !slices.ContainsFunc(p.Inner.Columns, func(c plan.OutCol) bool { return c.Name == name }) {
			return sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", name)
		}
	}
	switch {
	case c.Filename == "":
		p.Statement, p.Kind = copyToClient{opt}, stmt.KindRead
	case opt.Format == "iceberg":
		p.Statement, err = newCopyToIceberg(ctx, env, p, c, opt)
	default:
		p.Statement, err = newCopyToFiles(c.Filename, opt, p.Inner)
	}
	return err
}

// columnsToCopy returns the column list of a COPY of a table. An implicit list is expanded if it
// must omit generated columns.
func columnsToCopy(ctx context.Context, env *stmt.Env, c *pg.CopyStmt) ([]*pg.Node, error) {
	rel, err := env.Catalog().Find(ctx, env.Settings.SearchPath(), c.Relation.Schemaname, c.Relation.Relname)
	if err != nil || rel == nil || rel.Table == nil || !slices.ContainsFunc(rel.Table.Schema.Fields, func(f schema.Field) bool { return ddl.Generated(&f) }) {
		return c.Attlist, nil // planning the query reports any error
	}
	cols, err := syntax.ColumnsOf(nil, rel.Table, c.Attlist)
	if err == nil {
		cols, err = copiedColumns(rel.Table, cols, len(c.Attlist) > 0)
	}
	var out []*pg.Node
	for _, i := range cols {
		out = append(out, &pg.Node{Node: &pg.Node_String_{String_: &pg.String{Sval: rel.Table.Schema.Fields[i].Name}}})
	}
	return out, err
}

// selectOf returns a SELECT of some columns of a relation, or SELECT * if there are none.
func selectOf(r *pg.RangeVar, columns []*pg.Node) *pg.Node {
	q := sql.Select{From: sql.From(r)}
	for _, c := range columns {
		q.Columns = append(q.Columns, sql.Column(c.GetString_().GetSval()))
	}
	if len(columns) == 0 {
		q.Columns = []*pg.Node{sql.Star()}
	}
	return q.Node()
}

// copyToClient is a prepared COPY … TO STDOUT.
type copyToClient struct{ opt *Options }

// Execute implements stmt.Statement.
func (c copyToClient) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	var err error
	if p.Inner.IsWrite() {
		ex.Prepared = p.Inner
		err = p.Inner.Statement.Execute(ctx, env, ex, p.Inner, params)
	} else {
		err = env.RunQuery(ctx, ex, p.Inner, params)
	}
	if err != nil {
		return err
	}
	ex.Tag, ex.Transfer, ex.Columns = "COPY", c.opt, p.Inner.Columns
	return nil
}

// AppendHeader appends the header line, which lists the column names.
func (o *Options) AppendHeader(dst []byte, cols []plan.OutCol) []byte {
	for i, c := range cols {
		if i > 0 {
			dst = append(dst, o.Delimiter)
		}
		dst = o.appendField(dst, []byte(c.Name), false, len(cols) == 1)
	}
	return append(dst, '\n')
}

// CopyWriter writes rows as lines of text or CSV.
type CopyWriter struct {
	*Options
	ctx   *fn.Context
	force []bool // FORCE_QUOTE, by column
	field []byte
}

// NewCopyWriter returns a writer for rows with the given columns. ctx supplies the session settings
// with which values are formatted.
func NewCopyWriter(o *Options, ctx *fn.Context, cols []plan.OutCol) *CopyWriter {
	w := &CopyWriter{Options: o, ctx: ctx, force: make([]bool, len(cols))}
	for i, c := range cols {
		w.force[i] = slices.Contains(o.ForceQuote, "*") || slices.Contains(o.ForceQuote, c.Name)
	}
	return w
}

// AppendRow formats row i of b as one line and appends it to dst.
func (w *CopyWriter) AppendRow(dst []byte, b *column.Batch, i int) []byte {
	for k, v := range b.Cols {
		if k > 0 {
			dst = append(dst, w.Delimiter)
		}
		if v.IsNull(i) {
			dst = append(dst, w.Null...)
			continue
		}
		w.field = textio.FormatText(w.field[:0], w.ctx, v, i)
		dst = w.appendField(dst, w.field, w.force[k], len(b.Cols) == 1)
	}
	w.field = textio.ReuseBuffer(w.field)
	return append(dst, '\n')
}

// appendField appends a value. alone is true if it is the only field of its line.
func (o *Options) appendField(dst, v []byte, force, alone bool) []byte {
	dst = slices.Grow(dst, len(v)+len(`"",`))
	if o.Format != "csv" {
		return o.appendEscaped(dst, v)
	}
	if !force && !o.needsQuotes(v, alone) {
		return append(dst, v...)
	}
	dst = append(dst, o.Quote)
	for _, c := range v {
		if c == o.Quote || c == o.Escape {
			dst = append(dst, o.Escape)
		}
		dst = append(dst, c)
	}
	return append(dst, o.Quote)
}

// needsQuotes reports whether a value would be read as something else without quotes: as
// NULL, as several fields, or as the end of the data.
func (o *Options) needsQuotes(v []byte, alone bool) bool {
	return string(v) == o.Null || alone && string(v) == `\.` ||
		bytes.IndexByte(v, o.Delimiter) >= 0 || bytes.IndexByte(v, o.Quote) >= 0 || bytes.ContainsAny(v, "\r\n")
}

// copyEscapes maps control characters to their escape letters.
var copyEscapes = [...]byte{'\b': 'b', '\t': 't', '\n': 'n', '\v': 'v', '\f': 'f', '\r': 'r'}

func (o *Options) appendEscaped(dst, v []byte) []byte {
	for _, c := range v {
		switch {
		case int(c) < len(copyEscapes) && copyEscapes[c] != 0:
			dst = append(dst, '\\', copyEscapes[c])
		case c == '\\' || c == o.Delimiter:
			dst = append(dst, '\\', c)
		default:
			dst = append(dst, c)
		}
	}
	return dst
}
