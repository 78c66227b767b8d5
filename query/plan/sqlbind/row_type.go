package sqlbind

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/jsonfn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
)

// The name of a relation also names its composite row type. The binder decomposes such values like
// any other row: (x::t).a extracts field a from the text of x.

// rowType is the type of the rows of a relation.
type rowType struct {
	typ  schema.Type
	cols []rowField
}

// rowField is a field of a row type.
type rowField struct {
	fn.SetCol
	timeDigits int // see schema.Field.TimeDigits
}

// rowTypeNamed returns the row type of the relation that tn names, or nil.
func (b *binder) rowTypeNamed(tn *pg.TypeName) (*rowType, error) {
	parts := sqltree.NameParts(tn.Names)
	if b.opt.Catalog == nil || len(parts) == 0 || len(tn.ArrayBounds)+len(tn.Typmods) > 0 || tn.PctType || tn.Setof {
		return nil, nil
	}
	schemaName := ""
	if len(parts) > 1 {
		schemaName = parts[len(parts)-2]
	}
	found, err := b.opt.Catalog.Relation(b.Ctx, schemaName, parts[len(parts)-1], true)
	if err != nil || found == nil || found.ReadErr != nil && !found.Unpopulated {
		return nil, err
	}
	rel, err := b.relationAt(found, &pg.RangeVar{Location: -1}, true)
	if err != nil {
		return nil, err
	}
	out := &rowType{}
	if found.RowType != 0 {
		out.typ = schema.RowOf(found.RowType)
	}
	for _, i := range rel.Visible() {
		c, digits := &rel.Cols[i], schema.MaxTimePrecision
		if rel.Table != nil && rel.Table.Table != nil && c.Source >= 0 {
			digits = rel.Table.Table.Schema.Fields[c.Source].TimeDigits()
		}
		out.cols = append(out.cols, rowField{fn.SetCol{Name: c.Name, Type: c.Typ}, digits})
	}
	return out, nil
}

// castToRow binds a cast to a relation's row type. It returns nil for other types.
func (x *exprBinder) castToRow(c *pg.TypeCast) (plan.Expr, error) {
	t, err := x.rowTypeNamed(c.TypeName)
	if t == nil || err != nil {
		return nil, err
	}
	e, err := x.expr(c.Arg)
	if err != nil {
		return nil, err
	}
	loc := int(c.Location)
	out := &logical.RecordExpr{Nullable: true, Presence: &plan.Const{Value: column.NullValue(schema.Bool)}, Typ: t.typ}
	row, isRow := e.(*logical.RecordExpr)
	if isRow {
		out.Nullable, out.Presence = row.Nullable, row.Presence
		if len(row.Fields) != len(t.cols) {
			return nil, sqlerr.New(typecheck.CodeCannotCoerce, "cannot cast type record to %s", strings.Join(sqltree.NameParts(c.TypeName.Names), ".")).At(loc).
				WithDetail("Input has %d columns, but the type has %d.", len(row.Fields), len(t.cols))
		}
	} else if err := logical.RejectVolatile("a cast to a row type", loc, e); err != nil { // each field evaluates e again
		return nil, err
	} else if err := x.CheckRepeat(e, len(t.cols), loc); err != nil {
		return nil, err
	}
	for i, col := range t.cols {
		var f plan.Expr
		switch k, isConst := e.(*plan.Const); {
		case isRow:
			f = row.Fields[i]
		case isConst && k.Value.Null:
			f = &plan.Const{Value: column.NullValue(schema.Unknown)}
		default:
			text, err := x.Coerce(e, schema.Text, true, loc)
			if err != nil {
				return nil, err
			}
			if i == 0 { // '(,)' is a row, although all its fields are NULL
				out.Presence = logical.IfPresent(plan.BoolConst(true), text)
			}
			if f, err = x.Call("record_field", []plan.Expr{text, plan.Int32Const(i), plan.Int32Const(len(t.cols))}, loc); err != nil {
				return nil, err
			}
			if col.Type.Length > 0 { // the cast below would truncate
				if f, err = x.Coerce(f, pgtype.Unmodified(col.Type), true, loc); err != nil {
					return nil, err
				}
				if f, err = x.Call("checked_field", []plan.Expr{f, &plan.Const{Value: column.NullValue(col.Type)}}, loc); err != nil {
					return nil, err
				}
			}
		}
		f, err := x.Coerce(f, col.Type, true, loc)
		if err == nil && col.timeDigits < schema.MaxTimePrecision {
			f, err = x.Call("rounded_field", []plan.Expr{f, plan.Int32Const(col.timeDigits)}, loc)
		}
		if err != nil {
			return nil, err
		}
		out.Names, out.Fields = append(out.Names, col.Name), append(out.Fields, f)
	}
	return out, nil
}

// fieldSource binds the n of (n).field or (n).*.
func (x *exprBinder) fieldSource(n *pg.Node) (plan.Expr, error) {
	defer func(before *pg.FuncCall) { x.fieldsOf = before }(x.fieldsOf)
	x.fieldsOf = n.GetFuncCall()
	return x.expr(n)
}

// populateRecord binds json[b]_populate_record and json[b]_populate_recordset, whose result type is
// the row type of the first argument. It returns nil for other calls. inFrom is true for a call in
// FROM.
func (x *exprBinder) populateRecord(f *pg.FuncCall, name string, args []plan.Expr, inFrom bool) (plan.Expr, error) {
	loc := int(f.Location)
	kind, one := strings.CutSuffix(name, "_populate_record")
	if !one {
		kind, _ = strings.CutSuffix(name, "_populate_recordset")
	}
	if kind != "json" && kind != "jsonb" || len(args) < 2 {
		return nil, nil
	}
	base, ok := args[0].(*logical.RecordExpr)
	if !ok {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "could not determine row type for result of %s", name).At(loc).
			WithHint("Provide a non-null record argument, or call the function in the FROM clause using a column definition list.")
	}
	if len(args) > 2 {
		return nil, sqlerr.Unsupported(name + " with more than two arguments").At(loc)
	}
	doc, err := x.Coerce(args[1], map[string]schema.Type{"json": schema.JSON, "jsonb": schema.JSONB}[kind], false, loc)
	if err != nil {
		return nil, err
	}
	if one && !inFrom {
		// Each field evaluates doc again. PostgreSQL does that only for (f(…)).*.
		if err := logical.RejectVolatile("the document of "+name, loc, doc); err != nil && x.fieldsOf != f {
			return nil, err
		}
		out := &logical.RecordExpr{Names: base.Names, Typ: base.Typ}
		if base.Nullable {
			out.Nullable, out.Presence = true, logical.IfPresent(plan.BoolConst(true), doc, base.Presence)
		}
		for i, f := range base.Fields {
			e, err := x.Call("json_member", []plan.Expr{doc, &plan.Const{Value: column.TextValue(base.Names[i])}, f}, loc)
			if err != nil {
				return nil, err
			}
			out.Fields = append(out.Fields, e)
		}
		return out, nil
	}
	cols := make([]fn.SetCol, len(base.Fields))
	for i, f := range base.Fields {
		cols[i] = fn.SetCol{Name: base.Names[i], Type: f.Type()}
	}
	set := jsonfn.PopulateRecord(name, doc.Type(), cols)
	call := &plan.Call{Fn: set, Args: append([]plan.Expr{doc}, base.Fields...), Typ: set.Ret}
	if inFrom {
		return call, nil
	}
	return x.setCall(call, loc)
}
