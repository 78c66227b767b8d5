package plan

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// The binder decomposes rows into fields for comparison, sorting, grouping and field selection.
// Where a single value is needed, as for a function argument or a result column, the row becomes a
// constructor call.

// rowValue converts a row to a constructor call.
func rowValue(r *recordExpr) Expr {
	name, types := "row", []schema.Type{schema.Text.AsList()}
	if r.nullable {
		name = "whole_row"
	}
	names := column.New(schema.Text, len(r.names))
	args := []Expr{nil}
	for i, f := range r.fields {
		names.AppendString(r.names[i])
		f = typedField(asValue(f))
		args, types = append(args, f), append(types, f.Type())
	}
	args[0] = &Const{Value: column.Value{Type: types[0], List: names}}
	f, _, err := fn.Resolve(name, types, fn.Postgres)
	if err != nil {
		panic("plan: " + err.Error()) // the constructor accepts any types
	}
	return &Call{Fn: f, Args: args, Typ: r.Type()}
}

// typedField converts an untyped field to text.
func typedField(e Expr) Expr {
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

// asValue converts a row to a constructor call, and returns other expressions unchanged.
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

// valueColumns converts the record columns of a query to single values and drops their hidden field
// columns.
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

// hasOuterJoin reports whether a FROM clause contains an outer join.
func hasOuterJoin(from []*pg.Node) bool {
	for _, n := range from {
		j := n.GetJoinExpr()
		if j == nil {
			continue
		}
		if j.Jointype != pg.JoinType_JOIN_INNER || hasOuterJoin([]*pg.Node{j.Larg, j.Rarg}) {
			return true
		}
	}
	return false
}

// systemColumn returns one of PostgreSQL's system columns, or nil. The transaction columns are
// constants that describe a frozen row.
func (r *relation) systemColumn(name string, loc int) Expr {
	if r.table == nil {
		return nil
	}
	switch strings.ToLower(name) {
	case "ctid":
		return r.rowID(loc)
	case "tableoid":
		return &Const{Value: column.IntValue(schema.OID, int64(r.table.OID))}
	case "xmin", "xmax":
		const frozen = 2
		x := int64(frozen)
		if strings.ToLower(name) == "xmax" {
			x = 0
		}
		return &Const{Value: column.IntValue(schema.Type{ID: schema.TypeXID}, x)}
	case "cmin", "cmax":
		return &Const{Value: column.IntValue(schema.Type{ID: schema.TypeCID}, 0)}
	}
	return nil
}
