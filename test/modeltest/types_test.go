package modeltest

import (
	"cmp"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// null represents NULL. Every other value is represented by its text output.
const null = "NULL"

// A columnType describes a SQL type by a few of its values.
type columnType struct {
	name   string
	values []string
	// compare orders two values. It is nil if the type has no equality.
	compare func(a, b string) int
	// toJSON encodes a value for a stream record or a file. It is nil if only SQL writes the type.
	toJSON func(string) string
	// widensTo names the types to which a column can change without USING.
	widensTo []string
	searches []search
	// hasMinMax is true if min and max accept the type.
	hasMinMax bool
	// castDiffers is true if a cast to text differs from the text output.
	castDiffers bool
	// isDocument is true for the JSON types in documentTypes.
	isDocument bool
}

// A search is a predicate that is specific to a type. format is its SQL, with %s for the column
// name.
type search struct {
	format  string
	matches func(value string) bool
}

var (
	intType = &columnType{name: "int", values: []string{"-2147483648", "-1", "0", "1", "2", "7", "70000"},
		compare: compareNumbers, toJSON: verbatim, hasMinMax: true, widensTo: []string{"bigint", "numeric", "numeric(30,4)"}}
	bigintType = &columnType{name: "bigint", values: []string{"-5000000000", "0", "1", "3", "9007199254740993", "9223372036854775807"},
		compare: compareNumbers, toJSON: verbatim, hasMinMax: true, widensTo: []string{"numeric"}}
	timestampType = &columnType{
		name:      "timestamp",
		values:    []string{"1969-12-31 23:59:59.5", "2001-01-01 00:00:00", "2020-01-01 02:00:00", "2020-01-01 02:00:00.000001"},
		compare:   strings.Compare,
		toJSON:    strconv.Quote,
		hasMinMax: true,
	}
	textType = &columnType{name: "text", values: []string{"", "A", "a", "a ", "disk full", "full moon", "it's", strings.Repeat("long ", 12), "é"},
		compare: strings.Compare, toJSON: strconv.Quote, hasMinMax: true, searches: textSearches}

	textSearches = []search{
		{"%s LIKE 'a%%'", func(v string) bool { return strings.HasPrefix(v, "a") }},
		{"%s LIKE '%%l_ %%'", regexp.MustCompile("l. ").MatchString},
		{"%s ~ 'l+ '", func(v string) bool { return strings.Contains(v, "l ") }},
		{"length(%s) > 1", func(v string) bool { return len([]rune(v)) > 1 }},
		{"TEXT_MATCH(%s, 'full')", func(v string) bool {
			return slices.Contains(strings.FieldsFunc(v, func(r rune) bool { return !unicode.IsLetter(r) }), "full")
		}},
	}
	jsonSearches = []search{
		{`JSON_MATCH(%s, '"$.k" = ''x''')`, func(v string) bool { return strings.Contains(v, `"x"`) }},
		{`coalesce(%[1]s->>'k' = 'y', %[1]s IS NULL AND NULL)`, func(v string) bool { return strings.Contains(v, `"y"`) }},
	}
)

// columnTypes has every storable kind of type. Where a type has values that are equal but print
// differently, such as 2.5 and 2.50, it includes them.
var columnTypes = []*columnType{
	intType, bigintType, timestampType, textType,
	{name: "smallint", values: []string{"-32768", "0", "1", "2", "32767"}, compare: compareNumbers, toJSON: verbatim, hasMinMax: true,
		widensTo: []string{"int", "bigint", "numeric", "numeric(10,2)", "real", "float8"}},
	{name: "real", values: []string{"-Infinity", "-1.5", "-0", "0", "0.25", "NaN"}, compare: compareNumbers, toJSON: strconv.Quote, hasMinMax: true,
		widensTo: []string{"float8"}},
	{name: "float8", values: []string{"-2.25", "-0", "0", "0.1", "1e+100", "Infinity", "NaN"}, compare: compareNumbers, toJSON: strconv.Quote, hasMinMax: true},
	{
		name:      "numeric",
		values:    []string{"-1", "0", "0.00", "2.5", "2.50", "12345678901234567890.123"},
		compare:   compareNumbers,
		toJSON:    strconv.Quote,
		hasMinMax: true,
	},
	{name: "numeric(10,2)", values: []string{"-99999999.99", "0.00", "0.01", "2.50"}, compare: compareNumbers, toJSON: verbatim, hasMinMax: true,
		widensTo: []string{"numeric", "numeric(14,4)", "numeric(30,4)"}},
	{name: "numeric(14,4)", values: []string{"-1.0000", "0.0001", "0.0250", "2.5000"}, compare: compareNumbers, toJSON: verbatim, hasMinMax: true},
	{
		name:      "numeric(30,4)",
		values:    []string{"-1.0000", "0.0000", "2.5000", "12345678901234567890.1234"},
		compare:   compareNumbers,
		toJSON:    strconv.Quote,
		hasMinMax: true,
	},
	{
		name:      "varchar(9)",
		values:    []string{"", "a", "a ", "b", "disk full"},
		compare:   strings.Compare,
		toJSON:    strconv.Quote,
		hasMinMax: true,
		searches:  textSearches,
	},
	{name: "boolean", values: []string{"f", "t"}, compare: strings.Compare, castDiffers: true,
		toJSON: func(v string) string { return strconv.FormatBool(v == "t") }},
	{name: "json", values: []string{`[]`, `{"k":"x"}`, `{"k":"y","n":1.0}`, `{"n":2}`}, toJSON: verbatim, searches: jsonSearches},
	enumerate(columnType{name: "jsonb", searches: jsonSearches}, `{"k": "x"}`, `{"k": "y"}`, `{"n": 1}|{"n": 1.0}`),
	enumerate(columnType{name: "char(3)", hasMinMax: true, castDiffers: true}, "   ", "a  ", "ab ", "abc"),
	enumerate(columnType{name: "date", toJSON: strconv.Quote, hasMinMax: true}, "1900-01-01", "1970-01-01", "2024-02-29", "2024-03-01"),
	enumerate(columnType{name: "timestamptz", toJSON: strconv.Quote, hasMinMax: true}, "1960-01-01 00:00:00+00",
		"2024-01-01 00:00:00+00", "2024-01-01 00:00:00.25+00"),
	enumerate(columnType{name: "timestamp(3)", hasMinMax: true}, "-infinity", "2024-01-01 00:00:00.001", "infinity"),
	enumerate(columnType{name: "time", hasMinMax: true}, "00:00:00", "10:00:00.5", "24:00:00"),
	enumerate(columnType{name: "timetz"}, "01:00:00+00", "10:00:00+01", "23:00:00-05"),
	enumerate(columnType{name: "interval", hasMinMax: true}, "-00:00:01", "00:00:00", "1 day|24:00:00", "1 mon|30 days"),
	enumerate(columnType{name: "bytea", toJSON: strconv.Quote}, `\x`, `\x00`, `\x0001`, `\xff`),
	enumerate(columnType{name: "uuid", toJSON: strconv.Quote}, "00000000-0000-0000-0000-000000000001",
		"7fffffff-0000-0000-0000-000000000000", "80000000-0000-0000-0000-000000000000"),
	enumerate(columnType{name: "inet", castDiffers: true}, "9.0.0.1", "10.0.0.1/8", "10.0.0.1", "::1"),
	enumerate(columnType{name: "macaddr"}, "08:00:2b:01:02:03", "ff:00:2b:01:02:03"),
	enumerate(columnType{name: "money"}, "-$1.50", "$0.00", "$1,000.00"),
	enumerate(columnType{name: "varbit"}, "011", "1", "10"),
	array("int[]", verbatim, "{}", "{1}", "{1,1}", "{1,2}", "{2,1}"),
	array("bigint[]", nil, "{}", "{1}", "{1,NULL}", "{5000000000}", "{NULL}"),
	array("text[]", strconv.Quote, "{}", "{a}", "{a,b}", "{ab}", "{b,a}"),
	array("float8[]", verbatim, "{}", "{1.5}", "{1.5,2}", "{2}"),
	enumerate(columnType{name: "numeric[]"}, "{}", "{2.5}|{2.50}", "{3,NULL}"),
	enumerate(columnType{name: "interval[]"}, "{}", `{"1 day"}|{24:00:00}`, `{"2 days",NULL}`),
	enumerate(columnType{name: "boolean[]"}, "{}", "{f,NULL}", "{t}"),
	enumerate(columnType{name: "int[][]", toJSON: strings.NewReplacer("{", "[", "}", "]", null, "null").Replace}, "{}", "{{2},{NULL}}", "{{10},{1}}"),
}

// enumerate sets the sample values and the comparison function of t from values in ascending order.
// Values that compare equal are separated by a bar, as in "2.5|2.50".
func enumerate(t columnType, ascending ...string) *columnType {
	rank := map[string]int{}
	for i, equal := range ascending {
		for v := range strings.SplitSeq(equal, "|") {
			t.values, rank[v] = append(t.values, v), i+1
		}
	}
	t.compare = func(a, b string) int { return cmp.Compare(rank[a], rank[b]) }
	return &t
}

// array returns an array type with the given sample values. ascending[1] must be a one-element
// array. The type's &&, @> and ANY predicates search for that element.
func array(name string, elementToJSON func(string) string, ascending ...string) *columnType {
	elements := func(v string) []string {
		return strings.FieldsFunc(v, func(r rune) bool { return strings.ContainsRune("{,}", r) })
	}
	wanted := elements(ascending[1])[0]
	contains := func(v string) bool { return slices.Contains(elements(v), wanted) }
	t := columnType{name: name, searches: []search{{"%s && '{" + wanted + "}'", contains}, {"%s @> '{" + wanted + "}'", contains}}}
	if elementToJSON != nil {
		t.searches = append(t.searches, search{"'" + wanted + "' = ANY (%s)", contains})
		t.toJSON = func(v string) string { return "[" + join(elements(v), ",", elementToJSON) + "]" }
	}
	return enumerate(t, ascending...)
}

func typeNamed(name string) *columnType {
	return columnTypes[slices.IndexFunc(columnTypes, func(t *columnType) bool { return t.name == name })]
}

// canonical returns the same text for all values that are equal. GROUP BY, min and max may return
// any of them.
func (t *columnType) canonical(v string) string {
	if v != null {
		for _, other := range t.values {
			if t.compare(v, other) == 0 {
				return other
			}
		}
	}
	return v
}

func (t *columnType) literal(v string) string {
	if v == null {
		return null
	}
	return fmt.Sprintf("%s::%s", quote(v), t.name)
}

var nonFinite = map[string]int{"-Infinity": -1, "Infinity": 1, "NaN": 2}

func compareNumbers(a, b string) int {
	if nonFinite[a] != 0 || nonFinite[b] != 0 {
		return cmp.Compare(nonFinite[a], nonFinite[b])
	}
	x, okX := new(big.Rat).SetString(a)
	y, okY := new(big.Rat).SetString(b)
	if !okX || !okY {
		return strings.Compare(a, b) // The node returned garbage, which the caller reports.
	}
	return x.Cmp(y)
}

func verbatim(v string) string { return v }

func quote(v string) string {
	if v == null {
		return null
	}
	return "'" + strings.ReplaceAll(v, "'", "''") + "'"
}

func join[T any](items []T, separator string, format func(T) string) string {
	parts := make([]string, len(items))
	for i, item := range items {
		parts[i] = format(item)
	}
	return strings.Join(parts, separator)
}
