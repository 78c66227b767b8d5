package plan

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
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// addItems makes names of FROM visible; a name may stand there once.
func addItems(sc *scope, items []*nsItem) error {
	for _, it := range items {
		for _, o := range sc.items {
			if it.relVisible && o.relVisible && it.name != "" && it.name == o.name && it.schema == o.schema {
				return sqlerr.New(sqlerr.DuplicateAlias, "table name %q specified more than once", it.name)
			}
		}
		sc.items = append(sc.items, it)
	}
	return nil
}

// fromItem binds an item of FROM. sc holds what LATERAL may see.
func (b *binder) fromItem(n *pg.Node, sc *scope) (fromItem, []*nsItem, error) {
	switch v := n.Node.(type) {
	case *pg.Node_RangeVar:
		return b.notePeriodScans(func() (fromItem, []*nsItem, error) { return b.rangeVar(v.RangeVar, sc) })
	case *pg.Node_RangeSubselect:
		return b.notePeriodScans(func() (fromItem, []*nsItem, error) { return b.rangeSubselect(v.RangeSubselect, sc) })
	case *pg.Node_RangeFunction:
		return b.rangeFunction(v.RangeFunction, sc)
	case *pg.Node_JoinExpr:
		return b.join(v.JoinExpr, sc)
	case *pg.Node_RangeTableSample:
		return b.tableSample(v.RangeTableSample, sc)
	}
	name, loc := b.construct(n)
	return nil, nil, sqlerr.Unsupported(strings.TrimPrefix(name, "the expression ") + " in FROM").At(loc)
}

// single wraps a relation as an item with its name.
func single(rel *relation, schemaName string) (fromItem, []*nsItem, error) {
	return &relItem{rel}, []*nsItem{{name: rel.name, schema: schemaName, rel: rel, relVisible: true, colsVisible: true}}, nil
}

func (b *binder) rangeVar(r *pg.RangeVar, sc *scope) (fromItem, []*nsItem, error) {
	loc := int(r.Location)
	if r.Schemaname == "" && r != b.stmt.Target {
		if c := sc.lookupCTE(r.Relname); c != nil {
			if b.stmt.SnapshotOf(loc) != "" {
				return nil, nil, sqlerr.Unsupported("AS OF SNAPSHOT on a common table expression").At(loc).WithHint("Put the clause after the table names inside the expression, or at the end of the statement.")
			}
			if t := b.stmt.TimesOf(loc); t != nil {
				return nil, nil, sqlerr.Unsupported("FOR SYSTEM_TIME or FOR VALID_TIME on a common table expression").At(t.At).WithHint("Put the clause after the table names inside the expression.")
			}
			return b.cteItem(c, r)
		}
	}
	ids := b.tableIdents(r)
	id := ids[len(ids)-1]
	schemaName := ""
	if len(ids) > 1 {
		schemaName = ids[len(ids)-2].Name
		if !ids[len(ids)-2].Quoted {
			schemaName = lower(schemaName)
		}
	}
	found, err := b.opt.Catalog.Relation(b.ctx, schemaName, id.Name, id.Quoted)
	if err != nil {
		return nil, nil, at(err, loc)
	}
	if found == nil || schemaName == "" && found.Virtual == nil && found.Schema == "" && !b.searchesPublic() {
		return nil, nil, b.undefinedTable(r, id, schemaName)
	}
	found, restriction, err := b.allow(found, r)
	if err != nil {
		return nil, nil, at(err, loc)
	}
	if found.Refused != nil {
		return nil, nil, at(found.Refused, loc)
	}
	rel, err := b.withTimes(found, loc, sc, func() (*relation, error) { return b.relationAt(found, loc) })
	if err != nil {
		return nil, nil, at(err, loc)
	}
	rel.filled = b.showsDefaults() && rel.table != nil && rel.table.Table != nil
	if found.RowType != 0 {
		rel.rowType = schema.RowOf(found.RowType)
	}
	if r.Alias != nil {
		rel.name = r.Alias.Aliasname
		if err := rel.rename(names(r.Alias.Colnames)); err != nil {
			return nil, nil, at(err, loc)
		}
		schemaName = ""
	} else if schemaName == "" && found.Virtual != nil {
		schemaName = found.Virtual.Schema
	} else if schemaName == "" {
		schemaName = found.Schema
	}
	item, ns, err := single(rel, schemaName)
	rel.target = r == b.stmt.Target
	b.restrict(item, restriction)
	return item, ns, err
}

// relationAt makes what was found for a name a relation, as of a snapshot if one is named there.
func (b *binder) relationAt(found *Relation, loc int) (*relation, error) {
	outer := b.asOf
	defer func() { b.asOf = outer }()
	own := b.stmt.SnapshotOf(loc)
	b.asOf = cmp.Or(own, outer)
	if found.View != nil {
		return b.view(found.View)
	}
	found, err := b.then(found)
	if err != nil {
		return nil, err
	}
	rel := newTableRelation(found, found.name())
	if found.Table != nil {
		rel.asOf = b.asOf
		if found.Table.Temporal() != nil {
			rel.temporal = b.temporal()
			rel.events = rel.temporal == nil
		}
		b.past = b.past || b.asOf != ""
	} else if own != "" {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "cannot use AS OF SNAPSHOT on %q because it is not a table", found.name())
	}
	return rel, nil
}

// searchesPublic says whether search_path leads to the schema of the tables.
func (b *binder) searchesPublic() bool {
	return b.pinot() || b.opt.SearchPath == nil || slices.Contains(b.opt.SearchPath, "public")
}

func (r *Relation) name() string {
	if r.Name != "" {
		return r.Name
	}
	if r.Table != nil {
		_, name := schema.SplitSchema(r.Table.Name)
		return name
	}
	return r.Virtual.Name
}

// tableIdents reads the spelling of a table name back from the text.
func (b *binder) tableIdents(r *pg.RangeVar) []identifier {
	var parts []string
	for _, p := range []string{r.Catalogname, r.Schemaname, r.Relname} {
		if p != "" {
			parts = append(parts, p)
		}
	}
	ids := b.stmt.Idents(int(r.Location))
	if !b.sameNames(ids, parts) {
		ids = nil
		for _, p := range parts {
			ids = append(ids, identifier{Name: p, Quoted: true})
		}
	}
	if b.pinot() {
		for i := range ids {
			ids[i].Quoted = false
		}
	}
	return ids
}

func (b *binder) undefinedTable(r *pg.RangeVar, id identifier, schemaName string) error {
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

func newQueryRelation(name string, q *query) *relation {
	rel := &relation{name: name, query: q}
	rel.addColumns(q.cols)
	return rel
}

func (r *relation) addColumns(cols []queryCol) {
	for _, c := range cols {
		r.cols = append(r.cols, relCol{name: c.name, typ: c.typ, hidden: c.hidden, record: c.record})
	}
}

func (b *binder) cteItem(c *cteDef, r *pg.RangeVar) (fromItem, []*nsItem, error) {
	c.refs++
	b.periodScans += c.periodScans
	rel := &relation{name: c.name, cte: c}
	rel.addColumns(c.cols)
	if r.Alias != nil {
		rel.name = r.Alias.Aliasname
		if err := rel.rename(names(r.Alias.Colnames)); err != nil {
			return nil, nil, at(err, int(r.Location))
		}
	}
	return single(rel, "")
}

func (b *binder) rangeSubselect(r *pg.RangeSubselect, sc *scope) (fromItem, []*nsItem, error) {
	sel := r.Subquery.GetSelectStmt()
	if sel == nil {
		return nil, nil, sqlerr.Unsupported("this kind of subquery in FROM")
	}
	outer := sc
	if !r.Lateral {
		// What stands before in FROM is hidden, but known for errors.
		outer = &scope{parent: sc.parent, ctes: sc.ctes, pending: sc.items}
	}
	q, err := b.query(sel, outer)
	if err != nil {
		return nil, nil, err
	}
	if err := b.settleQuery(q, -1); err != nil {
		return nil, nil, err
	}
	rel := newQueryRelation("", q)
	if r.Alias != nil {
		rel.name = r.Alias.Aliasname
		if err := rel.rename(names(r.Alias.Colnames)); err != nil {
			return nil, nil, err
		}
	}
	return single(rel, "")
}

// newFunctionRelation makes a function a relation. A single result column is named after the
// relation, unless the function names it, as jsonb_array_elements does.
func newFunctionRelation(name string, c *Call, ordinality bool) *relation {
	rel := &relation{name: name, call: c, ordinal: ordinality, scalar: !c.Fn.Set}
	switch {
	case len(c.Fn.SetCols) > 1:
		for _, s := range c.Fn.SetCols {
			rel.cols = append(rel.cols, relCol{name: s.Name, typ: s.Type})
		}
	case len(c.Fn.SetCols) == 1 && c.Fn.SetCols[0].Name != c.Fn.Name:
		rel.cols = append(rel.cols, relCol{name: c.Fn.SetCols[0].Name, typ: c.Typ})
	default:
		rel.cols = append(rel.cols, relCol{name: name, typ: c.Typ})
	}
	if ordinality {
		rel.cols = append(rel.cols, relCol{name: "ordinality", typ: schema.Int64})
	}
	return rel
}

// relationFunctions are PostgreSQL's functions behind system views: here the views are
// what there is.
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
func (b *binder) functionRelation(f *pg.FuncCall) (*relation, error) {
	parts := names(f.GetFuncname())
	if len(parts) == 0 || len(parts) > 1 && parts[0] != "pg_catalog" {
		return nil, nil
	}
	name := parts[len(parts)-1]
	view := relationFunctions[name]
	if view == "" {
		return nil, nil
	}
	found, err := b.opt.Catalog.Relation(b.ctx, "pg_catalog", view, true)
	if found == nil || err != nil {
		return nil, err
	}
	return newTableRelation(found, name), nil
}

func (b *binder) rangeFunction(r *pg.RangeFunction, sc *scope) (fromItem, []*nsItem, error) {
	if rel, err := b.functionRelation(r.Functions[0].GetList().GetItems()[0].GetFuncCall()); rel != nil || err != nil {
		if err == nil && r.Alias != nil {
			rel.name = r.Alias.Aliasname
			err = rel.rename(names(r.Alias.Colnames))
		}
		if err != nil {
			return nil, nil, err
		}
		return single(rel, "")
	}
	items := r.Functions[0].GetList().GetItems()
	if rel, err := b.historyOf(items[0].GetFuncCall()); rel != nil || err != nil {
		if err == nil && r.Alias != nil {
			rel.name = r.Alias.Aliasname
			err = rel.rename(names(r.Alias.Colnames))
		}
		if err != nil {
			return nil, nil, err
		}
		return single(rel, "")
	}
	defs := r.Coldeflist
	if len(items) > 1 {
		defs = append(defs, items[1].GetList().GetItems()...)
	}
	x := exprBinder{binder: b, sc: sc, clause: "functions in FROM"}
	if f := items[0].GetFuncCall(); f != nil && !r.Ordinality {
		if list := x.userFunctions(f); len(list) > 0 {
			rel, err := x.userRelation(list, f)
			if err != nil {
				return nil, nil, err
			}
			if r.Alias != nil {
				rel.name = r.Alias.Aliasname
				err = rel.rename(names(r.Alias.Colnames))
			}
			item, ns, _ := single(rel, "")
			return item, ns, err
		}
	}
	bind := x.tableFunction
	if len(defs) > 0 {
		bind = func(n *pg.Node) (*Call, string, error) { return x.recordSet(n, defs) }
	}
	if len(r.Functions) > 1 {
		bind = func(*pg.Node) (*Call, string, error) { return x.rowsFrom(r.Functions) }
	}
	call, name, err := bind(items[0])
	if err != nil {
		return nil, nil, err
	}
	var cols []string
	if r.Alias != nil {
		name, cols = r.Alias.Aliasname, names(r.Alias.Colnames)
	}
	rel := newFunctionRelation(name, call, r.Ordinality)
	if len(defs) == 1 {
		rel.cols[0].name = defs[0].GetColumnDef().Colname
	}
	if err := rel.rename(cols); err != nil {
		return nil, nil, err
	}
	return single(rel, "")
}

// tableFunction binds the call of a function in FROM.
func (x *exprBinder) tableFunction(n *pg.Node) (*Call, string, error) {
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
			one := syntax{f.Location}.call(name, a)
			lists[i] = &pg.Node{Node: &pg.Node_List{List: &pg.List{Items: []*pg.Node{one}}}}
		}
		return x.rowsFrom(lists)
	}
	e, err := x.populated(name, args, true, int(f.Location))
	if e == nil && err == nil {
		e, err = x.call(name, args, int(f.Location))
	}
	if err != nil {
		return nil, "", err
	}
	return e.(*Call), name, nil
}

// recordSet binds the call of a function whose columns a column definition list gives.
func (x *exprBinder) recordSet(n *pg.Node, defs []*pg.Node) (*Call, string, error) {
	f := n.GetFuncCall()
	if f == nil {
		return nil, "", sqlerr.Unsupported("a column definition list for an expression").At(nodeLoc(n))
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
		t, err := x.typeName(d.GetColumnDef().TypeName)
		if err != nil {
			return nil, "", err
		}
		cols[i] = fn.SetCol{Name: d.GetColumnDef().Colname, Type: t}
	}
	fun := jsonfn.RecordSet(name, exprTypes(args), cols)
	if fun == nil && len(args) > 0 && args[0].Type().ID == schema.TypeRecord {
		return nil, "", sqlerr.Unsupported("a column definition list for " + name).At(int(f.Location))
	}
	if fun == nil {
		return nil, "", sqlerr.New(sqlerr.SyntaxError, "a column definition list is only allowed for functions returning \"record\"").At(int(f.Location))
	}
	arg, err := x.coerce(args[0], fun.Args[0], false, int(f.Location))
	return &Call{Fn: fun, Args: []Expr{arg}, Typ: fun.Ret}, name, err
}

// tableExpr is CURRENT_USER and the like in FROM.
func (x *exprBinder) tableExpr(n *pg.Node) (*Call, string, error) {
	e, err := x.expr(n)
	if err != nil {
		return nil, "", err
	}
	c, ok := e.(*Call)
	if !ok {
		return nil, "", sqlerr.Unsupported("an expression in FROM").At(nodeLoc(n))
	}
	name, _ := x.figureName(n)
	return c, name, nil
}

var joinKinds = map[pg.JoinType]JoinKind{
	pg.JoinType_JOIN_INNER: JoinInner, pg.JoinType_JOIN_LEFT: JoinLeft,
	pg.JoinType_JOIN_RIGHT: JoinRight, pg.JoinType_JOIN_FULL: JoinFull,
}

func (b *binder) join(j *pg.JoinExpr, sc *scope) (fromItem, []*nsItem, error) {
	kind, ok := joinKinds[j.Jointype]
	if !ok {
		return nil, nil, sqlerr.Unsupported("this kind of join")
	}
	left, leftNames, err := b.fromItem(j.Larg, sc)
	if err != nil {
		return nil, nil, err
	}
	inner := &scope{parent: sc.parent, ctes: sc.ctes, items: slices.Clone(sc.items), pending: sc.pending}
	if kind == JoinInner || kind == JoinLeft {
		if err := addItems(inner, leftNames); err != nil {
			if j.Alias != nil { // the alias hides the inner names, so the statement is valid
				err = sqlerr.Unsupported("reusing a table name inside a join that has an alias")
			}
			return nil, nil, err
		}
	}
	right, rightNames, err := b.fromItem(j.Rarg, inner)
	if err != nil {
		return nil, nil, err
	}
	demanded := b.demanded
	b.demanded = nil
	item := &joinItem{kind: kind, left: left, right: right}
	if err := b.extendJoin(item, j); err != nil {
		return nil, nil, err
	}
	all := append(slices.Clone(leftNames), rightNames...)
	if err := addItems(&scope{}, all); err != nil {
		return nil, nil, err
	}
	using := names(j.UsingClause)
	if j.IsNatural {
		using = naturalColumns(leftNames, rightNames)
	}
	switch {
	case len(using) > 0 || j.IsNatural:
		if all, err = b.joinUsing(item, using, leftNames, rightNames, j); err != nil {
			return nil, nil, err
		}
	case j.Quals != nil:
		// The condition sees the two sides of the join only.
		x := exprBinder{binder: b, sc: &scope{parent: sc.parent, ctes: sc.ctes, items: all, pending: sc.items}, clause: "JOIN conditions"}
		cond, err := x.condition(j.Quals, "JOIN/ON")
		if err != nil {
			return nil, nil, err
		}
		item.on = Conjuncts(cond)
	}
	if n := b.joinWord(j).Match; n != nil {
		x := exprBinder{binder: b, sc: &scope{parent: sc.parent, ctes: sc.ctes, items: all, pending: sc.items}, clause: "JOIN conditions"}
		cond, err := x.condition(n.Node, "MATCH_CONDITION")
		if err != nil {
			return nil, nil, err
		}
		item.on = append(Conjuncts(cond), item.on...) // the first inequality selects the nearest row
	}
	if item.asof {
		if err := b.nearestWithin(item); err != nil {
			return nil, nil, err
		}
	}
	item.on, b.known = append(item.on, b.known...), nil
	if item.sequenced {
		if all, err = b.sequenced(item, all, leftNames, rightNames); err != nil {
			return nil, nil, err
		}
	}
	if item.kind == JoinSemi || item.kind == JoinAnti {
		all = leftNames // nothing else can be seen after it
	}
	if j.Alias != nil {
		all, err = aliasJoin(j.Alias, all)
	}
	return demanded.of(item), all, err
}

// aliasJoin hides what is inside (a JOIN b) AS name.
func aliasJoin(a *pg.Alias, items []*nsItem) ([]*nsItem, error) {
	j := &nsItem{name: a.Aliasname, relVisible: true, colsVisible: true}
	for _, it := range items {
		if it.colsVisible {
			j.cols = append(j.cols, it.columns(-1)...)
		}
	}
	cols := names(a.Colnames)
	if len(cols) > len(j.cols) {
		return nil, sqlerr.New(sqlerr.InvalidColumnReference, "table %q has %d columns available but %d columns specified",
			a.Aliasname, len(j.cols), len(cols))
	}
	for i, n := range cols {
		j.cols[i].name = n
	}
	return []*nsItem{j}, nil
}

// naturalColumns lists the column names that both sides of NATURAL JOIN have.
func naturalColumns(left, right []*nsItem) []string {
	var out []string
	for _, c := range visibleColumns(left) {
		for _, d := range visibleColumns(right) {
			if c.name == d.name && !slices.Contains(out, c.name) {
				out = append(out, c.name)
			}
		}
	}
	return out
}

func visibleColumns(items []*nsItem) []nsCol {
	var out []nsCol
	for _, it := range items {
		if it.colsVisible {
			out = append(out, it.columns(-1)...)
		}
	}
	return out
}

// joinUsing adds the equalities of USING and makes the join's own columns: the
// merged ones first, then the rest of both sides.
func (b *binder) joinUsing(item *joinItem, using []string, left, right []*nsItem, j *pg.JoinExpr) ([]*nsItem, error) {
	merged := &nsItem{colsVisible: true}
	var leftUsed, rightUsed []string
	for i, written := range using {
		// The tree does not say whether the name was quoted, but only a quoted one has capitals.
		id := identifier{Name: written, Quoted: !b.pinot() && written != lower(written)}
		if j.IsNatural {
			id.Quoted = true
		}
		l, name, err := usingColumn(left, id, "left")
		if err != nil {
			return nil, err
		}
		r, rightName, err := usingColumn(right, id, "right")
		if err != nil {
			return nil, err
		}
		leftUsed, rightUsed = append(leftUsed, name), append(rightUsed, rightName)
		op := "="
		if item.asof && i == len(using)-1 {
			op = ">="
		}
		cond, err := b.call(op, []Expr{l, r}, -1)
		if err != nil {
			return nil, err
		}
		item.on = append(item.on, cond)
		e, err := b.mergedColumn(item.kind, l, r)
		if err != nil {
			return nil, err
		}
		merged.cols = append(merged.cols, nsCol{name, e})
	}
	all := append(slices.Clone(left), right...)
	if j.JoinUsingAlias != nil { // it names only the merged columns
		all = append(all, &nsItem{name: j.JoinUsingAlias.Aliasname, relVisible: true, cols: slices.Clone(merged.cols)})
	}
	addRest := func(items []*nsItem, used []string) {
		for _, c := range visibleColumns(items) {
			if !slices.Contains(used, c.name) {
				merged.cols = append(merged.cols, c)
			}
		}
	}
	addRest(left, leftUsed)
	addRest(right, rightUsed)
	for i, it := range all {
		hidden := *it
		hidden.colsVisible = false
		all[i] = &hidden
	}
	return append(all, merged), nil
}

// usingColumn finds a column of USING in one side of a join, and returns its declared name too.
func usingColumn(items []*nsItem, id identifier, side string) (Expr, string, error) {
	e, m := (&scope{items: items}).column(id, -1)
	switch m {
	case noMatch:
		return nil, "", sqlerr.New(sqlerr.UndefinedColumn, "column %q specified in USING clause does not exist in %s table", id.Name, side)
	case doubleMatch:
		return nil, "", sqlerr.New(sqlerr.AmbiguousColumn, "common column name %q appears more than once in %s table", id.Name, side)
	}
	cols := visibleColumns(items)
	if i, m := findName(len(cols), func(i int) (string, bool) { return cols[i].name, true }, id); m != noMatch {
		return e, cols[i].name, nil
	}
	return e, id.Name, nil // a hidden column
}

// mergedColumn is the value of a USING column: that of the side that is always
// there, of whichever is there for FULL.
func (b *binder) mergedColumn(kind JoinKind, l, r Expr) (Expr, error) {
	switch kind {
	case JoinRight:
		return r, nil
	case JoinFull:
		list, t, err := b.commonType([]Expr{l, r}, "JOIN/USING", func(int) int { return -1 })
		if err != nil {
			return nil, err
		}
		return coalesceOf(list, t), nil
	}
	if l.Type() != r.Type() {
		if t, ok := pgtype.CommonType([]schema.Type{l.Type(), r.Type()}); ok && t != l.Type() {
			return &Cast{Arg: l, Typ: t}, nil
		}
	}
	return l, nil
}
