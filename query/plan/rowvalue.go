package plan

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// A row is taken apart while a query is bound, where that is enough: to compare,
// sort and group by its fields, or to select one. Where it has to be a value, as an
// argument of a function or as a column of the result, it is the call of one that
// puts its fields together.

// rowValue makes a row a value.
func rowValue(r *recordExpr) Expr {
	name, types := "row", []schema.Type{schema.Text.AsList()}
	if r.nullable {
		name = "whole_row"
	}
	names := column.New(schema.Text, len(r.names))
	args := []Expr{nil}
	for i, f := range r.fields {
		names.AppendString(r.names[i])
		f = settledField(asValue(f))
		args, types = append(args, f), append(types, f.Type())
	}
	args[0] = &Const{Value: column.Value{Type: types[0], List: names}}
	f, _, err := builtins.Resolve(name, types, fn.Postgres)
	if err != nil {
		panic("plan: " + err.Error()) // it takes any types
	}
	return &Call{Fn: f, Args: args, Typ: r.Type()}
}

// settledField makes a field that is still untyped text.
func settledField(e Expr) Expr {
	if e.Type().ID != schema.TypeUnknown {
		return e
	}
	if c, ok := e.(*Const); ok {
		v := c.Value
		v.Type = schema.Text
		return &Const{Value: v}
	}
	return &Cast{Arg: e, Typ: schema.Text}
}

// asValue returns e, as a value if it is a row.
func asValue(e Expr) Expr {
	if r, ok := e.(*recordExpr); ok {
		return rowValue(r)
	}
	return e
}

func asValues(list []Expr) []Expr {
	out := make([]Expr, len(list))
	for i, e := range list {
		out[i] = asValue(e)
	}
	return out
}

// valueColumns makes the output columns of a query that are rows values, for those
// who do not take them apart.
func (q *query) valueColumns() {
	body, ok := q.body.(*selectBody)
	if !ok {
		return
	}
	n := len(q.visibleCols())
	for i := range n {
		info := q.cols[i].record
		if info == nil {
			continue
		}
		r := &recordExpr{names: info.names, nullable: info.nullable, typ: info.typ}
		for k := range info.names {
			r.fields = append(r.fields, body.targets[info.first+k].expr)
		}
		body.targets[i].expr = rowValue(r)
		q.cols[i].record, q.cols[i].typ = nil, r.Type()
	}
	body.targets, q.cols = body.targets[:n], q.cols[:n]
}

// joinsOuter reports whether a FROM clause may put NULLs in the place of rows.
func joinsOuter(from []*pg.Node) bool {
	for _, n := range from {
		j := n.GetJoinExpr()
		if j == nil {
			continue
		}
		if j.Jointype != pg.JoinType_JOIN_INNER || joinsOuter([]*pg.Node{j.Larg, j.Rarg}) {
			return true
		}
	}
	return false
}

// systemColumn returns a system column of a table: its object id, the place of a row, and
// what says that all rows are visible to everybody.
func (r *relation) systemColumn(name string, loc int) Expr {
	if r.table == nil {
		return nil
	}
	switch lower(name) {
	case "ctid":
		return r.rowID(loc)
	case "tableoid":
		return &Const{Value: column.IntValue(schema.OID, int64(r.table.OID))}
	case "xmin", "xmax":
		const frozen = 2
		x := int64(frozen)
		if lower(name) == "xmax" {
			x = 0
		}
		return &Const{Value: column.IntValue(schema.Type{ID: schema.TypeXID}, x)}
	case "cmin", "cmax":
		return &Const{Value: column.IntValue(schema.Type{ID: schema.TypeCID}, 0)}
	}
	return nil
}
