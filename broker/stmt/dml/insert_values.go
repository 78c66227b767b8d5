package dml

import (
	"context"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
)

// valueRows are the rows of INSERT … VALUES. As in PostgreSQL, each value is cast to its target
// column independently. Constants and parameters bypass the planner. All other expressions are
// evaluated together, as the single row of one query.
type valueRows struct {
	rows  [][]cell
	exprs *stmt.Prepared // the query that evaluates the expressions; nil if there are none
}

// cell is one entry of a VALUES row.
type cell struct {
	kind  cellKind
	value column.Value // the constant, if the kind is cellValue
	n     int          // index of the parameter (cellParam) or of the expression (cellExpr)
}

type cellKind uint8

const (
	cellValue cellKind = iota
	cellParam
	cellExpr
	cellDefault
)

// plainValues reports whether a query is VALUES and nothing else.
func plainValues(sel *pg.SelectStmt) bool {
	return len(sel.ValuesLists) > 0 && sel.WithClause == nil && len(sel.SortClause) == 0 && sel.LimitCount == nil && sel.LimitOffset == nil
}

// valuesReturnSet reports whether VALUES calls a set-returning function, which turns one row into
// any number of rows.
func valuesReturnSet(sel *pg.SelectStmt) bool {
	return slices.ContainsFunc(sel.ValuesLists, func(row *pg.Node) bool {
		return slices.ContainsFunc(row.GetList().GetItems(), sqltree.ReturnsSet)
	})
}

// valuesAsSelect returns the SELECT whose output columns are one row of VALUES.
func valuesAsSelect(row *pg.Node) *pg.SelectStmt {
	sel := &pg.SelectStmt{}
	for _, n := range row.GetList().GetItems() {
		sel.TargetList = append(sel.TargetList, &pg.Node{Node: &pg.Node_ResTarget{ResTarget: &pg.ResTarget{Val: n, Location: -1}}})
	}
	return sel
}

func (ins *insertPlan) prepareValues(ctx context.Context, env *stmt.Env, p *stmt.Prepared, cols []int, named bool, sel *pg.SelectStmt) (int, error) {
	planning, done := env.BeginPlanning(ctx, "")
	defer done()
	b := valueBinder{ctx: planning, types: slices.Clone(p.DeclaredTypes)}
	constants := valueCharge{ctx: planning}
	out := &valueRows{rows: make([][]cell, len(sel.ValuesLists))}
	width := len(sel.ValuesLists[0].GetList().GetItems())
	for i, list := range sel.ValuesLists {
		items := list.GetList().GetItems()
		if len(items) != width {
			return 0, sqlerr.New(sqlerr.SyntaxError, "VALUES lists must all be the same length")
		}
		if err := checkCount(width, len(cols), named, -1); err != nil {
			return 0, err
		}
		row := make([]cell, width)
		for c, n := range items {
			var err error
			if row[c], err = b.cell(&ins.table.Schema.Fields[cols[c]], n); err != nil {
				return 0, err
			}
			if err := constants.add(row[c].value); err != nil {
				return 0, err
			}
		}
		out.rows[i] = row
	}
	env.PlannedBytes += constants.bytes
	ins.values = out
	if len(b.exprs) == 0 {
		p.ParamTypes = defaultParamTypes(b.types)
		return width, nil
	}
	parsed := *p.Parsed
	parsed.Node = &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: &pg.SelectStmt{TargetList: b.exprs}}}
	parsed.ScalarClause = "VALUES"
	q, err := env.Plan(ctx, &parsed, b.types, false)
	if err != nil {
		return 0, err
	}
	for i, c := range q.Columns {
		if err := constraint.CheckAssignable(b.fields[i], c.Type, int(b.exprs[i].GetResTarget().Location)); err != nil {
			return 0, err
		}
	}
	types := b.types
	for i, t := range q.ParamTypes {
		setParam(&types, i+1, t)
	}
	p.ParamTypes = defaultParamTypes(types)
	out.exprs = &stmt.Prepared{Parsed: &parsed, Query: q, ParamTypes: q.ParamTypes, DeclaredTypes: b.types, CatalogVersion: p.CatalogVersion}
	return width, nil
}

// defaultParamTypes gives the type text to parameters whose type was not inferred.
func defaultParamTypes(types []schema.Type) []schema.Type {
	for i := range types {
		if types[i].ID == schema.TypeInvalid || types[i].ID == schema.TypeUnknown {
			types[i] = schema.Text
		}
	}
	return types
}

// valueBinder classifies each entry of a VALUES list as a constant, a parameter, DEFAULT or an
// expression, and infers the types of parameters.
type valueBinder struct {
	ctx    *fn.Context
	types  []schema.Type // declared or inferred types of $1, $2, ...
	exprs  []*pg.Node    // expressions that need the planner
	fields []*schema.Field
}

func (b *valueBinder) cell(f *schema.Field, n *pg.Node) (cell, error) {
	switch e := n.Node.(type) {
	case *pg.Node_SetToDefault:
		return cell{kind: cellDefault}, nil
	case *pg.Node_ParamRef:
		if err := typecheck.CheckParamNumber(int(e.ParamRef.Number), int(e.ParamRef.Location)); err != nil {
			return cell{}, err
		}
		setParam(&b.types, int(e.ParamRef.Number), constraint.ParamType(f.Type))
		k := int(e.ParamRef.Number) - 1
		return cell{kind: cellParam, n: k}, constraint.CheckAssignable(f, b.types[k], int(e.ParamRef.Location))
	case *pg.Node_AConst:
		v, ok, err := b.constant(f, e.AConst)
		if ok || err != nil {
			return cell{value: v}, err
		}
	}
	b.exprs = append(b.exprs, &pg.Node{Node: &pg.Node_ResTarget{ResTarget: &pg.ResTarget{Val: n, Location: -1}}})
	b.fields = append(b.fields, f)
	return cell{kind: cellExpr, n: len(b.exprs) - 1}, nil
}

// constant converts a literal to the column's type. ok is false if the literal needs the planner.
func (b *valueBinder) constant(f *schema.Field, c *pg.A_Const) (v column.Value, ok bool, err error) {
	to, loc := constraint.UnboundedType(f.Type), int(c.Location)
	if c.Isnull {
		return column.NullValue(to), true, nil
	}
	switch e := c.Val.(type) {
	case *pg.A_Const_Sval:
		v, err = textio.ParseText(b.ctx, []byte(e.Sval.Sval), to)
		return v, true, withPosition(err, loc)
	case *pg.A_Const_Ival:
		v = column.IntValue(schema.Int32, int64(e.Ival.Ival))
	case *pg.A_Const_Boolval:
		v = column.BoolValue(e.Boolval.Boolval)
	case *pg.A_Const_Fval:
		if n, err := strconv.ParseInt(e.Fval.Fval, 10, 64); err == nil {
			v = column.IntValue(schema.Int64, n)
		} else if v, err = textio.ParseText(b.ctx, []byte(e.Fval.Fval), schema.Numeric); err != nil {
			return v, true, withPosition(err, loc)
		}
	default:
		return v, false, nil
	}
	if err := constraint.CheckAssignable(f, v.Type, loc); err != nil {
		return v, true, err
	}
	v, err = castfn.CastValue(b.ctx, v, to)
	return v, true, withPosition(err, loc)
}

// withPosition sets the position of an error that has none.
func withPosition(err error, loc int) error {
	if e, ok := err.(*sqlerr.Error); ok && e.Position == 0 { //nolint:errorlint // annotating a wrapped error would drop its wrapper
		own := *e
		return own.At(loc)
	}
	return err
}

// writeValues inserts the rows of VALUES for each list of parameters. If there are several, all rows
// must fit in one block.
func (ins *insertPlan) writeValues(env *stmt.Env, ex *stmt.Execution, w *tableWriter, executions [][]column.Value) (err error) {
	computed := make([][]column.Value, len(executions))
	for e, params := range executions {
		if computed[e], err = ins.values.compute(env, ex, params); err != nil {
			return err
		}
	}
	spare := env.Spare.Take(ins.spareKey)
	for from := 0; from < len(ins.values.rows); from += txn.BlockRows {
		rows := ins.values.rows[from:min(from+txn.BlockRows, len(ins.values.rows))]
		src := &column.Batch{N: len(rows) * len(executions), Cols: make([]*column.Vector, len(rows[0]))}
		copies := valueCharge{ctx: ex.FnCtx}
		for i, c := range ins.from {
			if c < 0 {
				continue
			}
			f := &ins.table.Schema.Fields[i]
			src.Cols[c] = VectorFor(spare, i, constraint.UnboundedType(f.Type), src.N)
			for e, params := range executions {
				if err = ins.gatherCells(&copies, src.Cols[c], i, rows, c, computed[e], params); err != nil {
					return err
				}
			}
		}
		out, err := ins.buildRows(ex.FnCtx, src)
		if err != nil {
			return err
		}
		ex.Memory.Release(copies.reserved) // the writer charges the rows from here on
		if err := w.addOwned(out); err != nil {
			return err
		}
		spare = nil
	}
	return nil
}

// gatherCells appends the values of one column of the VALUES list to out. at is the index of that
// column.
func (ins *insertPlan) gatherCells(copies *valueCharge, out *column.Vector, field int, rows [][]cell, at int, computed, params []column.Value) error {
	f := &ins.table.Schema.Fields[field]
	ctx, to := copies.ctx, out.Type
	for _, row := range rows {
		c, v := &row[at], column.Value{}
		var err error
		switch c.kind {
		case cellValue:
			v = c.value
		case cellParam:
			v = params[c.n]
		case cellExpr:
			v = computed[c.n]
		case cellDefault:
			var one *column.Vector
			if one, err = ins.defaultValues(ctx, field, 1); err == nil {
				v = one.Value(0)
			}
		}
		if err == nil && v.Type != to {
			v, err = castfn.CastValue(ctx, v, to)
		}
		if err != nil {
			return constraint.InColumn(err, f)
		}
		if err := copies.add(v); err != nil {
			return err
		}
		out.Append(v)
	}
	return nil
}

// compute evaluates the entries of the VALUES list that are neither constants nor parameters.
func (v *valueRows) compute(env *stmt.Env, ex *stmt.Execution, params []column.Value) ([]column.Value, error) {
	if v.exprs == nil {
		return nil, nil
	}
	rows, err := env.Query(ex, v.exprs, params[:len(v.exprs.ParamTypes)])
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for {
		b, err := rows.Next()
		if err != nil {
			return nil, err
		}
		if b == nil {
			return nil, sqlerr.New(sqlerr.InternalError, "the VALUES expressions returned no row")
		}
		if b.N == 0 {
			continue
		}
		out := make([]column.Value, len(b.Cols))
		for i, c := range b.Cols {
			one := column.NewCharged(ex.Memory, c.Type, 1)
			one.AppendFrom(c, 0) // copy, because the operator owns the batch
			out[i] = one.Value(0)
		}
		return out, nil
	}
}

// valueCharge charges the values of a VALUES list, and checks for cancellation between them. The
// statement's text does not bound them, because a literal can expand and a parameter can repeat.
type valueCharge struct {
	ctx             *fn.Context
	values          int
	bytes, reserved int64
}

func (c *valueCharge) add(v column.Value) error {
	const valuesPerCheck = 256
	c.values++
	c.bytes += int64(fn.ValueBytes(v))
	if more := 2*c.bytes - c.reserved; more > fn.SmallBytes { // buffers grow by copying
		if err := c.ctx.Memory.Reserve(more); err != nil {
			return err
		}
		c.reserved += more
	} else if c.values%valuesPerCheck != 0 {
		return nil
	}
	return c.ctx.Canceled()
}
