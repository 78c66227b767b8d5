package plan

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// PinotRules are the Pinot query options that change the meaning of a statement. They apply only in
// Pinot's dialect.
type PinotRules struct {
	// Defaults reads NULL as the column's default value, as Pinot does without enableNullHandling.
	// It must not be set for statements that write what they read.
	Defaults bool
	// Multistage is useMultistageEngine: there is no default LIMIT, and integer arithmetic stays
	// integral. It is implied for queries that only that engine supports.
	Multistage bool
}

// singleStage reports whether the semantics of Pinot's single-stage engine apply.
func (tc *checker) singleStage() bool { return tc.pinot() && !tc.pinotRules.Multistage }

// showsDefaults reports whether NULLs are read as default values.
func (tc *checker) showsDefaults() bool { return tc.pinot() && tc.pinotRules.Defaults }

// needsMultistage reports whether a query needs Pinot's multi-stage engine: it has joins, set
// operations, window functions, or subqueries other than those around GAPFILL.
func needsMultistage(s *pg.SelectStmt) bool {
	if s.Larg != nil || s.WithClause != nil || len(s.FromClause) > 1 || stagedExpr(s.WhereClause) || slices.ContainsFunc(s.TargetList, stagedExpr) {
		return true
	}
	return len(s.FromClause) == 1 && s.FromClause[0].GetRangeVar() == nil && !fillsGaps(s)
}

func stagedExpr(n *pg.Node) bool {
	switch x := n.GetNode().(type) {
	case *pg.Node_SubLink:
		return true
	case *pg.Node_ResTarget:
		return stagedExpr(x.ResTarget.Val)
	case *pg.Node_FuncCall:
		return x.FuncCall.Over != nil || slices.ContainsFunc(x.FuncCall.Args, stagedExpr)
	case *pg.Node_BoolExpr:
		return slices.ContainsFunc(x.BoolExpr.Args, stagedExpr)
	case *pg.Node_AExpr:
		return stagedExpr(x.AExpr.Lexpr) || stagedExpr(x.AExpr.Rexpr)
	case *pg.Node_TypeCast:
		return stagedExpr(x.TypeCast.Arg)
	}
	return false
}

// fillsGaps reports whether a SELECT, or one that it reads, has GAPFILL.
func fillsGaps(s *pg.SelectStmt) bool {
	for _, t := range s.GetTargetList() {
		if slices.Contains(nameParts(t.GetResTarget().GetVal().GetFuncCall().GetFuncname()), "gapfill") {
			return true
		}
	}
	return len(s.GetFromClause()) == 1 && fillsGaps(s.FromClause[0].GetRangeSubselect().GetSubquery().GetSelectStmt())
}

// virtualColumns maps Pinot's virtual columns to pseudocolumns.
var virtualColumns = map[string]struct {
	name, pseudo string
	typ          schema.Type
}{
	"segmentname": {"$segmentName", "_segment", schema.Text},
	"docid":       {"$docId", "_row", schema.Int32},
	"partitionid": {"$partitionId", "_partition", schema.Text},
}

// virtualName returns the name of a $column without the $, or "" for other columns. In an unquoted
// name, the $ was replaced with an underscore before parsing.
func (b *binder) virtualName(c *pg.ColumnRef) string {
	if column, g, ok := b.truncatedName(c); ok {
		return strings.ToLower(column + "$" + g.String())
	}
	name := c.Fields[len(c.Fields)-1].GetString_().GetSval()
	if !b.pinot() || len(name) < 2 || name[0] != '$' && !(name[0] == '_' && b.stmt.DollarAt(int(c.Location))) {
		return ""
	}
	return strings.ToLower(name[1:])
}

// truncatedName recognises $ts$DAY, which is the column ts truncated to days.
func (b *binder) truncatedName(c *pg.ColumnRef) (column string, g schema.Granularity, ok bool) {
	name := c.Fields[len(c.Fields)-1].GetString_().GetSval()
	if !b.pinot() || len(name) < 2 || name[0] != '$' && name[0] != '_' || !strings.Contains(name[1:], "$") {
		return "", 0, false
	}
	ids := b.idents(c) // original case
	return schema.ParseTruncated("$" + ids[len(ids)-1].Name[1:])
}

// virtualColumn binds a Pinot virtual column such as $segmentName. It returns nil for other names.
func (x *exprBinder) virtualColumn(c *pg.ColumnRef) (Expr, error) {
	name, loc := x.virtualName(c), int(c.Location)
	if column, g, ok := x.truncatedName(c); ok {
		ref := &pg.ColumnRef{Fields: append(slices.Clone(c.Fields[:len(c.Fields)-1]), stringNode(column)), Location: -1}
		truncated := scalarCall("datetrunc", c.Location, textNode(g.String(), -1), &pg.Node{Node: &pg.Node_ColumnRef{ColumnRef: ref}})
		e, err := x.expr(callNode(scalarCall("totimestamp", c.Location, callNode(truncated))))
		return e, errorAt(err, loc)
	}
	if name == "hostname" {
		return nil, sqlerr.Unsupported("column $hostName").At(loc).WithHint("Query system.segments to see which servers host a segment.")
	}
	v, ok := virtualColumns[name]
	if !ok {
		return nil, nil
	}
	fields := append(slices.Clone(c.Fields[:len(c.Fields)-1]), stringNode(v.pseudo))
	e, err := x.columnRef(&pg.ColumnRef{Fields: fields, Location: -1})
	if err != nil {
		return nil, errorAt(err, loc)
	}
	return x.coerce(e, v.typ, true, loc)
}

func stringNode(s string) *pg.Node {
	return &pg.Node{Node: &pg.Node_String_{String_: &pg.String{Sval: s}}}
}

// pinotAlias returns the aggregate output with the given alias, or nil. In Pinot's HAVING and ORDER
// BY, such an alias takes precedence over table columns.
func (x *exprBinder) pinotAlias(id identifier, loc int) Expr {
	if !x.outputs || !x.pinot() {
		return nil
	}
	e, err := x.sel.targetNamed(id, loc, x.clause)
	if e == nil || err != nil || !contains(e, isAggregate) { // an ambiguous name may still be that of a column
		return nil
	}
	return e
}

func isAggregate(e Expr) bool { _, ok := e.(*aggExpr); return ok }
