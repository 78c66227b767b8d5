package sqlcompare

import (
	"cmp"
	"strings"
)

// kCoin is the type of a volatile expression that is randomly 0 or 1. It appears only in patterns
// whose result is the same for both values, provided that the expression is evaluated once. An
// optimizer rule that duplicates the expression therefore changes the result.
const kCoin kind = "coin"

// kJSON is included as an example of a type whose values do not compare like their stored bytes: 1
// equals 1.0, and 9 sorts before 10.
const kJSON kind = "jsonb"

// operators lists the expression patterns of each type. {int} stands for an expression of that
// type, {=int} for a literal, and {@coin} for one kCoin column that is used throughout the pattern.
// No pattern fails for a row that counts; see grammar_fallible.go.
var operators = map[kind][]string{
	kInt: {
		"({int} + {int})", "({int} + {=int})", "({int} - {int})", "({int} % 2)", "({int} / 2)", "abs({int})",
		"coalesce({int}, {int})", "coalesce({int}, {=int})", "nullif({int}, {int})", "greatest({int}, {int})",
		"CASE WHEN {bool} THEN {int} ELSE {int} END", "CASE WHEN {bool} THEN {=int} ELSE {=int} END", "CASE {int} WHEN {int} THEN {int} END",
		"({numeric})::int", "({bool})::int", "({int})::bigint", "length({text})",
		"CASE {coin} WHEN 0 THEN 1 WHEN 1 THEN 1 END", "coalesce(nullif({coin}, 0), 1)", "({@coin} - {@coin})",
		"({int} / {int4})", "({int} % {int4})", "({varchar})::int",
	},
	kDivisor: {"abs({int4})", "coalesce({int4}, {int4})"},
	kDigits:  {"btrim({varchar})", "coalesce({varchar}, {varchar})"},
	kNum: {
		"({numeric} + {numeric})", "({numeric} * 2)", "coalesce({numeric}, {numeric})", "round({numeric}, 1)", "({int})::numeric",
		"({numeric})::numeric(10,1)", "({numeric})::numeric(12,2)", "({numeric})::numeric(20,2)", "({numeric})::numeric(38,0)",
		"({numeric})::numeric(24,5)", "({int})::numeric(22,1)",
	},
	kText: {"({text} || {text})", "coalesce({text}, {text})", "nullif({text}, {text})", "concat({text}, {int})", "({int})::text", "left({text}, 1)"},
	kTime: {"date_trunc('day', {timestamp})", "({timestamp})::date::timestamp", "({timestamp} + interval '12 hours')", "coalesce({timestamp}, {timestamp})"},
	kJSON: {"({jsonb} -> 'a')", "({jsonb} -> 'a' -> 'a')", "to_jsonb({int})", "coalesce({jsonb}, {jsonb})",
		"nullif({jsonb}, {jsonb})", "greatest({jsonb}, {jsonb})", "CASE WHEN {bool} THEN {jsonb} ELSE {jsonb} END"},
	kBool: {
		"({jsonb} ? 'a')", "({jsonb} ->> 'a' = '9')", "({jsonb} = {jsonb})", "({jsonb} < {=jsonb})",
		"({jsonb} = ANY (ARRAY[{=jsonb}, {=jsonb}]))", "({jsonb} IS DISTINCT FROM {jsonb})",
		"({int} = {int})", "({int} < {int})", "({int} <> {=int})", "({int} = {=int})", "({int} >= {=int})", "({int} > {=numeric})",
		"({int} IN ({=int}, {=int}))", "({int} NOT IN ({int}, {=int}))", "({int} BETWEEN {=int} AND {int})", "(({int})::float8 <= {=numeric})",
		"({numeric} = {=numeric})", "({numeric} <> {=numeric})", "({numeric} < {=numeric})",
		"({numeric} IN ({=numeric}, {=numeric}))", "({numeric} >= {numeric})",
		"({text} = {text})", "({text} < {=text})", "({text} LIKE 'a%')", "({timestamp} <= {timestamp})", "(({timestamp})::date = {=timestamp})",
		"({int} IS NULL)", "({int} IS NOT NULL)", "({text} IS NULL)", "({int} IS DISTINCT FROM {int})", "(({int}, {text}) < ({int}, {text}))",
		"(NOT {bool})", "(NOT {bool})", "({bool} AND {bool})", "({bool} OR {bool})", "({bool} OR {bool})", "({bool} AND {bool} OR {bool} AND {bool})",
		"({bool} IS TRUE)", "({bool} IS NOT FALSE)", "coalesce({bool}, {bool})",
		"({@coin} = {@coin})", "(nullif({coin}, 0) IS DISTINCT FROM 0)", "(({coin}, 0) < (1, 1))", "({coin} IN ((SELECT 0), (SELECT 1)))",
		"({int} / {int4} < {=int})", "(6 / {int4} > 2)", "(({varchar})::int <= {int})", "(({varchar})::int = {=int})",
	},
}

func (g *grammar) exprs(s scope, kinds []kind, depth int) []*Syntax {
	exprs := make([]*Syntax, len(kinds))
	for i, k := range kinds {
		if depth > 0 && g.uses(featureComputedOutput) {
			exprs[i] = g.expr(s, k, 1+g.r.IntN(depth))
		} else {
			exprs[i] = g.expr(s, k, 0)
		}
	}
	return exprs
}

// expr returns a random expression of type k with at most depth levels of operators.
func (g *grammar) expr(s scope, k kind, depth int) *Syntax {
	switch {
	case k == kCoin:
		return g.volatile(s)
	case g.oneIn(4) && g.spend(featureSubquery):
		return g.subquery(s, k).or(g.literal(k))
	case depth == 0 || k != kBool && g.oneIn(5):
		return g.leaf(s, k)
	}
	return g.operator(s, k, depth)
}

func (g *grammar) operator(s scope, k kind, depth int) *Syntax {
	pattern := oneOf(g.r, operators[k]...)
	for tries := 0; tries < 4 && !strings.Contains(pattern, string(g.focus)+"}") && g.focus != kInt; tries++ {
		pattern = oneOf(g.r, operators[k]...)
	}
	if coin := pickKind(g.r, s.local(), kCoin); coin != "" {
		for tries := 0; tries < 10 && !strings.Contains(pattern, "{@coin}"); tries++ {
			pattern = oneOf(g.r, operators[k]...)
		}
		pattern = strings.ReplaceAll(pattern, "{@coin}", coin)
	} else if strings.Contains(pattern, "{@coin}") {
		return g.leaf(s, k)
	}
	e := seq().or(g.literal(k))
	for {
		before, rest, found := strings.Cut(pattern, "{")
		if e.parts = append(e.parts, before); !found {
			return e
		}
		var name string
		name, pattern, _ = strings.Cut(rest, "}")
		if name, ok := strings.CutPrefix(name, "="); ok {
			e.parts = append(e.parts, g.literal(kind(name)))
			continue
		}
		operand := g.expr(s, kind(name), depth-1)
		if e.parts = append(e.parts, operand); kind(name) == k {
			e.or(operand)
		}
	}
}

func (g *grammar) literal(k kind) *Syntax {
	value := oneOf(g.r, domains[k]...)
	switch {
	case k == kText, k == kJSON, k == kDigits:
		return seq("'", value, "'::", string(k))
	case k == kTime:
		return seq("timestamp '", value, "'")
	case k == kNum && !strings.Contains(value, "."):
		return seq(value, ".0")
	}
	return seq(value)
}

// leaf returns a column, an aggregate, a window function or a literal.
func (g *grammar) leaf(s scope, k kind) *Syntax {
	local, outer := pickKind(g.r, s.local(), k), pickKind(g.r, s.outer, k)
	if len(s.inputs) > 1 {
		// Pick the relation first and then a column, so that subqueries with few columns are chosen
		// as often as wide tables.
		local = cmp.Or(pickKind(g.r, oneOf(g.r, s.inputs...), k), local)
	}
	var e *Syntax
	switch {
	case s.windows && k == kInt && g.oneIn(2):
		// PostgreSQL 15 turns a predicate on a window function into a "run condition", and returns stale
		// rows if that predicate is correlated. Adding 0 prevents the optimization.
		call := g.window(s, false)
		e = seq(call)
		e.postgres = []any{"(", call, " + 0)"}
	case s.rows != nil && (local == "" || g.oneIn(2)):
		e = g.aggregate(*s.rows, k)
	case s.outerRows != nil && g.oneIn(10):
		if c := pickKind(g.r, s.outerRows.local(), k); c != "" && k != kBool && k != kJSON {
			e = seq("max(", c, ")")
		}
	case outer != "" && (local == "" || g.oneIn(3)):
		e = seq(outer)
	case local != "" && !g.oneIn(15):
		e = seq(local)
	case g.oneIn(6):
		e = seq("NULL::", string(k))
	}
	if e == nil {
		return g.literal(k)
	}
	return e.or(g.literal(k))
}

// volatile returns an expression that is randomly 0 or 1, which exposes optimizer rules that
// evaluate an expression twice (see kCoin).
func (g *grammar) volatile(s scope) *Syntax {
	const toss = "floor(random() * 2)::int"
	if c := pickKind(g.r, s.local(), kInt); c != "" && g.oneIn(3) {
		return seq("(SELECT ", toss, " WHERE ", c, " IS NULL OR ", c, " IS NOT NULL)").or(seq(toss))
	}
	return seq(toss)
}

var aggregates = map[kind][]string{
	kInt: {"count", "count", "sum", "sum", "min", "max"}, kNum: {"sum", "min", "max"},
	kText: {"min", "max"}, kTime: {"min", "max"}, kBool: {"bool_and", "bool_or"},
	kDivisor: {"min", "max"}, kDigits: {"min", "max"},
}

// aggregate returns an aggregate over the rows of s. Its arguments do not read outer columns, which
// could make it an aggregate of the outer query.
func (g *grammar) aggregate(s scope, k kind) *Syntax {
	s.outer = nil
	arg := g.exprs(s, []kind{k}, 1)[0]
	if k == kJSON { // jsonb has no min or max
		return oneOf(g.r, seq("(array_agg(", arg, " ORDER BY ", arg, "))[1]"), seq("to_jsonb(count(DISTINCT ", arg, "))"))
	}
	if k == kInt {
		arg = seq("(", arg, ")::int") // the sum of bigints would be a numeric
	}
	call := seq(oneOf(g.r, aggregates[k]...), "(", oneOf(g.r, "", "", "", "", "", "DISTINCT "), arg, ")")
	if k == kInt && g.oneIn(6) {
		call = seq("count(*)")
	}
	if g.oneIn(10) {
		call = seq(call, optional(" FILTER (WHERE ", g.expr(s, kBool, 1), ")"))
	}
	return call
}

// window returns an integer window function. row_number numbers identical rows in arbitrary order,
// so it is generated only for use in a filter, where that order cannot affect the result.
func (g *grammar) window(s scope, filters bool) *Syntax {
	s.windows = false
	key := func() *Syntax { return seq("(", g.expr(s, kInt, g.r.IntN(2)), " + 0)") }
	partition, order := seq(), seq(" ORDER BY ", key(), oneOf(g.r, "", " DESC"))
	if c := pickKind(g.r, s.local(), g.kind()); c != "" && !g.oneIn(3) {
		partition = optional("PARTITION BY ", c)
	}
	if filters && s.rows == nil && g.oneIn(2) {
		var all []string
		for _, c := range s.local() {
			if c.kind != kCoin {
				all = append(all, c.name)
			}
		}
		return seq("row_number() OVER (", partition, " ORDER BY ", g.sortKeys(all), ")").or(seq("rank() OVER (", partition, order, ")"))
	}
	if g.oneIn(2) {
		return seq(oneOf(g.r, "rank", "dense_rank"), "() OVER (", partition, order, ")")
	}
	if g.oneIn(2) {
		order = seq()
	}
	return seq("(", oneOf(g.r, aggregates[kInt]...), "(", key(), ") OVER (", partition, optional(order), "))::int")
}

// subquery returns a random expression of type k that contains a subquery.
func (g *grammar) subquery(s scope, k kind) *Syntax {
	inner := s.nested()
	if g.oneIn(5) {
		inner.outer, inner.outerRows = nil, nil
	}
	operand := s
	operand.windows = false
	switch {
	case k == kBool && g.oneIn(3):
		return seq("(", oneOf(g.r, "", "NOT "), "EXISTS (", g.query(inner, g.kinds()), "))")
	case k == kBool && g.oneIn(6):
		kinds := []kind{kInt, g.kind()}
		return seq("((", commaList(g.exprs(operand, kinds, 0)), ")", oneOf(g.r, " IN (", " NOT IN ("), g.query(inner, kinds), "))")
	case k == kBool && !g.oneIn(5):
		of := g.kind()
		op := oneOf(g.r, "IN", "IN", "IN", "NOT IN", "NOT IN", "< ANY", "<> ANY", ">= ALL", "= ALL", "<> ALL")
		return seq("(", g.expr(operand, of, g.r.IntN(2)), " ", op, " (", g.query(inner, []kind{of}), "))")
	case k == kInt && g.oneIn(6):
		return seq("cardinality(ARRAY(", g.query(inner, []kind{g.kind()}), "))")
	case g.oneIn(4):
		name := g.alias("q")
		return seq("(SELECT ", name, ".c0 FROM (", g.query(inner, []kind{k}), ") ", name, " ORDER BY 1", oneOf(g.r, "", " DESC"), " LIMIT 1)")
	case g.oneIn(3):
		return seq("(", g.query(inner, []kind{k}), ")") // fails if the subquery returns more than one row
	}
	from, in := g.from(inner.empty())
	if len(in.inputs) == 0 {
		return seq("(SELECT ", g.expr(in, k, 1), g.where(in), ")")
	}
	out := inner.empty()
	out.rows = &in
	return seq("(SELECT ", g.expr(out, k, g.r.IntN(2)), from, g.where(in), ")")
}
