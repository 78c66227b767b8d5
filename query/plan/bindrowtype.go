package plan

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/jsonfn"
)

// The name of a relation is also the type of its rows. A value of it is taken apart while the query is
// bound, like any row: (x::t).a is the field a of the text x.

// rowType is the type of the rows of a relation.
type rowType struct {
	typ  schema.Type
	cols []fn.SetCol
}

// rowTypeNamed returns the type that a name means if that is a relation's, else nil.
func (b *binder) rowTypeNamed(tn *pg.TypeName) (*rowType, error) {
	parts := names(tn.Names)
	if b.opt.Catalog == nil || len(parts) == 0 || len(tn.ArrayBounds)+len(tn.Typmods) > 0 || tn.PctType || tn.Setof {
		return nil, nil
	}
	schemaName := ""
	if len(parts) > 1 {
		schemaName = parts[len(parts)-2]
	}
	found, err := b.opt.Catalog.Relation(b.ctx, schemaName, parts[len(parts)-1], true)
	if err != nil || found == nil || found.Refused != nil {
		return nil, err
	}
	rel, err := b.relationAt(found, -1)
	if err != nil {
		return nil, err
	}
	out := &rowType{}
	if found.RowType != 0 {
		out.typ = schema.RowOf(found.RowType)
	}
	for _, i := range rel.visible() {
		out.cols = append(out.cols, fn.SetCol{Name: rel.cols[i].name, Type: rel.cols[i].typ})
	}
	return out, nil
}

// castToRow is a cast to the type of a relation's rows; nil if the type is none.
func (x *exprBinder) castToRow(c *pg.TypeCast) (Expr, error) {
	t, err := x.rowTypeNamed(c.TypeName)
	if t == nil || err != nil {
		return nil, err
	}
	e, err := x.expr(c.Arg)
	if err != nil {
		return nil, err
	}
	loc := int(c.Location)
	out := &recordExpr{nullable: true, typ: t.typ}
	row, isRow := e.(*recordExpr)
	if isRow {
		out.nullable = row.nullable
		if len(row.fields) != len(t.cols) {
			return nil, sqlerr.New(codeCannotCoerce, "cannot cast type record to %s", strings.Join(names(c.TypeName.Names), ".")).At(loc).
				WithDetail("Input has %d columns, but the type has %d.", len(row.fields), len(t.cols))
		}
	} else if err := x.repeat(e, len(t.cols), loc); err != nil {
		return nil, err
	}
	for i, col := range t.cols {
		var f Expr
		switch k, isConst := e.(*Const); {
		case isRow:
			f = row.fields[i]
		case isConst && k.Value.Null:
			f = &Const{Value: column.NullValue(schema.Unknown)}
		default:
			text, err := x.coerce(e, schema.Text, true, loc)
			if err != nil {
				return nil, err
			}
			if f, err = x.call("record_field", []Expr{text, int32Const(i), int32Const(len(t.cols))}, loc); err != nil {
				return nil, err
			}
		}
		f, err := x.coerce(f, col.Type, true, loc)
		if err != nil {
			return nil, err
		}
		out.names, out.fields = append(out.names, col.Name), append(out.fields, f)
	}
	return out, nil
}

func int32Const(i int) Expr { return &Const{Value: column.IntValue(schema.Int32, int64(i))} }

// populated is json_populate_record(row, document), and with a set of documents json_populate_recordset: rows of
// the type of the first argument. It returns nil for other calls. inFrom tells that a relation is wanted.
func (x *exprBinder) populated(name string, args []Expr, inFrom bool, loc int) (Expr, error) {
	kind, one := strings.CutSuffix(name, "_populate_record")
	if !one {
		kind, _ = strings.CutSuffix(name, "_populate_recordset")
	}
	if kind != "json" && kind != "jsonb" || len(args) < 2 {
		return nil, nil
	}
	base, ok := args[0].(*recordExpr)
	if !ok {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "could not determine row type for result of %s", name).At(loc).
			WithHint("Provide a non-null record argument, or call the function in the FROM clause using a column definition list.")
	}
	if len(args) > 2 {
		return nil, sqlerr.Unsupported(name + " with more than two arguments").At(loc)
	}
	doc, err := x.coerce(args[1], map[string]schema.Type{"json": schema.JSON, "jsonb": schema.JSONB}[kind], false, loc)
	if err != nil {
		return nil, err
	}
	if one && !inFrom {
		out := &recordExpr{names: base.names, typ: base.typ}
		for i, f := range base.fields {
			e, err := x.call("json_member", []Expr{doc, &Const{Value: column.TextValue(base.names[i])}, f}, loc)
			if err != nil {
				return nil, err
			}
			out.fields = append(out.fields, e)
		}
		return out, nil
	}
	cols := make([]fn.SetCol, len(base.fields))
	for i, f := range base.fields {
		cols[i] = fn.SetCol{Name: base.names[i], Type: f.Type()}
	}
	set := jsonfn.PopulateRecord(name, doc.Type(), cols)
	call := &Call{Fn: set, Args: append([]Expr{doc}, base.fields...), Typ: set.Ret}
	if inFrom {
		return call, nil
	}
	return x.setCall(call, loc)
}
