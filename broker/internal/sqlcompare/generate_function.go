package sqlcompare

import (
	"math/rand/v2"
	"strings"
)

// functionFamilies are the start symbols of functionGrammar.
var functionFamilies = []string{"patterns", "formats", "jsonpath", "json", "intervals"}

// functionGrammar generates calls of the functions whose arguments are small languages of their own.
// In a production, «name» stands for a production of that symbol. The first production of a symbol
// must not be recursive: it ends deep derivations, and Shrink tries it in place of the others.
// Features that Alluvium rejects on purpose, such as lookaround, are left out.
var functionGrammar = map[string][]string{
	"patterns": {
		"('«subject»') «match» '«regex»'", "regexp_match('«subject»', '«regex»', '«flags»')", "regexp_matches('«subject»', '«regex»', 'g«flags»')",
		`regexp_replace('«subject»', '«regex»', '«replacement»', 'g«flags»')`, "regexp_split_to_array('«subject»', '«regex»')",
		"substring(('«subject»') FROM '«regex»')", "regexp_count('«subject»', '«regex»', «position», '«flags»')",
		"regexp_instr('«subject»', '«regex»', «position», «position», 1)", "regexp_substr('«subject»', '«regex»', «position», «position»)",
		"regexp_replace('«subject»«subject»', '«class»', '#', 'g«flags»')", "('«subject»') «like» '«like pattern»'",
		"('«subject»') «like» '«like pattern»' ESCAPE '«escape»'", "('«subject»') SIMILAR TO '«similar»'", "('«char»') SIMILAR TO '«similar»'",
		`substring(('«subject»') SIMILAR '«similar»\"«similar»\"%' ESCAPE '\')`, "similar_to_escape('«similar»', '«escape»')",
	},
	"match":       {"~", "~*", "!~"},
	"like":        {"LIKE", "ILIKE", "NOT LIKE"},
	"flags":       {"", "", "", "i", "n", "p", "w", "x", "in"},
	"escape":      {`\`, "#", "é", ""},
	"position":    {"1", "2", "3"},
	"replacement": {"#", `<\&>`, `\1`, `\2\\`, ""},
	"subject":     {"", "«char»«char»«char»", "«char»«subject»", "«subject»«subject»", "ab«subject»", "«char» «char»«char»"},
	"char": {
		"a", "a", "b", "b", "A", "d", "1", "7", " ", "_", "-", ".", "]", `\`, "é", "É", "ß", "中", "٣", "²", "€", "«control»", "\u00a0", "\u2003", "\u0301",
		"ǅ",
	},
	"control": {"' || chr(10) || '", "' || chr(9) || '", "' || chr(11) || '", "' || chr(133) || '"},
	"regex": {
		"a", "«atom»«quantifier»", "«regex»«regex»", "«atom»«quantifier»«regex»", "«regex»|«regex»", "«anchor»«regex»", "«regex»«anchor»", "«regex»(?#c)",
		"«regex» «regex»",
	},
	"atom": {
		"a", "a", "b", "A", "é", ".", `\ `, "«class»", "«class»", "(«regex»)", "(«regex»)", "(?:«regex»)", `\.`, `\\`, `\n`, `\x61`, `\u00e9`, `\141`, `\cI`,
		"]",
	},
	"anchor":     {"^", "$", `\m`, `\M`, `\y`, `\Y`, `\A`, `\Z`, "[[:<:]]", "[[:>:]]"},
	"quantifier": {"", "", "", "*", "+", "?", "*?", "+?", "??", "{2}", "{1,2}", "{0,2}?", "{1,}"},
	"class":      {"«shorthand»", "[«members»]", "[^«members»]", "[]«members»]", "[«members»-]"},
	"shorthand":  {`\d`, `\s`, `\w`, `\D`, `\S`, `\W`},
	"members":    {"a", "a-c", "0-9", "é", "À-ÿ", "_", `\]`, "«shorthand»", "[:«class name»:]", "[:«class name»:]", "«members»«members»"},
	"class name": {"alpha", "alnum", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space", "upper", "word", "xdigit"},
	"like pattern": {
		"%", "_", "a", "b", "É", `\%`, `\\`, "#_", "%«like pattern»", "«like pattern»%", "«like pattern»«like pattern»",
	},
	"similar": {
		"%", "_", "a", "b+", ".", "$", `\.`, `\%`, "#_", "«shorthand»", "«class»", "«class»*", "[%_]", "(«similar»|«similar»)", "«similar»«similar»",
		"%«similar»%",
	},

	"formats": {
		"to_char(«number», '«number format»')", "to_char(«decimal», '«fill»«digits»«fraction»«suffix»')", "to_char(«decimal», '«fill».99«suffix»')",
		"to_char(«number», '«number format»')", "to_char(«timestamp», '«time format»')", "to_char(«timestamp» AT TIME ZONE 'UTC', '«time format»')",
		"to_char(«interval», '«span format»')", "to_number('«number text»', '«input format»')",
		"to_timestamp(to_char(«timestamp», f), f) FROM (VALUES ('«date format» «clock format»')) v(f)", "to_date('«date text»', '«date format»')",
		"to_date('«week text»', 'IYYY-IW-ID')",
	},
	"number":  {"«decimal»", "«decimal»", "(«decimal»)::float8", "(«decimal»)::float4", "(«decimal»)::int", "(«decimal»)::bigint"},
	"decimal": {"0", "1", "-1", "12", "0.5", "-0.004", "4.31", "-4.31", "99.995", "100", "113", "1234.5", "-1234567.891", "0.10"},
	"number format": {
		"«fill»«digits»", "«fill»«digits»«fraction»", "«fill»«prefix»«digits»«fraction»", "«fill»«digits».", "«fill»«digits»V9", "«digits»V999", "«fill»RN",
		"9«fraction»EEEE",
	},
	"fill":         {"", "FM"},
	"digits":       {"9", "0", "999", "990", "099", "9,999", "9G999G999", "99 99"},
	"fraction":     {"", ".9", ".99", ".00", ".09", ".90", "D999"},
	"prefix":       {"S", "MI", "PL", "SG", "L", "$", `"n="`, "B"},
	"suffix":       {"", "S", "MI", "PL", "SG", "PR", "th", "TH", "%", "L", ` "é"`},
	"number text":  {"1", "12.5", "-12.5", "1,234.56", " 42", "12-", "<12>", "+7", "$1.50", ".5", "12345"},
	"input format": {"999", "«digits»«fraction»", "S«digits»«fraction»", "«digits»«fraction»MI", "«digits»PR", "L«digits»«fraction»", "FM«digits»«fraction»"},
	"time format":  {"«time field»", "«fill»«time field»", "«time field»th", "TMMonth", "«time format»«separator»«time format»"},
	"time field": {
		"YYYY", "«clock field»", "Y,YYY", "YYY", "YY", "Y", "IYYY", "IY", "BC", "a.d.", "MONTH", "Month", "mon", "MM", "DAY", "Day", "dy", "DDD", "IDDD",
		"DD", "D", "ID", "W", "WW", "IW", "CC", "J", "Q", "RM", "rm", "TZ", "tz", "TZH", "TZM", "OF",
	},
	"clock field":  {"HH", "HH12", "HH24", "MI", "SS", "MS", "US", "FF1", "FF4", "SSSS", "AM", "p.m."},
	"span format":  {"«fill»«clock field»", "DD", "MM", "YYYY", "YY", "DDD", "«span format»«separator»«span format»"},
	"separator":    {" ", "-", ":", "/", ", ", `"T"`, `\"`, "é"},
	"date format":  {"YYYY-MM-DD", "YYYYMMDD", "DD/MM/YY", "FMDD Mon YYYY", "Month DDth, YYYY", "YYYY DDD", "J", "Dy DD RM YYYY BC", "YYYY-MM"},
	"clock format": {"", "HH24:MI:SS", "HH12:MI AM", "HH24MISS.US", "SSSS", "HH24:MI:SS.MS TZH:TZM", "FMHH12 p.m."},
	"week text":    {"2020-53-7", "2021-01-1", "2024-9-4"},
	"date text": {
		"2024-02-29", "2023-02-29", "20240131", "31/12/69", "5 Jan 2024", "March 3rd, 2021", "2020-53-7", "2024 366", "2024-13-01", " 2024/1/2", "24-1",
	},

	"jsonpath": {
		"jsonb_path_query_array('«document»', '«mode»«path expr»', '«variables»')", "jsonb_path_query_array('«document»', '«mode»«path»', '«variables»')",
		"jsonb_path_query_array('«document»', '«mode»«path expr»', '«variables»', true)",
		"jsonb_path_query_first('«document»', '«mode»«path»', '«variables»')", "jsonb_path_exists('«document»', '«mode»«path expr»', '«variables»')",
		"jsonb '«document»' @? '«mode»«path» ? («predicate»)'", "jsonb_path_match('«document»', '«mode»«operand» «comparison» «path»', '«variables»', true)",
		"'«mode»«path expr»'::jsonpath", `jsonb_path_query_array('[«datetime», «datetime»]', '$[*].datetime() ? (@ «comparison» «datetime».datetime())')`,
		`jsonb_path_query_array_tz('[«datetime», «datetime»]', '$[*].datetime() ? (@ «comparison» «datetime».datetime()).type()')`,
	},
	"variables": {`{"x": «value»}`},
	"mode":      {"", "", "strict "},
	"path":      {"$", "$«accessor»", "$«accessor»", "«path»«accessor»", "«path»«accessor»", "«path» ? («predicate»)"},
	"path expr": {
		"«path»", "«path»«method»", "«path» «arithmetic» «operand»", "-«path»", "(«operand» «arithmetic» «operand»)«method»",
		"«path» «comparison» «operand»",
	},
	"accessor": {
		".a", ".b", ".*", ".*", "[*]", "[*]", "[0]", "[last]", "[1 to 2]", "[0, last - 1]", "[0.9]", ".**", ".**{1}", ".**{2 to last}", ".**{last}",
		".keyvalue().key",
	},
	"method":     {".size()", ".type()", ".abs()", ".floor()", ".ceiling()", ".double()", ".keyvalue().value"},
	"arithmetic": {"+", "-", "*", "/", "%"},
	"comparison": {"==", "!=", "<", ">=", ">"},
	"operand":    {"1", "0", "0.1", "2.50", "-3", "1e2", "9007199254740993", `"a"`, "null", "true", "$x", "$«accessor»"},
	"current":    {"@", "@", "@«accessor»", "@«method»", "@ «arithmetic» «operand»"},
	"predicate": {
		"@ > 1", "«current» «comparison» «operand»", "«current» «comparison» «operand»", "exists(«current»)", `«current» starts with "a"`, "!(«predicate»)",
		`«current» like_regex "«path regex»"«path flags»`, "(«predicate») is unknown", "«predicate» && «predicate»", "«predicate» || «predicate»",
	},
	"path regex": {"^a", "B$", `\\w`, `\\yb`, "a.b", "[[:alpha:]]"},
	"path flags": {"", ` flag "i"`, ` flag "s"`, ` flag "m"`, ` flag "q"`},
	"datetime": {
		`"2024-03-01"`, `"2024-03-01 00:00:00"`, `"2024-03-01T01:00:00.5+01:00"`, `"2024-02-29 23:00:00-1"`, `"12:30:00"`, `"13:30:00+01"`, `"2024-02-30"`,
	},
	"document": {"«object»", "«object»", "«array»", "«array»", "«value»"},
	"object":   {"{}", `{"a": «value»}`, `{"b": «value», "a": «value»}`, `{"aa": «value», "b": «value», "a": «value», "é": «scalar»}`},
	"array":    {"[]", "[«value»]", "[«value», «value»]", "[«scalar», «value», «scalar»]"},
	"value":    {"«scalar»", "«scalar»", "«object»", "«array»"},
	"scalar":   {"1", "2", "0", "-1.5", "2.50", "0.2", "9007199254740992", "null", "true", "false", `"a"`, `"ab"`, `"a\nb"`, `"é"`, `"1.5"`, `""`},

	"json": {
		"«jsonb»", "«jsonb»", "«json value» «extract»", "«json value» #>> «keys»", "«jsonb» «containment» «jsonb»", "«jsonb» ? «key»", "«jsonb» ?| «keys»",
		"«jsonb» ?& «keys»", "jsonb_pretty(«jsonb»)", "jsonb_typeof(«jsonb»)", "json_strip_nulls('«document»')", "jsonb_array_length(«jsonb»)",
		"* FROM json«b»_each«as text»('«document»')", "* FROM json«b»_array_elements«as text»('«document»')", "json«b»_object_keys('«document»')",
		"r.a IS NULL, r.* FROM json«b»_to_record(«nullable») r(a «column type», b text)",
		"* FROM json«b»_to_recordset('[«object», «object»]') r(a «column type»)", "json«b»_build_object(«key», «sql value», 'b', «sql value»)",
		"json«b»_build_array(«sql value», «sql value»)", "to_json«b»(«sql value»)", "json«b»_agg(«distinct» x ORDER BY x «direction») FROM «rows»",
		"json«b»_object_agg(«distinct» k, x ORDER BY k «direction», x) FROM «rows»", "json«b»_object(«keys»)", "(«jsonb»)::«column type»",
	},
	"b":           {"", "b"},
	"as text":     {"", "_text"},
	"distinct":    {"", "DISTINCT"},
	"direction":   {"", "DESC", "NULLS FIRST"},
	"rows":        {"(VALUES ('a', 9), ('b', 10), ('a', 9), ('c', NULL)) v(k, x)", "(VALUES (2, «interval»), (10, «interval»), (2, «interval» * 7)) v(k, x)"},
	"nullable":    {"'«object»'", "'«document»'", "NULL"},
	"column type": {"text", "int", "numeric", "bool", "jsonb", "json", "text[]"},
	"json value":  {"json '«document»'", "«jsonb»"},
	"jsonb": {
		"jsonb '«document»'", "jsonb '«document»'", "(«jsonb» || «jsonb»)", "(«jsonb» - «key»)", "(«jsonb» - «index»)", "(«jsonb» #- «keys»)",
		"(«jsonb» #> «keys»)", "jsonb_set(«jsonb», «keys», '«value»', «bool»)", "jsonb_insert(«jsonb», «keys», '«value»', «bool»)",
		"jsonb_strip_nulls(«jsonb»)", "(«jsonb»)[«key»]",
	},
	"extract":     {"-> «key»", "->> «key»", "-> «index»", "->> «index»"},
	"containment": {"@>", "<@", "=", "<"},
	"key":         {"'a'", "'b'", "'é'", "'0'"},
	"index":       {"0", "1", "(-1)", "5", "(-5)"},
	"keys": {
		"'{a}'::text[]", "'{}'::text[]", "'{0}'::text[]", "'{a,b}'::text[]", "'{a,-1}'::text[]", "'{1,a}'::text[]", "'{9}'::text[]", "'{a,NULL}'::text[]",
	},
	"bool":      {"true", "false"},
	"sql value": {"1", "«number»", "NULL::int", "«timestamp»", "«interval»", "ARRAY[«decimal», NULL]", "ROW(1, «key»::text)", "«jsonb»", "'NaN'::float8"},

	"intervals": {
		"«span»", "«span»", "«timestamp» «sign» «span»", "time '23:30' «sign» «span»", "extract(«unit» FROM «span»)", "date_part('«unit»', «span»)",
		"date_trunc('«unit»', «span»)", "«span» «order» «span»", "(«span»)::interval «qualifier»", "interval '«amount»' «qualifier»",
		"date_bin(«interval», «timestamp», «timestamp»)",
		// The offsets prevent ties such as 1 month and 30 days, whose order is unspecified.
		"«span aggregate» FROM (VALUES («span»), («span» + interval '7 ms'), (NULL), («span» + interval '19 ms')) v(x)",
	},
	"span aggregate": {
		"sum(x)", "avg(x)", "percentile_cont(0.3) WITHIN GROUP (ORDER BY x «direction»)", "percentile_cont(ARRAY[0.25, 0.9]) WITHIN GROUP (ORDER BY x)",
		"percentile_cont((SELECT 0.7)) WITHIN GROUP (ORDER BY x «direction»)",
	},
	"span": {
		"«interval»", "«interval»", "(«span» * «factor»)", "(«span» / «factor»)", "(«span» «sign» «span»)", "(- «span»)", "justify_«justified»(«span»)",
		"age(«timestamp», «timestamp»)", "(«timestamp» - «timestamp»)", "make_interval(months => «index», days => «index», secs => «factor»)",
	},
	"interval": {
		"interval '«amount» «unit»'", "interval '«amount» «unit» «amount» «unit»'", "interval '«amount» «unit» «clock»'", "interval '«clock»'",
		"interval '«amount» «unit» ago'", "interval 'P«amount»M«amount»DT«amount»H'", "interval '1-2 «amount» «clock»'",
	},
	"amount":    {"1", "2", "-3", "7", "45", "400", "1.5", "-0.25", "0.333", "0"},
	"factor":    {"2", "3", "7", "-11", "0.1", "1.5", "0.3333", "1000"},
	"unit":      {"day", "month", "year", "week", "hour", "minute", "second", "millisecond", "decade"},
	"clock":     {"01:02:03", "-01:30", "25:00:00.5", "00:00:59.999999"},
	"qualifier": {"day", "year", "hour", "minute", "day to minute", "year to month", "second(1)"},
	"justified": {"days", "hours", "interval"},
	"sign":      {"+", "-"},
	"order":     {"=", "<"},
	"timestamp": {
		"timestamp '2024-01-31 00:00'", "timestamp '2024-02-29 13:05:09.123456'", "timestamp '2021-01-03 12:00'", "timestamp '1999-12-31 23:59:59.5'",
		"timestamp '0044-03-15 08:00 BC'", "timestamp '2000-03-01 00:11:22'",
	},
}

// maxDerivationDepth is the depth from which a derivation takes only the first production of a symbol.
const maxDerivationDepth = 7

// functionCall generates a SELECT that calls functions of one of functionFamilies.
func functionCall(seed uint64) *Syntax {
	r := rand.New(rand.NewPCG(seed, 16))
	return seq("SELECT ", derive(r, oneOf(r, functionFamilies...), 0))
}

// FunctionStatement generates a call of a pattern, formatting, JSON or interval function from a seed.
func FunctionStatement(seed uint64) string { return functionCall(seed).String() }

// derive returns a random derivation of a symbol of functionGrammar.
func derive(r *rand.Rand, symbol string, depth int) *Syntax {
	productions := functionGrammar[symbol]
	production := productions[0]
	if depth < maxDerivationDepth {
		production = oneOf(r, productions...)
	}
	node := seq()
	for rest := production; rest != ""; {
		text, tail, found := strings.Cut(rest, "«")
		node.parts = append(node.parts, text)
		var name string
		if name, rest, _ = strings.Cut(tail, "»"); found {
			child := derive(r, name, depth+1)
			if node.parts = append(node.parts, child); name == symbol {
				node.or(child)
			}
		}
	}
	if depth > 0 && production != productions[0] {
		node.or(derive(r, symbol, maxDerivationDepth))
	}
	return node
}
