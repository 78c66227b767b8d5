package sqlbind

import (
	"cmp"
	"context"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// HISTORY(table) and DIFF(table, a, b) expand to ordinary queries over the states of a temporal
// table.

// historyOf returns the relation that HISTORY or DIFF in FROM stands for, nil for other functions.
func (b *binder) historyOf(f *pg.FuncCall, sc *scope) (*logical.Relation, error) {
	function, relation := sql.HistoryCall(f)
	if relation == nil {
		return nil, nil
	}
	loc := int(f.Location)
	table := sqltree.NameParts(relation.Fields)
	if len(table) == 0 || len(table) > 2 {
		return nil, sqlerr.New(sqlerr.SyntaxError, "%s requires a table name", strings.ToUpper(function)).At(loc)
	}
	space, name := "", table[len(table)-1]
	if len(table) == 2 {
		space = table[0]
	}
	found, err := b.opt.Catalog.Relation(b.Ctx, space, name, false)
	switch {
	case err != nil:
		return nil, typecheck.ErrorAt(err, loc)
	case found == nil:
		return nil, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", strings.Join(table, ".")).At(loc)
	case found.View != nil:
		space, name = found.View.Schema, found.View.Name
	case found.Table == nil || !found.Table.Model().KeepsHistory():
		return nil, sqlerr.New(sqlerr.WrongObjectType, "%q is not a temporal table", name).At(loc)
	default:
		space, _ = schema.SplitSchema(found.Table.Name)
		name = found.Qualifier()
	}
	space = cmp.Or(space, schema.PublicSchema)
	if found.View == nil {
		// In the query for a table, the table's own columns could capture a reference to an outer query.
		sc = sc.OnlyCTEs()
	}
	defer func(outer plan.Catalog) { b.opt.Catalog = outer }(b.opt.Catalog)
	b.opt.Catalog = resolvedCatalog{b.opt.Catalog, space, name, found}
	var stmt *sql.Statement
	switch {
	case found.View != nil:
		rel, err := b.viewHistory(function, sql.Table(space, name, ""), f, sc)
		return rel, typecheck.ErrorAt(err, loc)
	case function == "diff":
		stmt, err = b.diffQuery(found, space, name, f, sc)
	default:
		stmt, err = b.historyQuery(found, space, name, f)
	}
	if err != nil {
		return nil, typecheck.ErrorAt(err, loc)
	}
	restricted := len(b.restricted)
	q, err := b.bindGenerated(strings.ToUpper(function), stmt, sc, nil)
	if err != nil {
		return nil, err
	}
	if function == "diff" && masksKey(b.restricted[restricted:], found) {
		return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for DIFF of table %s", name).
			WithDetail("DIFF matches rows by their key, and a key column is masked.").At(loc)
	}
	rel := logical.NewQueryRelation(function, q)
	if function == "history" { // its columns start with those of the table
		rel.Dropped = logical.NewTableRelation(found, name).Dropped
	} else {
		rel.Dropped = droppedFromDiff(found)
	}
	return rel, nil
}

// droppedFromDiff returns the columns that DIFF of a table has lost with the table's dropped columns, at the
// positions that desugarDiff gave them.
func droppedFromDiff(r *plan.Relation) (dropped []logical.DroppedColumn) {
	compared := withKnownColumns(storedexpr.WithoutComputedOnRead(r.Table), r.Columns)
	x := compared.Temporal()
	position := len(x.Key) + 1 // the key and "change"
	if !x.SystemOnly() {
		position += 2
	}
	for _, c := range r.Columns {
		switch {
		case r.Table.Schema.IndexID(c.ID) < 0:
			dropped = append(dropped, logical.DroppedColumn{Name: "old_" + c.Name, Position: position},
				logical.DroppedColumn{Name: "new_" + c.Name, Position: position + 1})
		case compared.Schema.IndexID(c.ID) < 0, x.InKey(c.Name), c.Name == x.ValidFrom, c.Name == x.ValidTo:
			continue
		}
		position += 2
	}
	return dropped
}

// masksKey reports whether one of the scans applies a mask to a key column of a temporal table.
func masksKey(scans []restrictedItem, table *plan.Relation) bool {
	for _, ri := range scans {
		if scanned := ri.item.Rel.Table; scanned == nil || scanned.OID != table.OID {
			continue
		}
		for _, f := range table.Table.Schema.Fields {
			if ri.Masks[f.ID] != nil && table.Table.Temporal().InKey(f.Name) {
				return true
			}
		}
	}
	return false
}

// resolvedCatalog wraps a catalog so that one relation also resolves under its current name. This
// matters inside a view, whose catalog knows relations only by the names they had when the view was
// created.
type resolvedCatalog struct {
	plan.Catalog
	space, name string
	found       *plan.Relation
}

// Relation implements plan.Catalog.
func (c resolvedCatalog) Relation(ctx context.Context, space, name string, quoted bool) (*plan.Relation, error) {
	if space == c.space && name == c.name {
		return c.found, nil
	}
	return c.Catalog.Relation(ctx, space, name, quoted)
}

// bindGenerated implements bindFunc.
func (b *binder) bindGenerated(what string, stmt *sql.Statement, sc *scope, trusted plan.Catalog) (q *logical.Query, err error) {
	err = b.within(stmt, b.opt.Catalog, what, func(sel *pg.SelectStmt) (err error) {
		if trusted != nil {
			b.opt.Catalog, b.opt.Guard, b.Dialect, b.PinotRules = trusted, nil, fn.Postgres, plan.PinotRules{}
			b.opt.ResolveAtTag = nil
		}
		if q, err = b.query(sel, sc); err == nil {
			err = b.ResolveUnknownColumns(q, -1)
		}
		return err
	})
	return q, err
}

// viewHistory binds the function "history" or "diff" of a view.
func (b *binder) viewHistory(function string, name *pg.RangeVar, f *pg.FuncCall, sc *scope) (*logical.Relation, error) {
	restricted, barriers := len(b.restricted), len(b.barriers)
	view, err := inspectView(b.bindGenerated, name)
	// Inspect binds the view only to analyze it, and that query never runs. Discard the row-level
	// security work that binding it queued in b.restricted and b.barriers.
	b.restricted, b.barriers = b.restricted[:restricted], b.barriers[:barriers]
	if err == nil && len(view.columns) <= maxTargets { // nested views must not double the limit repeatedly
		b.widestTable = max(b.widestTable, len(view.columns))
	}
	switch {
	case err != nil:
		return nil, err
	case function == "diff":
		return view.Diff(b.stmt.DiffOf(f), sc)
	case len(f.Args) != 1 || b.stmt.Shadowed(f):
		return nil, sqlerr.New(sqlerr.SyntaxError, "HISTORY of a view does not accept additional arguments or WITH SHADOWED")
	}
	b.uncacheable = true // the plan depends on how much history has expired
	return view.History(b.Ctx)
}

// withKnownColumns returns a temporal table as a stored definition knows it: with only the given columns, under the
// given names. It returns t if columns is nil. The result is suitable only for generating a query.
func withKnownColumns(t *schema.Table, columns []plan.KnownColumn) *schema.Table {
	if columns == nil {
		return t
	}
	known, names := &schema.Schema{}, map[string]string{}
	for _, c := range columns {
		if i := t.Schema.IndexID(c.ID); i >= 0 {
			f := t.Schema.Fields[i]
			names[f.Name], f.Name = c.Name, c.Name
			known.Fields = append(known.Fields, f)
		}
	}
	now := t.Temporal()
	x := &schema.Temporal{Forward: now.Forward, ValidFrom: cmp.Or(names[now.ValidFrom], now.ValidFrom), ValidTo: cmp.Or(names[now.ValidTo], now.ValidTo)}
	for _, name := range now.Key {
		x.Key = append(x.Key, names[name])
	}
	return &schema.Table{Schema: known, Config: &schema.TableConfig{Temporal: x}}
}

func (b *binder) historyQuery(r *plan.Relation, space, name string, f *pg.FuncCall) (*sql.Statement, error) {
	if len(f.Args) != 1 {
		return nil, sqlerr.New(sqlerr.SyntaxError, "HISTORY requires a table name")
	}
	return desugarHistory(withKnownColumns(r.Table, r.Columns), space, name, b.stmt.Shadowed(f)), nil
}

func (b *binder) diffQuery(r *plan.Relation, space, name string, f *pg.FuncCall, sc *scope) (*sql.Statement, error) {
	t, d := r.Table, b.stmt.DiffOf(f)
	compared := withKnownColumns(storedexpr.WithoutComputedOnRead(t), r.Columns)
	if d == nil {
		return nil, sqlerr.New(sqlerr.SyntaxError, "DIFF requires a table and two points in time, as in DIFF(t, VERSION 1, VERSION 2)")
	}
	if d.Key != nil {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "the KEY clause of DIFF is allowed only for a view")
	}
	if d.ValidFromKind != sql.PointTime || d.ValidToKind != sql.PointTime {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "TAG and VERSION are not supported as VALID_TIME bounds when DIFF reads a table")
	}
	if d.Keys.Text != "" {
		if err := b.checkKeysPredicate(d.Keys.Text, compared.Temporal().Key, sql.Table(space, name, ""), sc); err != nil {
			return nil, err
		}
	}
	if d.ValidFrom.Text == "" && d.Valid != sql.TimeAll && !t.Temporal().SystemOnly() && b.opt.Tags != nil {
		var err error
		if d, err = b.withValidTimeOfTags(*d, t.ValidType(), sc); err != nil {
			return nil, err
		}
	}
	return desugarDiff(compared, space, name, d, b.hasExpiredHistory(t))
}

// withValidTimeOfTags restricts the DIFF of a table to the valid time of the tags that it compares. The
// tags must agree, because a row of the result describes one period in both states.
func (b *binder) withValidTimeOfTags(d sql.Diff, typ schema.Type, sc *scope) (*sql.Diff, error) {
	var times []string
	for _, state := range []struct {
		kind sql.PointKind
		text string
	}{{d.FromKind, d.From.Text}, {d.ToKind, d.To.Text}} {
		if state.kind != sql.PointTag {
			continue
		}
		at, err := b.validTimeOfTag(state.text, typ, sc)
		if err != nil {
			return nil, err
		}
		times = append(times, at)
	}
	if len(times) == 2 && times[0] != times[1] {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "DIFF of a table requires a VALID_TIME argument if its tags have different valid times").
			WithHint("To compare each tag at its own valid time, use DIFF on a view of the table.")
	}
	d.Valid, d.ValidFrom = sql.TimeAsOf, sql.Excerpt{Text: cmp.Or(times...)}
	return &d, nil
}

// validTimeOfTag returns an SQL literal for the valid time of the tag that an SQL expression names, or ""
// if the tag has none.
func (b *binder) validTimeOfTag(expression string, typ schema.Type, sc *scope) (string, error) {
	var tree sql.Builder
	name, err := tree.Expression(expression)
	if err != nil {
		return "", err
	}
	var tag *plan.TimeClause
	err = b.within(tree.Statement(name), b.opt.Catalog, "DIFF", func(*pg.SelectStmt) (err error) {
		tag, err = b.timeClause(&sql.TimeClause{From: sql.TimePoint{Kind: sql.PointTag, Node: name}}, typ, "DIFF", sc)
		return err
	})
	if err != nil {
		return "", err
	}
	constant, ok := norm.Fold(b.Ctx, tag.From.Expr, false).(*plan.Const)
	if !ok {
		return "", sqlerr.New(sqlerr.FeatureNotSupported, "DIFF of a table requires a VALID_TIME argument if the name of a tag is not a constant").
			WithHint("To compare each tag at its own valid time, use DIFF on a view of the table.")
	}
	valid, err := b.opt.Tags.ValidTime(string(constant.Value.B))
	if valid == "" || err != nil {
		return "", err
	}
	// A tag's time must not depend on the session's TimeZone or DateStyle.
	neutral := &fn.Context{Context: b.Ctx.Context}
	at, err := textio.ParseText(neutral, []byte(valid), typ)
	if err != nil {
		return "", err
	}
	return sqlquote.Literal(textio.FormatValue(neutral, at)), nil
}

// hasExpiredHistory reports whether part of a table's history has expired.
func (b *binder) hasExpiredHistory(t *schema.Table) bool {
	b.uncacheable = true // the plan depends on how much history has expired
	if b.Ctx.Session == nil {
		return false
	}
	commit, _ := b.Ctx.Session.KnownSince(t.ID)
	return commit > 0
}

// checkKeysPredicate rejects a KEYS WHERE predicate that references non-key columns. Such a
// predicate could match only one of the two versions of a changed row.
func (b *binder) checkKeysPredicate(cond string, key []string, table *pg.RangeVar, sc *scope) error {
	var tree sql.Builder
	where, err := tree.Expression(cond)
	if err != nil {
		return err
	}
	keys := sql.Select{From: sql.From(table)}
	for _, name := range key {
		keys.Columns = append(keys.Columns, sql.Column(name))
	}
	q := sql.Select{From: []*pg.Node{keys.As(tree.Alias("keys"))}, Where: []*pg.Node{where}}
	return b.within(tree.Statement(q.Node()), b.opt.Catalog, "KEYS WHERE", func(sel *pg.SelectStmt) error {
		_, err := b.query(sel, sc)
		return err
	})
}
