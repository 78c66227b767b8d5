package sqlbind

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// with binds the common table expressions of WITH.
func (b *binder) with(w *pg.WithClause, sc *scope) error {
	for i, n := range w.Ctes {
		c := n.GetCommonTableExpr()
		for _, later := range w.Ctes[i+1:] {
			if !w.Recursive {
				break
			}
			if err := b.Ctx.Canceled(); err != nil {
				return err
			}
			if sqltree.Mentions(c.Ctequery, later.GetCommonTableExpr().GetCtename()) {
				return sqlerr.Unsupported("a forward reference in WITH RECURSIVE").At(int(c.Location))
			}
		}
		for _, o := range sc.CTEs {
			if o.Name == c.Ctename {
				return sqlerr.New(sqlerr.DuplicateAlias, "WITH query name %q specified more than once", c.Ctename).At(int(c.Location))
			}
		}
		if err := b.cte(c, w.Recursive, sc); err != nil {
			return err
		}
	}
	return nil
}

func (b *binder) cte(c *pg.CommonTableExpr, recursive bool, sc *scope) error {
	loc := int(c.Location)
	sel := c.Ctequery.GetSelectStmt()
	if sel == nil {
		return sqlerr.Unsupported("a data-modifying statement in this WITH clause").At(loc).
			WithHint("Data-modifying statements are allowed only in the WITH clause of a top-level statement.")
	}
	if c.SearchClause != nil || c.CycleClause != nil {
		return sqlerr.Unsupported("a SEARCH or CYCLE clause").At(loc)
	}
	def := &logical.CTEDef{Name: c.Ctename, Materialized: c.Ctematerialized == pg.CTEMaterialize_CTEMaterializeAlways}
	defer func(before int) { def.PeriodScans = b.periodScans - before }(b.periodScans)
	if recursive && sqltree.Mentions(c.Ctequery, c.Ctename) {
		return b.recursiveCTE(def, c, sel, sc)
	}
	q, err := b.query(sel, sc)
	if err != nil {
		return err
	}
	if err := b.ResolveUnknownColumns(q, loc); err != nil {
		return err
	}
	def.Query = q
	if err := setCTEColumns(def, q, c); err != nil {
		return err
	}
	sc.CTEs = append(sc.CTEs, def)
	return nil
}

// recursiveCTE binds a CTE of the form "base UNION [ALL] step", where the recursive term step
// references the CTE itself.
func (b *binder) recursiveCTE(def *logical.CTEDef, c *pg.CommonTableExpr, sel *pg.SelectStmt, sc *scope) error {
	loc := int(c.Location)
	if slices.ContainsFunc(sel.WithClause.GetCtes(), func(n *pg.Node) bool { return n.GetCommonTableExpr().Ctename == def.Name }) {
		return sqlerr.Unsupported("reusing the name of a recursive query in a nested WITH clause").At(loc)
	}
	if sel.Op != pg.SetOperation_SETOP_UNION {
		return sqlerr.New(codeInvalidRecursion, "recursive query %q does not have the form non-recursive-term UNION [ALL] recursive-term", def.Name).At(loc)
	}
	if len(sel.SortClause) > 0 || sel.LimitCount != nil || sel.LimitOffset != nil {
		return sqlerr.Unsupported("ORDER BY, LIMIT or OFFSET in a recursive query").At(loc)
	}
	inner := sc
	if sel.WithClause != nil {
		inner = &scope{Parent: sc}
		if err := b.with(sel.WithClause, inner); err != nil {
			return err
		}
	}
	def.Recursive, def.All = true, sel.All
	base, err := b.query(sel.Larg, inner)
	if err != nil {
		return err
	}
	if err := b.ResolveUnknownColumns(base, loc); err != nil {
		return err
	}
	if err := b.DropModifiers(base, loc); err != nil { // the recursive term is cast to these types
		return err
	}
	base.CTEs = append(slices.Clone(ctesOf(inner, sc)), base.CTEs...)
	def.Query = base
	if err := setCTEColumns(def, base, c); err != nil {
		return err
	}
	sc.CTEs = append(sc.CTEs, def)
	if def.Step, err = b.query(sel.Rarg, inner); err != nil {
		return err
	}
	return b.MatchStep(def, loc)
}

func ctesOf(inner, sc *scope) []*logical.CTEDef {
	if inner == sc {
		return nil
	}
	return inner.CTEs
}

// setCTEColumns sets the columns of a CTE from its query and its column list.
func setCTEColumns(d *logical.CTEDef, q *logical.Query, c *pg.CommonTableExpr) error {
	d.Cols = slices.Clone(q.Cols)
	list := sqltree.NameParts(c.Aliascolnames)
	if len(list) > len(q.VisibleCols()) {
		return sqlerr.New(sqlerr.InvalidColumnReference, "WITH query %q has %d columns available but %d columns specified",
			d.Name, len(q.VisibleCols()), len(list)).At(int(c.Location))
	}
	for i, n := range list {
		d.Cols[i].Name = n
	}
	return nil
}
