package sqlcompare

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// WindowStatement returns a random SELECT with window functions and frames. Its result does not
// depend on the order of tied rows.
func WindowStatement(seed uint64) string {
	g := &generator{r: rand.New(rand.NewPCG(seed, 19))}
	return g.windows()
}

// windowOrder is the ORDER BY clause of a generated window.
type windowOrder struct {
	sql    string // the whole clause, or "" for an unordered window
	unique bool   // no two rows tie
	key    kind   // type of the sort key if there is exactly one, otherwise ""
}

// windows returns a random SELECT of window functions over one table.
func (g *generator) windows() string {
	table := oneOf(g.r, "t1", "t1", "t2")
	g.cols = nil
	for _, c := range tableCols[table] {
		g.cols = append(g.cols, col{"x." + c.name, c.kind})
	}
	list := []string{"x.id"}
	var named []string
	for range 1 + g.r.IntN(3) {
		part := ""
		if g.oneIn(2) {
			part = "PARTITION BY " + g.expr(oneOf(g.r, kInt, kInt, kBool, kText, kNum, kDate), 1)
		}
		o := g.windowOrder()
		frame := g.frame(&o)
		over := "(" + strings.Join([]string{part, o.sql, frame}, " ") + ")"
		switch name := g.alias("w"); {
		case g.oneIn(5):
			named = append(named, name+" AS "+over)
			over = name
		case g.oneIn(8):
			named = append(named, name+" AS ("+part+")")
			over = "(" + name + " " + o.sql + " " + frame + ")"
		}
		list = append(list, g.windowFunc(&o, frame)+" OVER "+over)
	}
	sql := "SELECT " + strings.Join(list, ", ") + " FROM " + table + " x" + g.where()
	if len(named) > 0 {
		sql += " WINDOW " + strings.Join(named, ", ")
	}
	return sql
}

func (g *generator) windowOrder() windowOrder {
	way := func() string { return oneOf(g.r, "", "", " DESC", " NULLS FIRST", " DESC NULLS LAST") }
	switch g.r.IntN(6) {
	case 0:
		return windowOrder{}
	case 1:
		return windowOrder{sql: "ORDER BY x.id" + way(), unique: true, key: kInt}
	case 2, 3:
		return windowOrder{sql: "ORDER BY " + g.expr(oneOf(g.r, kInt, kText, kNum, kFloat, kSpan, kTime), 1) + way() + ", x.id" + way(), unique: true}
	}
	k := oneOf(g.r, kInt, kBig, kNum, kFloat, kTime, kDate, kText)
	return windowOrder{sql: "ORDER BY " + g.expr(k, 1) + way(), key: k}
}

// distances lists RANGE frame offsets by the kind of the sort key.
var distances = map[kind][]string{
	kInt: {"0", "1", "3", "20", "9223372036854775807"}, kBig: {"2", "1000"}, kNum: {"0", "0.5", "10"}, kFloat: {"0", "0.25", "7", "'infinity'"},
	kTime: {"interval '1 day'", "'1 month'", "interval '03:00'"}, kDate: {"'2 days'", "interval '1 month'"},
}

// frame returns a random frame clause that is valid for the window's ordering, or "".
func (g *generator) frame(o *windowOrder) string {
	if g.oneIn(4) {
		return ""
	}
	mode, distance := "RANGE", distances[o.key]
	switch {
	case o.unique && g.oneIn(2):
		mode, distance = "ROWS", []string{"0", "1", "2", "5", "40", "1 + 1"}
	case o.sql != "" && g.oneIn(2):
		mode, distance = "GROUPS", []string{"0", "1", "2", "7"}
	}
	ends := []string{"UNBOUNDED PRECEDING", "", "CURRENT ROW", "", "UNBOUNDED FOLLOWING"}
	if distance != nil {
		ends[1], ends[3] = oneOf(g.r, distance...)+" PRECEDING", oneOf(g.r, distance...)+" FOLLOWING"
	}
	pick := func(from, to int) (int, string) {
		for {
			if i := from + g.r.IntN(to-from); ends[i] != "" {
				return i, ends[i]
			}
		}
	}
	first, start := pick(0, 4)
	_, end := pick(max(first, 1), 5)
	exclude := oneOf(g.r, "", "", "", " EXCLUDE CURRENT ROW", " EXCLUDE GROUP", " EXCLUDE TIES", " EXCLUDE NO OTHERS")
	if first <= 2 && g.oneIn(5) {
		return mode + " " + start + exclude
	}
	return mode + " BETWEEN " + start + " AND " + end + exclude
}

func (g *generator) windowFunc(o *windowOrder, frame string) string {
	value := func() string { return g.expr(oneOf(g.r, kInt, kText, kNum, kTime, kFloat, kSpan, kInts), 1) }
	if o.unique && g.oneIn(2) {
		switch g.r.IntN(7) {
		case 0:
			return "row_number()"
		case 1:
			return "ntile(" + oneOf(g.r, "1", "3", "7", "1000", "x.id + 1") + ")"
		case 2:
			return oneOf(g.r, "lag", "lead") + "(" + value() + ")"
		case 3:
			return oneOf(g.r, "lag", "lead") + "(" + value() + ", " + oneOf(g.r, "0", "2", "-1", "x.id % 3") + ")"
		case 4:
			return oneOf(g.r, "lag", "lead") + "(" + g.expr(kInt, 1) + ", 1, " + g.expr(oneOf(g.r, kInt, kNum), 1) + ")"
		case 5:
			return "nth_value(" + value() + ", " + oneOf(g.r, "1", "2", "5", "x.id % 3 + 1") + ")"
		}
		return oneOf(g.r, "first_value", "last_value") + "(" + value() + ")"
	}
	if g.oneIn(4) {
		return oneOf(g.r, "rank()", "dense_rank()", "percent_rank()", "cume_dist()")
	}
	call := ""
	switch g.r.IntN(9) {
	case 0:
		call = "count(*)"
	case 1:
		call = "count(" + value() + ")"
	case 2, 3:
		call = "sum(" + g.expr(oneOf(g.r, kInt, kBig, kNum, kFloat, kSpan), 1) + ")"
	case 4:
		call = "avg(" + g.expr(oneOf(g.r, kInt, kBig, kNum, kFloat), 1) + ")"
	case 5, 6:
		call = oneOf(g.r, "min", "max") + "(" + g.expr(oneOf(g.r, kInt, kText, kNum, kTime, kDate, kFloat, kReal), 1) + ")"
	case 7:
		call = oneOf(g.r, "bool_and("+g.cond(1)+")", "stddev("+g.expr(oneOf(g.r, kInt, kNum), 1)+")", "var_pop("+g.expr(kBig, 1)+")")
	default:
		call = "count(" + value() + ")"
		if o.unique {
			call = oneOf(g.r, "string_agg("+g.expr(kText, 1)+", '/')", "array_agg("+g.expr(oneOf(g.r, kInt, kText), 1)+")")
		}
	}
	if g.oneIn(5) {
		call += fmt.Sprintf(" FILTER (WHERE %s)", g.cond(1))
	}
	return call
}
