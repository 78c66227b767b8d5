package sqlcompare

import (
	"slices"
	"strings"
)

// report generates a typical reporting query: a join of simple inputs with filters on their join
// keys. The general grammar rarely satisfies all preconditions of the optimizer rules for such
// queries at once.
func (g *grammar) report() *Syntax {
	if g.oneIn(6) {
		return g.dimensionReport()
	}
	if g.oneIn(5) {
		return g.pivotReport()
	}
	if g.oneIn(6) {
		return g.outerJoinReport()
	}
	if g.oneIn(6) {
		return g.lateralReport()
	}
	if g.oneIn(8) {
		return g.nearestReport()
	}
	if g.oneIn(10) {
		return g.rowReport()
	}
	if g.oneIn(10) {
		return g.elementReport()
	}
	if g.oneIn(10) {
		return g.functionJoinReport()
	}
	kinds := []kind{kInt, kInt, g.kind()}
	if g.oneIn(12) {
		keys := []kind{kInt, kInt, kInt}
		return seq(g.reportInput(keys), " UNION ", g.reportInput(keys), " UNION ", g.reportInput(keys))
	}
	with, shared := seq(), g.oneIn(2)
	if shared {
		with = seq("WITH shared AS (", g.reportInput(kinds), ") ")
	}
	var in scope
	var from *Syntax
	conds := []*Syntax{seq("true")}
	for range oneOf(g.r, 2, 2, 3) {
		alias := g.alias("x")
		input, cols := seq("shared ", alias), qualified(alias, outputs(kinds))
		if !shared || g.oneIn(5) {
			input = seq("(", g.reportInput(kinds), ") ", alias)
		}
		key := cols[g.r.IntN(2)].name
		exists := from != nil && g.oneIn(5)
		if !exists && !g.oneIn(3) {
			conds = append(conds, g.keyFilter(key))
		}
		if from == nil {
			from, in = input, in.with(cols)
			continue
		}
		on := seq(key, " = ", pickKind(g.r, in.local(), kInt))
		if exists && g.oneIn(2) {
			on = seq(pickKind(g.r, in.local(), kInt), " BETWEEN ", cols[0].name, " AND ", cols[1].name)
		}
		if g.oneIn(3) {
			on = seq(on, optional(" AND ", g.keyFilter(pickKind(g.r, in.with(cols).local(), kInt))))
		}
		if exists {
			conds = append(conds, seq(oneOf(g.r, "", "NOT "), "EXISTS (SELECT FROM ", input, " WHERE ", on, ")"))
			continue
		}
		from = seq(from, oneOf(g.r, " ", " ", " LEFT ", " LEFT ", " LEFT ", " RIGHT ", " FULL "), "JOIN ", input, " ON ", on)
		if !g.oneIn(3) {
			// Two times out of three, let the rest of the query use the joined relation's columns.
			// Otherwise they appear only in that relation's join condition and filter.
			in = in.with(cols)
		}
	}
	groupBy := seq()
	if g.oneIn(2) {
		groupBy, _, in = g.groupBy(in)
	}
	return seq(with, "SELECT ", selectList(g.exprs(in, kinds, 1)), " FROM ", from, " WHERE ", conjunction(conds), groupBy, g.tail(len(kinds), false))
}

// reportInput returns a scan, a join, an aggregation or a UNION ALL of those, with three outputs.
func (g *grammar) reportInput(kinds []kind) *Syntax {
	if g.oneIn(3) {
		left, right := g.reportInput(kinds), g.reportInput(kinds)
		return seq(left, " UNION ALL ", right).or(left, right)
	}
	from, cols := g.source(scope{}, false)
	in := scope{}.with(cols)
	if g.oneIn(4) {
		from, in = g.join(from, in, "JOIN", "JOIN", "LEFT JOIN")
	}
	exprs, groupBy := []*Syntax{seq(pickKind(g.r, in.local(), kInt)), g.leaf(in, kInt), g.leaf(in, kinds[2])}, ""
	if g.oneIn(4) {
		exprs[1], groupBy = seq("count(*)::int"), " GROUP BY 1, 3"
	}
	return seq("SELECT ", selectList(exprs), " FROM ", from, g.where(in), groupBy)
}

// lateralReport generates a LATERAL join that finds, for each row, all or the top few rows with the same
// key in another table, or their aggregates.
func (g *grammar) lateralReport() *Syntax {
	left, right := oneOf(g.r, g.tables...), oneOf(g.r, g.tables...)
	outer, inner := scope{}.with(qualified("o", left.cols)), scope{}.with(qualified("i", right.cols))
	input := oneOf(g.r, left.name, "(SELECT DISTINCT k, v, w, s, n FROM "+left.name+")")
	key := func() string {
		return oneOf(g.r, "i.k = o.k", "o.v = i.w", "i.s = o.s", "i.n = o.n", "i.v % 2 = o.k - 1")
	}
	order := " ORDER BY " + oneOf(g.r, "", "i.w DESC, ") + "1, 2 LIMIT "
	output := oneOf(g.r, seq("i.v c0, i.s c1"), selectList(g.exprs(inner, []kind{kInt, kText}, 1)))
	tail := oneOf(g.r, "", order+"1", order+"2")
	if g.oneIn(2) {
		output = seq(oneOf(g.r, "count(*)", "sum(i.v + 1)", "count(DISTINCT i.w) + o.v", "coalesce(max(i.v), 7)"), " c0, min(i.s) c1")
		tail = oneOf(g.r, "", "", " HAVING count(*) <> 1")
		if tail != "" && g.oneIn(2) { // HAVING guards the division
			output = seq("10 / (count(*) - 1) c0, sum(i.v + 1) c1")
		}
	}
	top := seq("LATERAL (SELECT ", output, " FROM ", right.name, " i WHERE ", key(),
		oneOf(g.r, "", " AND "+key(), " AND i.v > 0"), tail, ") l")
	join := oneOf(g.r, seq(", ", top), seq(oneOf(g.r, " ", " LEFT "), "JOIN ", top, " ON ", oneOf(g.r, "true", "l.c0 > o.v", "l.c0 > o.v AND random() < 2")))
	if g.oneIn(4) {
		join = seq(join, oneOf(g.r, " ", " RIGHT ", " FULL "), "JOIN ", right.name, " z ON z.k = l.c0")
	}
	if input == left.name {
		join = seq(join, g.where(outer))
	}
	if g.oneIn(4) {
		return seq("SELECT l.c0, count(l.c1) FROM ", input, " o", join, " GROUP BY 1")
	}
	return seq("SELECT o.k, l.* FROM ", input, " o", join)
}

// nearestReport generates a lateral or scalar subquery that finds the nearest or the farthest row.
func (g *grammar) nearestReport() *Syntax {
	left, right := oneOf(g.r, g.tables...), oneOf(g.r, g.tables...)
	by, op := oneOf(g.r, "v", "ts", "s", "n"), oneOf(g.r, " < ", " <= ", " > ", " >= ")
	output, ties := "i."+by+"::text", ""
	if by == "n" || g.oneIn(2) {
		output, ties = oneOf(g.r, "i.s", "coalesce(i.s, 'none')"), oneOf(g.r, ", 1", ", i.w DESC, 1")
	}
	rows := seq(" FROM ", right.name, " i WHERE ", oneOf(g.r, "i."+by+op+"o."+by, "o."+by+op+"i."+by),
		oneOf(g.r, "", " AND i.k = o.k", " AND o.k = i.w AND i.f = o.f"), oneOf(g.r, "", " AND i.v > 0"))
	sub := seq("(SELECT ", output, " c0", rows, " ORDER BY i.", by, oneOf(g.r, "", " DESC"), ties, " LIMIT 1)")
	from := " FROM " + left.name + " o"
	join := oneOf(g.r, seq(", LATERAL ", sub, " l"), seq(oneOf(g.r, "", " LEFT"), " JOIN LATERAL ", sub, " l ON ", oneOf(g.r, "true", "true", "c0 > o.s")))
	where := oneOf(g.r, g.where(scope{}.with(qualified("o", left.cols))), seq(" WHERE c0 ", oneOf(g.r, "IS NULL", "> 'a'", "= o.s")))
	return oneOf(g.r, seq("SELECT o.k, c0", from, join, where), seq("SELECT o.k, count(c0)", from, join, " GROUP BY 1"),
		seq("SELECT o.k, (SELECT ", oneOf(g.r, "min", "max"), "(i.", by, ")", rows, ")", from), seq("SELECT o.k, ", sub, from), seq("SELECT o.k", from, " WHERE ", sub, " <= o.s"))
}

// rowReport generates NOT IN and distinct counts on several columns.
func (g *grammar) rowReport() *Syntax {
	left, right := oneOf(g.r, g.tables...), oneOf(g.r, g.tables...)
	outer, inner := scope{}.with(qualified("o", left.cols)), scope{}.with(qualified("i", right.cols))
	kinds := []kind{kInt, g.kind(), kText, kInt}[:1+g.r.IntN(4)]
	row := seq("ROW(", commaList(g.exprs(outer, kinds, g.r.IntN(2))), ")")
	from := seq(" FROM ", left.name, " o WHERE ", row, oneOf(g.r, " NOT IN", " <> ALL"),
		" (SELECT ", selectList(g.exprs(inner, kinds, g.r.IntN(2))), " FROM ", right.name, " i", g.where(inner), ")")
	return oneOf(g.r, seq("SELECT o.k, o.v, o.s", from), seq("SELECT o.k, count(*)", from, " GROUP BY 1"),
		seq("SELECT count(*) FILTER (WHERE ", oneOf(g.r, "", "NOT "), "(o.k, o.v) IN (SELECT k, w FROM ", right.name, ")) FROM ", left.name, " o"),
		seq("SELECT o.f, count(DISTINCT ", row, ") FROM ", left.name, " o GROUP BY ", oneOf(g.r, "1", "ROLLUP (o.f)")))
}

// inSubqueryReport generates a query with uncorrelated IN subqueries that cannot become semi joins.
func (g *grammar) inSubqueryReport() *Syntax {
	in := func() *Syntax {
		column := oneOf(g.r, "k", "v", "w", "s", "n")
		return seq("(", column, oneOf(g.r, " ", " NOT "), "IN (SELECT ", column, " FROM ", oneOf(g.r, g.tables...).name,
			" WHERE ", g.keyFilter(oneOf(g.r, "k", "v")), oneOf(g.r, "", "", " AND w > 1000", " GROUP BY 1 HAVING count(*) > 1"), "))")
	}
	from := " FROM " + oneOf(g.r, g.tables...).name
	return oneOf(g.r,
		seq("SELECT k, ", in(), ", ", in(), from),
		seq("SELECT k, v", from, " WHERE ", in(), " OR ", oneOf(g.r, in(), g.keyFilter("w"))),
		seq("SELECT ", in(), ", count(*) FILTER (WHERE ", in(), ")", from, " GROUP BY ", oneOf(g.r, "1", "1, ROLLUP (k)")))
}

// functionJoinReport generates a join of several tables and a set-returning function, in any order.
func (g *grammar) functionJoinReport() *Syntax {
	var items []string
	for _, alias := range []string{"a", "b", "c"} {
		items = append(items, oneOf(g.r, g.tables...).name+" "+alias)
	}
	source := g.r.IntN(len(items))
	call := "generate_series(1, " + string(rune('a'+source)) + ".k % 3) f"
	items = slices.Insert(items, source+1+g.r.IntN(len(items)-source), call)
	conds := []*Syntax{
		seq(oneOf(g.r, "a.k = b.k", "a.v = f", "b.w = f AND a.k = b.v")),
		seq(oneOf(g.r, "c.k = f", "c.v = b.w", "c.k = a.k AND c.w = f")),
		g.keyFilter(oneOf(g.r, "a.v", "b.v", "c.v", "f")),
		seq("(a.w ", oneOf(g.r, "", "NOT "), "IN (SELECT v FROM ", oneOf(g.r, g.tables...).name, " WHERE ", g.keyFilter("k"), ") OR ", g.keyFilter("a.k"), ")"),
	}
	return seq("SELECT a.k, c.k, f, count(*) FROM ", strings.Join(items, ", "), " WHERE ", conjunction(conds), " GROUP BY 1, 2, 3")
}

// keyFilter generates a predicate that compares an integer column with constants.
func (g *grammar) keyFilter(column string) *Syntax {
	return seq(column, oneOf(g.r, " IS NULL", " IS NULL", " = 1", " < 3", " >= 2", " > 0", " <> 2", " IN (0, 2, 4)"))
}

// elementReport generates a query that counts the elements of JSON arrays.
func (g *grammar) elementReport() *Syntax {
	table := oneOf(g.r, g.tables...)
	in := scope{}.with(qualified("f", table.cols)).with([]col{{"e.v", kJSON}})
	key := oneOf(g.r, "", "e.v", "e.v, f.s", "e.i, f.j ->> 'a'", "f.j::text", "f.n")
	from := seq(" FROM ", table.name, " f, jsonb_array_elements(f.j -> 'l') WITH ORDINALITY e(v, i)", g.where(in))
	if key == "" {
		return seq("SELECT count(*)", from)
	}
	return seq("SELECT ", key, ", count(*)", from, " GROUP BY ", key, oneOf(g.r, "", " HAVING count(*) > 1", " HAVING max(e.i) > 1"))
}

// dimensionReport generates a query that aggregates one table, grouped by the text columns of
// another.
func (g *grammar) dimensionReport() *Syntax {
	fact, dim := oneOf(g.r, g.tables...), oneOf(g.r, g.tables...)
	in := scope{}.with(qualified("f", fact.cols))
	key := oneOf(g.r, "f.k", "f.v", "f.w", "d.v")
	return seq("SELECT d.s, d.t, d.u, ", key, " + ", oneOf(g.r, "sum", "count", "min", "max"), "(", g.expr(in, kInt, 1), "), sum(f.n) FROM ",
		fact.name, " f JOIN ", dim.name, " d ON d.k = f.k", g.where(in), " GROUP BY d.s, d.t, d.u, ", key,
		oneOf(g.r, "", " HAVING count(f.v) > "+key))
}

// pivotReport generates a query with several conditional aggregates over a join.
func (g *grammar) pivotReport() *Syntax {
	fact, dim := oneOf(g.r, g.tables...).name, oneOf(g.r, g.tables...).name
	if g.oneIn(3) {
		fact = "(SELECT k, v, w, n FROM " + fact + " UNION ALL SELECT k, w, v, n FROM " + dim + ")"
	}
	var aggs []*Syntax
	for range 4 {
		name, value := oneOf(g.r, "sum", "sum", "count", "min", "max"), oneOf(g.r, "f.v", "f.n", "f.n + 1", "1")
		cond := g.keyFilter(oneOf(g.r, "d.v", "d.w", "f.k"))
		aggs = append(aggs, oneOf(g.r,
			seq(name, "(CASE WHEN ", cond, " THEN ", value, oneOf(g.r, "", " ELSE 0", " ELSE f.w"), " END)"),
			seq(name, "(", value, ") FILTER (WHERE ", cond, ")"),
			seq("count(*) FILTER (WHERE ", cond, ")")))
	}
	return seq("SELECT ", selectList(aggs), " FROM ", fact, " f JOIN ", dim, " d ON d.k = f.k", oneOf(g.r, "", " AND f.v <> 2", " AND d.v <> f.k"),
		oneOf(g.r, "", " GROUP BY d.s", " GROUP BY f.k + 1", " GROUP BY d.v, f.w HAVING count(*) > 1"))
}

// outerJoinReport generates a left join that is followed by a selective inner join.
func (g *grammar) outerJoinReport() *Syntax {
	table := func() string { return oneOf(g.r, g.tables...).name }
	return seq("SELECT f.k, f.v, d.s", oneOf(g.r, "", ", r.w"), " FROM ", table(), " f LEFT JOIN ", table(),
		" r ON r.k = f.k", oneOf(g.r, "", " AND r.v = f.v", " AND r.v < f.w"),
		" JOIN ", table(), " d ON d.k = ", oneOf(g.r, "f.v", "f.w"), oneOf(g.r, "", " AND d.w >= coalesce(r.w, 0)"),
		" WHERE d.v ", oneOf(g.r, "= 1", "IN (0, 2)"), oneOf(g.r, "", " AND r.k IS NULL"))
}
