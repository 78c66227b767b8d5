package hostile

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// long is the number of repetitions in long values. Quadratic work on them takes seconds.
const long = 1 << 15

var numbers = []string{
	"0", "-1", "1", "2", "31", "64", "-64", "1000", "-1000", "32767", "-32768", "65536", "1000000", "100000000", "2147483647", "-2147483648",
	"4294967296", "4611686018427387904", "9223372036854775807", "-9223372036854775808", "99999999999999999999999999999999999999",
	"0.5", "-0", "0.99999999999999999999", "1e-38", "3e38", "5e-324", "1.7e308", "-1.7e308", "1e-1000", "1e1000", "1e-16000", "9e131000",
	"NaN", "Infinity", "-Infinity",
}

var times = []string{
	"infinity", "-infinity", "4713-01-01 BC", "0001-01-01", "294276-12-31 23:59:59.999999", "5874897-12-31", "24:00:00", "23:59:59.999999-15:59",
	"178000000 years", "-178000000 years", "2147483647 days", "-2147483648 days", "2562047788 hours", "-2562047788 hours", "1 microsecond",
	"1 month -30 days", "0 seconds",
}

func nested(open, inner, end string, depth int) string {
	return strings.Repeat(open, depth) + inner + strings.Repeat(end, depth)
}

var texts = []string{
	"", " ", "\xff\xfe", "a\xc3", "\xf0\x9f", "İßǰ😀", `\`, "%", "'", `"`, "{", "[]", "{}", "null", `""`, "[null]", `{"":{"":null}}`, "[[],[1],{}]",
	strings.Repeat("a", 2*long), strings.Repeat("a", long) + "b", strings.Repeat("é", long), strings.Repeat("\xff", long), strings.Repeat("9", long),
	strings.Repeat("1", long), strings.Repeat("a ", long), strings.Repeat("a,", long), strings.Repeat("a.", long), strings.Repeat("a/", long),
	// LIKE patterns, regular expressions, format strings and text search queries.
	strings.Repeat("%a", long) + "b", "%" + strings.Repeat("_", long) + "b%", strings.Repeat("a*", long/8) + "b", strings.Repeat("(a|b)", long/8),
	"((a{255}){255}){255}", "(a*)*b", nested("(", "a", ")", long), nested("(", "a", ")*", 500), strings.Repeat(`\&`, long), strings.Repeat("$0", long),
	"%2147483647s", "%*s", "%9223372036854775807$s", strings.Repeat("%1$1000000s", 1000), strings.Repeat("y", long), strings.Repeat("Month", long/4),
	"9V" + strings.Repeat("9", 1000), "9." + strings.Repeat("9", 1000) + "EEEE", "RN", strings.Repeat("NOT ", long) + "a", "a~2147483647", `"a b"~2147483647`,
	// JSON documents and JSON paths.
	nested("[", "1", "]", 200), nested("[", "1", "]", 3000), nested("[", "1", "]", 4*long), nested(`{"a":`, "1", "}", 200), nested(`{"a":`, "1", "}", 3000),
	"[" + strings.Repeat("1,", long) + "2]", sequence("[", "%d", "]"), sequence("{", `"%d":1`, "}"), "[1e131000,1e-16000,1e999999999]",
	"$" + strings.Repeat(".a", 3000), "$" + strings.Repeat("[0,0,0,0]", 16), "$.**.**.**", "$..*..*..*", "$[0 to 2147483647]", "$[-2147483648]",
	"$[*] ? (@ == $[*].abs() + 1)", "strict $[*] < $[*]", "$.decimal(1000, 1000)", "$.keyvalue().keyvalue()", "$.datetime()",
	// Geometries, IP addresses, time zones and time units.
	"POLYGON((0 0,0 0,0 0,0 0))", "POINT(1e308 -1e308)", "POINT EMPTY", nested("GEOMETRYCOLLECTION(", "POINT(1 1)", ")", 3000),
	"::/0", "0.0.0.0/0", "255.255.255.255", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff", "UTC+167", "0:SECONDS", "0:SECONDS:EPOCH", "2147483647:DAYS:EPOCH",
}

func sequence(open, format, end string) string {
	items := make([]string, long/2)
	for i := range items {
		items[i] = fmt.Sprintf(format, i)
	}
	return open + strings.Join(items, ",") + end
}

// ordinary holds the strings from which Ordinary parses typical values of each type.
var ordinary = []string{
	"1", "2", "10", "0", "0.5", "2024-02-29 12:30:45", "12:30:45", "1 day", "10.1.2.3", "10.0.0.0/8", "08:00:2b:01:02:03",
	"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", `{"a":[1,"b"]}`, `[1,2]`, "$.a", "true", "0/1", "(0,1)", "a",
}

// Generator creates values of any type. It is not safe for concurrent use.
type Generator struct {
	parse    func(string, schema.Type) (column.Value, error)
	ordinary map[schema.Type][]column.Value
	extreme  map[schema.Type][]column.Value
}

// NewGenerator returns a generator that creates values by parsing their text form, so that it
// produces only values that a client could send.
func NewGenerator(parse func(text string, t schema.Type) (column.Value, error)) *Generator {
	return &Generator{parse: parse, ordinary: map[schema.Type][]column.Value{}, extreme: map[schema.Type][]column.Value{}}
}

// Texts returns the text forms of the extreme values of all types.
func Texts() []string { return slices.Concat(numbers, times, texts) }

func (g *Generator) parseAll(texts []string, t schema.Type) (values []column.Value) {
	for _, text := range texts {
		if v, err := g.parse(text, t); err == nil {
			values = append(values, v)
		}
	}
	return values
}

// Ordinary returns unremarkable values of a type. There are none if the type has no text input.
func (g *Generator) Ordinary(t schema.Type) []column.Value {
	values, ok := g.ordinary[t]
	if ok {
		return values
	}
	if t.Kind() != schema.KindList {
		values = g.parseAll(ordinary, t)
	} else {
		for _, v := range g.Ordinary(t.Elem()) {
			values = append(values, List(t, v, v), List(t, v))
		}
	}
	g.ordinary[t] = values
	return values
}

// Extreme returns a hostile replacement for a valid value: NULL, an extreme value of its type or,
// for strings and bytes, a damaged copy.
func (g *Generator) Extreme(rng *rand.Rand, valid column.Value) column.Value {
	t := valid.Type
	switch id := t.ID; {
	case rng.IntN(16) == 0:
		return column.NullValue(t)
	case t.Kind() == schema.KindList:
		return g.extremeList(rng, valid)
	case (id == schema.TypeText || id == schema.TypeBytea) && rng.IntN(3) == 0:
		return column.BytesValue(t, Mutate(rng, valid.B))
	}
	values, ok := g.extreme[t]
	if !ok {
		if t.ID == schema.TypeText || t.ID == schema.TypeBytea {
			for _, text := range slices.Concat(Texts(), texts) {
				values = append(values, column.BytesValue(t, []byte(text)))
			}
		} else {
			values = g.parseAll(Texts(), t)
		}
		g.extreme[t] = values
	}
	if len(values) == 0 {
		return valid
	}
	return Pick(rng, values)
}

func (g *Generator) extremeList(rng *rand.Rand, valid column.Value) column.Value {
	t, first := valid.Type, column.NullValue(valid.Type.Elem())
	if !valid.Null && valid.List.N > 0 {
		first = valid.List.Value(0)
	}
	extreme := g.Extreme(rng, first)
	switch rng.IntN(5) {
	case 0:
		return List(t)
	case 1:
		return List(t, first, column.NullValue(t.Elem()))
	case 2:
		if len(extreme.B) > 32 || extreme.List != nil {
			extreme = first
		}
		return List(t, slices.Repeat([]column.Value{extreme}, long/4)...)
	}
	return List(t, extreme, g.Extreme(rng, first))
}

// Arguments returns a copy of valid arguments in which at least one is hostile.
func (g *Generator) Arguments(rng *rand.Rand, valid []column.Value) Arguments {
	args := slices.Clone(valid)
	if len(args) > 1 && rng.IntN(8) == 0 {
		// Make all arguments large, to expose functions whose cost is the product of their
		// arguments' sizes.
		for i := range args {
			args[i] = g.largestOf(8, rng, args[i])
		}
		return args
	}
	always := rng.IntN(max(len(args), 1))
	for i := range args {
		if i == always || rng.IntN(len(args)) == 0 {
			args[i] = g.Extreme(rng, args[i])
		}
	}
	return args
}

// largestOf returns the largest of n hostile values.
func (g *Generator) largestOf(n int, rng *rand.Rand, valid column.Value) column.Value {
	size := func(v column.Value) int {
		if v.List != nil {
			return v.List.N
		}
		return len(v.B)
	}
	largest := valid
	for range n {
		if v := g.Extreme(rng, valid); size(v) > size(largest) {
			largest = v
		}
	}
	return largest
}

// List returns an array of type t.
func List(t schema.Type, elements ...column.Value) column.Value {
	return column.Value{Type: t, List: Vector(t.Elem(), elements...)}
}

// Vector returns a vector of type t.
func Vector(t schema.Type, values ...column.Value) *column.Vector {
	v := column.New(t, len(values))
	for _, x := range values {
		v.Append(x)
	}
	return v
}

// Arguments are values that print in abbreviated form.
type Arguments []column.Value

func (args Arguments) String() string {
	parts := make([]string, len(args))
	for i, v := range args {
		parts[i] = abbreviate(v) + "::" + v.Type.String()
	}
	return strings.Join(parts, ", ")
}

func abbreviate(v column.Value) string {
	switch kind := v.Type.Kind(); {
	case v.Null:
		return "NULL"
	case kind == schema.KindList:
		var first []string
		for i := range min(v.List.N, 3) {
			first = append(first, abbreviate(v.List.Value(i)))
		}
		return fmt.Sprintf("%v (%d elements)", first, v.List.N)
	case kind == schema.KindBytes || len(v.B) > 0:
		return Bytes(v.B).String()
	case kind == schema.KindFloat32 || kind == schema.KindFloat64:
		return fmt.Sprint(v.F)
	case kind == schema.KindDecimal:
		return fmt.Sprint(v.D)
	case kind == schema.KindInterval:
		return fmt.Sprintf("%+v", v.Iv)
	}
	return fmt.Sprint(v.I)
}
