package modeltest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// truth is SQL's three-valued logic, ordered so that AND is min and OR is max.
type truth int

const (
	isFalse truth = iota - 1
	isUnknown
	isTrue
)

func truthOf(b bool) truth {
	if b {
		return isTrue
	}
	return isFalse
}

type predicate struct {
	sql  string
	eval func(row) truth
}

func (p predicate) filter(rows []row) []row {
	return filter(rows, func(r row) bool { return p.eval(r) == isTrue })
}

func newPredicate(s seed, columns []column) predicate {
	switch form := s.intn("form", 12); form {
	case 0:
		return everyRow
	case 1:
		p := newPredicate(s.nth(0), columns)
		return predicate{"NOT (" + p.sql + ")", func(r row) truth { return -p.eval(r) }}
	case 2, 3:
		p, q := newPredicate(s.nth(0), columns), newPredicate(s.nth(1), columns)
		if form == 2 {
			return predicate{"(" + p.sql + " AND " + q.sql + ")", func(r row) truth { return min(p.eval(r), q.eval(r)) }}
		}
		return predicate{"(" + p.sql + " OR " + q.sql + ")", func(r row) truth { return max(p.eval(r), q.eval(r)) }}
	}
	c, _ := pickColumn(s, columns, nil)
	return newColumnPredicate(s, c)
}

var comparisons = []struct {
	operator string
	signs    []int
}{{"=", []int{0}}, {"=", []int{0}}, {"<>", []int{-1, 1}}, {"<", []int{-1}}, {"<=", []int{-1, 0}}, {">", []int{1}}, {">=", []int{0, 1}}}

func newColumnPredicate(s seed, c column) predicate {
	t := c.typ
	strict := func(sql string, matches func(string) bool) predicate {
		return predicate{sql, func(r row) truth {
			if r.get(c.id) == null {
				return isUnknown
			}
			return truthOf(matches(r.get(c.id)))
		}}
	}
	a, b := constant(s.nth(0), c), constant(s.nth(1), c)
	switch form := s.intn("test", 10); {
	case form < 3 && len(t.searches) > 0:
		search := pick(s, "search", t.searches...)
		return strict(fmt.Sprintf(search.format, c.name), search.matches)
	case t.isDocument && form != 3:
		return newPathPredicate(s, c)
	case form == 3:
		return predicate{c.name + " IS NOT NULL", func(r row) truth { return truthOf(r.get(c.id) != null) }}
	case form == 4 || t.compare == nil:
		return predicate{c.name + " IS NULL", func(r row) truth { return truthOf(r.get(c.id) == null) }}
	case form == 5:
		return strict(fmt.Sprintf("%s IN (%s, %s)", c.name, quote(a), quote(b)),
			func(v string) bool { return t.compare(v, a) == 0 || t.compare(v, b) == 0 })
	case form == 6:
		return strict(fmt.Sprintf("%s BETWEEN %s AND %s", c.name, quote(a), quote(b)),
			func(v string) bool { return t.compare(v, a) >= 0 && t.compare(v, b) <= 0 })
	}
	comparison := pick(s, "operator", comparisons...)
	return strict(fmt.Sprintf("%s %s %s", c.name, comparison.operator, quote(a)),
		func(v string) bool { return slices.Contains(comparison.signs, t.compare(v, a)) })
}

// constant returns a value that the column is likely to contain.
func constant(s seed, c column) string {
	switch c.id {
	case idColumn, numberColumn:
		return strconv.Itoa(s.intn("value", 8))
	case timeColumn:
		return timeText(pick(s, "year", expiredYear, retainedYear), s.intn("day", 2), s.intn("hour", hoursPerDay))
	}
	return pick(s, "value", c.typ.values...)
}

// A query is a SELECT statement and its naive implementation. A result row is represented as a
// string of values separated by "|".
type query struct {
	sql  string
	eval func([]row) []string
	// normalize, if not nil, rewrites each row of the node's result before it is compared.
	normalize func([]string) []string
	ordered   bool
}

// canonicalize returns a normalize function for results whose first n values have the type t.
func canonicalize(t *columnType, n int) func([]string) []string {
	return func(values []string) []string {
		for i := range n {
			values[i] = t.canonical(values[i])
		}
		return []string{strings.Join(values, "|")}
	}
}

func project(rows []row, columns []column) (result []string) {
	for _, r := range rows {
		result = append(result, r.format(columns))
	}
	return result
}

func selectRows(from string, columns []column, p predicate) query {
	return query{
		sql:  fmt.Sprintf("SELECT %s FROM %s WHERE %s", join(columns, ", ", columnName), from, p.sql),
		eval: func(rows []row) []string { return project(p.filter(rows), columns) },
	}
}

// selectPeriods returns a query over all valid time of a temporal table. Each returned period is
// expanded to one row per day, which is how the model stores it.
func selectPeriods(from string, columns []column, p predicate) query {
	return query{
		sql: fmt.Sprintf("SELECT vf, vt, %s FROM %s WHERE %s", join(columns, ", ", columnName), from, p.sql),
		eval: func(rows []row) (result []string) {
			for _, r := range p.filter(rows) {
				result = append(result, dayText(r.day)+"|"+r.format(columns))
			}
			return result
		},
		normalize: func(values []string) (days []string) {
			for day := range validDays {
				if text := dayText(day); values[0] <= text && text < values[1] { // string comparison works, because "infinity" sorts after every date
					days = append(days, text+"|"+strings.Join(values[2:], "|"))
				}
			}
			return days
		},
	}
}

// sortedValues returns the canonical values of a column in ascending order, without NULLs.
func sortedValues(rows []row, c column) (values []string) {
	for _, r := range rows {
		if v := r.get(c.id); v != null {
			values = append(values, c.typ.canonical(v))
		}
	}
	slices.SortFunc(values, c.typ.compare)
	return values
}

// countAndSum evaluates count(*), sum(n).
func countAndSum(rows []row) string {
	if len(rows) == 0 {
		return "0|" + null
	}
	sum := 0
	for _, r := range rows {
		sum += r.integer(numberColumn)
	}
	return fmt.Sprintf("%d|%d", len(rows), sum)
}

// newQuery returns a random query on the relation from.
func newQuery(s seed, from string, columns []column) query {
	p, q := newPredicate(s.derive("first"), columns), newPredicate(s.derive("second"), columns)
	c, _ := pickColumn(s, columns, isComparable)
	if s.chance("unfiltered", 15) { // An unfiltered query can be computed from segment metadata or a star-tree index.
		p = everyRow
	}
	if doc, ok := pickColumn(s, columns, func(c column) bool { return c.typ.isDocument }); ok && s.chance("by path", 40) {
		return groupByPath(s, from, doc, p)
	}
	first, second := from+" WHERE "+p.sql, from+" WHERE "+q.sql
	switch s.intn("shape", 10) {
	case 0:
		return query{
			sql: fmt.Sprintf("SELECT count(*), sum(n), count(%[1]s), count(DISTINCT %[1]s) FROM %s", c.name, first),
			eval: func(rows []row) []string {
				rows = p.filter(rows)
				values := sortedValues(rows, c)
				count := len(values)
				return []string{fmt.Sprintf("%s|%d|%d", countAndSum(rows), count, len(slices.Compact(values)))}
			},
		}
	case 1:
		c, _ = pickColumn(s, columns, func(c column) bool { return c.typ.hasMinMax })
		return query{
			sql: fmt.Sprintf("SELECT min(%[1]s), max(%[1]s), count(%[1]s) FROM %s", c.name, first),
			eval: func(rows []row) []string {
				if values := sortedValues(p.filter(rows), c); len(values) > 0 {
					return []string{fmt.Sprintf("%s|%s|%d", values[0], values[len(values)-1], len(values))}
				}
				return []string{null + "|" + null + "|0"}
			},
			normalize: canonicalize(c.typ, 2),
		}
	case 2, 3:
		return query{
			sql: fmt.Sprintf("SELECT %s, count(*), sum(n) FROM %s GROUP BY 1", c.name, first),
			eval: func(rows []row) (result []string) {
				for key, group := range groupBy(p.filter(rows), func(r row) string { return c.typ.canonical(r.get(c.id)) }) {
					result = append(result, key+"|"+countAndSum(group))
				}
				return result
			},
			normalize: canonicalize(c.typ, 1),
		}
	case 4:
		limit, direction := 1+s.intn("limit", 4), pick(s, "direction", "ASC", "DESC")
		return query{
			sql: fmt.Sprintf("SELECT %s FROM %s ORDER BY 1 %s LIMIT %d", c.name, first, direction, limit),
			eval: func(rows []row) []string {
				rows = p.filter(rows)
				values := sortedValues(rows, c)
				values = append(values, slices.Repeat([]string{null}, len(rows)-len(values))...)
				if direction == "DESC" {
					slices.Reverse(values)
				}
				return values[:min(limit, len(values))]
			},
			normalize: canonicalize(c.typ, 1),
			ordered:   true,
		}
	case 5:
		return query{
			sql: fmt.Sprintf("SELECT (SELECT count(*) FROM %s), (SELECT count(*) FROM %s)", first, second),
			eval: func(rows []row) []string {
				return []string{fmt.Sprintf("%d|%d", len(p.filter(rows)), len(q.filter(rows)))}
			},
		}
	case 6:
		a, b := selectRows(from, []column{columns[idColumn], c}, p), selectRows(from, []column{columns[idColumn], c}, q)
		return query{
			sql:  "(" + a.sql + ") UNION ALL (" + b.sql + ")",
			eval: func(rows []row) []string { return append(a.eval(rows), b.eval(rows)...) },
		}
	case 7:
		return query{
			sql: fmt.Sprintf("SELECT count(*), sum(n) FROM (SELECT id, n FROM %s) a JOIN (SELECT id FROM %s) b USING (id)", first, second),
			eval: func(rows []row) []string {
				right := groupBy(q.filter(rows), func(r row) string { return r.get(idColumn) })
				var joined []row
				for _, r := range p.filter(rows) {
					joined = append(joined, slices.Repeat([]row{r}, len(right[r.get(idColumn)]))...)
				}
				return []string{countAndSum(joined)}
			},
		}
	}
	return selectRows(from, columns, p)
}

var everyRow = predicate{"true", func(row) truth { return isTrue }}

func groupBy(rows []row, key func(row) string) map[string][]row {
	groups := map[string][]row{}
	for _, r := range rows {
		groups[key(r)] = append(groups[key(r)], r)
	}
	return groups
}

// A wrongResult is the error for a query whose result on the node differs from its result in the
// model.
type wrongResult string

func (w wrongResult) Error() string { return string(w) }

// verify compares the node's result with the query's result over rows.
func (q query) verify(result [][]string, rows []row) error {
	var got []string
	for _, values := range result {
		if q.normalize != nil {
			got = append(got, q.normalize(slices.Clone(values))...)
		} else {
			got = append(got, strings.Join(values, "|"))
		}
	}
	want := q.eval(rows)
	if !q.ordered {
		return compareBags(got, want)
	}
	if !slices.Equal(got, want) {
		return wrongResult(fmt.Sprintf("got %q, want %q", got, want))
	}
	return nil
}

// compareBags compares two results without regard to their order.
func compareBags(got, want []string) error {
	unexpected, missing := subtract(got, want), subtract(want, got)
	if len(unexpected)+len(missing) == 0 {
		return nil
	}
	const shown = 8
	return wrongResult(fmt.Sprintf("got %d rows, want %d\nunexpected: %q\nmissing:    %q",
		len(got), len(want), unexpected[:min(shown, len(unexpected))], missing[:min(shown, len(missing))]))
}

// subtract returns a EXCEPT ALL b in ascending order.
func subtract(a, b []string) (rest []string) {
	count := map[string]int{}
	for _, s := range b {
		count[s]++
	}
	for _, s := range a {
		if count[s]--; count[s] < 0 {
			rest = append(rest, s)
		}
	}
	slices.Sort(rest)
	return rest
}
