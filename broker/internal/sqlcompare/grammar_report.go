package sqlcompare

// report generates a join of simple inputs with filters on their join keys, as reporting queries
// have. The general grammar rarely meets all preconditions of the rules for such queries at once.
func (g *grammar) report() *Syntax {
	if g.one(6) {
		return g.dimensionReport()
	}
	if g.one(10) {
		return g.elementReport()
	}
	kinds := []kind{kInt, kInt, g.kind()}
	with, shared := seq(), g.one(2)
	if shared {
		with = seq("WITH shared AS (", g.reportInput(kinds), ") ")
	}
	var in scope
	var from *Syntax
	conds := []*Syntax{seq("true")}
	for range oneOf(g.r, 2, 2, 3) {
		alias := g.alias("x")
		input, cols := seq("shared ", alias), qualified(alias, outputs(kinds))
		if !shared || g.one(5) {
			input = seq("(", g.reportInput(kinds), ") ", alias)
		}
		key := cols[g.r.IntN(2)].name
		exists := from != nil && g.one(5)
		if !exists && !g.one(3) {
			conds = append(conds, g.keyFilter(key))
		}
		if from == nil {
			from, in = input, in.with(cols)
			continue
		}
		on := seq(key, " = ", pickKind(g.r, in.local(), kInt))
		if g.one(3) {
			on = seq(on, optional(" AND ", g.keyFilter(pickKind(g.r, in.with(cols).local(), kInt))))
		}
		if exists {
			conds = append(conds, seq(oneOf(g.r, "", "NOT "), "EXISTS (SELECT FROM ", input, " WHERE ", on, ")"))
			continue
		}
		from = seq(from, oneOf(g.r, " ", " ", " LEFT ", " LEFT ", " LEFT ", " RIGHT ", " FULL "), "JOIN ", input, " ON ", on)
		if !g.one(3) { // otherwise only the join and the filter read this input
			in = in.with(cols)
		}
	}
	groupBy := seq()
	if g.one(2) {
		groupBy, _, in = g.groupBy(in)
	}
	return seq(with, "SELECT ", selectList(g.exprs(in, kinds, 1)), " FROM ", from, " WHERE ", conjunction(conds), groupBy, g.tail(len(kinds), false))
}

// reportInput returns a scan, a join, an aggregation or a UNION ALL of those, with three outputs.
func (g *grammar) reportInput(kinds []kind) *Syntax {
	if g.one(3) {
		left, right := g.reportInput(kinds), g.reportInput(kinds)
		return seq(left, " UNION ALL ", right).or(left, right)
	}
	from, cols := g.source(scope{}, false)
	in := scope{}.with(cols)
	if g.one(4) {
		from, in = g.join(from, in, "JOIN", "JOIN", "LEFT JOIN")
	}
	exprs, groupBy := []*Syntax{seq(pickKind(g.r, in.local(), kInt)), g.leaf(in, kInt), g.leaf(in, kinds[2])}, ""
	if g.one(4) {
		exprs[1], groupBy = seq("count(*)::int"), " GROUP BY 1, 3"
	}
	return seq("SELECT ", selectList(exprs), " FROM ", from, g.where(in), groupBy)
}

// keyFilter compares an integer column with constants.
func (g *grammar) keyFilter(column string) *Syntax {
	return seq(column, oneOf(g.r, " IS NULL", " IS NULL", " = 1", " < 3", " >= 2", " > 0", " <> 2", " IN (0, 2, 4)"))
}

// elementReport counts the elements of JSON arrays.
func (g *grammar) elementReport() *Syntax {
	table := oneOf(g.r, g.tables...)
	in := scope{}.with(qualified("f", table.cols)).with([]col{{"e.v", kJSON}})
	key := oneOf(g.r, "", "e.v", "e.v, f.s", "e.i, f.j ->> 'a'", "f.j::text", "f.n")
	from := seq(" FROM ", table.name, " f, jsonb_array_elements(f.j -> 'l') WITH ORDINALITY e(v, i)", g.where(in))
	if key == "" {
		return seq("SELECT count(*)", from)
	}
	return seq("SELECT ", key, ", count(*)", from, " GROUP BY ", key, oneOf(g.r, "", " HAVING count(*) > 1"))
}

// dimensionReport aggregates one table by the text columns of another.
func (g *grammar) dimensionReport() *Syntax {
	fact, dim := oneOf(g.r, g.tables...), oneOf(g.r, g.tables...)
	in := scope{}.with(qualified("f", fact.cols))
	key := oneOf(g.r, "f.k", "f.v", "f.w", "d.v")
	return seq("SELECT d.s, d.t, d.u, ", key, " + ", oneOf(g.r, "sum", "count", "min", "max"), "(", g.expr(in, kInt, 1), "), sum(f.n) FROM ",
		fact.name, " f JOIN ", dim.name, " d ON d.k = f.k", g.where(in), " GROUP BY d.s, d.t, d.u, ", key,
		oneOf(g.r, "", " HAVING count(f.v) > "+key))
}
