package sqlbind

import (
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

// This file expands DIFF and HISTORY of a view. A view can compute anything from its temporal
// tables, so both evaluate the whole view at several commits and compare the results as multisets.

// versionedView is a view that reads temporal tables. It supports one call of either Diff or History.
type versionedView struct {
	bind    bindFunc
	name    *pg.RangeVar
	tree    sql.Builder
	columns []string
	key     []string                 // the columns that identify a row, such as group keys
	tables  map[uint32]*schema.Table // the temporal tables, by ID
}

// inspectView binds a view to find its columns and its temporal tables. It fails with SQLSTATE 42809 if
// the view reads no temporal table.
func inspectView(bind bindFunc, name *pg.RangeVar) (*versionedView, error) {
	v := &versionedView{bind: bind, name: name, tables: map[uint32]*schema.Table{}}
	// Bind the view with FOR SYSTEM_TIME AS OF 'infinity' to get its current definition. Otherwise
	// a session that has set SYSTEM_TIME to a tag (a named commit) would get a past definition.
	latest := sql.Times{System: &sql.TimeClause{From: sql.TimePoint{Node: sql.String("infinity")}}}
	all := sql.Select{Columns: []*pg.Node{sql.Star()}, From: sql.From(v.tree.WithTimes(name, latest))}
	q, err := bind("DIFF or HISTORY", v.tree.Statement(all.Node()), nil, nil)
	if err != nil {
		return nil, err
	}
	for r := range logical.DefinedIn(q) {
		if r.Temporal != nil {
			v.tables[r.Table.Table.ID] = r.Table.Table
		}
	}
	if len(v.tables) == 0 {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "view %q has no history because it does not read a temporal table", name.Relname)
	}
	for i, c := range q.VisibleCols() {
		v.columns = append(v.columns, c.Name)
		if isKeyLike(q, i) {
			v.key = append(v.key, c.Name)
		}
	}
	return v, nil
}

// isKeyLike reports whether output col of q is key-like, such as a group key, as opposed to a
// measure such as a sum. It is a heuristic: the resulting key only decides which removed and added
// rows Diff pairs up as one change, and need not be unique.
func isKeyLike(q *logical.Query, col int) bool {
	switch b := q.Body.(type) {
	case *logical.SetBody:
		return isKeyLike(b.Left, col)
	case *logical.SelectBody:
		e := b.Targets[col].Expr
		same := func(o plan.Expr) bool { return plan.SameExpr(e, o) }
		switch e.(type) {
		case *plan.Const, *logical.GroupRef:
			return true
		}
		switch {
		case len(b.DistinctOn) > 0:
			return slices.ContainsFunc(b.DistinctOn, same)
		case b.Grouped:
			return !plan.Contains(e, logical.Immovable) && !logical.HasSubquery(e)
		}
		v, ok := e.(*logical.ColumnVar)
		return ok && isViewKeyColumn(v.Rel, v.Col)
	}
	return true
}

func isViewKeyColumn(r *logical.Relation, col int) bool {
	switch c := r.Cols[col]; {
	case r.Query != nil:
		return isKeyLike(r.Query, col)
	case r.CTE != nil:
		return isKeyLike(r.CTE.Query, col)
	case r.Table == nil || r.Table.Table == nil:
		return r.Call != nil
	case c.Source < 0:
		return c.Pseudo == "_valid_from"
	}
	t := r.Table.Table
	name := t.Schema.Fields[r.Cols[col].Source].Name
	if x := t.Temporal(); x != nil {
		return x.InKey(name) || name == x.ValidFrom
	}
	return slices.Contains(t.Schema.PrimaryKey, name)
}

// state returns a query for the view at the given times. It renames the columns with internalName,
// so that they cannot collide with the other names in a generated query.
func (v *versionedView) state(times sql.Times) sql.Select {
	// Qualify the columns, so that one that a past definition lacks cannot resolve to an outer query.
	alias := v.tree.Alias("view")
	q := sql.Select{From: sql.From(v.tree.WithTimes(sql.Table(v.name.Schemaname, v.name.Relname, alias), times))}
	for i, name := range v.columns {
		q.Columns = append(q.Columns, sql.As(sql.Column(alias, name), internalName(i)))
	}
	return q
}

func internalName(col int) string { return "c" + strconv.Itoa(col) }

// row returns references to the view's columns under their internal names (see versionedView.state),
// followed by the expressions in more.
func (v *versionedView) row(more ...*pg.Node) (refs []*pg.Node) {
	for i := range v.columns {
		refs = append(refs, sql.Column(internalName(i)))
	}
	return append(refs, more...)
}

// extend returns a query for the columns of q, followed by more.
func extend(q sql.Select, more ...*pg.Node) sql.Select {
	return sql.Select{Columns: append([]*pg.Node{sql.Star()}, more...), From: from(q)}
}

func from(q sql.Select) []*pg.Node { return []*pg.Node{q.As("q")} }
