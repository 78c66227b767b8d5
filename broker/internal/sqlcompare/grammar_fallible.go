package sqlcompare

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// The grammar divides by values of kind kDivisor and casts values of kind kDigits to integers. Every
// table has two columns of each kind. d and g have bad values only in deleted rows. dirty_d and dirty_g
// have them in visible rows, and are read only behind a guard: a condition that removes those rows.
//
// INVARIANT: no expression fails for a row that counts, so every such error is a bug.
const (
	kDivisor kind = "int4"    // an integer other than zero
	kDigits  kind = "varchar" // the text of an integer

	badDivisor = "0"
	badDigits  = "n/a"
)

// guard returns a condition that removes the rows with bad values from the table with the given alias.
// Some guards can fail themselves as far as the planner knows, so only their position protects them.
func (g *grammar) guard(alias string) string {
	divisor := oneOf(g.r, "@dirty_d <> 0", "@dirty_d > 0", "@dirty_d IN (1, 2, 3)", "abs(@dirty_d) > 0", "@dirty_d + coalesce(@k, 0) * 0 > 0")
	digits := oneOf(g.r, "@dirty_g <> 'n/a'", `@dirty_g ~ '^\d+$'`, "length(@dirty_g) = 1", "@dirty_g || coalesce(@s, '') NOT LIKE 'n%'")
	return strings.ReplaceAll(divisor+" AND "+digits, "@", alias+".")
}

// guardedTable returns a derived table like table, whose columns d and g are the guarded dirty columns.
func (g *grammar) guardedTable(table relation) relation {
	alias := g.alias("q")
	list := strings.NewReplacer(", d,", ", dirty_d AS d,", ", g", ", dirty_g AS g").Replace(columnNames(table.cols))
	return relation{fmt.Sprintf("(SELECT %s, dirty_d, dirty_g FROM %s %s WHERE %s)", list, table.name, alias, g.guard(alias)), table.cols}
}

// tableAlias returns the alias of a table in the FROM clause of s, or "" if it has none.
func (g *grammar) tableAlias(s scope) string {
	if alias, ok := strings.CutSuffix(pickKind(g.r, s.local(), kDivisor), ".d"); ok {
		return alias
	}
	return ""
}

// guardedCondition returns a guard, followed by a condition that reads the dirty columns of the table
// with the given alias. Shrink cannot remove the guard alone.
func (g *grammar) guardedCondition(s scope, alias string) *Syntax {
	dirty := s.with([]col{{alias + ".dirty_d", kDivisor}, {alias + ".dirty_g", kDigits}})
	fallible := oneOf(g.r,
		seq(g.leaf(s, kInt), " / ", alias, ".dirty_d < 2"),
		seq("6 / ", alias, ".dirty_d > 2"),
		seq(alias, ".dirty_g::int <= ", g.leaf(s, kInt)),
		g.expr(dirty, kBool, 2))
	return seq(g.guard(alias), " AND ", fallible)
}

// insertBadRow returns a statement that adds a row with bad values in d and g. deleteBadRow returns
// the statement that must remove it before any query runs.
func (t *Table) insertBadRow() string {
	return fmt.Sprintf("INSERT INTO %s (k, v, w, d, g, dirty_d, dirty_g) VALUES (1, 1, 1, %s, '%s', 1, '1')", t.Name, badDivisor, badDigits)
}

func (t *Table) deleteBadRow() string { return "DELETE FROM " + t.Name + " WHERE d = " + badDivisor }

// largeTable returns the statements that create a table with thousands of rows, of which only two have
// bad values.
func largeTable(name string) []string {
	table := Table{Name: name, Cols: datasetColumns}
	return append(table.statements(), fmt.Sprintf(`INSERT INTO %s (k, v, w, s, d, g, dirty_d, dirty_g)
		SELECT i %% 5, i %% 4, i %% 3, 'a', 1 + i %% 3, (i %% 7)::text,
			CASE i WHEN 1001 THEN %s ELSE 1 + i %% 3 END, CASE i WHEN 2002 THEN '%s' ELSE (i %% 7)::text END
		FROM generate_series(1, 5000) i`, name, badDivisor, badDigits))
}

// scanQuery generates an aggregation over the table of largeTable, with fallible conditions and
// arguments, but without joins and subqueries.
func (d *Dataset) scanQuery(seed uint64, name string) *Syntax {
	g := d.grammar(rand.New(rand.NewPCG(seed, 43)), 0)
	g.focus = oneOf(g.r, kDivisor, kDigits)
	table := relation{name, g.tables[0].cols}
	s := scope{}.with(qualified("x", table.cols))
	cond := g.guardedCondition(s, "x")
	if g.oneIn(2) {
		cond = g.expr(s, kBool, 2)
	}
	if g.oneIn(3) {
		table = g.guardedTable(table)
	}
	return seq("SELECT count(*), sum(", g.expr(s, kInt, 1), ") FROM ", table.name, " x WHERE ", cond, optional(" GROUP BY ", g.expr(s, kInt, 1), " + 0"))
}
