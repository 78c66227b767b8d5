package sqlcompare

import (
	"fmt"
	"strings"
)

// fill replaces the placeholders in a template with random expressions. {int} stands for any
// expression of that type, {=int} for a column or literal, and {cond} for a predicate.
func (g *generator) fill(template string, depth int) string {
	var b strings.Builder
	for {
		before, rest, ok := strings.Cut(template, "{")
		b.WriteString(before)
		if !ok {
			return b.String()
		}
		name, after, _ := strings.Cut(rest, "}")
		template = after
		simple, isSimple := strings.CutPrefix(name, "=")
		switch {
		case name == "cond":
			b.WriteString(g.cond(depth - 1))
		case isSimple:
			b.WriteString(g.leaf(kind(simple)))
		default:
			b.WriteString(g.expr(kind(name), depth-1))
		}
	}
}

// templates lists the expression patterns of each type (see fill). The patterns avoid overflow and
// division by zero, because SQL does not specify which rows an expression is evaluated for, so one
// engine could fail where the other succeeds.
var templates = map[kind][]string{
	kInt: {
		"({int} % 100 + {int} % 100)", "({int} % 100 - {int} % 50)", "({int} % 100 * 3)", "({int} / 7)", "({int} % 5)", "abs({int} % 1000)",
		"length({text})", "CASE WHEN {cond} THEN {int} ELSE {int} END", "coalesce({int}, {int})", "nullif({int}, {int})", "greatest({int}, {int})",
		"least({int}, {int}, 5)", "position({text} in {text})", "extract(month from {timestamp})::int", "extract(dow from {date})::int",
		"strpos({text}, 'b')", "ascii({text})", "({numeric} % 1000)::int", "cardinality({text[]})",
		"({int[]})[1]", "({bool})::int", "({date} - date '2024-01-15')",
		"(SELECT count(*)::int FROM t3 z WHERE z.k = {int})", "(SELECT max(z.k) FROM t2 z WHERE z.id < {int})",
		"sign({int})::int", "-{=int}", "({int} & 6)", "({int} | 1)",
	},
	kBig: {"({bigint} % 1000 + {int} % 100)", "({bigint} / 3)", "coalesce({bigint}, {int})", "({int})::bigint",
		"CASE {int} WHEN 1 THEN {bigint} WHEN 2 THEN 7 END"},
	kFloat: {
		"({float8} + {int} % 10)", "({float8} * 0.5)", "floor({float8})", "round({float8})", "({int})::float8",
		"coalesce({float8}, 0)", "({float8} / 4)", "abs({float8})", "({numeric})::float8",
	},
	kReal: {"({float4} * 2)", "coalesce({float4}, 0.1)", "({int} % 10)::real", "CASE WHEN {cond} THEN {float4} ELSE 0.3 END", "greatest({float4}, 0.2)"},
	kNum: {
		"({numeric} + {numeric})", "({numeric} * {numeric})", "({numeric} - {int})", "({numeric} / 3)",
		"({numeric} / nullif({numeric}, 0))", "round({numeric}, 1)",
		"trunc({numeric})", "({numeric} % 7)", "coalesce({numeric}, 0)", "({int} / 4.0)", "floor({numeric})",
		"ceil({numeric})", "({int})::numeric(12,2)", "abs({numeric})",
		"to_number('12,454.8-', '99G999D9S') + {numeric}", "extract(epoch from {timestamp})", "sign({numeric})",
	},
	kText: {
		"upper({text})", "lower({text})", "({text} || {text})", "({text} || {int})", "substring({text} from 2 for 3)",
		"substring({text}, {int} % 4)", "replace({text}, 'b', 'xy')",
		"trim({text})", "ltrim({text}, 'a ')", "left({text}, {int} % 3)", "right({text}, 2)", "lpad({text}, 5, '*')",
		"rpad({text}, 4)", "reverse({text})", "repeat({text}, 2)",
		"split_part({text}, 'b', 1)", "coalesce({text}, '-')", "nullif({text}, 'a')", "({int})::text",
		"({numeric})::text", "({bool})::text", "({timestamp})::text", "({date})::text",
		"({float8})::text", "to_char({timestamp}, 'YYYY-MM-DD HH24:MI')", "to_char({numeric}, 'FM9990.00')",
		"to_char({int}, '99999')", "translate({text}, 'ab', 'x')", "initcap({text})",
		"CASE WHEN {cond} THEN {text} ELSE 'no' END", "concat({text}, {int}, {bool})", "concat_ws('-', {text}, {text})",
		"regexp_replace({text}, '[a-c]+', '<\\&>')", "md5({text})",
		"substring({text} from '(a|ab)(c|bcd)?')", "regexp_replace({text}, 'a|ab|b', 'Z', 'g')", "({text[]})[1]",
		"array_to_string({text[]}, '+')", "overlay({text} placing 'QQ' from 2)",
		"(SELECT min(z.s) FROM t3 z WHERE z.k = {int})", "quote_literal({text})",
	},
	kTime: {"({timestamp} + interval '1 day 02:00')", "date_trunc('month', {timestamp})",
		"date_trunc('week', {timestamp})", "({date})::timestamp", "({timestamp} - {interval})",
		"coalesce({timestamp}, timestamp '2024-01-01')", "greatest({timestamp}, {timestamp})", "date_bin('3 hours', {timestamp}, timestamp '2024-01-01')"},
	kDate: {"({timestamp})::date", "({date} + {int} % 30)", "coalesce({date}, date '2024-02-29')", "({date} - 1)", "least({date}, {date})"},
	kSpan: {"({timestamp} - {timestamp})", "({interval} * 2)", "interval '1 mon 2 days'", "justify_hours({interval})",
		"age({timestamp}, {timestamp})", "make_interval(0, 1, 0, {int} % 50)"},
	kTexts: {"ARRAY[{text}, {text}]", "string_to_array({text}, 'b')", "({text[]} || {text})", "array_remove({text[]}, 'a')", "({text[]} || {text[]})"},
	kInts:  {"ARRAY[{int}, 2, {int}]", "({int[]} || {int})", "array_append({int[]}, 5)"},
}

var literals = map[kind][]string{
	kInt: {"0", "1", "2", "-3", "7", "10"}, kBig: {"3000000000", "-5", "8"}, kFloat: {"0.5::float8", "-1.25::float8", "3::float8"},
	kReal: {"0.1::real", "1.5::real"}, kNum: {"0.1", "1.50", "-2.25", "10", "0.30"}, kText: {"'a'", "'ab'", "''", "'é'", "'x_y'", "'10'"},
	kBool: {"true", "false"}, kTime: {"timestamp '2024-02-01 05:30'", "timestamp '2024-03-01'"}, kDate: {"date '2024-02-15'", "date '2024-01-31'"},
	kSpan: {"interval '2 hours'", "interval '-1 day'"}, kTexts: {"ARRAY['a','b']", "'{x,NULL}'::text[]"}, kInts: {"ARRAY[1,2]", "'{}'::int[]"},
}

// leaf returns a column of the given kind from the scope, or a literal.
func (g *generator) leaf(k kind) string {
	if c := pickKind(g.r, g.cols, k); c != "" && !g.oneIn(4) {
		return c
	}
	if g.oneIn(12) {
		return "NULL::" + string(k)
	}
	return oneOf(g.r, literals[k]...)
}

// expr returns a random expression of type k, nested at most depth levels deep.
func (g *generator) expr(k kind, depth int) string {
	if k == kBool {
		return g.cond(depth)
	}
	if depth <= 0 || g.oneIn(3) {
		return g.leaf(k)
	}
	t := oneOf(g.r, templates[k]...)
	if strings.Contains(t, "SELECT") && g.depth > 2 {
		return g.leaf(k)
	}
	return g.fill(t, depth)
}

var conditions = []string{
	"{int} = {int}", "{int} < {int}", "{int} >= {=int}", "{int} <> {=int}", "{bigint} > {int}", "{numeric} > {numeric}",
	"{numeric} = {=numeric}", "{float8} <= {int}", "{text} = {text}",
	"{text} < {text}", "{text} LIKE 'a%'", "{text} LIKE '%b%'", "{text} ILIKE '_B%'", "{text} NOT LIKE 'x\\_y'",
	"{text} ~ '^[a-c]+$'", "{text} ~* 'B|x'", "{text} !~ 'a'", "{text} SIMILAR TO '(a|b)%'",
	"{timestamp} >= '2024-02-01'", "{timestamp} < {timestamp}", "{date} = {date}",
	"{date} BETWEEN '2024-01-10' AND '2024-02-20'", "{int} BETWEEN {=int} AND {=int}", "{int} NOT BETWEEN 1 AND {=int}",
	"{int} IN (1, 2, 3)", "{int} NOT IN (1, 2)", "{int} IN (1, NULL)", "{int} IN (1, 2.5, 7)", "{float4} IN (0.1, 0.3)",
	"{float4} = 0.1", "{float4} NOT IN (0.1, 1.5)", "{text} IN ('a', 'b', {text})",
	"{numeric} IN (1.5, 10)", "{int} IS NULL", "{text} IS NOT NULL", "{int} IS DISTINCT FROM {int}",
	"{text} IS NOT DISTINCT FROM {text}", "({cond}) IS TRUE", "({cond}) IS NOT TRUE", "({cond}) IS UNKNOWN",
	"NOT ({cond})", "({cond} AND {cond})", "({cond} OR {cond})", "({cond} OR {cond})", "{int} = ANY({int[]})",
	"{text} = ANY({text[]})", "{int} > ALL({int[]})", "{text[]} && ARRAY['a','c']",
	"{text[]} @> ARRAY['a']", "{text[]} = {text[]}", "({int}, {int}) = ({int}, 2)", "({int}, {text}) < ({int}, 'b')",
	"EXISTS (SELECT 1 FROM t3 z WHERE z.k = {int})", "NOT EXISTS (SELECT 1 FROM t2 z WHERE z.k = {int} AND z.v > 0)",
	"{int} IN (SELECT z.k FROM t3 z)", "{int} NOT IN (SELECT z.k FROM t3 z WHERE z.k IS NOT NULL)",
	"{int} > ALL (SELECT z.k FROM t2 z WHERE z.id < 9)", "{int} <= ANY (SELECT z.k FROM t2 z WHERE z.id < 9)",
	"{int} = (SELECT max(z.k) FROM t3 z WHERE z.s = {text})", "{interval} > interval '1 day'", "extract(hour from {timestamp}) > 3",
}

// cond returns a random predicate.
func (g *generator) cond(depth int) string {
	if depth <= 0 {
		if c := pickKind(g.r, g.cols, kBool); c != "" && g.oneIn(2) {
			return c
		}
		return fmt.Sprintf("%s %s %s", g.leaf(kInt), oneOf(g.r, "=", "<", ">=", "<>"), g.leaf(kInt))
	}
	t := oneOf(g.r, conditions...)
	if strings.Contains(t, "SELECT") && g.depth > 2 {
		return g.cond(0)
	}
	return g.fill(t, depth)
}
