package session

import (
	"bytes"
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// prepareCopyTo prepares COPY … TO STDOUT, whose rows go to the client.
func prepareCopyTo(ctx context.Context, env *Env, p *Prepared, c *pg.CopyStmt) (err error) {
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
	if err := env.prepareInner(ctx, p, query, behind); err != nil {
		return err
	}
	switch {
	case p.inner.Columns == nil:
		return sqlerr.New(sqlerr.FeatureNotSupported, "COPY query must have a RETURNING clause")
	case p.inner.isWrite() && c.Filename != "":
		return sqlerr.Unsupported("copying the result of a data-modifying statement to files").WithHint("Use COPY … TO STDOUT to send the rows to the client.")
	}
	for _, name := range opt.ForceQuote {
		if name != "*" && !slices.ContainsFunc(p.inner.Columns, func(c plan.OutCol) bool { return c.Name == name }) {
			return sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", name)
		}
	}
	switch {
	case c.Filename == "":
		p.statement, p.kind = copyToClient{opt}, KindRead
	case opt.Format == "iceberg":
		p.statement, err = newCopyToIceberg(ctx, env, p, c, opt)
	default:
		p.statement, err = newCopyToFiles(c.Filename, opt, p.inner)
	}
	return err
}

// columnsToCopy returns the columns that a COPY of a table names, or those that it has if some are generated.
func columnsToCopy(ctx context.Context, env *Env, c *pg.CopyStmt) ([]*pg.Node, error) {
	k, err := env.catalog().Find(ctx, env.settings.searchPath(), c.Relation.Schemaname, c.Relation.Relname)
	if err != nil || k == nil || k.Table == nil || !slices.ContainsFunc(k.Table.Schema.Fields, func(f schema.Field) bool { return ddl.Generated(&f) }) {
		return c.Attlist, nil // who reads the table says what is wrong
	}
	cols, err := columnsOf(nil, k.Table, c.Attlist)
	if err == nil {
		cols, err = copiedColumns(k.Table, cols, len(c.Attlist) > 0)
	}
	var out []*pg.Node
	for _, i := range cols {
		out = append(out, &pg.Node{Node: &pg.Node_String_{String_: &pg.String{Sval: k.Table.Schema.Fields[i].Name}}})
	}
	return out, err
}

// selectOf is SELECT of columns, or of all, of a relation.
func selectOf(r *pg.RangeVar, columns []*pg.Node) *pg.Node {
	sel := &pg.SelectStmt{FromClause: []*pg.Node{{Node: &pg.Node_RangeVar{RangeVar: r}}}}
	target := func(field *pg.Node) {
		ref := &pg.Node{Node: &pg.Node_ColumnRef{ColumnRef: &pg.ColumnRef{Fields: []*pg.Node{field}, Location: -1}}}
		sel.TargetList = append(sel.TargetList, &pg.Node{Node: &pg.Node_ResTarget{ResTarget: &pg.ResTarget{Val: ref, Location: -1}}})
	}
	for _, c := range columns {
		target(c)
	}
	if len(columns) == 0 {
		target(&pg.Node{Node: &pg.Node_AStar{AStar: &pg.A_Star{}}})
	}
	return &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: sel}}
}

// copyToClient is a prepared COPY … TO STDOUT.
type copyToClient struct{ opt *CopyOptions }

// Execute implements writing.
func (k copyToClient) Execute(ctx context.Context, env *Env, r *Execution, p *Prepared, params []column.Value) error {
	var err error
	if p.inner.isWrite() {
		r.prepared = p.inner
		err = p.inner.statement.Execute(ctx, env, r, p.inner, params)
	} else {
		err = env.runQuery(ctx, r, p.inner, params)
	}
	if err != nil {
		return err
	}
	r.tag, r.transfer, r.columns = "COPY", k.opt, p.inner.Columns
	return nil
}

// AppendHeader appends the line with the names of the columns.
func (o *CopyOptions) AppendHeader(dst []byte, cols []plan.OutCol) []byte {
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
	*CopyOptions
	ctx   *fn.Context
	force []bool // by column: quoted in any case
	field []byte
}

// NewCopyWriter returns a writer of rows with the given columns; ctx says how values are
// written.
func NewCopyWriter(o *CopyOptions, ctx *fn.Context, cols []plan.OutCol) *CopyWriter {
	w := &CopyWriter{CopyOptions: o, ctx: ctx, force: make([]bool, len(cols))}
	for i, c := range cols {
		w.force[i] = slices.Contains(o.ForceQuote, "*") || slices.Contains(o.ForceQuote, c.Name)
	}
	return w
}

// AppendRow appends the line of row i.
func (w *CopyWriter) AppendRow(dst []byte, b *column.Batch, i int) []byte {
	for k, v := range b.Cols {
		if k > 0 {
			dst = append(dst, w.Delimiter)
		}
		if v.IsNull(i) {
			dst = append(dst, w.Null...)
			continue
		}
		w.field = fn.FormatText(w.field[:0], w.ctx, v, i)
		dst = w.appendField(dst, w.field, w.force[k], len(b.Cols) == 1)
	}
	return append(dst, '\n')
}

// appendField appends a value; alone tells that the line has no other.
func (o *CopyOptions) appendField(dst, v []byte, force, alone bool) []byte {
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

// needsQuotes tells whether a value would be read as something else without quotes: as
// NULL, as several fields, or as the end of the data.
func (o *CopyOptions) needsQuotes(v []byte, alone bool) bool {
	return string(v) == o.Null || alone && string(v) == `\.` ||
		bytes.IndexByte(v, o.Delimiter) >= 0 || bytes.IndexByte(v, o.Quote) >= 0 || bytes.ContainsAny(v, "\r\n")
}

// copyEscapes are the letters of control characters behind a backslash.
var copyEscapes = [...]byte{'\b': 'b', '\t': 't', '\n': 'n', '\v': 'v', '\f': 'f', '\r': 'r'}

func (o *CopyOptions) appendEscaped(dst, v []byte) []byte {
	for _, c := range v {
		switch {
		case int(c) < len(copyEscapes) && copyEscapes[c] != 0 && c != o.Delimiter:
			dst = append(dst, '\\', copyEscapes[c])
		case c == '\\' || c == o.Delimiter:
			dst = append(dst, '\\', c)
		default:
			dst = append(dst, c)
		}
	}
	return dst
}
