package sqlbind

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/jsonfn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// fromItem binds a FROM item. sc holds the names that are visible to LATERAL.
func (b *binder) fromItem(n *pg.Node, sc *scope) (logical.FromItem, []*scopeItem, error) {
	plan.Poll()
	item, names, err := b.fromItemByKind(n, sc)
	if r, ok := item.(*logical.RelItem); ok {
		plan.Charge(b.Ctx, (1+len(r.Rel.Cols))*plan.NodeBytes)
	} else if err == nil {
		plan.Charge(b.Ctx, len(names[len(names)-1].Cols)*plan.NodeBytes)
	}
	return item, names, err
}

func (b *binder) fromItemByKind(n *pg.Node, sc *scope) (logical.FromItem, []*scopeItem, error) {
	switch v := n.Node.(type) {
	case *pg.Node_RangeVar:
		return b.notePeriodScans(func() (logical.FromItem, []*scopeItem, error) { return b.rangeVar(v.RangeVar, sc) })
	case *pg.Node_RangeSubselect:
		return b.notePeriodScans(func() (logical.FromItem, []*scopeItem, error) { return b.rangeSubselect(v.RangeSubselect, sc) })
	case *pg.Node_RangeFunction:
		return b.rangeFunction(v.RangeFunction, sc)
	case *pg.Node_JoinExpr:
		return b.join(v.JoinExpr, sc)
	case *pg.Node_RangeTableSample:
		return b.tableSample(v.RangeTableSample, sc)
	}
	name, loc := b.source().ConstructName(n)
	return nil, nil, sqlerr.Unsupported(strings.TrimPrefix(name, "the expression ") + " in FROM").At(loc)
}

// singleItem wraps a relation as a FROM item and a namespace entry.
func singleItem(rel *logical.Relation, schemaName string) (logical.FromItem, []*scopeItem, error) {
	return &logical.RelItem{Rel: rel}, []*scopeItem{{Name: rel.Name, Schema: schemaName, Rel: rel, RelVisible: true, ColsVisible: true}}, nil
}

func (b *binder) rangeVar(r *pg.RangeVar, sc *scope) (logical.FromItem, []*scopeItem, error) {
	loc := int(r.Location)
	if r.Schemaname == "" && r != b.stmt.Target {
		if c := sc.LookupCTE(r.Relname); c != nil {
			if b.stmt.SnapshotOf(r) != "" {
				return nil, nil, sqlerr.Unsupported("AS OF SNAPSHOT on a common table expression").At(loc).
					WithHint("Put the clause after the table names inside the expression, or at the end of the statement.")
			}
			if t := b.stmt.TimesOf(r); t != nil {
				return nil, nil, sqlerr.Unsupported("FOR SYSTEM_TIME or FOR VALID_TIME on a common table expression").At(t.At).
					WithHint("Put the clause after the table names inside the expression.")
			}
			return b.cteItem(c, r)
		}
	}
	ids := b.source().TableIdents(r)
	id := ids[len(ids)-1]
	schemaName := ""
	if len(ids) > 1 {
		schemaName = ids[len(ids)-2].Name
		if !ids[len(ids)-2].Quoted {
			schemaName = strings.ToLower(schemaName)
		}
	}
	system, err := b.systemClause(r, sc)
	if err != nil {
		return nil, nil, typecheck.ErrorAt(err, loc)
	}
	found, err := b.opt.Catalog.Relation(b.Ctx, schemaName, id.Name, id.Quoted)
	if err != nil {
		return nil, nil, typecheck.ErrorAt(err, loc)
	}
	ref := plan.RelationRef{Schema: schemaName, Name: id.Name, Quoted: id.Quoted, Current: found, Nested: len(b.definitions) > 0}
	if b.opt.ResolveAtTag == nil || len(b.inPolicies) > 0 || r == b.stmt.Target {
		return b.catalogItem(r, ref, found, system, sc)
	}
	return b.itemAtTag(r, ref, system, sc)
}

// catalogItem binds the table or view found, to which r and ref refer. found is nil if the relation
// does not exist. system is the result of systemClause.
func (b *binder) catalogItem(
	r *pg.RangeVar, ref plan.RelationRef, found *plan.Relation, system *plan.TimeClause, sc *scope,
) (logical.FromItem, []*scopeItem, error) {
	loc, schemaName := int(r.Location), ref.Schema
	if found == nil || schemaName == "" && found.Virtual == nil && found.Schema == "" && !b.searchesPublic() {
		return nil, nil, b.undefinedTable(r, sql.Ident{Name: ref.Name, Quoted: ref.Quoted}, schemaName)
	}
	found, restriction, err := b.allow(found, r)
	if err != nil {
		return nil, nil, typecheck.ErrorAt(err, loc)
	}
	if found.ReadErr != nil && (!found.Unpopulated || !b.opt.DefinitionOnly) {
		return nil, nil, typecheck.ErrorAt(found.ReadErr, loc)
	}
	switch {
	case found.Table != nil:
		b.widestTable = max(b.widestTable, len(found.Table.Schema.Fields))
	case found.Virtual != nil:
		b.widestTable = max(b.widestTable, len(found.Virtual.Cols))
	}
	rel, err := b.withTimes(found, r, system, sc, func() (*logical.Relation, error) { return b.relationAt(found, r, restriction != nil) })
	if err != nil {
		return nil, nil, typecheck.ErrorAt(err, loc)
	}
	rel.Defaulted = b.ShowsDefaults() && rel.Table != nil && rel.Table.Table != nil
	if found.RowType != 0 {
		rel.RowType = schema.RowOf(found.RowType)
	}
	if r.Alias != nil {
		rel.Name = r.Alias.Aliasname
		if err := rel.Rename(sqltree.NameParts(r.Alias.Colnames)); err != nil {
			return nil, nil, typecheck.ErrorAt(err, loc)
		}
		schemaName = ""
	} else if schemaName == "" && found.Virtual != nil {
		schemaName = found.Virtual.Schema
	} else if schemaName == "" {
		schemaName = found.Schema
	}
	item, ns, err := singleItem(rel, schemaName)
	rel.Target = r == b.stmt.Target
	b.restrict(item, restriction)
	return item, ns, err
}

// relationAt builds the range table entry for a catalog relation, and applies the AS OF SNAPSHOT
// clause of r. restricted is true if column privileges, policies or masks apply to the relation.
func (b *binder) relationAt(found *plan.Relation, r *pg.RangeVar, restricted bool) (*logical.Relation, error) {
	outer := b.asOf
	defer func() { b.asOf = outer }()
	own := b.stmt.SnapshotOf(r)
	b.asOf = cmp.Or(own, outer)
	if found.View != nil {
		return b.view(found.View)
	}
	current := found
	// Views and restrictions refer to the current columns, and writes must produce them. Those keep
	// the current definition, and the scan fails if the snapshot lacks a column that it needs.
	if b.opt.TableAtSnapshot != nil && found.Table != nil && b.nested == 0 && !restricted && r != b.stmt.Target {
		var err error
		if found, err = b.opt.TableAtSnapshot(found, b.asOf); err != nil {
			return nil, err
		}
	}
	found, err := b.historicalSchema(found)
	if err != nil {
		return nil, err
	}
	if found.Table != current.Table || found.Offline != current.Offline { // each reference has its own copy of a past definition
		plan.Charge(b.Ctx, int(found.Table.Bytes()+found.Offline.Bytes()))
	}
	rel := logical.NewTableRelation(found, found.Qualifier())
	if found.Table != nil {
		rel.AsOf = b.asOf
		if found.Table.Model() == schema.ModelTemporal {
			if err := b.observeValidTime(found.Table); err != nil {
				return nil, err
			}
			rel.Temporal = b.temporal(found.Table.Temporal())
			rel.Events = rel.Temporal == nil
		}
		b.readsSnapshot = b.readsSnapshot || b.asOf != ""
	} else if own != "" {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "cannot use AS OF SNAPSHOT on %q because it is not a table", found.Qualifier())
	}
	return rel, nil
}

// searchesPublic reports whether search_path includes the public schema.
func (b *binder) searchesPublic() bool {
	return b.Pinot() || b.opt.SearchPath == nil || slices.Contains(b.opt.SearchPath, "public")
}

func (b *binder) undefinedTable(r *pg.RangeVar, id sql.Ident, schemaName string) error {
	name := r.Relname
	if schemaName != "" {
		name = schemaName + "." + name
	}
	e := sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", name).At(int(r.Location))
	if schemaName == "" && !b.searchesPublic() {
		return e.WithHint("Tables are in schema public, which is not in search_path.")
	}
	if near, ok := sqlerr.Nearest(id.Name, b.opt.Catalog.RelationNames()); ok {
		return e.WithHint("Did you mean %q?", near)
	}
	return e
}

func (b *binder) cteItem(c *logical.CTEDef, r *pg.RangeVar) (logical.FromItem, []*scopeItem, error) {
	c.Refs++
	b.periodScans += c.PeriodScans
	rel := &logical.Relation{Name: c.Name, CTE: c}
	rel.AddColumns(c.Cols)
	if r.Alias != nil {
		rel.Name = r.Alias.Aliasname
		if err := rel.Rename(sqltree.NameParts(r.Alias.Colnames)); err != nil {
			return nil, nil, typecheck.ErrorAt(err, int(r.Location))
		}
	}
	return singleItem(rel, "")
}

func (b *binder) rangeSubselect(r *pg.RangeSubselect, sc *scope) (logical.FromItem, []*scopeItem, error) {
	sel := r.Subquery.GetSelectStmt()
	if sel == nil {
		return nil, nil, sqlerr.Unsupported("this kind of subquery in FROM")
	}
	outer := sc
	if !r.Lateral {
		// Without LATERAL, the subquery cannot see the earlier FROM items. They are listed in
		// Pending only to improve the error message.
		outer = &scope{Parent: sc.Parent, CTEs: sc.CTEs, Pending: sc.Items}
	}
	q, err := b.query(sel, outer)
	if err != nil {
		return nil, nil, err
	}
	if err := b.ResolveUnknownColumns(q, -1); err != nil {
		return nil, nil, err
	}
	rel := logical.NewQueryRelation("", q)
	if r.Alias != nil {
		rel.Name = r.Alias.Aliasname
		if err := rel.Rename(sqltree.NameParts(r.Alias.Colnames)); err != nil {
			return nil, nil, err
		}
	}
	return singleItem(rel, "")
}

// relationFunctions maps system functions to the equivalent system views. PostgreSQL defines each
// view in terms of its function. Alluvium does the reverse: a call of the function reads the view.
var relationFunctions = map[string]string{
	"pg_show_all_settings": "pg_settings", "pg_available_extensions": "pg_available_extensions",
	"pg_available_extension_versions": "pg_available_extension_versions", "pg_stat_get_activity": "pg_stat_activity",
	"pg_lock_status": "pg_locks", "pg_cursor": "pg_cursors", "pg_prepared_statement": "pg_prepared_statements",
	"pg_timezone_abbrevs": "pg_timezone_abbrevs", "pg_stat_get_wal_senders": "pg_stat_replication", "pg_config": "pg_config",
	"pg_get_replication_slots": "pg_replication_slots", "pg_hba_file_rules": "pg_hba_file_rules",
	"pg_show_all_file_settings": "pg_file_settings", "pg_prepared_xact": "pg_prepared_xacts",
}

// functionRelation returns the system view that a function in FROM stands for, nil if
// it stands for none.
func (b *binder) functionRelation(f *pg.FuncCall) (*logical.Relation, error) {
	parts := sqltree.NameParts(f.GetFuncname())
	if len(parts) == 0 || len(parts) > 1 && parts[0] != "pg_catalog" {
		return nil, nil
	}
	name := parts[len(parts)-1]
	view := relationFunctions[name]
	if view == "" {
		return nil, nil
	}
	found, err := b.opt.Catalog.Relation(b.Ctx, "pg_catalog", view, true)
	if found == nil || err != nil {
		return nil, err
	}
	return logical.NewTableRelation(found, name), nil
}

func (b *binder) rangeFunction(r *pg.RangeFunction, sc *scope) (logical.FromItem, []*scopeItem, error) {
	if rel, err := b.functionRelation(r.Functions[0].GetList().GetItems()[0].GetFuncCall()); rel != nil || err != nil {
		if err == nil && r.Alias != nil {
			rel.Name = r.Alias.Aliasname
			err = rel.Rename(sqltree.NameParts(r.Alias.Colnames))
		}
		if err != nil {
			return nil, nil, err
		}
		return singleItem(rel, "")
	}
	items := r.Functions[0].GetList().GetItems()
	if rel, err := b.historyOf(items[0].GetFuncCall(), sc); rel != nil || err != nil {
		if err == nil && r.Alias != nil {
			rel.Name = r.Alias.Aliasname
			err = rel.Rename(sqltree.NameParts(r.Alias.Colnames))
		}
		if err != nil {
			return nil, nil, err
		}
		return singleItem(rel, "")
	}
	defs := r.Coldeflist
	if len(items) > 1 {
		defs = append(defs, items[1].GetList().GetItems()...)
	}
	x := exprBinder{binder: b, sc: sc, clause: "functions in FROM"}
	if f := items[0].GetFuncCall(); f != nil && !r.Ordinality {
		if list := x.userFunctions(f); len(list) > 0 {
			rel, err := x.userRelation(list, f, r.Alias.GetAliasname())
			if err != nil {
				return nil, nil, err
			}
			if r.Alias != nil {
				err = rel.Rename(sqltree.NameParts(r.Alias.Colnames))
			}
			item, ns, _ := singleItem(rel, "")
			ns[0].SQLFunction = true
			return item, ns, err
		}
	}
	bind := x.tableFunction
	if len(defs) > 0 {
		bind = func(n *pg.Node) (*plan.Call, string, error) { return x.recordSet(n, defs) }
	}
	if len(r.Functions) > 1 {
		bind = func(*pg.Node) (*plan.Call, string, error) { return x.rowsFrom(r.Functions) }
	}
	call, name, err := bind(items[0])
	if err != nil {
		return nil, nil, err
	}
	var cols []string
	if r.Alias != nil {
		name, cols = r.Alias.Aliasname, sqltree.NameParts(r.Alias.Colnames)
	}
	rel := logical.NewFunctionRelation(name, call, r.Ordinality)
	if len(defs) == 1 {
		rel.Cols[0].Name = defs[0].GetColumnDef().Colname
	}
	if err := rel.Rename(cols); err != nil {
		return nil, nil, err
	}
	return singleItem(rel, "")
}

// tableFunction binds the call of a function in FROM.
func (x *exprBinder) tableFunction(n *pg.Node) (*plan.Call, string, error) {
	f := n.GetFuncCall()
	if f == nil {
		return x.tableExpr(n)
	}
	name, err := x.funcName(f)
	if err != nil {
		return nil, "", err
	}
	if agg.Exists(name) {
		return nil, "", sqlerr.New(sqlerr.GroupingError, "aggregate functions are not allowed in functions in FROM").At(int(f.Location))
	}
	args, err := x.callArgs(f, name)
	if err != nil {
		return nil, "", err
	}
	if name == "unnest" && len(args) > 1 {
		lists := make([]*pg.Node, len(f.Args))
		for i, a := range f.Args {
			one := sqltree.CallNode(sqltree.ScalarCall(name, f.Location, a))
			lists[i] = &pg.Node{Node: &pg.Node_List{List: &pg.List{Items: []*pg.Node{one}}}}
		}
		return x.rowsFrom(lists)
	}
	e, err := x.populateRecord(f, name, args, true)
	if e == nil && err == nil {
		e, err = x.Call(name, args, int(f.Location))
	}
	if err != nil {
		return nil, "", err
	}
	return e.(*plan.Call), name, nil
}

// recordSet binds a function call whose result columns are declared by a column definition list, as
// in f() AS t(a int).
func (x *exprBinder) recordSet(n *pg.Node, defs []*pg.Node) (*plan.Call, string, error) {
	f := n.GetFuncCall()
	if f == nil {
		return nil, "", sqlerr.Unsupported("a column definition list for an expression").At(sql.NodeLoc(n))
	}
	name, err := x.funcName(f)
	if err != nil {
		return nil, "", err
	}
	args, err := x.exprs(f.Args)
	if err != nil {
		return nil, "", err
	}
	cols := make([]fn.SetCol, len(defs))
	for i, d := range defs {
		t, err := x.TypeName(d.GetColumnDef().TypeName)
		if err != nil {
			return nil, "", err
		}
		cols[i] = fn.SetCol{Name: d.GetColumnDef().Colname, Type: t}
	}
	fun := jsonfn.RecordSet(name, plan.ExprTypes(args), cols)
	if fun == nil && len(args) > 0 && args[0].Type().ID == schema.TypeRecord {
		return nil, "", sqlerr.Unsupported("a column definition list for " + name).At(int(f.Location))
	}
	if fun == nil {
		return nil, "", sqlerr.New(sqlerr.SyntaxError, "a column definition list is only allowed for functions returning \"record\"").At(int(f.Location))
	}
	arg, err := x.Coerce(args[0], fun.Args[0], false, int(f.Location))
	return &plan.Call{Fn: fun, Args: []plan.Expr{arg}, Typ: fun.Ret}, name, err
}

// tableExpr binds a keyword function, such as CURRENT_USER, in FROM.
func (x *exprBinder) tableExpr(n *pg.Node) (*plan.Call, string, error) {
	e, err := x.expr(n)
	if err != nil {
		return nil, "", err
	}
	c, ok := e.(*plan.Call)
	if !ok {
		return nil, "", sqlerr.Unsupported("an expression in FROM").At(sql.NodeLoc(n))
	}
	name, _ := x.source().FigureName(n)
	return c, name, nil
}
