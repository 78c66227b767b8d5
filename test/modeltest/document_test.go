package modeltest

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// documentSeeds is a flag bit in a seed. If it is set, the generated program has only JSON columns,
// reads them by path, and writes enough rows for sealed segments to store JSON paths as
// sub-columns.
const documentSeeds = 1 << 41

var (
	// documents are sample values in canonical jsonb form. A given path is missing in some, null in
	// others, and varies in type.
	documents = []string{
		`{"k": "x", "n": 1}`, `{"k": "y", "n": 7, "o": {"a": "x"}}`, `{"k": "x", "n": -3, "o": {"a": 1, "b": true}}`,
		`{"k": null, "o": {"a": 2.50}}`, `{"k": 1, "l": [1, {"a": 2}], "n": null}`, `{"n": 5000000000, "o": "x"}`, `{}`, `["k"]`,
	}
	documentPaths = []string{"k", "n", "o", "o,a", "o,b", "l", "absent"}
	documentTypes = []*columnType{newDocumentType("jsonb"), newDocumentType("json")}
)

func newDocumentType(name string) *columnType {
	t := &columnType{name: name, toJSON: verbatim, isDocument: true}
	for _, doc := range documents {
		if name == "json" {
			doc = strings.ReplaceAll(doc, " ", "")
		}
		t.values = append(t.values, doc)
	}
	if name == "json" {
		t.values = append(t.values, `{"k":"y","o":{"a":1e2},"k":"\u0078"}`)
		return t
	}
	t.searches = []search{
		{`%s @> '{"o": {"a": 1}}'`, func(v string) bool { return textAt(v, "o,a") == "1" }},
		{`%s ? 'k'`, func(v string) bool { return strings.Contains(v, `"k"`) }},
		{`%s @? '$.l.a'`, func(v string) bool { return textAt(v, "l") != null }},
	}
	return t
}

// textAt evaluates #>> for a comma-separated path of object keys.
func textAt(doc, path string) string {
	for key := range strings.SplitSeq(path, ",") {
		var members map[string]json.RawMessage
		_ = json.Unmarshal([]byte(doc), &members) // Ignore the error: NULL and other non-objects have no members.
		doc = string(members[key])
	}
	if doc == "" || doc == "null" {
		return null
	}
	if text, err := strconv.Unquote(doc); err == nil {
		return text
	}
	return doc
}

// pickPath returns a text expression on a document column, and its implementation.
func pickPath(s seed, c column) (string, func(row) string) {
	path := pick(s, "path", documentPaths...)
	return fmt.Sprintf("(%s #>> '{%s}')", c.name, path), func(r row) string { return textAt(r.get(c.id), path) }
}

func newPathPredicate(s seed, c column) predicate {
	sql, value := pickPath(s, c)
	want := pick(s, "text", "x", "y", "1", "true")
	matches := func(v string) bool { return v == want }
	switch s.intn("path test", 4) {
	case 0:
		return predicate{sql + " IS NULL", func(r row) truth { return truthOf(value(r) == null) }}
	case 1:
		sql, value = "("+c.name+"->>'n')::bigint > 1", func(r row) string { return textAt(r.get(c.id), "n") }
		matches = func(v string) bool { return compareNumbers(v, "1") > 0 }
	default:
		sql += " = " + quote(want)
	}
	return predicate{sql, func(r row) truth {
		if value(r) == null {
			return isUnknown
		}
		return truthOf(matches(value(r)))
	}}
}

func groupByPath(s seed, from string, c column, p predicate) query {
	sql, value := pickPath(s, c)
	return query{
		sql: fmt.Sprintf("SELECT %s, count(*), sum(n) FROM %s WHERE %s GROUP BY 1", sql, from, p.sql),
		eval: func(rows []row) (result []string) {
			for key, group := range groupBy(p.filter(rows), value) {
				result = append(result, key+"|"+countAndSum(group))
			}
			return result
		},
	}
}
