package sqlbind

import (
	"slices"
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// HISTORY(table) and DIFF(table, a, b) expand to ordinary queries over the states of a temporal
// table.

// historyOf returns the relation that HISTORY or DIFF in FROM stands for, nil for other functions.
func (b *binder) historyOf(f *pg.FuncCall) (*logical.Relation, error) {
	parts := sqltree.NameParts(f.GetFuncname())
	if len(parts) != 1 || parts[0] != "history" && parts[0] != "diff" || len(f.Args) == 0 || f.Args[0].GetColumnRef() == nil {
		return nil, nil
	}
	loc := int(f.Location)
	table := sqltree.NameParts(f.Args[0].GetColumnRef().Fields)
	if len(table) == 0 || len(table) > 2 {
		return nil, sqlerr.New(sqlerr.SyntaxError, "%s requires a table name", strings.ToUpper(parts[0])).At(loc)
	}
	space := ""
	if len(table) == 2 {
		space = table[0]
	}
	found, err := b.opt.Catalog.Relation(b.Ctx, space, table[len(table)-1], false)
	switch {
	case err != nil:
		return nil, typecheck.ErrorAt(err, loc)
	case found == nil:
		return nil, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", strings.Join(table, ".")).At(loc)
	case found.Table.Temporal() == nil:
		return nil, sqlerr.New(sqlerr.WrongObjectType, "%q is not a temporal table", found.Qualifier()).At(loc)
	}
	if space, _ = schema.SplitSchema(found.Table.Name); space == "" {
		space = schema.PublicSchema
	}
	expand := b.historyQuery
	if parts[0] == "diff" {
		expand = b.diffQuery
	}
	stmt, err := expand(found.Table, space, found.Qualifier(), f)
	if err != nil {
		return nil, typecheck.ErrorAt(err, loc)
	}
	var q *logical.Query
	err = b.within(stmt, b.opt.Catalog, strings.ToUpper(parts[0]), func(sel *pg.SelectStmt) (err error) {
		if q, err = b.query(sel, nil); err == nil {
			err = b.ResolveUnknownColumns(q, -1)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return logical.NewQueryRelation(parts[0], q), nil
}

func (b *binder) historyQuery(t *schema.Table, space, name string, f *pg.FuncCall) (*sql.Statement, error) {
	if len(f.Args) != 1 {
		return nil, sqlerr.New(sqlerr.SyntaxError, "HISTORY requires a table name")
	}
	return history(t, space, name, b.stmt.Shadowed(int(f.Location))), nil
}

// history returns the query for HISTORY(table): every version of every row, with the commits between
// which it was current and the author of the first one. shadowed includes the versions that were
// overwritten within their own commit.
func history(t *schema.Table, space, name string, shadowed bool) *sql.Statement {
	// Both aliases are only used as qualifiers, so no column can collide with them.
	const rows, commits = "t", "c"
	var q sql.Select
	for i := range t.Schema.Fields {
		q.Columns = append(q.Columns, sql.Column(rows, t.Schema.Fields[i].Name))
	}
	if t.Temporal().Forward {
		q.Columns = append(q.Columns, sql.As(sql.Column(rows, "_valid_to"), "valid_to"))
	}
	for _, c := range []string{"sys_from", "sys_to", "asserted_at"} {
		q.Columns = append(q.Columns, sql.As(sql.Column(rows, "_"+c), c))
	}
	q.Columns = append(q.Columns, sql.Column(commits, "author"), sql.Column(commits, "message"))
	all := &sql.TimeClause{Kind: sql.TimeAll}
	if shadowed {
		all.Kind = sql.TimeShadowed
	}
	var tree sql.Builder
	versions := sql.From(tree.WithTimes(sql.Table(space, name, rows), sql.Times{System: all}))[0]
	q.From = sql.LeftJoin(versions, sql.Table("system", "commits", commits), sql.Equal(sql.Column(commits, "commit"), sql.Column(rows, "_sys_from")))
	return tree.Statement(q.Node())
}

// diffQuery parses the result of diffText.
func (b *binder) diffQuery(t *schema.Table, space, name string, f *pg.FuncCall) (*sql.Statement, error) {
	d := b.stmt.DiffOf(int(f.Location))
	if d == nil {
		return nil, sqlerr.New(sqlerr.SyntaxError, "DIFF requires a table and two points in time, as in DIFF(t, VERSION 1, VERSION 2)")
	}
	if d.Keys != "" {
		if err := b.checkKeysPredicate(d.Keys, t.Temporal().Key, sql.Table(space, name, "")); err != nil {
			return nil, err
		}
	}
	list, err := sql.Parse(diffText(t, sqltree.QuoteIdentifier(space)+"."+sqltree.QuoteIdentifier(name), d, b.hasExpiredHistory(t)), false)
	if err != nil {
		return nil, err
	}
	return &list[0], nil
}

// validTimeFilter returns the WHERE clause that restricts DIFF to the requested valid time.
func validTimeFilter(d *sql.Diff) string {
	switch {
	case d.ValidFrom == "":
		return ""
	case d.ValidTo == "":
		return " WHERE r.valid_from <= " + d.ValidFrom + " AND " + d.ValidFrom + " < r.valid_to"
	case d.Valid == sql.TimeBetween:
		return " WHERE r.valid_from <= " + d.ValidTo + " AND " + d.ValidFrom + " < r.valid_to"
	}
	return " WHERE r.valid_from < " + d.ValidTo + " AND " + d.ValidFrom + " < r.valid_to"
}

// diffText returns the SQL that compares two states of a table. It splits the valid-time periods at
// the boundaries of both states, compares each piece, and coalesces adjacent pieces with the same
// change.
// expired is true if part of the table's history has expired.
func diffText(t *schema.Table, from string, d *sql.Diff, expired bool) string {
	x := t.Temporal()
	// The table's columns are renamed to _k0_, _v0_ and so on where the table is read, and get their
	// names back in the result. No name inside the query can therefore collide with one of them.
	var key, rest, keyNames, restNames, sources []string
	for i := range t.Schema.Fields {
		switch name := t.Schema.Fields[i].Name; {
		case x.InKey(name):
			key, keyNames = append(key, "_k"+strconv.Itoa(len(key))+"_"), append(keyNames, sqltree.QuoteIdentifier(name))
			sources = append(sources, sqltree.QuoteIdentifier(name)+" AS "+key[len(key)-1])
		case name != x.ValidFrom && name != x.ValidTo:
			rest, restNames = append(rest, "_v"+strconv.Itoa(len(rest))+"_"), append(restNames, name)
			sources = append(sources, sqltree.QuoteIdentifier(name)+" AS "+rest[len(rest)-1])
		}
	}
	keys, source, where := strings.Join(key, ", "), strings.Join(sources, ", ")+", ", ""
	if d.Keys != "" {
		where = " WHERE (" + d.Keys + ")"
	}
	var results []string
	for i, k := range key {
		results = append(results, "r."+k+" AS "+keyNames[i])
	}
	results = append(results, "r.valid_from, r.valid_to, r.change")
	for i, v := range rest {
		results = append(results, "r.old_"+v+" AS "+sqltree.QuoteIdentifier("old_"+restNames[i]), "r.new_"+v+" AS "+sqltree.QuoteIdentifier("new_"+restNames[i]))
	}
	each := func(list []string, sep string, f func(string) string) string {
		out := make([]string, len(list))
		for i, s := range list {
			out[i] = f(s)
		}
		return strings.Join(out, sep)
	}
	same := func(side string) string {
		return each(key, " AND ", func(k string) string { return side + "." + k + " = c." + k }) + " AND " + side + "._from_ <= c._from_ AND c._from_ < " + side + "._to_"
	}
	cols := each(rest, "", func(n string) string { return sqltree.QuoteIdentifier(n) + ", " })
	changes := " FOR SYSTEM_TIME CHANGES " + d.From + " TO " + d.To
	if !expired {
		changes += " WITH CURRENT SCHEMA" // signals that both states are derived from the changes
	}
	state := func(at, other, bound string) string {
		if expired { // a state may be retained without the changes since
			return "(SELECT " + source + "_valid_from AS _from_, _valid_to AS _to_ FROM " + from + " FOR SYSTEM_TIME AS OF " + at + " UNLIKE " + other + where + ")"
		}
		// The changes contain both states where they differ: rows of the old state have no
		// _sys_from, and rows of the new state have no _sys_to.
		return "(SELECT " + keys + ", " + cols + "_from_, _to_ FROM h WHERE " + bound + " IS NULL)"
	}
	values := each(rest, "", func(n string) string {
		return ", a." + sqltree.QuoteIdentifier(n) + " AS " + sqltree.QuoteIdentifier("old_"+n) + ", z." + sqltree.QuoteIdentifier(n) + " AS " + sqltree.QuoteIdentifier("new_"+n)
	})
	differs := "(a._from_ IS NULL) <> (z._from_ IS NULL)" + each(rest, "", func(n string) string {
		return " OR a." + sqltree.QuoteIdentifier(n) + " IS DISTINCT FROM z." + sqltree.QuoteIdentifier(n)
	})
	outs := each(rest, "", func(n string) string {
		return ", " + sqltree.QuoteIdentifier("old_"+n) + ", " + sqltree.QuoteIdentifier("new_"+n)
	})
	lagged := each(rest, "", func(n string) string {
		return " AND lag(" + sqltree.QuoteIdentifier("old_"+n) + ") OVER w IS NOT DISTINCT FROM " + sqltree.QuoteIdentifier("old_"+n) + " AND lag(" + sqltree.QuoteIdentifier("new_"+n) + ") OVER w IS NOT DISTINCT FROM " + sqltree.QuoteIdentifier("new_"+n)
	})
	changed := each(rest, ", ", func(n string) string {
		return "CASE WHEN change = 'CHANGED' AND " + sqltree.QuoteIdentifier("old_"+n) + " IS DISTINCT FROM " + sqltree.QuoteIdentifier("new_"+n) + " THEN '" + strings.ReplaceAll(restNames[slices.Index(rest, n)], "'", "''") + "' END"
	})
	columns := "NULL::text[]"
	if len(rest) > 0 {
		columns = "array_remove(ARRAY[" + changed + "]::text[], NULL)"
	}
	of := func(side string) string { return each(key, "", func(k string) string { return side + "." + k + ", " }) }
	together := func(side string) string {
		return each(key, "", func(k string) string { return side + "." + k + " = r." + k + " AND " })
	}
	return "WITH h AS (SELECT " + source + "_valid_from AS _from_, _valid_to AS _to_, _sys_from, _sys_to FROM " + from + changes + where + ")" +
		", a AS " + state(d.From, d.To, "_sys_from") + ", z AS " + state(d.To, d.From, "_sys_to") +
		", cuts AS (SELECT " + keys + ", _from_ FROM a UNION SELECT " + keys + ", _to_ FROM a UNION SELECT " + keys + ", _from_ FROM z UNION SELECT " + keys + ", _to_ FROM z)" +
		", c AS (SELECT " + keys + ", _from_, lead(_from_) OVER (PARTITION BY " + keys + " ORDER BY _from_) AS _to_ FROM cuts)" +
		", d AS (SELECT " + of("c") + "c._from_, c._to_, CASE WHEN a._from_ IS NULL THEN 'ADDED' WHEN z._from_ IS NULL THEN 'REMOVED' ELSE 'CHANGED' END AS change" + values +
		" FROM c LEFT JOIN a ON " + same("a") + " LEFT JOIN z ON " + same("z") + " WHERE c._to_ IS NOT NULL AND (" + differs + "))" +
		", g AS (SELECT *, CASE WHEN lag(_to_) OVER w = _from_ AND lag(change) OVER w = change" + lagged + " THEN 0 ELSE 1 END AS _begins_ FROM d WINDOW w AS (PARTITION BY " + keys + " ORDER BY _from_))" +
		", n AS (SELECT *, sum(_begins_) OVER (PARTITION BY " + keys + " ORDER BY _from_) AS _run_ FROM g)" +
		", r AS (SELECT " + keys + ", min(_from_) AS valid_from, max(_to_) AS valid_to, change" + outs + ", " + columns + " AS changed_columns FROM n GROUP BY " + keys + ", _run_, change" + outs + ")" +
		// Collect the commits that added or superseded rows in each changed period.
		", j AS (SELECT " + of("r") + "r.valid_from, h._sys_from, h._sys_to FROM r JOIN h ON " + together("h") + "h._from_ < r.valid_to AND r.valid_from < h._to_)" +
		", m AS (SELECT " + keys + ", valid_from, array_agg(DISTINCT _commit_ ORDER BY _commit_) AS commits FROM (SELECT " + keys + ", valid_from, _sys_from AS _commit_ FROM j" +
		" UNION ALL SELECT " + keys + ", valid_from, _sys_to FROM j) AS u WHERE _commit_ IS NOT NULL GROUP BY " + keys + ", valid_from)" +
		" SELECT " + strings.Join(results, ", ") + ", r.changed_columns, m.commits FROM r LEFT JOIN m ON " + together("m") + "m.valid_from = r.valid_from" + validTimeFilter(d)
}

// hasExpiredHistory reports whether part of a table's history has expired.
func (b *binder) hasExpiredHistory(t *schema.Table) bool {
	b.uncacheable = true // the plan depends on the current horizon
	if b.Ctx.Session == nil {
		return false
	}
	commit, _ := b.Ctx.Session.KnownSince(t.ID)
	return commit > 0
}

// checkKeysPredicate rejects a KEYS WHERE predicate that references non-key columns. Such a
// predicate could match only one of the two versions of a changed row.
func (b *binder) checkKeysPredicate(cond string, key []string, table *pg.RangeVar) error {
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
		_, err := b.query(sel, nil)
		return err
	})
}
