package sqlcompare

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// JoinStatement returns a random SELECT with inner and outer joins on keys of various types, and
// with correlated subqueries.
func JoinStatement(seed uint64) string {
	g := &generator{r: rand.New(rand.NewPCG(seed, 23))}
	from, conds := g.joinedTables()
	for range g.r.IntN(3) {
		conds = append(conds, g.joinCondition())
	}
	where := ""
	if len(conds) > 0 {
		where = " WHERE " + strings.Join(conds, " AND ")
	}
	switch g.r.IntN(5) {
	case 0:
		return g.joinedRows(from + where)
	case 1:
		return "SELECT DISTINCT " + g.column() + ", " + g.column() + from + where
	}
	return g.joinedGroups(from + where)
}

// aliased returns a table with a new alias and its columns, which it adds to the scope.
func (g *generator) aliased(table string) (sql string, own []col) {
	name := g.alias("j")
	for _, c := range tableCols[table] {
		own = append(own, col{name + "." + c.name, c.kind})
	}
	g.cols = append(append([]col{}, own...), g.cols...)
	return table + " " + name, own
}

func (g *generator) joinTable() string { return oneOf(g.r, "t1", "t1", "t2", "t2", "t3") }

// joinedTables returns a FROM clause with joins, and the join predicates to put in WHERE.
func (g *generator) joinedTables() (from string, conds []string) {
	from, _ = g.aliased(g.joinTable())
	from = " FROM " + from
	for range 1 + g.r.IntN(3) {
		before := g.cols
		table := g.joinTable()
		if g.oneIn(6) {
			from += g.joinedDerived(before)
			continue
		}
		next, own := g.aliased(table)
		on := g.keyPair(before, own)
		if g.oneIn(3) {
			on += " AND " + g.keyPair(before, own)
		}
		if join := oneOf(g.r, ",", ",", ",", "JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"); join != "," {
			if join != "FULL JOIN" && g.oneIn(3) {
				on += " AND " + g.cond(1)
			}
			from += " " + join + " " + next + " ON " + on
			continue
		}
		// Write CROSS JOIN instead of a comma. A comma binds more loosely than JOIN, which would
		// hide the earlier tables from later ON clauses.
		from += " CROSS JOIN " + next
		if g.oneIn(6) {
			on = "(" + on + " AND " + g.cond(1) + " OR " + on + " AND " + g.cond(1) + ")"
		}
		conds = append(conds, on)
	}
	return from, conds
}

// joinedDerived joins an aggregating subquery on its group key.
func (g *generator) joinedDerived(before []col) string {
	table, name := g.joinTable(), g.alias("q")
	own := []col{{name + ".k", kInt}, {name + ".n", kBig}}
	key := "z." + oneOf(g.r, keysOf(table, kInt)...)
	sql := fmt.Sprintf("(SELECT %s AS k, %s AS n FROM %s z GROUP BY 1) %s", key, oneOf(g.r, "count(*)", "max("+key+")::bigint", "sum("+key+")"), table, name)
	g.cols = append(append([]col{}, own...), g.cols...)
	return " " + oneOf(g.r, "JOIN", "LEFT JOIN") + " " + sql + " ON " + pickKind(g.r, before, kInt) + " = " + name + ".k"
}

// keysOf returns the columns of a table that have the given kind.
func keysOf(table string, k kind) (out []string) {
	for _, c := range tableCols[table] {
		if c.kind == k {
			out = append(out, c.name)
		}
	}
	return out
}

// keyPair returns an equi-join predicate between a column in left and a column in right.
func (g *generator) keyPair(left, right []col) string {
	for range 10 {
		k := oneOf(g.r, kInt, kInt, kInt, kInt, kText, kNum, kBig, kFloat, kTime, kDate, kBool)
		l, r := pickKind(g.r, left, k), pickKind(g.r, right, k)
		if l == "" || r == "" {
			continue
		}
		if g.oneIn(15) {
			return l + " IS NOT DISTINCT FROM " + r
		}
		return l + " = " + r
	}
	return pickKind(g.r, left, kInt) + " = " + pickKind(g.r, right, kInt)
}

// column returns a column in scope that can be a group key.
func (g *generator) column() string {
	for {
		if c := pickKind(g.r, g.cols, oneOf(g.r, kInt, kInt, kText, kText, kBool, kDate, kNum, kBig)); c != "" {
			return c
		}
	}
}

// joinCondition returns a random predicate on one table, on several tables, or with a subquery.
func (g *generator) joinCondition() string {
	if g.oneIn(2) {
		return g.cond(1)
	}
	c := g.correlated()
	switch g.r.IntN(8) {
	case 0:
		return "(" + c + " OR " + g.cond(0) + ")"
	case 1:
		return "NOT (" + c + ")"
	}
	return c
}

// correlated returns a predicate with a correlated subquery.
func (g *generator) correlated() string {
	outer := g.cols
	defer func() { g.cols = outer }()
	table, own := g.aliased(g.joinTable())
	where := " WHERE " + g.keyPair(outer, own)
	switch g.r.IntN(5) {
	case 0:
		where += " AND " + pickKind(g.r, own, kInt) + " <> " + pickKind(g.r, outer, kInt)
	case 1:
		where += " AND " + pickKind(g.r, own, kInt) + oneOf(g.r, " < ", " >= ") + pickKind(g.r, outer, kInt)
	case 2:
		where += " AND " + g.leaf(kInt) + " > " + oneOf(g.r, literals[kInt]...)
	}
	from := " FROM " + table + where
	switch g.r.IntN(6) {
	case 0, 1:
		return oneOf(g.r, "EXISTS", "NOT EXISTS") + " (SELECT 1" + from + ")"
	case 2, 3:
		return pickKind(g.r, outer, kInt) + oneOf(g.r, " IN", " NOT IN") + " (SELECT " + pickKind(g.r, own, kInt) + from + ")"
	}
	x := pickKind(g.r, own, kInt)
	agg := oneOf(g.r, "count(*)", "count("+x+")", "min("+x+")", "max("+x+")", "0.5 * sum("+x+")", "0.2 * avg("+x+")", "coalesce(sum("+x+"), 0)")
	return pickKind(g.r, outer, kInt) + oneOf(g.r, " = ", " < ", " >= ", " <> ") + "(SELECT " + agg + from + ")"
}

// joinedRows returns a SELECT of columns from a join. Any ORDER BY covers all outputs, so tied rows
// are identical.
func (g *generator) joinedRows(from string) string {
	var list, order []string
	for i := range 1 + g.r.IntN(4) {
		list = append(list, g.column())
		order = append(order, fmt.Sprint(i+1)+oneOf(g.r, "", "", " DESC", " NULLS FIRST", " DESC NULLS LAST"))
	}
	if g.oneIn(4) {
		table, own := g.joinTable(), g.cols
		sub, cols := g.aliased(table)
		list = append(list, "(SELECT "+oneOf(g.r, "count(*)", "max("+pickKind(g.r, cols, kInt)+")")+" FROM "+sub+" WHERE "+g.keyPair(own, cols)+")")
		order = append(order, fmt.Sprint(len(list)))
	}
	sql := "SELECT " + strings.Join(list, ", ") + from
	if g.oneIn(2) {
		sql += " ORDER BY " + strings.Join(order, ", ") + fmt.Sprintf(" LIMIT %d", 1+g.r.IntN(20))
	}
	return sql
}

func (g *generator) joinedGroups(from string) string {
	var list []string
	keys := g.r.IntN(4)
	for range keys {
		list = append(list, g.column())
	}
	by := ""
	if keys > 0 {
		by = " GROUP BY " + strings.Join(list, ", ")
	}
	for range 1 + g.r.IntN(3) {
		x := pickKind(g.r, g.cols, oneOf(g.r, kInt, kInt, kBig))
		if n := pickKind(g.r, g.cols, kNum); n != "" && g.oneIn(3) {
			x = oneOf(g.r, n, n+" * (1 - "+n+")", n+" + "+x)
		}
		list = append(list, oneOf(g.r, "count(*)", "count("+x+")", "sum("+x+")", "sum("+x+")", "avg("+x+")",
			"min("+x+")", "max("+x+")", "count(DISTINCT "+x+")"))
	}
	if g.oneIn(5) {
		by += " HAVING count(*) > " + oneOf(g.r, "1", "3", "(SELECT count(*) / 20 FROM t2)")
	}
	return "SELECT " + strings.Join(list, ", ") + from + by
}
