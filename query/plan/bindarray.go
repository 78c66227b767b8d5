package plan

import (
	"math"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// array binds ARRAY[…]. t is the type of an enclosing cast, if any. Nested arrays add a
// dimension.
func (x *exprBinder) array(a *pg.A_ArrayExpr, t schema.Type) (Expr, error) {
	locs := func(i int) int { return nodeLoc(a.Elements[i]) }
	elems := make([]Expr, len(a.Elements))
	for i, n := range a.Elements {
		var err error
		if inner := n.GetAArrayExpr(); inner != nil {
			elems[i], err = x.array(inner, t)
		} else {
			elems[i], err = x.expr(n)
		}
		if err == nil && t.List && !elems[i].Type().List {
			elems[i], err = x.coerce(elems[i], t.Elem(), true, locs(i))
		} else if err == nil && t.List {
			elems[i], err = x.coerce(elems[i], t, true, locs(i))
		}
		if err != nil {
			return nil, err
		}
	}
	if len(elems) == 0 {
		if t.List {
			return &Array{Typ: t}, nil
		}
		return nil, sqlerr.New(sqlerr.IndeterminateDatatype, "cannot determine type of empty array").At(int(a.Location)).
			WithHint("Explicitly cast to the desired type, for example ARRAY[]::integer[].")
	}
	elems, et, err := x.commonType(elems, "ARRAY", locs)
	if err != nil {
		return nil, err
	}
	t, err = arrayOf(et, int(a.Location))
	return &Array{Elems: elems, Typ: t}, err
}

// indirection binds (record).field or array[i].
func (x *exprBinder) indirection(a *pg.A_Indirection) (Expr, error) {
	e, err := x.expr(a.Arg)
	if err != nil {
		return nil, err
	}
	loc := nodeLoc(a.Arg)
	for i := 0; i < len(a.Indirection); i++ {
		switch s := a.Indirection[i].Node.(type) {
		case *pg.Node_String_:
			e, err = field(e, s.String_.Sval, loc)
		case *pg.Node_AIndices:
			list := subscripts(a.Indirection[i:])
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

func field(e Expr, name string, loc int) (Expr, error) {
	r, ok := e.(*recordExpr)
	if !ok {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "column notation .%s applied to type %s, which is not a composite type",
			name, e.Type()).At(loc)
	}
	i, m := findName(len(r.names), func(i int) (string, bool) { return r.names[i], true }, identifier{Name: name})
	if m == noMatch || m == ambiguousMatch {
		return nil, sqlerr.New(sqlerr.UndefinedColumn, "could not identify column %q in record data type", name).At(loc)
	}
	return atLocation(r.fields[i], loc), nil
}

func (x *exprBinder) subscript(e Expr, s *pg.A_Indices, loc int) (Expr, error) {
	if t := e.Type(); (t.ID == schema.TypeJSONB || t.ID == schema.TypeJSON) && !t.List && !s.IsSlice {
		key, err := x.expr(s.Uidx)
		if err != nil {
			return nil, err
		}
		// A string subscript that is an integer also selects an element of an array.
		text, literal := literalText(key)
		if _, err := strconv.Atoi(text); literal && err == nil || !literal && isText(key.Type()) {
			path, err := x.coerce(key, schema.Text, false, loc)
			if err != nil {
				return nil, err
			}
			return x.call("#>", []Expr{e, &Array{Elems: []Expr{path}, Typ: schema.Text.AsList()}}, loc)
		}
		return x.call("->", []Expr{e, key}, loc)
	}
	if e.Type() == schema.Name && !s.IsSlice {
		return x.nameSubscript(e, s, loc)
	}
	if e.Type().Kind() != schema.KindList {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "cannot subscript type %s because it does not support subscripting", e.Type()).At(loc)
	}
	name, args := subscriptName, []Expr{e}
	bounds := []*pg.Node{s.Uidx}
	if s.IsSlice {
		name, bounds = sliceName, []*pg.Node{s.Lidx, s.Uidx}
	}
	for k, n := range bounds {
		i, err := x.arrayIndex(n, k)
		if err != nil {
			return nil, err
		}
		args = append(args, i)
	}
	f := intrinsic(name, exprTypes(args), x.dialect)
	return &Call{Fn: f, Args: args, Typ: f.Ret}, nil
}

// arrayIndex binds a subscript. A nil n is an omitted slice bound: the lower one if which is 0, the
// upper one if it is 1.
func (x *exprBinder) arrayIndex(n *pg.Node, which int) (Expr, error) {
	if n == nil {
		return &Const{Value: column.IntValue(schema.Int32, int64([]int{1, math.MaxInt32}[which]))}, nil
	}
	i, err := x.expr(n)
	if err != nil {
		return nil, err
	}
	if i.Type() == schema.Int32 {
		return i, nil
	}
	if t := i.Type(); t.ID != schema.TypeUnknown && !t.IsInteger() {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "array subscript must have type integer").At(nodeLoc(n))
	}
	return x.coerce(i, schema.Int32, true, nodeLoc(n))
}

func (x *exprBinder) row(r *pg.RowExpr) (Expr, error) {
	var fields []Expr
	for _, n := range r.Args {
		e, err := x.expr(n)
		if err != nil {
			return nil, err
		}
		if row, ok := e.(*recordExpr); ok && isStar(n) {
			fields = append(fields, row.fields...)
			continue
		}
		fields = append(fields, e)
	}
	rec := &recordExpr{fields: fields}
	for i := range fields {
		rec.names = append(rec.names, "f"+strconv.Itoa(i+1))
	}
	return rec, nil
}

// isStar reports whether a node is t.*.
func isStar(n *pg.Node) bool {
	c := n.GetColumnRef()
	return c != nil && c.Fields[len(c.Fields)-1].GetAStar() != nil
}

// nameSubscript binds name[i], which selects a character by its zero-based index.
func (x *exprBinder) nameSubscript(e Expr, s *pg.A_Indices, loc int) (Expr, error) {
	i, err := x.arrayIndex(s.Uidx, 0)
	if err != nil {
		return nil, err
	}
	one := &Const{Value: column.IntValue(schema.Int32, 1)}
	if i, err = x.call("+", []Expr{i, one}, loc); err != nil {
		return nil, err
	}
	c, err := x.call("substring", []Expr{&Cast{Arg: e, Typ: schema.Text}, i, one}, loc)
	if err != nil {
		return nil, err
	}
	return x.coerce(c, schema.Type{ID: schema.TypeInternalChar}, true, loc)
}
