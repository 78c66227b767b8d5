package sqlbind

import (
	"math"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// array binds ARRAY[…]. t is the type of an enclosing cast, if any. Nested arrays add a
// dimension.
func (x *exprBinder) array(a *pg.A_ArrayExpr, t schema.Type) (plan.Expr, error) {
	locs := func(i int) int { return sql.NodeLoc(a.Elements[i]) }
	elems := make([]plan.Expr, len(a.Elements))
	for i, n := range a.Elements {
		var err error
		if inner := n.GetAArrayExpr(); inner != nil {
			elems[i], err = x.array(inner, t)
		} else {
			elems[i], err = x.expr(n)
		}
		if err == nil && t.List && !elems[i].Type().List {
			elems[i], err = x.Coerce(elems[i], t.Elem(), true, locs(i))
		} else if err == nil && t.List {
			elems[i], err = x.Coerce(elems[i], t, true, locs(i))
		}
		if err != nil {
			return nil, err
		}
	}
	if len(elems) == 0 {
		if t.List {
			return &plan.Array{Typ: t}, nil
		}
		return nil, sqlerr.New(sqlerr.IndeterminateDatatype, "cannot determine type of empty array").At(int(a.Location)).
			WithHint("Explicitly cast to the desired type, for example ARRAY[]::integer[].")
	}
	elems, et, err := x.CommonType(elems, "ARRAY", locs)
	if err != nil {
		return nil, err
	}
	t, err = typecheck.ArrayOf(et, int(a.Location))
	return &plan.Array{Elems: elems, Typ: t}, err
}

// indirection binds (record).field or array[i].
func (x *exprBinder) indirection(a *pg.A_Indirection) (plan.Expr, error) {
	e, err := x.fieldSource(a.Arg)
	if err != nil {
		return nil, err
	}
	loc := sql.NodeLoc(a.Arg)
	for i := 0; i < len(a.Indirection); i++ {
		switch s := a.Indirection[i].Node.(type) {
		case *pg.Node_String_:
			e, err = selectField(e, s.String_.Sval, loc)
		case *pg.Node_AIndices:
			list := sqltree.Subscripts(a.Indirection[i:])
			if e.Type().List && (len(list) > 1 || e.Type().More > 0) {
				e, err = x.dimensions(e, list, loc)
				i += len(list) - 1
				break
			}
			e, err = x.subscript(e, s.AIndices, loc)
		default:
			err = sqlerr.Unsupported("expanding a row with .* in this context").At(loc)
		}
		if err != nil {
			return nil, err
		}
	}
	return e, nil
}

func (x *exprBinder) subscript(e plan.Expr, s *pg.A_Indices, loc int) (plan.Expr, error) {
	if t := e.Type(); (t.ID == schema.TypeJSONB || t.ID == schema.TypeJSON) && !t.List && !s.IsSlice {
		key, err := x.expr(s.Uidx)
		if err != nil {
			return nil, err
		}
		// A subscript that may be an integer can select either an array element or an object
		// member. Use #>, which handles both.
		text, literal := typecheck.LiteralText(key)
		if _, err := strconv.Atoi(text); literal && err == nil ||
			!literal && (plan.IsText(key.Type()) || key.Type() == schema.Int32 || key.Type() == schema.Int16) {
			path, err := x.Coerce(key, schema.Text, true, loc)
			if err != nil {
				return nil, err
			}
			return x.Call("#>", []plan.Expr{e, &plan.Array{Elems: []plan.Expr{path}, Typ: schema.Text.AsList()}}, loc)
		}
		return x.Call("->", []plan.Expr{e, key}, loc)
	}
	if e.Type() == schema.Name && !s.IsSlice {
		return x.nameSubscript(e, s, loc)
	}
	if e.Type().Kind() != schema.KindList {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "cannot subscript type %s because it does not support subscripting", e.Type()).At(loc)
	}
	name, args := plan.SubscriptName, []plan.Expr{e}
	bounds := []*pg.Node{s.Uidx}
	if s.IsSlice {
		name, bounds = plan.SliceName, []*pg.Node{s.Lidx, s.Uidx}
	}
	for k, n := range bounds {
		i, err := x.arrayIndex(n, k)
		if err != nil {
			return nil, err
		}
		args = append(args, i)
	}
	f := plan.Intrinsic(name, plan.ExprTypes(args), x.Dialect)
	return &plan.Call{Fn: f, Args: args, Typ: f.Ret}, nil
}

// arrayIndex binds a subscript. A nil n is an omitted slice bound: the lower one if which is 0, the
// upper one if it is 1.
func (x *exprBinder) arrayIndex(n *pg.Node, which int) (plan.Expr, error) {
	if n == nil {
		return &plan.Const{Value: column.IntValue(schema.Int32, int64([]int{1, math.MaxInt32}[which]))}, nil
	}
	i, err := x.expr(n)
	if err != nil {
		return nil, err
	}
	if i.Type() == schema.Int32 {
		return i, nil
	}
	if t := i.Type(); t.ID != schema.TypeUnknown && !t.IsInteger() {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "array subscript must have type integer").At(sql.NodeLoc(n))
	}
	return x.Coerce(i, schema.Int32, true, sql.NodeLoc(n))
}

func (x *exprBinder) row(r *pg.RowExpr) (plan.Expr, error) {
	var fields []plan.Expr
	for _, n := range r.Args {
		e, err := x.expr(n)
		if err != nil {
			return nil, err
		}
		if row, ok := e.(*logical.RecordExpr); ok && sqltree.IsStar(n) {
			if row.StarErr != nil {
				return nil, row.StarErr
			}
			fields = append(fields, row.Fields...)
			continue
		}
		fields = append(fields, e)
	}
	rec := &logical.RecordExpr{Fields: fields, Constructor: true}
	for i := range fields {
		rec.Names = append(rec.Names, "f"+strconv.Itoa(i+1))
	}
	return rec, nil
}

// nameSubscript binds name[i], which selects a character by its zero-based index.
func (x *exprBinder) nameSubscript(e plan.Expr, s *pg.A_Indices, loc int) (plan.Expr, error) {
	i, err := x.arrayIndex(s.Uidx, 0)
	if err != nil {
		return nil, err
	}
	one := &plan.Const{Value: column.IntValue(schema.Int32, 1)}
	if i, err = x.Call("+", []plan.Expr{i, one}, loc); err != nil {
		return nil, err
	}
	c, err := x.Call("substring", []plan.Expr{&plan.Cast{Arg: e, Typ: schema.Text}, i, one}, loc)
	if err != nil {
		return nil, err
	}
	return x.Coerce(c, schema.Type{ID: schema.TypeInternalChar}, true, loc)
}

// dimensions binds the subscripts of a multidimensional array. array[i][j] yields an element if
// there is one index per dimension, and NULL otherwise. In a slice such as array[a:b][c], the plain
// index c means 1:c.
func (x *exprBinder) dimensions(e plan.Expr, list []*pg.A_Indices, loc int) (plan.Expr, error) {
	t, sliced := e.Type(), false
	for _, s := range list {
		sliced = sliced || s.IsSlice
	}
	if !sliced && len(list) != int(t.More)+1 {
		return &plan.Const{Value: column.NullValue(t.Base())}, nil
	}
	args := []plan.Expr{e}
	for _, s := range list {
		if !sliced {
			var err error
			if e, err = x.subscript(e, s, loc); err != nil {
				return nil, err
			}
			continue
		}
		for k, n := range []*pg.Node{s.Lidx, s.Uidx} {
			i, err := x.arrayIndex(n, k)
			if err != nil {
				return nil, err
			}
			args = append(args, i)
		}
	}
	if !sliced {
		return e, nil
	}
	f := plan.SlicesFunc(plan.ExprTypes(args))
	return &plan.Call{Fn: f, Args: args, Typ: f.Ret}, nil
}

// selectField resolves (e).name, where e must be a row value.
func selectField(e plan.Expr, name string, loc int) (plan.Expr, error) {
	r, ok := e.(*logical.RecordExpr)
	if !ok {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "column notation .%s applied to type %s, which is not a composite type",
			name, e.Type()).At(loc)
	}
	i, m := logical.FindName(len(r.Names), func(i int) (string, bool) { return r.Names[i], true }, sql.Ident{Name: name})
	if m == logical.NoMatch || m == logical.AmbiguousMatch {
		return nil, sqlerr.New(sqlerr.UndefinedColumn, "could not identify column %q in record data type", name).At(loc)
	}
	return logical.AtLocation(r.Fields[i], loc), nil
}
