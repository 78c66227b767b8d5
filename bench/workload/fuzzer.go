package workload

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// RandomTemplate generates a random query template. The result depends only on the family, its
// scale, seed and number. The template always has a variable constant, so it yields at least two
// distinct queries.
func (f Family) RandomTemplate(seed uint64, number int) Template {
	name := fmt.Sprintf("%s-%d", f.Name, number)
	r := newRand(seed, name)
	facts := slices.DeleteFunc(slices.Clone(f.tables), func(t *table) bool { return t.entity == "" })
	for {
		g := fuzzer{rand: r, fact: pick(r, facts...)}
		g.from, g.columns = g.fact.name, slices.Clone(g.fact.columns)
		g.addJoins(g.fact)
		shape := pick(r, shapes...)
		if sql, ok := g.expand(shape.SQL); ok && placeholder.MatchString(sql) {
			return Template{name + "-" + shape.Name, sql}
		}
	}
}

// fuzzer expands the grammar over a fact table and the tables joined to it.
type fuzzer struct {
	rand    *data.Rand
	fact    *table
	from    string
	columns []column
}

func (g *fuzzer) addJoins(t *table) {
	for _, target := range t.references {
		if g.rand.Chance(2 + len(t.references)) {
			g.from += fmt.Sprintf(" %s %s USING (%s)", pick(g.rand, "JOIN", "JOIN", "LEFT JOIN"), target.name, target.columns[0].name)
			g.columns = append(g.columns, target.columns[1:]...)
			g.addJoins(target)
		}
	}
}

var symbolPattern = regexp.MustCompile(`([$#])([a-z]+)(\d?)`)

// expansion is the SQL to which a grammar symbol expands. If the symbol is a column, constant is a
// Template fragment for a typical value of that column.
type expansion struct{ sql, constant string }

// expand replaces the symbols of a production. It fails if the tables lack a required column.
func (g *fuzzer) expand(production string) (sql string, ok bool) {
	bound := map[string]expansion{}
	ok = true
	sql = symbolPattern.ReplaceAllStringFunc(production, func(text string) string {
		m := symbolPattern.FindStringSubmatch(text)
		e, found := bound[text[1:]]
		if !found {
			e, found = g.resolve(m[2])
			bound[text[1:]], ok = e, ok && found
		}
		if m[1] == "#" {
			return e.constant
		}
		return e.sql
	})
	return sql, ok
}

func (g *fuzzer) resolve(symbol string) (expansion, bool) {
	switch symbol {
	case "from":
		return expansion{sql: g.from}, true
	case "columns": // DuckDB orders the columns of * differently after JOIN USING
		var names []string
		for _, c := range g.columns {
			names = append(names, c.name)
		}
		return expansion{sql: strings.Join(names, ", ")}, true
	case "entity":
		return expansion{sql: g.fact.entity}, true
	case "sequence":
		return expansion{sql: g.fact.sequence}, true
	}
	if matches, ok := columnClasses[symbol]; ok {
		candidates := slices.DeleteFunc(slices.Clone(g.columns), func(c column) bool { return !matches(c) })
		if len(candidates) == 0 {
			return expansion{}, false
		}
		c := pick(g.rand, candidates...)
		return expansion{c.name, c.constant}, true
	}
	const attempts = 10
	for range attempts {
		if sql, ok := g.expand(pick(g.rand, productions[symbol]...)); ok {
			return expansion{sql: strings.TrimSpace(sql)}, true
		}
	}
	return expansion{}, false
}

// columnClasses holds the terminal symbols of the grammar.
var columnClasses = map[string]func(column) bool{
	"cat":      func(c column) bool { return c.role == category },
	"id":       func(c column) bool { return c.role == identifier },
	"label":    func(c column) bool { return c.role != freeText && c.typ.ID == schema.TypeText },
	"num":      func(c column) bool { return c.role == measure },
	"int":      func(c column) bool { return c.role == measure && c.typ.ID == schema.TypeInt32 },
	"time":     func(c column) bool { return c.role == eventTime },
	"text":     func(c column) bool { return c.role == freeText },
	"nullable": func(c column) bool { return c.nullable },
}
