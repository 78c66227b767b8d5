package sqlbind

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// virtualColumn binds a Pinot virtual column such as $segmentName. It returns nil for other names.
func (x *exprBinder) virtualColumn(c *pg.ColumnRef) (plan.Expr, error) {
	name, loc := x.source().VirtualName(c), int(c.Location)
	if column, g, ok := x.source().TruncatedName(c); ok {
		ref := &pg.ColumnRef{Fields: append(slices.Clone(c.Fields[:len(c.Fields)-1]), sqltree.StringNode(column)), Location: -1}
		truncated := sqltree.ScalarCall("datetrunc", c.Location, sqltree.TextNode(g.String(), -1), &pg.Node{Node: &pg.Node_ColumnRef{ColumnRef: ref}})
		e, err := x.expr(sqltree.CallNode(sqltree.ScalarCall("totimestamp", c.Location, sqltree.CallNode(truncated))))
		return e, typecheck.ErrorAt(err, loc)
	}
	if name == "hostname" {
		return nil, sqlerr.Unsupported("column $hostName").At(loc).WithHint("Query system.segments to see which servers host a segment.")
	}
	v, ok := sqltree.VirtualColumns[name]
	if !ok {
		return nil, nil
	}
	fields := append(slices.Clone(c.Fields[:len(c.Fields)-1]), sqltree.StringNode(v.Pseudo))
	e, err := x.columnRef(&pg.ColumnRef{Fields: fields, Location: -1})
	if err != nil {
		return nil, typecheck.ErrorAt(err, loc)
	}
	return x.Coerce(e, v.Typ, true, loc)
}

// pinotAlias returns the aggregate output with the given alias, or nil. In Pinot's HAVING and ORDER
// BY, such an alias takes precedence over table columns.
func (x *exprBinder) pinotAlias(id sql.Ident, loc int) plan.Expr {
	if !x.outputs || !x.Pinot() {
		return nil
	}
	e, err := x.sel.targetNamed(id, loc, x.clause)
	// Ignore the error for an ambiguous alias, because the name may still resolve to a table
	// column.
	if e == nil || err != nil || !plan.Contains(e, isAggregate) {
		return nil
	}
	return e
}

func isAggregate(e plan.Expr) bool { _, ok := e.(*logical.AggExpr); return ok }

// asStored returns a reference to column e that reads stored NULLs instead of Pinot's default
// value, for IS NULL and COALESCE. This applies only if the table config enables null vectors,
// which Pinot then consults regardless of the query options. Otherwise asStored returns e.
func asStored(e plan.Expr) plan.Expr {
	v, ok := e.(*logical.ColumnVar)
	if !ok || !v.Rel.Defaulted || v.Rel.Cols[v.Col].Pseudo != "" || !keepsNulls(v.Rel.Table.Table) {
		return e
	}
	r := v.Rel
	twin := r.Cols[v.Col]
	twin.Stored, twin.Hidden = true, true
	at := slices.Index(r.Cols, twin)
	if at < 0 {
		at, r.Cols = len(r.Cols), append(r.Cols, twin)
	}
	return r.Ref(at, v.Loc)
}

func keepsNulls(t *schema.Table) bool {
	c := t.Config
	return t.Schema.ColumnNulls || c != nil && (c.Indexing.KeepNulls || c.Stream != nil && c.Stream.Writable)
}
