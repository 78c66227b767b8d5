package sqlcompare

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// grammar generates the random statements that test the optimizer. Any query can appear wherever
// SQL allows one: in FROM, in an expression, in WITH, in a view or in a set operation. A query's
// outputs are always named c0, c1 and so on.
//
// INVARIANT: no result depends on the order in which rows are read. LIMIT and DISTINCT ON follow an
// ORDER BY over all outputs, and window functions give tied rows the same value.
type grammar struct {
	r             *rand.Rand
	tables, views []relation
	budget        int // how many more subqueries and joins the statement may have
	odds          [featureCount]float64
	focus         kind // the type that expressions prefer
	aliases       int
	standard      bool // avoid syntax that PostgreSQL lacks, such as QUALIFY
}

// feature is a part of the grammar whose frequency varies from statement to statement.
type feature int

const (
	featureWith feature = iota
	featureSetOperation
	featureJoin
	featureDerivedTable
	featureSubquery
	featureFilter
	featureGrouping
	featureWindow
	featureOrder
	featureVolatile
	featureComputedOutput
	featureGuard
	featureCount
)

// swarm omits some features from the statement and makes others frequent (swarm testing). Any two
// features then occur together far more often than if every statement drew from the whole grammar.
func (g *grammar) swarm() {
	const frequent = 5
	for i, f := range g.r.Perm(len(g.odds)) {
		if g.odds[f] = oneOf(g.r, 0, 0.1); i < frequent {
			g.odds[f] = 0.8
		}
	}
	g.focus = oneOf(g.r, kInt, kInt, kInt, kNum, kNum, kText, kTime, kJSON, kDivisor, kDigits)
}

func (g *grammar) uses(f feature) bool { return g.r.Float64() < g.odds[f] }

// spend randomly decides whether to use a feature that enlarges the statement, such as a subquery
// or join. It returns false once the statement's size budget is exhausted.
func (g *grammar) spend(f feature) bool {
	if g.budget <= 0 || !g.uses(f) {
		return false
	}
	g.budget--
	return true
}

// relation is a table, view or CTE.
type relation struct {
	name string
	cols []col
}

// scope lists the columns and CTEs that a generated expression may refer to.
type scope struct {
	inputs [][]col // the columns of each relation in FROM, or the group keys after aggregation
	outer  []col
	ctes   []relation
	// rows is the scope of aggregate arguments, nil where aggregates are not allowed.
	rows *scope
	// outerRows is the scope of aggregate arguments in the enclosing query.
	outerRows *scope
	windows   bool
}

func (s scope) local() []col { return slices.Concat(s.inputs...) }

// nested returns the scope for a correlated or LATERAL subquery, in which all columns of s become
// outer references.
func (s scope) nested() scope {
	return scope{outer: slices.Concat(s.local(), s.outer), ctes: s.ctes, outerRows: s.rows}
}

// empty returns the scope before FROM, in which only outer columns are visible.
func (s scope) empty() scope { return scope{outer: s.outer, ctes: s.ctes} }

func (s scope) with(cols []col) scope {
	s.inputs = append(slices.Clip(s.inputs), cols)
	return s
}

func (g *grammar) oneIn(n int) bool { return g.r.IntN(n) == 0 }

func (g *grammar) alias(prefix string) string {
	g.aliases++
	return fmt.Sprint(prefix, g.aliases)
}

func (g *grammar) kind() kind {
	return oneOf(g.r, kInt, kInt, kInt, g.focus, g.focus, kNum, kText, kBool, kTime)
}

// kinds returns random output types. The first is an integer, so that any two relations can be joined.
func (g *grammar) kinds() []kind {
	kinds := []kind{kInt}
	for range g.r.IntN(4) {
		kinds = append(kinds, g.kind())
	}
	return kinds
}

func outputs(kinds []kind) []col {
	cols := make([]col, len(kinds))
	for i, k := range kinds {
		cols[i] = col{fmt.Sprint("c", i), k}
	}
	return cols
}

func qualified(alias string, cols []col) []col {
	out := slices.Clone(cols)
	for i := range out {
		out[i].name = alias + "." + out[i].name
	}
	return out
}

func columnNames(cols []col) string {
	names := make([]string, len(cols))
	for i, c := range cols {
		names[i] = c.name
	}
	return strings.Join(names, ", ")
}

func selectList(exprs []*Syntax) *Syntax {
	items := make([]*Syntax, len(exprs))
	for i, e := range exprs {
		items[i] = seq(e, fmt.Sprint(" AS c", i))
	}
	return commaList(items)
}

func (g *grammar) query(s scope, kinds []kind) *Syntax {
	if !g.oneIn(3) || !g.spend(featureWith) {
		return g.body(s, kinds)
	}
	var definitions []*Syntax
	recursive := ""
	for len(definitions) == 0 || g.oneIn(3) && g.spend(featureWith) {
		name, kinds := g.alias("w"), g.kinds()
		if g.oneIn(4) {
			recursive = "RECURSIVE "
			definitions = append(definitions, g.recursiveCTE(s.empty(), name, kinds))
		} else {
			var q *Syntax
			q, kinds = g.derived(s.empty(), kinds)
			definitions = append(definitions, seq(name, " AS ", g.materialization(), "(", q, ")"))
		}
		s.ctes = append(slices.Clip(s.ctes), relation{name, outputs(kinds)})
	}
	body := g.body(s, kinds)
	return seq("WITH ", recursive, commaList(definitions), " ", body).or(body)
}

func (g *grammar) materialization() *Syntax {
	return optional(oneOf(g.r, "", "", "MATERIALIZED ", "MATERIALIZED ", "NOT MATERIALIZED "))
}

// recursiveCTE generates a recursive CTE. Its column c0 is a counter that limits the recursion to
// three iterations.
func (g *grammar) recursiveCTE(s scope, name string, kinds []kind) *Syntax {
	cols := outputs(kinds)
	row := func(s scope, counter *Syntax) *Syntax {
		exprs := []*Syntax{counter}
		for _, k := range kinds[1:] {
			exprs = append(exprs, seq("(", g.expr(s, k, 1), ")::", string(k)))
		}
		return selectList(exprs)
	}
	from, in := g.from(s)
	base := seq("SELECT ", row(in, seq("(abs(", g.expr(in, kInt, 1), ") % 3)::int")), from, g.where(in))

	with, previous := seq(), name
	if g.oneIn(2) {
		previous = g.alias("w")
		with = seq("WITH ", previous, " AS ", g.materialization(), "(SELECT * FROM ", name, ") ")
		s.ctes = append(slices.Clip(s.ctes), relation{previous, cols})
	}
	alias := g.alias("x")
	from, in = seq(previous, " ", alias), s.with(qualified(alias, cols))
	if g.spend(featureJoin) {
		from, in = g.join(from, in, "JOIN", "LEFT JOIN")
	}
	step := seq(with, "SELECT ", row(in, seq(alias, ".c0 + 1")), " FROM ", from, " WHERE ", alias, ".c0 < 3",
		optional(" AND ", g.expr(in, kBool, 1)))
	return seq(name, " AS (", base, oneOf(g.r, " UNION ", " UNION ALL "), "(", step, "))")
}

// body generates a query without a WITH clause.
func (g *grammar) body(s scope, kinds []kind) *Syntax {
	switch {
	case g.oneIn(3) && g.spend(featureSetOperation):
		left, right := g.setOperand(s.empty(), kinds), g.setOperand(s.empty(), kinds)
		op := oneOf(g.r, "UNION ALL", "UNION ALL", "UNION ALL", "UNION", "INTERSECT", "INTERSECT ALL", "EXCEPT", "EXCEPT ALL")
		operand := func(q *Syntax) *Syntax { return seq("SELECT * FROM (", q, ") ", g.alias("q")) }
		return seq("(", left, ") ", op, " (", right, ")", g.tail(len(kinds), false)).or(operand(left), operand(right))
	case g.oneIn(25):
		rows := make([]*Syntax, 1+g.r.IntN(3))
		for i := range rows {
			rows[i] = seq("(", commaList(g.exprs(s.empty(), kinds, 1)), ")")
		}
		return seq("SELECT * FROM (VALUES ", commaList(rows), ") ", g.alias("q"), "(", columnNames(outputs(kinds)), ")")
	}
	return g.selectQuery(s, kinds)
}

// setOperand generates an input of a set operation. It often selects bare columns, because the
// optimizer rule distinct_set_inputs applies only to such inputs.
func (g *grammar) setOperand(s scope, kinds []kind) *Syntax {
	if !g.oneIn(3) {
		return g.query(s, kinds)
	}
	from, in := g.from(s)
	return seq("SELECT ", selectList(g.exprs(in, kinds, 0)), from, g.where(in))
}

func (g *grammar) selectQuery(s scope, kinds []kind) *Syntax {
	from, in := g.from(s.empty())
	clauses := seq(from, g.where(in))
	out, keys, windows := in, []groupKey(nil), g.oneIn(3) && g.uses(featureWindow)
	if len(in.inputs) > 0 && !g.oneIn(3) && g.uses(featureGrouping) {
		var groupBy *Syntax
		groupBy, keys, out = g.groupBy(in)
		clauses = seq(clauses, groupBy)
		if g.oneIn(4) {
			clauses = seq(clauses, optional(" HAVING ", g.expr(out, kBool, 2)))
		}
	}
	out.windows, out.outerRows = windows, s.outerRows
	exprs := g.exprs(out, kinds, 2)
	for _, key := range keys {
		if i := slices.Index(kinds, key.kind); i >= 0 && g.oneIn(2) {
			exprs[i] = key.expr
		}
	}
	if kinds[0] == kInt && g.oneIn(30) {
		out.windows = false
		exprs[0] = seq("generate_series(1, (", g.leaf(out, kInt), ")::int % 3)").or(exprs[0])
	}
	list := selectList(exprs)

	qualifies := len(in.inputs) > 0 && !g.standard && g.oneIn(2) && g.uses(featureWindow)
	// Allow FETCH FIRST … WITH TIES only in a query without window functions and QUALIFY.
	head, tail := seq("SELECT "), g.tail(len(kinds), !windows && !qualifies)
	switch g.r.IntN(12) {
	case 0, 1:
		head, tail = seq("SELECT ", optional("DISTINCT ")), g.tail(len(kinds), false)
	case 2:
		head, tail = seq("SELECT ", optional("DISTINCT ON (1) ")), seq(" ORDER BY ", g.sortKeys(g.columns(len(kinds), false)))
	}
	plain := seq(head, list, clauses, tail)
	if !qualifies {
		return plain
	}
	qualify := seq(g.window(out, true), oneOf(g.r, " = ", " <= ", " < ", " > "), oneOf(g.r, "1", "1", "2", "3"))
	q := seq(head, list, clauses, " QUALIFY ", qualify, tail).or(plain)
	q.postgres = []any{head, columnNames(outputs(kinds)), " FROM (SELECT ", list, ", ", qualify, " AS keep", clauses, ") ", g.alias("q"), " WHERE keep", tail}
	return q
}

// groupKey is an expression in GROUP BY.
type groupKey struct {
	expr *Syntax
	kind kind
}

// groupBy returns a GROUP BY clause, which may be empty, and the scope after aggregation.
func (g *grammar) groupBy(in scope) (*Syntax, []groupKey, scope) {
	candidates, count := in.local(), g.r.IntN(3)
	if g.oneIn(2) {
		candidates = in.inputs[0]
		count = oneOf(g.r, count, count, len(candidates))
	}
	var keys []groupKey
	var exprs []*Syntax
	var visible []col
	for _, i := range g.r.Perm(len(candidates))[:min(count, len(candidates))] {
		c := candidates[i]
		key := groupKey{seq(c.name), c.kind}
		switch {
		case c.kind == kCoin:
			continue
		case g.oneIn(6):
			// Keep QUALIFY out of this GROUP BY expression by generating only standard SQL. The
			// select list may repeat the expression, and Alluvium does not recognize two copies of
			// a subquery with QUALIFY as equal.
			restore := g.standard
			g.standard = true
			if g.spend(featureSubquery) {
				key = groupKey{seq("(", c.name, " IS NULL OR ", g.subquery(in, kBool), ")"), kBool}
			} else {
				key.expr = seq("coalesce(", c.name, ", ", g.expr(in, c.kind, 1), ")")
			}
			g.standard = restore
		default:
			visible = append(visible, c)
		}
		keys, exprs = append(keys, key), append(exprs, key.expr)
	}
	out := in.empty().with(visible)
	if out.rows = &in; g.oneIn(2) {
		// In half of the queries, aggregate only columns of the last relation in FROM.
		in.inputs = in.inputs[len(in.inputs)-1:]
	}
	switch {
	case len(keys) == 0:
		return seq(), nil, out
	case len(keys) <= 2 && g.oneIn(6):
		return seq(" GROUP BY ", oneOf(g.r, "ROLLUP", "CUBE", "GROUPING SETS"), " (", commaList(exprs), ")"), keys, out
	}
	return seq(" GROUP BY ", commaList(exprs)), keys, out
}

// columns returns the output column positions "1" to "n" for use in ORDER BY, optionally shuffled.
func (g *grammar) columns(n int, shuffled bool) []string {
	positions := make([]string, n)
	for i := range positions {
		positions[i] = fmt.Sprint(i + 1)
	}
	if shuffled {
		g.r.Shuffle(n, func(i, j int) { positions[i], positions[j] = positions[j], positions[i] })
	}
	return positions
}

func (g *grammar) sortKeys(keys []string) *Syntax {
	items := make([]*Syntax, len(keys))
	for i, key := range keys {
		items[i] = seq(key, oneOf(g.r, "", "", " DESC", " NULLS FIRST", " DESC NULLS LAST"))
	}
	return commaList(items)
}

// tail generates the optional ORDER BY, LIMIT and OFFSET clauses of a query with n output columns.
// If ties is true, it may use FETCH FIRST … WITH TIES.
func (g *grammar) tail(n int, ties bool) *Syntax {
	if g.oneIn(3) || !g.uses(featureOrder) {
		return seq()
	}
	keys, count := g.columns(n, true), oneOf(g.r, "1", "1", "1", "2", "3", "5", fmt.Sprint(g.r.IntN(4)))
	if ties && g.oneIn(3) {
		return optional(" ORDER BY ", g.sortKeys(keys[:1]), " FETCH FIRST ", count, " ROWS WITH TIES")
	}
	limit := oneOf(g.r, "", " LIMIT "+count, " LIMIT "+count, " LIMIT "+count+" OFFSET 1", " OFFSET "+count)
	return optional(" ORDER BY ", g.sortKeys(keys), optional(limit))
}

func (g *grammar) where(s scope) *Syntax {
	var conds []*Syntax
	if len(s.outer) > 0 && len(s.inputs) > 0 && !g.oneIn(4) {
		conds = append(conds, g.comparison(s.local(), s.outer))
	}
	if g.oneIn(2) && g.uses(featureFilter) {
		conds = append(conds, g.expr(s, kBool, 2))
	}
	if alias := g.tableAlias(s); alias != "" && g.oneIn(2) && g.uses(featureGuard) {
		conds = append(conds, g.guardedCondition(s, alias))
	}
	if g.oneIn(2) && g.spend(featureSubquery) {
		conds = append(conds, g.subquery(s, kBool))
	}
	if len(conds) == 0 {
		return seq()
	}
	return optional(" WHERE ", conjunction(conds))
}

func conjunction(conds []*Syntax) *Syntax {
	if len(conds) == 1 {
		return conds[0]
	}
	rest := conjunction(conds[1:])
	return seq(conds[0], " AND ", rest).or(conds[0], rest)
}

// comparison generates a predicate that compares one column from each side, usually for equality.
func (g *grammar) comparison(left, right []col) *Syntax {
	op := oneOf(g.r, " = ", " = ", " = ", " = ", " = ", " = ", " = ", " < ", " >= ", " <> ", " IS NOT DISTINCT FROM ")
	for _, k := range []kind{g.kind(), kInt} {
		if l, r := pickKind(g.r, left, k), pickKind(g.r, right, k); l != "" && r != "" {
			if g.oneIn(12) {
				return seq("(", l, " = ", r, " OR ", l, " IS NULL AND ", r, " IS NULL)")
			}
			return seq(l, op, r)
		}
	}
	return seq("true")
}

// from returns a FROM clause, which may be empty, and the scope with its columns.
func (g *grammar) from(s scope) (*Syntax, scope) {
	if g.oneIn(30) {
		return seq(), s
	}
	from, cols := g.source(s, false)
	s = s.with(cols)
	for len(s.inputs) < oneOf(g.r, 2, 2, 4) && g.spend(featureJoin) {
		from, s = g.join(from, s, "JOIN", "JOIN", "LEFT JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN", "CROSS JOIN")
	}
	return seq(" FROM ", from), s
}

// join adds a relation to FROM with one of the given kinds of join.
func (g *grammar) join(left *Syntax, s scope, kinds ...string) (*Syntax, scope) {
	join := oneOf(g.r, kinds...)
	right, cols := g.source(s, join != "RIGHT JOIN" && join != "FULL JOIN")
	if g.oneIn(8) && g.spend(featureJoin) {
		var inner scope
		right, inner = g.join(right, s.empty().with(cols), "JOIN", "LEFT JOIN", "FULL JOIN")
		right, cols = seq("(", right, ")"), inner.local()
	}
	both := s.with(cols)
	if join == "CROSS JOIN" {
		return seq(left, " CROSS JOIN ", right).or(left, right), both
	}
	conds := []*Syntax{g.comparison(s.local(), cols).or(seq("true"))}
	if g.oneIn(8) {
		conds[0] = seq("true")
	}
	if g.oneIn(2) && g.uses(featureFilter) {
		conds = append(conds, g.expr(both, kBool, 2))
	}
	return seq(left, " ", join, " ", right, " ON ", conjunction(conds)).or(left, right), both
}

// source returns an item of FROM and its columns. If lateral is true, it may refer to s.inputs.
func (g *grammar) source(s scope, lateral bool) (*Syntax, []col) {
	alias := g.alias("x")
	item, cols := g.namedSource(s, alias, lateral)
	if g.oneIn(6) { // only an outer join makes the whole row NULL
		cols = append(cols, col{"(to_json(" + alias + ") IS NULL)", kBool})
	}
	return item, cols
}

func (g *grammar) namedSource(s scope, alias string, lateral bool) (*Syntax, []col) {
	prefix, inner := "", s.empty()
	if lateral && g.oneIn(2) {
		prefix, inner = "LATERAL ", s.nested()
	}
	named := func(rel relation) (*Syntax, []col) { return seq(rel.name, " ", alias), qualified(alias, rel.cols) }
	switch {
	case len(s.ctes) > 0 && !g.oneIn(3):
		return named(oneOf(g.r, s.ctes...))
	case g.spend(featureDerivedTable):
		q, kinds := g.derived(inner, g.kinds())
		return seq(prefix, "(", q, ") ", alias), qualified(alias, outputs(kinds))
	case g.oneIn(25):
		return seq(prefix, "generate_series(1, (", g.leaf(inner, kInt), ")::int % 4) ", alias, "(c0)"), qualified(alias, outputs([]kind{kInt}))
	case len(g.views) > 0 && g.oneIn(4):
		return named(oneOf(g.r, g.views...))
	case g.oneIn(3) && g.uses(featureGuard):
		return named(g.guardedTable(oneOf(g.r, g.tables...)))
	}
	return named(oneOf(g.r, g.tables...))
}

// derived generates a query for FROM or WITH and returns it with its output types. It sometimes
// appends a column that is randomly 0 or 1, to detect optimizer rules that duplicate volatile
// expressions (see kCoin).
func (g *grammar) derived(s scope, kinds []kind) (*Syntax, []kind) {
	if !g.oneIn(4) || !g.uses(featureVolatile) {
		return g.query(s, kinds), kinds
	}
	from, in := g.from(s)
	list := selectList(append(g.exprs(in, kinds, 1), g.volatile(in)))
	return seq("SELECT ", list, from, g.where(in)), append(kinds, kCoin)
}

// write returns an INSERT, UPDATE or DELETE.
func (g *grammar) write(target relation) *Syntax {
	if g.oneIn(3) {
		return seq("INSERT INTO ", target.name, " (k, n, s) ", g.query(scope{}, []kind{kInt, kNum, kText}))
	}
	s := scope{}.with(qualified("x0", target.cols))
	where := seq(" WHERE ", g.subquery(s, kBool))
	if g.oneIn(2) {
		where = g.where(s)
	}
	if g.oneIn(2) {
		return seq("DELETE FROM ", target.name, " x0", where)
	}
	return seq("UPDATE ", target.name, " x0 SET v = ", g.expr(s, kInt, 2), ", s = ", g.expr(s, kText, 1), where)
}
