package desugar

import (
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/sql"
)

// History returns the query for HISTORY(table): every version of every row, with the commits between
// which it was current and the author of the first one. shadowed includes the versions that were
// overwritten within their own commit.
func History(t *schema.Table, space, name string, shadowed bool) *sql.Statement {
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

// DiffText returns the SQL that compares two states of a table. It splits the valid-time periods at
// the boundaries of both states, compares each piece, and coalesces adjacent pieces with the same
// change.
// expired is true if part of the table's history has expired.
func DiffText(t *schema.Table, from string, d *sql.Diff, expired bool) string {
	x := t.Temporal()
	// The table's columns are renamed to _k0_, _v0_ and so on where the table is read, and get their
	// names back in the result. No name inside the query can therefore collide with one of them.
	var key, rest, keyNames, restNames, sources []string
	for i := range t.Schema.Fields {
		switch name := t.Schema.Fields[i].Name; {
		case x.InKey(name):
			key, keyNames = append(key, "_k"+strconv.Itoa(len(key))+"_"), append(keyNames, sqlquote.Ident(name))
			sources = append(sources, sqlquote.Ident(name)+" AS "+key[len(key)-1])
		case name != x.ValidFrom && name != x.ValidTo:
			rest, restNames = append(rest, "_v"+strconv.Itoa(len(rest))+"_"), append(restNames, name)
			sources = append(sources, sqlquote.Ident(name)+" AS "+rest[len(rest)-1])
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
		results = append(results, "r.old_"+v+" AS "+sqlquote.Ident("old_"+restNames[i]), "r.new_"+v+" AS "+sqlquote.Ident("new_"+restNames[i]))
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
	cols := each(rest, "", func(n string) string { return sqlquote.Ident(n) + ", " })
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
		return ", a." + sqlquote.Ident(n) + " AS " + sqlquote.Ident("old_"+n) + ", z." + sqlquote.Ident(n) + " AS " + sqlquote.Ident("new_"+n)
	})
	differs := "(a._from_ IS NULL) <> (z._from_ IS NULL)" + each(rest, "", func(n string) string {
		return " OR a." + sqlquote.Ident(n) + " IS DISTINCT FROM z." + sqlquote.Ident(n)
	})
	outs := each(rest, "", func(n string) string {
		return ", " + sqlquote.Ident("old_"+n) + ", " + sqlquote.Ident("new_"+n)
	})
	lagged := each(rest, "", func(n string) string {
		return " AND lag(" + sqlquote.Ident("old_"+n) + ") OVER w IS NOT DISTINCT FROM " + sqlquote.Ident("old_"+n) + " AND lag(" + sqlquote.Ident("new_"+n) + ") OVER w IS NOT DISTINCT FROM " + sqlquote.Ident("new_"+n)
	})
	changed := each(rest, ", ", func(n string) string {
		return "CASE WHEN change = 'CHANGED' AND " + sqlquote.Ident("old_"+n) + " IS DISTINCT FROM " + sqlquote.Ident("new_"+n) + " THEN " + sqlquote.Literal(restNames[slices.Index(rest, n)]) + " END"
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
