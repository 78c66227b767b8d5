package sqlcompare

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// kind is a class of interchangeable expression types.
type kind string

const (
	kInt   kind = "int"
	kBig   kind = "bigint"
	kFloat kind = "float8"
	kReal  kind = "float4"
	kNum   kind = "numeric"
	kText  kind = "text"
	kBool  kind = "bool"
	kTime  kind = "timestamp"
	kDate  kind = "date"
	kSpan  kind = "interval"
	kTexts kind = "text[]"
	kInts  kind = "int[]"
)

// col is a column that an expression may name.
type col struct {
	name string
	kind kind
}

// source is a FROM item with its columns.
type source struct {
	sql  string // SQL text of the item, including its alias
	cols []col
}

var tableCols = map[string][]col{
	"t1": {
		{"id", kInt}, {"a", kInt}, {"b", kBig}, {"d", kFloat}, {"n", kNum}, {"s", kText}, {"f", kBool},
		{"ts", kTime}, {"et", kTime}, {"y", kReal}, {"dd", kDate}, {"m", kNum},
	},
	"t2": {{"id", kInt}, {"k", kInt}, {"v", kBig}, {"s", kText}, {"d", kFloat}, {"ts", kTime}},
	"t3": {{"k", kInt}, {"s", kText}, {"n", kNum}, {"f", kBool}},
	"lt": {{"id", kInt}, {"tags", kTexts}, {"nums", kInts}, {"y", kReal}},
}

// generator generates one random statement.
type generator struct {
	r     *rand.Rand
	cols  []col // columns that are in scope
	names int   // number of aliases used
	depth int   // query nesting depth
}

// Statement generates a random statement from a seed. Its result does not depend on the order in
// which rows are read.
func Statement(seed uint64) string {
	g := &generator{r: rand.New(rand.NewPCG(seed, 15))}
	sql := g.statement()
	if g.oneIn(12) {
		sql = "SET datestyle = '" + oneOf(g.r, "SQL", "ISO", "German", "Postgres") + ", " + oneOf(g.r, "DMY", "MDY", "YMD") + "'; " + sql
	}
	return sql
}

// oneIn returns true with probability 1/n.
func (g *generator) oneIn(n int) bool { return g.r.IntN(n) == 0 }

func (g *generator) alias(prefix string) string {
	g.names++
	return fmt.Sprint(prefix, g.names)
}

func (g *generator) statement() string {
	switch g.r.IntN(12) {
	case 0:
		return g.setOperation()
	case 1:
		return g.common()
	case 2, 3, 4, 5:
		return g.grouped()
	case 6:
		return g.windows()
	}
	return g.rows()
}

// inner runs f in a nested scope.
func (g *generator) inner(f func()) {
	saved := g.cols
	g.depth++
	f()
	g.depth--
	g.cols = saved
}

// from returns a FROM clause and adds its columns to the scope.
func (g *generator) from() string {
	first := g.source()
	g.cols = append(append([]col{}, first.cols...), g.cols[:len(g.cols):len(g.cols)]...)
	sql := " FROM " + first.sql
	for range []int{0, 0, 0, 1, 1, 2}[g.r.IntN(6)] {
		next := g.source()
		left := g.cols
		g.cols = append(append([]col{}, next.cols...), left...)
		join := oneOf(g.r, "JOIN", "JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN")
		l, r := pickKind(g.r, left, kInt), pickKind(g.r, next.cols, kInt)
		if l == "" || r == "" {
			g.cols = left
			break
		}
		on := l + " = " + r
		if join != "FULL JOIN" && g.oneIn(3) {
			on += " AND " + g.cond(1)
		}
		sql += " " + join + " " + next.sql + " ON " + on
	}
	return sql
}

func pickKind(r *rand.Rand, cols []col, k kind) string {
	var of []string
	for _, c := range cols {
		if c.kind == k {
			of = append(of, c.name)
		}
	}
	if len(of) == 0 {
		return ""
	}
	return oneOf(r, of...)
}

// source returns a random FROM item, which is a table or a subquery.
func (g *generator) source() source {
	if g.depth < 2 && g.oneIn(5) {
		return g.derived()
	}
	table := oneOf(g.r, "t1", "t1", "t1", "t2", "t2", "t3", "lt")
	name := g.alias("x")
	s := source{sql: table + " " + name}
	for _, c := range tableCols[table] {
		s.cols = append(s.cols, col{name + "." + c.name, c.kind})
	}
	return s
}

// derived returns a random subquery for a FROM clause.
func (g *generator) derived() source {
	name := g.alias("q")
	s := source{}
	g.inner(func() {
		g.cols = nil
		from := g.from()
		var list []string
		for i := range 2 + g.r.IntN(3) {
			k := oneOf(g.r, kInt, kInt, kText, kNum, kBool, kTime)
			if i == 0 {
				k = kInt
			}
			c := fmt.Sprint("c", i)
			list = append(list, g.expr(k, 1)+" AS "+c)
			s.cols = append(s.cols, col{name + "." + c, k})
		}
		s.sql = "(SELECT " + oneOf(g.r, "", "", "DISTINCT ") + strings.Join(list, ", ") + from + g.where() + ") " + name
	})
	return s
}

func (g *generator) where() string {
	if g.oneIn(3) {
		return ""
	}
	return " WHERE " + g.cond(2)
}

func (g *generator) anyKind() kind {
	return oneOf(g.r, kInt, kInt, kBig, kFloat, kNum, kText, kText, kBool, kTime, kDate, kReal, kSpan, kTexts, kInts)
}

// rows returns a random SELECT without aggregation.
func (g *generator) rows() string {
	from := g.from()
	var list, keys []string
	for i := range 1 + g.r.IntN(4) {
		list = append(list, g.expr(g.anyKind(), 3))
		keys = append(keys, fmt.Sprint(i+1)+oneOf(g.r, "", "", " DESC", " NULLS FIRST", " DESC NULLS LAST"))
	}
	sql := "SELECT " + oneOf(g.r, "", "", "", "DISTINCT ") + strings.Join(list, ", ") + from + g.where()
	if g.oneIn(2) {
		sql += " ORDER BY " + strings.Join(keys, ", ") + fmt.Sprintf(" LIMIT %d", 1+g.r.IntN(20))
		if g.oneIn(3) {
			sql += fmt.Sprintf(" OFFSET %d", g.r.IntN(10))
		}
	}
	return sql
}

// grouped returns a random aggregating SELECT, with or without GROUP BY.
func (g *generator) grouped() string {
	from := g.from()
	var keys []string
	for range g.r.IntN(3) {
		// In grouping sets, PostgreSQL 15 fails to make the second copy of a constant key NULL.
		if k := g.groupKey(); k != "" && (strings.Contains(k, "x1.") || !slices.Contains(keys, k)) {
			keys = append(keys, k)
		}
	}
	list := append([]string{}, keys...)
	for range 1 + g.r.IntN(3) {
		list = append(list, g.aggregate())
	}
	where := g.where()
	sql := "SELECT " + strings.Join(list, ", ") + from + where
	if len(keys) > 0 {
		set := strings.Join(keys, ", ")
		switch g.r.IntN(7) {
		case 0:
			set = "ROLLUP (" + set + ")"
		case 1:
			set = "CUBE (" + set + ")"
		case 2:
			set = "GROUPING SETS ((" + set + "), (" + keys[0] + "), ())"
		}
		sql += " GROUP BY " + set
	}
	if g.oneIn(3) {
		sql += " HAVING " + oneOf(g.r, "count(*) > 2", "max("+g.expr(kInt, 1)+") > 3", "count(*) FILTER (WHERE "+g.cond(1)+") < 5")
	}
	return sql
}

// groupKey returns a GROUP BY expression, or "" if it finds none. It avoids integer constants,
// which SQL would read as the position of an output column.
func (g *generator) groupKey() string {
	for range 5 {
		e := g.expr(oneOf(g.r, kInt, kInt, kText, kBool, kDate, kNum, kFloat, kTime), 2)
		if strings.Contains(e, ".") && !strings.HasPrefix(e, "'") {
			return e
		}
	}
	return ""
}

func (g *generator) aggregate() string {
	distinct := oneOf(g.r, "", "", "", "DISTINCT ")
	num := func() string { return g.expr(oneOf(g.r, kInt, kBig, kNum, kFloat), 2) }
	call := ""
	switch g.r.IntN(11) {
	case 0, 1:
		call = "count(*)"
	case 2:
		call = "count(" + distinct + g.expr(g.anyKind(), 2) + ")"
	case 3, 4:
		call = "sum(" + distinct + num() + ")"
	case 5:
		call = "avg(" + distinct + num() + ")"
	case 6, 7:
		call = oneOf(g.r, "min", "max") + "(" + g.expr(oneOf(g.r, kInt, kText, kNum, kTime, kDate, kFloat, kReal), 2) + ")"
	case 8:
		call = oneOf(g.r, "bool_and", "bool_or") + "(" + g.cond(2) + ")"
	case 9:
		e := g.expr(kText, 2)
		call = "string_agg(" + distinct + e + ", ',' ORDER BY " + e + oneOf(g.r, "", " DESC") + ")"
	default:
		e := g.expr(oneOf(g.r, kInt, kText, kNum), 1)
		call = "array_agg(" + distinct + e + " ORDER BY " + e + oneOf(g.r, "", " DESC", " NULLS FIRST") + ")"
	}
	if g.oneIn(5) {
		call += " FILTER (WHERE " + g.cond(1) + ")"
	}
	return call
}

func (g *generator) setOperation() string {
	kinds := []kind{}
	for range 1 + g.r.IntN(3) {
		kinds = append(kinds, g.anyKind())
	}
	part := func() string {
		sql := ""
		g.inner(func() {
			g.cols = nil
			from := g.from()
			var list []string
			for _, k := range kinds {
				list = append(list, g.expr(k, 2))
			}
			sql = "SELECT " + strings.Join(list, ", ") + from + g.where()
		})
		return sql
	}
	return part() + " " + oneOf(g.r, "UNION", "UNION ALL", "INTERSECT", "EXCEPT", "EXCEPT ALL", "INTERSECT ALL") + " " + part()
}

// common returns a statement with a common table expression.
func (g *generator) common() string {
	q := g.derived()
	name := q.sql[strings.LastIndex(q.sql, " ")+1:]
	with := "WITH " + name + " AS " + oneOf(g.r, "", "MATERIALIZED ") + strings.TrimSuffix(q.sql, " "+name) + " "
	g.cols = q.cols
	if g.oneIn(2) {
		return with + "SELECT " + g.expr(kInt, 2) + ", " + g.aggregate() + " FROM " + name + " GROUP BY 1"
	}
	return with + "SELECT " + g.expr(g.anyKind(), 2) + ", " + g.expr(g.anyKind(), 2) + " FROM " + name + g.where()
}
