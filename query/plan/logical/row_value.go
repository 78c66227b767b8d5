package logical

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
)

// The binder decomposes rows into fields for comparison, sorting, grouping and field selection.
// Where a single value is needed, as for a function argument or a result column, the row becomes a
// constructor call.

// rowValue converts a row to a constructor call.
func rowValue(r *RecordExpr) plan.Expr {
	name, types := "row", []schema.Type{schema.Text.AsList()}
	if r.Nullable {
		name = "whole_row"
	}
	names := column.New(schema.Text, len(r.Names))
	args := []plan.Expr{nil}
	for _, field := range r.Names {
		names.AppendString(field)
	}
	for _, f := range r.Parts() {
		f = typedField(AsValue(f))
		args, types = append(args, f), append(types, f.Type())
	}
	args[0] = &plan.Const{Value: column.Value{Type: types[0], List: names}}
	f, _, err := builtins.Resolve(name, types, fn.Postgres)
	if err != nil {
		panic("plan: " + err.Error()) // unreachable: the row constructor accepts arguments of any type
	}
	return &plan.Call{Fn: f, Args: args, Typ: r.Type()}
}

// typedField converts an untyped field to text.
func typedField(e plan.Expr) plan.Expr {
	if e.Type().ID != schema.TypeUnknown {
		return e
	}
	if c, ok := e.(*plan.Const); ok {
		v := c.Value
		v.Type = schema.Text
		return &plan.Const{Value: v}
	}
	return &plan.Cast{Arg: e, Typ: schema.Text}
}

// AsValue converts a row to a constructor call, and returns other expressions unchanged.
func AsValue(e plan.Expr) plan.Expr {
	if r, ok := e.(*RecordExpr); ok {
		return rowValue(r)
	}
	return e
}

// AsValues applies AsValue to a copy of list.
func AsValues(list []plan.Expr) []plan.Expr {
	out := make([]plan.Expr, len(list))
	for i, e := range list {
		out[i] = AsValue(e)
	}
	return out
}

// ValueColumns converts the record columns of a query to single values and drops their hidden field
// columns.
func (q *Query) ValueColumns() {
	body, ok := q.Body.(*SelectBody)
	if !ok {
		return
	}
	n := len(q.VisibleCols())
	for i := range n {
		info := q.Cols[i].Record
		if info == nil {
			continue
		}
		r := info.row(func(k int) plan.Expr { return body.Targets[k].Expr })
		body.Targets[i].Expr = rowValue(r)
		q.Cols[i].Record, q.Cols[i].Typ = nil, r.Type()
	}
	body.Targets, q.Cols = body.Targets[:n], q.Cols[:n]
}

// RecordFields flattens a row into its parts, for grouping and sorting. It returns any other
// expression as the only field.
func RecordFields(e plan.Expr) []plan.Expr {
	r, ok := e.(*RecordExpr)
	if !ok {
		return []plan.Expr{e}
	}
	var out []plan.Expr
	for _, f := range r.Parts() {
		out = append(out, RecordFields(f)...)
	}
	return out
}

// ExpandRecords adds a hidden output column for each part of a record column.
func (q *Query) ExpandRecords(body *SelectBody) {
	n := len(body.Targets)
	for i := range n {
		r, ok := body.Targets[i].Expr.(*RecordExpr)
		if !ok {
			continue
		}
		q.Cols[i].Record = &recordInfo{names: r.Names, first: len(q.Cols), nullable: r.Nullable, typ: r.Typ, starErr: r.StarErr}
		body.Targets[i].Expr = &plan.Const{Value: column.NullValue(schema.Text)}
		names, parts := append(slices.Clip(r.Names), "present"), r.Parts()
		if !r.Nullable { // an outer join can still NULL-extend the query's rows
			parts = append(slices.Clip(parts), plan.BoolConst(true))
		}
		for k, f := range parts {
			f = AsValue(f)
			body.Targets = append(body.Targets, Target{Name: names[k], Expr: f, Hidden: true})
			q.Cols = append(q.Cols, OutputColumn{Name: names[k], Typ: f.Type(), hidden: true})
		}
	}
}
