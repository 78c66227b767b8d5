package adhoc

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
func (f family) RandomTemplate(seed uint64, number int) template {
	name := fmt.Sprintf("%s-%d", f.Name, number)
	r := newRand(seed, name)
	facts := slices.DeleteFunc(slices.Clone(f.tables), func(t *table) bool { return t.entity == "" })
	for {
		fz := fuzzer{rand: r, fact: pick(r, facts...)}
		fz.from, fz.columns = fz.fact.name, slices.Clone(fz.fact.columns)
		fz.addJoins(fz.fact)
		shape := pick(r, shapes...)
		if sql, ok := fz.expand(shape.SQL); ok && placeholder.MatchString(sql) {
			return template{name + "-" + shape.Name, sql}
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

func (fz *fuzzer) addJoins(t *table) {
	for _, target := range t.references {
		if fz.rand.Chance(2 + len(t.references)) {
			fz.from += fmt.Sprintf(" %s %s USING (%s)", pick(fz.rand, "JOIN", "JOIN", "LEFT JOIN"), target.name, target.columns[0].name)
			fz.columns = append(fz.columns, target.columns[1:]...)
			fz.addJoins(target)
		}
	}
}

var symbolPattern = regexp.MustCompile(`([$#])([a-z]+)(\d?)`)

// expansion is the SQL to which a grammar symbol expands. If the symbol is a column, constant is a
// template fragment for a typical value of that column.
type expansion struct{ sql, constant string }

// expand replaces the symbols of a production. It fails if the tables lack a required column.
func (fz *fuzzer) expand(production string) (sql string, ok bool) {
	bound := map[string]expansion{}
	ok = true
	sql = symbolPattern.ReplaceAllStringFunc(production, func(text string) string {
		m := symbolPattern.FindStringSubmatch(text)
		e, found := bound[text[1:]]
		if !found {
			e, found = fz.resolve(m[2])
			bound[text[1:]], ok = e, ok && found
		}
		if m[1] == "#" {
			return e.constant
		}
		return e.sql
	})
	return sql, ok
}

func (fz *fuzzer) resolve(symbol string) (expansion, bool) {
	switch symbol {
	case "from":
		return expansion{sql: fz.from}, true
	case "columns": // DuckDB orders the columns of * differently after JOIN USING
		var names []string
		for _, c := range fz.columns {
			if c.role != tagList { // the engines print arrays differently
				names = append(names, c.name)
			}
		}
		return expansion{sql: strings.Join(names, ", ")}, true
	case "entity":
		return expansion{sql: fz.fact.entity}, true
	case "sequence":
		return expansion{sql: fz.fact.sequence}, true
	}
	if matches, ok := columnClasses[symbol]; ok {
		candidates := slices.DeleteFunc(slices.Clone(fz.columns), func(c column) bool { return !matches(c) })
		if len(candidates) == 0 {
			return expansion{}, false
		}
		c := pick(fz.rand, candidates...)
		return expansion{c.name, c.constant}, true
	}
	const attempts = 10
	for range attempts {
		if sql, ok := fz.expand(pick(fz.rand, productions[symbol]...)); ok {
			return expansion{sql: strings.TrimSpace(sql)}, true
		}
	}
	return expansion{}, false
}

// columnClasses holds the terminal symbols of the grammar.
var columnClasses = map[string]func(column) bool{
	"cat":      func(c column) bool { return c.role == category },
	"id":       func(c column) bool { return c.role == identifier },
	"label":    func(c column) bool { return c.role != freeText && c.typ == schema.Text },
	"tags":     func(c column) bool { return c.role == tagList },
	"decimal":  func(c column) bool { return c.typ.ID == schema.TypeNumeric },
	"num":      func(c column) bool { return c.role == measure },
	"int":      func(c column) bool { return c.role == measure && c.typ.ID == schema.TypeInt32 },
	"time":     func(c column) bool { return c.role == eventTime },
	"text":     func(c column) bool { return c.role == freeText },
	"nullable": func(c column) bool { return c.nullable },
}
