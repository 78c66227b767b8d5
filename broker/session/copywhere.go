package session

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
)

// readWhere reads the WHERE of COPY … FROM, nil for none.
func (k *copyFromPlan) readWhere(ctx context.Context, env *Env, where *pg.Node) error {
	if where == nil {
		return nil
	}
	text, err := ddl.ExpressionText(where)
	if err != nil {
		return err
	}
	if k.where, err = compileCheck(ctx, env, k.table, schema.Check{Expression: text}); err != nil {
		return err
	}
	for _, f := range k.where.fields {
		if !slices.Contains(k.cols, f) {
			return sqlerr.Unsupported("a COPY FROM WHERE condition on column " + k.table.Schema.Fields[f].Name + ", which is not in the column list,")
		}
	}
	return nil
}

// filter returns the rows that the WHERE is true for. Others need not fulfil the table's constraints.
func (c *CopyIn) filter(src *column.Batch) (*column.Batch, error) {
	if c.where == nil {
		return src, nil
	}
	in := &column.Batch{N: src.N}
	for _, f := range c.where.fields {
		var v column.Vector
		if i := slices.Index(c.cols, f); i >= 0 {
			v = *src.Cols[i]
		} else { // A partition directory supplies the column.
			v = *column.NewConst(c.loader.Constant(f), src.N)
		}
		v.Type = c.table.Schema.Fields[f].Type
		in.Cols = append(in.Cols, &v)
	}
	p, err := eval.Compile(c.where.expr, nil)
	if err != nil {
		return nil, err
	}
	yes, err := p.Eval(c.r.fnCtx, in, nil)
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
