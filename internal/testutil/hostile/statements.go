package hostile

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
)

// Shape is a family of SQL texts whose cost grows with a size n, usually faster than their length.
// The texts need no privileges, except that some read a table numbers(n bigint).
type Shape struct {
	Name string
	// Size is the largest n worth trying.
	Size int
	Text func(n int) string
}

// Random returns the text for a size between a sixteenth of s.Size and s.Size.
func (s Shape) Random(rng *rand.Rand) string { return s.Text(max(s.Size>>rng.IntN(5), 2)) }

// ForRun replaces the placeholder {run} in a text or a path with n, so that each run creates different objects.
func ForRun(text string, n int) string { return strings.ReplaceAll(text, "{run}", strconv.Itoa(n)) }

// each joins n copies of item with sep. In copy i, # stands for i and ¤ for i-1.
func each(n int, item, sep string) string {
	if !strings.ContainsAny(item, "#¤") {
		return strings.Repeat(item+sep, n-1) + item
	}
	parts := make([]string, n)
	for i := range parts {
		parts[i] = strings.ReplaceAll(strings.ReplaceAll(item, "#", strconv.Itoa(i+1)), "¤", strconv.Itoa(i))
	}
	return strings.Join(parts, sep)
}

// repeated returns the shape whose text is format, with each %s replaced by n copies of an item. The
// arguments after format are pairs of an item and a separator, as for each.
func repeated(name string, size int, format string, items ...string) Shape {
	return Shape{name, size, func(n int) string {
		var args []any
		for i := 0; i < len(items); i += 2 {
			args = append(args, each(n, items[i], items[i+1]))
		}
		return fmt.Sprintf(format, args...)
	}}
}

// sized returns the shape in whose text # stands for n.
func sized(name string, size int, text string) Shape {
	return Shape{name, size, func(n int) string { return strings.ReplaceAll(text, "#", strconv.Itoa(n)) }}
}

// PlanningShapes are expensive to parse or to plan.
var PlanningShapes = []Shape{
	repeated("wide join", 5000, "SELECT 1 FROM numbers t0, %s WHERE %s", "numbers t#", ",", "t#.n = t¤.n", " AND "),
	repeated("cross join", 10_000, "SELECT * FROM %s", "generate_series(1, 2) t#", ","),
	repeated("deep EXPLAIN", 1900, "EXPLAIN (FORMAT json) %s", "SELECT # FROM numbers", " EXCEPT "),
	repeated("outer joins", 1900, "SELECT 1 FROM numbers t0 %s", "LEFT JOIN numbers t# USING (n)", " "),
	repeated("join predicates", 20_000, "SELECT 1 FROM numbers a, numbers b WHERE a.n = b.n AND %s", "(a.n > #)", " AND "),
	repeated("common conjuncts", 15_000, "SELECT 1 FROM numbers WHERE %[1]s OR %[1]s", "n <> #::int", " AND "),
	repeated("chain of CTEs", 10_000, "WITH c0 AS (TABLE numbers), %s TABLE c1", "c# AS (SELECT max(a.n) n FROM c¤ a, c¤ b)", ","),
	{"CTEs in subqueries", 320, func(n int) string {
		const next = "c# AS MATERIALIZED (SELECT n FROM numbers WHERE n > (SELECT min(n) FROM c¤) AND n < (SELECT max(n) FROM c¤))"
		return fmt.Sprintf("SET exchange = on; WITH c0 AS MATERIALIZED (TABLE numbers), %s SELECT count(*) FROM c%d", each(n, next, ","), n)
	}},
	{"inlined depth", 200, func(n int) string {
		return fmt.Sprintf("WITH c0 AS (TABLE numbers), %s TABLE c%d", each(n, "c# AS (SELECT n"+strings.Repeat("+1", 500)+" n FROM c¤)", ","), n)
	}},
	{"inlined chain", 20_000, func(n int) string {
		return fmt.Sprintf("WITH c0 AS (TABLE numbers), %s TABLE c%d", each(n, "c# AS (TABLE c¤ LIMIT 1)", ","), n)
	}},
	repeated("recursive CTEs", 10_000, "WITH RECURSIVE %s SELECT 1", "c# AS (SELECT 1)", ","),
	repeated("doubling columns", 60, "SELECT 1 FROM %s numbers %s", "(SELECT *, * FROM", " ", ") t", " "),
	repeated("doubling views", 60, "CREATE TEMP VIEW v0 AS SELECT 1 x; %s", "CREATE TEMP VIEW v# AS SELECT a.x FROM v¤ a, v¤ b", ";"),
	repeated("doubling expressions", 100, "SELECT %s n %s FROM numbers", "coalesce(nullif(", "", ", 1), 2)", ""),
	repeated("nested subqueries", 120, "SELECT 1 FROM numbers t0 WHERE %s true %s", "EXISTS (SELECT FROM numbers t# WHERE t#.n = t¤.n OR", " ", ")", ""),
	repeated("many subqueries", 1664, "SELECT %s FROM numbers a", "(SELECT max(n + #) FROM numbers WHERE n = a.n)", ","),
	repeated("pushed predicates", 1900, "SELECT 1 FROM (%s) u WHERE %s", "TABLE numbers", " UNION ALL ", "n + 1 + 2 + 3 > #", " AND "),
	repeated("group keys", 1664, "SELECT DISTINCT %[1]s FROM numbers GROUP BY %[1]s", "n + #", ","),
	repeated("hidden group keys", 20_000, "SELECT 1 FROM numbers GROUP BY %s", "n + #", ","),
	repeated("long select list", 30_000, "SELECT %s FROM numbers", "n + #", ","),
	repeated("hidden windows", 10_000, "SELECT greatest(%s) FROM numbers", "rank() OVER (ORDER BY n + #)", ","),
	repeated("windows", 1664, "SELECT %s FROM numbers", "rank() OVER (ORDER BY n + #)", ","),
	repeated("set functions", 1664, "SELECT %s", "generate_series(#, #)", ","),
	repeated("folded constants", 20_000, "SELECT ARRAY[%s]", "repeat('#', 12000)", ","),
	repeated("slow constants", 10_000, "SELECT ARRAY[%s]", "sqrt(#e100000) > 0", ","),
	repeated("dense tokens", 200_000, "SELECT ARRAY[%s] FROM numbers", "n+n", ","),
	repeated("deep nesting", 100_000, "SELECT %s 1 %s", "(", "", ")", ""),
	repeated("many commands", 30_000, "%s", "SHOW SNAPSHOT", ";"),
	repeated("time clauses", 10_000, "SELECT 1 FROM %s", "numbers FOR SYSTEM_TIME AS OF VERSION #", ","),
	repeated("retried calls", 100, "SELECT %s 'a' %s", "substring(", "", ", 1)", ""),
	repeated("retried subqueries", 100, "SELECT %s 1 %s", "((SELECT", " ", ") + 1)", ""),
	repeated("shallow retries", 20, "SELECT %s 1 %s", "((SELECT", " ", ") + 1)", ""),
	repeated("many retries", 100_000, "/* %s */ SELECT ARRAY[%s]", strings.Repeat("a", 80), "", "substring('a', 1)", ","),
	repeated("retried names", 80_000, "/* %s */ SELECT %s", strings.Repeat("a", 80), "", "(values)", ","),
	repeated("retries in retries", 250, "/* %s */ SELECT "+nested("substring(", "concat(%s)", ", 1)", 8), strings.Repeat("a", 1000), "", "substring('a', 1)", ","),
	repeated("attached keywords", 150_000, "SELECT %s 1, 1", "1, $1union SELECT", " "),
	repeated("nested periods", 240, "SELECT %s 1 %s", "PERIOD (1, 2) CONTAINS (", "", ")", ""),
	repeated("nested assignments", 120, "%s SELECT 1 %s", "WITH c AS (UPDATE numbers SET (a, b, c, d) = (", "", ")) SELECT 1", ""),
	repeated("sampled tables", 10_000, "SELECT 1 FROM numbers FOR VALID_TIME FROM '2020-01-01' TO '2021-01-01', %s "+
		"GROUP BY VALID_TIME EVERY '1 day' AT TIME ZONE '%s'", "t", ",", strings.Repeat("a", 100), ""),
	repeated("function body", 2_000_000, "CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT %s'", "n+n", ","),
	repeated("function parameters", 250_000, "CREATE FUNCTION f(%s) RETURNS int LANGUAGE sql AS 'SELECT 1'", "a# int", ","),
	repeated("long ROLLUP", 200_000, "SELECT 1 FROM numbers GROUP BY ROLLUP (%s)", "n", ","),
	repeated("many CUBEs", 20_000, "SELECT 1 FROM numbers GROUP BY GROUPING SETS (%s)", "CUBE ("+each(12, "n", ",")+")", ","),
	repeated("attached signs", 1_000_000, "SELECT %s 1", "+-", ""),
	repeated("long literal", 1_000_000, "SELECT length('%s')", "aaaaaaaaaaaaaaa", ""),
	repeated("array literal", 100_000, "SELECT cardinality('{%s}'::numeric[])", "9e131000", ","),
	repeated("deep jsonb literal", 2_000_000, "SELECT '"+strings.Repeat("[", 300)+"%s"+strings.Repeat("]", 300)+"'::jsonb IS NULL", "{}", ","),
	repeated("constraints", 20_000, "CREATE TEMP TABLE t (n bigint, %s)", "CHECK (n > -#)", ","),
	repeated("check with parentheses", 100_000, "CREATE TEMP TABLE t (n int CHECK (ARRAY[((n > 0 OR n < 0) IS NULL)::int, %s] IS NOT NULL))", "n+n", ","),
	repeated("casts with a precision", 1000, "SELECT (ARRAY["+each(5000, "n+n", ",")+"])[1]::text%s FROM numbers", "::timestamp(3)", ""),
	repeated("constraint attributes", 15_000, "CREATE TEMP TABLE t (a int REFERENCES p ("+each(50_000, "a", ",")+") %s)", "DEFERRABLE", " "),
	repeated("subqueries as group keys", 1000, "SELECT (SELECT ARRAY["+each(600, "1", ",")+"])"+each(300, "::text", "")+" FROM numbers GROUP BY %s", "(SELECT #)", ","),
	repeated("slow defaults", 1600, "CREATE TEMP TABLE t (%s)", "c# numeric DEFAULT 9e131000", ","),
	repeated("array default", 400_000, "CREATE TEMP TABLE t (c numeric[] DEFAULT '{%s}')", "9e131000", ","),
	repeated("added columns", 50_000, "CREATE TEMP TABLE t (a int); ALTER TABLE t %s", "ADD c# int", ","),
	repeated("MERGE clauses", 20_000, "CREATE TEMP TABLE t ("+each(1600, "c# int", ",")+"); MERGE INTO t USING numbers ON true %s",
		"WHEN MATCHED AND n = # THEN UPDATE SET c1 = 1", " "),
	repeated("copied columns", 1664, "CREATE TABLE t AS SELECT %s", "1 c#", ","),
	repeated("config errors", 3_000_000, `CREATE TABLE t WITH (config = '{"fieldConfigList": [%s]}') AS SELECT 1`, "{}", ","),
	repeated("config paths", 20_000, `CREATE TABLE t (n int) WITH (config = '{"buckets": 0, "tableIndexConfig": {"bloomFilterConfigs": {"%s": {%s}}}}')`,
		strings.Repeat("a", 15), "", `"password#": 1`, ","),
	repeated("view columns", 1664, "CREATE TEMP VIEW v AS SELECT %s", "1 c#", ","),
	repeated("long NULL", 2_000_000, "COPY (SELECT "+each(1600, "NULL", ",")+") TO STDOUT (NULL '%s')", "a", ""),
	sized("parameter number", 2_000_000_000, "CREATE TEMP TABLE t (n int); INSERT INTO t VALUES ($#)"),
	repeated("slow VALUES", 30_000, "CREATE TEMP TABLE t (n numeric); INSERT INTO t VALUES %s", "(9e131000)", ","),
	repeated("CTEs before a write", 4000, "WITH RECURSIVE %s, d AS (DELETE FROM numbers WHERE false) SELECT", "c# AS (SELECT)", ","),
	repeated("locked tables", 30_000, "SELECT FROM %s FOR UPDATE OF %s", "numbers t#", ",", "t#", ","),
	repeated("nested MERGE values", 60_000, "CREATE TEMP TABLE t (n int); MERGE INTO t USING numbers ON false WHEN NOT MATCHED THEN INSERT VALUES ("+
		nested("(SELECT ", "greatest(%s)", ")", 100)+")", "n", ","),
	repeated("script of tables", 100_000, "%s", "CREATE TABLE t ()", ";"),
	repeated("many grants", 100_000, "GRANT SELECT ON %s TO %s", "numbers", ",", "PUBLIC", ","),
	repeated("missing tables", 300_000, "DROP TABLE IF EXISTS %s", "t#", ","),
}

const (
	// booleans is an array with more elements than a function would return.
	booleans  = "ARRAY(SELECT i > 0 FROM generate_series(1, 8000) i, generate_series(1, #) j)"
	wideValue = "(SELECT repeat('x', 30000000 + i) a FROM generate_series(1, 1) i OFFSET 0) s"
)

// expandingSketch is a short, sparse HLL++ sketch that depends on i. Those for an even and an odd i merge to a dense one of 1 MiB.
const expandingSketch = "CASE WHEN mod(i, 2) = 0 THEN decode('fffffffe1415010102', 'hex') " +
	"ELSE decode('fffffffe141601ff01' || repeat('808002', 255) || repeat('00', 2000), 'hex') END"

// ExecutionShapes are short, but expensive to run.
var ExecutionShapes = []Shape{
	sized("record fields", 20_000_000, "SELECT record_field('(' || repeat(',', #) || ')', 0, 2000000000)"),
	sized("one-pass patterns", 48, `SELECT text_match('a', repeat('/\pL{990}/ ', #))`),
	sized("jsonpath patterns", 600, `SELECT concat('$ ? (', repeat('@ like_regex "^\\w{250}\\w{250}$" || ', #), '1 == 1)')::jsonpath`),
	sized("suffix automata", 15_000, "SELECT regexp_match('b', '(?:()' || repeat('a?', #) || '(b))')"),
	sized("json exponents", 1_200_000, "SELECT json_strip_nulls(('[' || repeat('1e999,', #) || '1]')::json) IS NULL"),
	sized("exponents in elements", 8000, "SELECT array_fill('[' || repeat('1e999,', 300) || '1]', ARRAY[#])::jsonb[] IS NULL"),
	sized("subnormal elements", 1_500_000, "SELECT string_to_array(repeat('5e-324,', #) || '1', ',')::float8[] IS NULL"),
	sized("geometry parts", 1_000_000, "SELECT st_geomfromwkb(decode('0000000007' || lpad(to_hex(#), 8, '0') || repeat('000000000700000000', #), 'hex')) IS NULL"),
	sized("JSON keys", 15_000_000,
		`SET dialect = pinot; SELECT jsonExtractKey(concat(repeat('[', 999), repeat(' ', #), '1', repeat(']', 999)), '$..')`),
	sized("union around a zigzag", 2000, `SET dialect = pinot; SELECT length(st_union(st_geomfromtext(g))) FROM (
		SELECT concat('LINESTRING(', string_agg(concat(i * 0.001, ' ', i % 2 * 200100), ',' ORDER BY i), ')') g FROM generate_series(0, #) i UNION ALL
		SELECT concat('MULTIPOINT(', string_agg(concat(i % 2 * 20 - 5, ' ', i * 100), ','), ')') FROM generate_series(1, #) i) s`),
	sized("JSON descent", 1_000_000,
		`SET dialect = pinot; SELECT jsonPathExists(concat(repeat('{"k":', #), '1', repeat('}', #)), '$..absent')`),
	repeated("nested descents", 700, "SELECT (repeat('[', 9000) || repeat(']', 9000))::jsonb @? '%s $ %s'", "$.**{8990} ? (exists(", "", "))", ""),
	repeated("nested copies", 900, `SELECT ('{"a":[' || repeat('1,', 500000) || '1]}')::jsonb @? '%s $ %s'`, "$.keyvalue().value ? (exists(", "", "))", ""),
	sized("JSON_MATCH pattern", 1_000_000, `SELECT json_match('{"a":"' || repeat('a', #) || '"}', $$REGEXP_LIKE("$.a", '$$ || repeat('a*', 10000) || $$b')$$)`),
	sized("JSON_MATCH negations", 30,
		`SELECT json_match('{"a":[1,2,3]}', repeat('NOT ("$.a[*]" = 1 AND "$.a[*]" = 2 OR NOT ', #) || '"$.b" = 1' || repeat(')', #))`),
	sized("TEXT_MATCH pattern", 1_000_000, "SELECT text_match(repeat('a', #), '/' || repeat('a*', 10000) || 'b/')"),
	sized("TEXT_MATCH phrase", 400_000, `SELECT text_match(repeat('a ', 2 * #), '"' || repeat('a ', #) || 'b"')`),
	sized("geometries", 30_000, "SELECT st_equals(g, g) FROM (SELECT st_geomfromtext('LINESTRING(' || string_agg(i || ' ' || i, ',') || ')') g "+
		"FROM generate_series(1, #) i) s"),
	sized("final values", 100_000, "SELECT count(s) FROM (SELECT stddev(1e60000 * i) s FROM generate_series(1, #) i GROUP BY i / 2) g"),
	sized("window values", 100_000, "SELECT count(s) FROM (SELECT stddev(1e60000 * i) OVER (ORDER BY i ROWS 1 PRECEDING) s FROM generate_series(1, #) i) g"),
	sized("slow rows", 100_000, "SELECT count(sqrt(i * 1e100000)) FROM generate_series(1, #) i"),
	sized("cached patterns", 1000, "SELECT count(*) FROM generate_series(1, #) i WHERE 'a' ~ (repeat('a{250}', 100) || i)"),
	sized("EXECUTE argument", 1<<40, "PREPARE p(bigint) AS SELECT $1; EXECUTE p((SELECT count(*) FROM generate_series(1, #)))"),
	sized("search path", 10_000_000, "SELECT set_config('search_path', repeat('a,', #), false) IS NULL; TABLE missing"),
	sized("names during set_config", 200_000, "SELECT count(set_config('search_path', 'public,a' || i, false)) FROM generate_series(1, #) i"+
		strings.Repeat(" UNION ALL SELECT count(r) FROM (TABLE numbers LIMIT 1) a, "+
			`json_to_recordset(('[' || repeat('{"r":"numbers"},', #) || '{}]')::json) t(r regclass)`, 3)),
	sized("definitions during set_config", 200_000, "SELECT count(set_config('search_path', 'public,a' || i, false)) FROM generate_series(1, #) i"+
		strings.Repeat(" UNION ALL SELECT count(pg_get_expr('nextval(''a' || i + n || '''::regclass)', 0) || format_type((i + n)::oid, NULL)) "+
			"FROM (SELECT max(n) n FROM numbers) a, generate_series(1, #) i", 3)),
	sized("long setting", 20_000_000, "SELECT set_config('system_time', repeat('1 ', #), false) IS NULL"),
	sized("long date", 20_000_000, "SELECT repeat('1 ', #)::date"),
	sized("long interval", 20_000_000, "SELECT repeat('1 ', #)::interval"),
	sized("long name", 20_000_000, "SELECT (repeat('a.', #) || 'a')::regclass"),
	sized("text after a name", 1_000_000, "SELECT cardinality(parse_ident(repeat('a', #) || repeat('!', #), false))"),
	sized("LIKE wildcards", 30_000_000, "SELECT 'a' LIKE repeat('%', #)"),
	sized("many words", 20_000_000, "SELECT text_match(repeat('a ', #), 'b')"),
	sized("many points", 6_000_000, "SELECT st_geomfromtext('MULTIPOINT(' || repeat('1 1,', #) || '1 1)') IS NULL"),
	sized("wide aggregate", 100_000, "SELECT length(string_agg(repeat('x', 100000), '')) FROM generate_series(1, #)"),
	sized("wide sort", 100_000, "SELECT count(x) FROM (SELECT repeat('x', 100000) || i x FROM generate_series(1, #) i ORDER BY 1 OFFSET 1) s"),
	sized("wide cross join", 100_000, "SELECT max(length(x || i)) FROM (SELECT repeat('x', 1000000) x OFFSET 0) w, generate_series(1, #) i"),
	sized("wide window", 100_000, "SELECT max(length(m)) FROM (SELECT max(repeat('x', 1000000 / i / i)) OVER (ORDER BY i) m FROM generate_series(1, #) i) s"),
	sized("subquery cache", 20_000,
		"SELECT sum(length((SELECT repeat('a', 300000) || j FROM generate_series(i, i + 1) j ORDER BY j LIMIT 1))) FROM generate_series(1, #) i"),
	sized("array cast", 100_000, "SELECT cardinality(('{' || repeat('9e131000,', # + n::int) || '1}')::numeric[]) FROM numbers"),
	repeated("many vectors", 1664, "SELECT %s FROM generate_series(1, 5000::bigint) i OFFSET 5000", "i"+strings.Repeat(" + i", 17)+" + #", ","),
	repeated("many filters", 100, "SELECT count(t.*) FROM %s (SELECT "+each(1000, "n + #", ",")+" FROM numbers) t %s",
		"(SELECT * FROM", " ", "WHERE random() < 0.999 OFFSET 0) t", " "),
	sized("padding", 10_000_000, "CREATE TEMP TABLE padded (c char(#)); INSERT INTO padded SELECT n::text FROM numbers"),
	repeated("wide groups", 1600, "SELECT %s FROM generate_series(1, 10000) i GROUP BY i", "stddev(i + #)", ","),
	repeated("wide groups of a table", 1600, "SELECT %s FROM numbers GROUP BY n", "avg(n + #) FILTER (WHERE n > #)", ","),
	repeated("wide grouping sets", 1600, "SELECT %s FROM generate_series(1, 10) i GROUP BY CUBE ("+each(12, "i + #", ",")+")", "sum(i + #)", ","),
	repeated("wide temporary rows", 1600, "CREATE TEMP TABLE wide (%s); INSERT INTO wide (c1) SELECT generate_series(1, 60000)", "c# numeric", ","),
	sized("long default", 1_000_000, "CREATE TEMP TABLE filled (n bigint, c text DEFAULT repeat('x', #)); INSERT INTO filled TABLE numbers"),
	sized("rows for RETURNING", 3000, "CREATE TEMP TABLE kept (n int, s text); "+
		"INSERT INTO kept SELECT i, repeat('x', 100000) FROM generate_series(1, #) i RETURNING n"),
	repeated("generated copies", 300, "CREATE TEMP TABLE copies (s text, %s); INSERT INTO copies VALUES (repeat('x', 8000000))",
		"g# text GENERATED ALWAYS AS (s) STORED", ","),
	sized("added default", 1_000_000, "CREATE TEMP TABLE grown AS TABLE numbers; ALTER TABLE grown ADD c text DEFAULT repeat('x', #)"),
	sized("cursors over spilled rows", 60_000, "CREATE TEMP TABLE spilled AS SELECT repeat('x', 1000) || i FROM generate_series(1, #) i; BEGIN; "+
		each(200, "DECLARE c# NO SCROLL CURSOR FOR TABLE spilled; MOVE 20000 c#", ";")),
	repeated("padded members", 500, `SELECT 1 FROM json_to_record('{"a":[%s]}') t(a char(10000000)[])`, "1", ","),
	repeated("wide records", 1000, "SELECT count(*) FROM json_to_recordset(('[' || repeat('{},', 200000) || '{}]')::json) t(%s)", "c# numeric", ","),
	sized("nested groups", 400, "SELECT count(*) FROM regexp_matches(repeat('a', 4000000), '^' || repeat('(', #) || 'a*' || repeat(')', #) || '$')"),
	sized("wide percentiles", 2000,
		"SELECT cardinality(percentile_disc(array_fill(0.5::float8, ARRAY[#])) WITHIN GROUP (ORDER BY repeat('x', 1000000))) FROM numbers WHERE n = 1"),
	repeated("many fractions", 500_000, "SELECT cardinality(percentile_disc('{%s}'::float8[]) WITHIN GROUP (ORDER BY n::text)) FROM numbers", "1", ","),
	repeated("fractions of groups", 100_000, "SELECT count(p) FROM (SELECT approx_percentile(n, '{%s}'::float8[]) p FROM numbers GROUP BY n) s", "1", ","),
	repeated("escaped bytes in records", 14,
		"SET bytea_output = escape; SELECT length(%s decode(repeat('00', 200000 + i), 'hex') %s::text) FROM generate_series(1, 1) i", "ROW(", "", ")", ""),
	sized("template words", 5_000_000, "SELECT to_timestamp(repeat('am', 4000) || repeat('É', #), repeat('AM', 4000))"),
	repeated("security label", 3_000_000, `SECURITY LABEL FOR "mask:m" ON COLUMN numbers.n IS 'AS NULL; SELECT %s'`, "1", ","),
	repeated("calls on a long path", 30_000, "SET search_path = "+each(5000, "s#", ",")+"; CREATE TEMP TABLE calling (c int CHECK (greatest(%s)))", "f#()", ","),
	repeated("dependent columns", 20_000, "CREATE TEMP TABLE generating (a int, b int CHECK (b IN (%s)), "+
		each(1500, "g# int GENERATED ALWAYS AS (a) STORED", ",")+"); ALTER TABLE generating DROP a CASCADE", "#", ","),
	repeated("folded conflict columns", 50_000, "CREATE TEMP TABLE folded ("+each(1600, `"`+strings.Repeat("É", 20)+`#" int`, ",")+"); "+
		"INSERT INTO folded VALUES (1) ON CONFLICT (%s) DO NOTHING", strings.Repeat("é", 20)+"1599", ","),
	sized("VARIADIC", 4_000_000, "SELECT length(concat(VARIADIC string_to_array(repeat('a', #), NULL)))"),
	sized("large window states", 32_000,
		"SELECT count(h) FROM (SELECT histogram(i, 0, 1, 10000) OVER (ORDER BY i ROWS CURRENT ROW) h FROM generate_series(1, #) i) s"),
	repeated("explained literal", 100_000, "EXPLAIN VERBOSE SELECT '{%s}'::numeric[] FROM numbers", "1e-16000", ","),
	repeated("nested array", 100_000, "CREATE TEMP TABLE nested (c numeric[][]); INSERT INTO nested VALUES ('{{%s}}')", "1e-16000", ","),
	repeated("cast default", 100_000, "CREATE TEMP TABLE t (c numeric[] DEFAULT '{%s}'::text[])", "1e-16000", ","),
	repeated("long intervals", 100, "SET IntervalStyle = postgres_verbose; SELECT %s FROM "+
		"array_fill('-170000000 years -11 mons +2000000000 days -2000000000:59:59.123456'::interval, ARRAY[150000]) s", "s", ", "),
	repeated("concatenated intervals", 90, "SET IntervalStyle = postgres_verbose; SELECT length(concat(%s)) FROM "+
		"array_fill('-170000000 years -11 mons +2000000000 days -2000000000:59:59.123456'::interval, ARRAY[75000]) s", "s", ", "),
	repeated("long zone", 29_000, "SET TimeZone = '%s1'; SET DateStyle = SQL; SELECT array_fill(now(), ARRAY[60000])", "a", ""),
	sized("decomposition", 13_000_000, "SELECT length(normalize(repeat(chr(65018), #), NFKD))"),
	sized("JSON tree", 12_000_000, "SELECT json_strip_nulls(concat('[', repeat('1,', #), '1]')::json) IS NULL"),
	sized("deep path", 9000,
		"SELECT json_extract_path((repeat('[', #) || repeat('1,', 2000000) || '1' || repeat(']', #))::json, VARIADIC array_fill('0'::text, ARRAY[#]))"),
	sized("overlapping matches", 2_000_000, "SET dialect = pinot; SELECT strpos(repeat('aa', #), repeat('a', #), #)"),
	sized("near matches", 200_000, "SELECT strpos(repeat('abcdefghijklmnopqrst', 2 * #), repeat('abcdefghijklmnopqrst', #) || '!')"),
	repeated("repeated parameter", 3000, "CREATE TEMP TABLE t (s text); PREPARE p AS INSERT INTO t VALUES %s; EXECUTE p(repeat('x', 1000000))", "($1)", ","),
	sized("long n-grams", 2_000_000, "SET dialect = pinot; SELECT uniqueNgrams(repeat('aa', #), #) IS NULL"),
	sized("long time format", 25_000_000, "SET dialect = pinot; SELECT dateTimeConvert(n, repeat('|', #), '1:DAYS:EPOCH', '1:DAYS') FROM numbers"),
	sized("empty groups", 10_000_000, "SET dialect = pinot; SELECT regexpReplace(repeat('a', 1000), '(b)?', repeat('$1', #))"),
	sized("repeated privilege", 4_000_000, "SELECT has_any_column_privilege('numbers', repeat('update,', #) || 'update')"),
	sized("array of sketches", 500_000, "SET dialect = pinot; SELECT percentileRawTDigestMV(array_fill(hexToBytes("+
		"'000000013ff00000000000003ff000000000000040c3880000000000000000013ff00000000000003ff0000000000000'), ARRAY[#]), 50) FROM numbers"),
	sized("padded zone", 12_000_000, "SELECT count(time_bucket(n * interval '1 s', now(), repeat(' ', #) || 'utc')) FROM numbers"),
	sized("padded bits", 10_000_000, "SELECT cardinality(array_fill(1, ARRAY[1000])::bit(#)[])"),
	sized("states in a cube", 1_000_000, "SELECT string_agg(repeat('x', #) || n, '') FROM numbers WHERE n < 5 GROUP BY CUBE ("+each(12, "n + #", ",")+")"),
	sized("distinct values in a wide frame", 600_000,
		"SELECT count(DISTINCT n) OVER (ORDER BY n ROWS BETWEEN # PRECEDING AND # FOLLOWING) FROM generate_series(1, 2 * #) n"),
	sized("wide state of a distinct sum", 300_000,
		"SELECT sum(DISTINCT CASE WHEN n = 1 THEN 9e131000 + 1e-16383 ELSE n END) > 0 FROM generate_series(1, #) n"),
	repeated("long array constructor", 60_000, "SELECT count(ARRAY[%s]) FROM (SELECT n > 5 b FROM numbers OFFSET 0) t", "b", ","),
	repeated("many ranges", 20_000, "SELECT count(*) FROM numbers WHERE %s", "(n < #0 OR n > #5)", " AND "),
	repeated("folded comparisons", 20_000, "SELECT greatest('a'::char(10000000), %s)", "'#'", ","),
	repeated("constant columns", 1600, "SELECT %s FROM numbers OFFSET 100000000", "NULL::numeric(38, 2) a#", ","),
	sized("distinct elements", 4_500_000, "SET dialect = pinot; SELECT arrayDistinctInt(generateIntArray(1, # + n::int, 1)) IS NULL FROM numbers"),
	sized("empty format arguments", 14_000_000, "SELECT format(repeat('%1$s', #), '')"),
	sized("folded ranges", 4000, "SELECT text_match('a', '/(?i)' || repeat('[B-' || chr(125000) || ']', #) || '/')"),
	sized("wide squares", 131_000, "SELECT var_pop(9e#) FROM numbers"),
	sized("wide squares in a window", 131_000, "SELECT var_pop(9e#) OVER () IS NULL FROM numbers"),
	sized("wide casts", 131_000, "SELECT count((n || 'e#')::numeric) FROM numbers"),
	sized("large partition states", 1_000_000,
		"SELECT count(h) FROM (SELECT histogram(i, 0, 1, 10000) OVER (PARTITION BY i) h FROM generate_series(1, #) i) s"),
	sized("long ACL", 5_000_000, "SELECT count(*) FROM aclexplode(ARRAY[('=' || repeat('x', #) || '/admin')::aclitem])"),
	sized("wide sort keys", 2000,
		"SELECT count(*) FROM (SELECT CASE WHEN i % 2 = 0 THEN 9e131000 ELSE i END FROM generate_series(1, #) i ORDER BY 1 OFFSET 1) s"),
	sized("document among elements", 500_000,
		"SELECT ('[' || repeat('1,', #) || i || ']')::jsonb < ANY (array_fill('null'::jsonb, ARRAY[100000])) FROM generate_series(1, 1) i"),
	sized("compared documents", 500_000,
		"SELECT count(*) FROM generate_series(1, 9000) i WHERE ARRAY[to_jsonb(i)] < (SELECT ARRAY[('[' || repeat('1,', #) || '1]')::jsonb])"),
	sized("document buckets", 500_000, "SELECT width_bucket(('[' || repeat('1,', #) || '1]')::jsonb, array_fill('1'::jsonb, ARRAY[100000]))"),
	sized("deep documents", 9900,
		`SELECT count(jsonb_strip_nulls((repeat('{"a":', #) || i || repeat('}', #))::jsonb)) FROM generate_series(1, 30) i`),
	sized("aggregated escapes", 40_000_000, "SELECT json_agg(repeat(chr(1), #)) IS NULL"),
	sized("keys of documents", 1_000_000,
		"SELECT count(*) FROM (SELECT DISTINCT array_fill(('[' || repeat('1,', #) || i || ']')::jsonb, ARRAY[14]) FROM generate_series(1, 1) i) s"),
	sized("array in a record", 5_000_000, "SELECT ROW(array_fill(true, ARRAY[# + i])) FROM generate_series(1, 1) i"),
	sized("array from a subquery", 6_000_000,
		"SELECT count(*) FROM numbers WHERE n = ANY ((SELECT array_fill(i::int8, ARRAY[#]) FROM generate_series(1, 1) i)::int8[])"),
	repeated("constants from subqueries", 200, "SELECT count(*) FROM numbers WHERE %s",
		"n::text::bpchar < (SELECT # FROM generate_series(1, 1))::text::char(10000000)", " AND "),
	repeated("row of wide numerics", 800, "SELECT %s FROM (SELECT 9e131000 + i x FROM generate_series(1, 1) i OFFSET 0) s", "x", ","),
	sized("long error", 30_000_000, "SELECT repeat('a', # + i)::int FROM generate_series(1, 1) i"),
	{"pushed IN list", 100_000, func(n int) string {
		return "SELECT count(*) FROM (" + each(250, "SELECT n + # n FROM numbers", " UNION ALL ") + ") t WHERE n IN (" + each(n, "#", ",") + ")"
	}},
	repeated("top-N keys", 60_000, "SELECT n FROM numbers ORDER BY %s LIMIT 1", "n + #", ","),
	repeated("sort keys in a stage", 1664, "SET exchange = on; SELECT %s FROM numbers ORDER BY %s", "n || '#'", ",", "#", ","),
	repeated("compared constants", 5000, "SELECT 1 FROM numbers WHERE n < ANY ('{%s}') OR %s", each(200, "0", ","), ",", "n < ANY ('{#}')", " AND "),
	repeated("nested zone casts", 30, "SET TimeZone = 'Europe/Paris'; SELECT 1 FROM numbers WHERE %s current_date + n::int %s IS NULL",
		"CASE WHEN (", "", ")::timestamptz = (SELECT now() FROM numbers LIMIT 1) THEN current_date + n::int END", ""),
	repeated("many stages", 40, "SET exchange = on; %s",
		"(SELECT DISTINCT * FROM ("+each(100, "SELECT DISTINCT n + # FROM numbers", " UNION ALL ")+") t)", " UNION ALL "),
	sized("maximum of a joined value", 1_000_000,
		"SELECT max(s) FROM numbers JOIN (SELECT i, repeat('x', # + i) s FROM generate_series(1, 2) i) b ON n % 2 = i GROUP BY n"),
	sized("states of a joined value", 100_000,
		"SELECT count(DISTINCT s) FROM numbers JOIN (SELECT i, repeat('x', # + i) s FROM generate_series(1, 2) i) b ON n % 2 = i GROUP BY ROLLUP (n)"),
	sized("colliding bitmaps", 2_000_000, "SELECT count(DISTINCT i / 8 * 139583862445 * 256 + i % 8) FROM generate_series(1, #) i"),
	sized("shrinking minimums", 100_000,
		"SELECT count(m) FROM (SELECT min(CASE WHEN i % 2 = 0 THEN repeat('z', 100000) ELSE 'a' END) m FROM generate_series(0, #) i GROUP BY i / 2) s"),
	repeated("shared columns in a stage", 1000, "SET exchange = on; SELECT * FROM "+
		"(SELECT %s FROM (SELECT repeat('x', 5000000) || n x FROM numbers WHERE n < 3 OFFSET 0) s OFFSET 0) w ORDER BY c1", "x c#", ","),
	repeated("explained literals", 1000, "EXPLAIN ANALYZE SELECT count(*) FROM numbers WHERE n < 3 AND (%s)",
		"ARRAY[n::numeric + #] < '{"+each(200, "1e-16000", ",")+"}'", " OR "),
	repeated("padded functions", 900, "SELECT count(*) FROM ROWS FROM (generate_series(1, 1000000), %s)", "abs(#)", ","),
	// A low limit and windows without a common partition key select the streaming evaluation.
	repeated("streamed partitions", 400, "SET memory_limit = '64MB'; SELECT %s, rank() OVER (ORDER BY -i) FROM generate_series(1, 1000000) i",
		"sum(i) FILTER (WHERE i > #) OVER (PARTITION BY i)", ","),
	repeated("streamed states", 400, "SET memory_limit = '64MB'; SELECT %s FROM generate_series(1, 1000000) i",
		"count(DISTINCT i * 1000003::int8 + #) OVER (PARTITION BY i < 0)", ","),
	repeated("streamed peers", 400, "SET memory_limit = '64MB'; SELECT %s FROM generate_series(1, 1000000) i",
		"count(*) FILTER (WHERE i > #) OVER (ORDER BY i < 0)", ","),
	repeated("nullable window keys", 3000, "SELECT rank() OVER (ORDER BY %s) FROM "+
		"(SELECT nullif(i, 1) * (-1) ^ i x FROM generate_series(1, 20000) i OFFSET 0) s", "x + #", ","),
	repeated("many series", 1600, "SELECT time_bucket_gapfill(1, i, 0, 2) b, count(*) FROM generate_series(1, 20000) i GROUP BY b, %s", "i + #", ","),
	sized("recursive duplicates", 50_000,
		"WITH RECURSIVE r(n) AS (SELECT generate_series(1::int8, #) UNION SELECT n + # FROM r) SELECT count(*) FROM r"),
	sized("key of booleans", 7000, "SELECT count(*) FROM (SELECT DISTINCT "+booleans+") s"),
	sized("filter on booleans", 7000, "SELECT count(*) FROM numbers WHERE ARRAY[n > 0] < "+booleans),
	sized("subscripts of booleans", 7000, "SELECT count(*) FROM generate_subscripts("+booleans+", 1)"),
	sized("numbered booleans", 7000, "SELECT count(*) FROM unnest("+booleans+") WITH ORDINALITY"),
	sized("constant group key", 4_000_000,
		"SELECT count(*) FROM generate_series(1, 9000) i GROUP BY (SELECT array_fill(j, ARRAY[#]) FROM generate_series(1, 1) j), i % 2"),
	sized("two maximums", 10_000_000, "SELECT count(m) FROM (SELECT max(CASE WHEN i IN (1, 200000) THEN repeat('x', #) ELSE 'a' END) "+
		"OVER (ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING EXCLUDE CURRENT ROW) m FROM generate_series(1, 200000) i) s"),
	repeated("lists for a wide value", 1600, "SELECT %s FROM "+wideValue, "a IN ('#', 'b')", ","),
	repeated("subqueries for a wide value", 200, "SELECT %s FROM "+wideValue,
		"(SELECT j + # FROM generate_series(1, 2) j WHERE a IS NOT NULL LIMIT 1)", ","),
	repeated("filters of a long batch", 300, "SELECT %s FROM (SELECT generate_series(1, 4000000) i, generate_series(1, 2)) s",
		"count(*) FILTER (WHERE i > -#)", ","),
	sized("shared digits", 100_000, "CREATE TEMP TABLE digits AS "+
		"SELECT first_value(CASE WHEN i = 1 THEN 9e131000 + i ELSE 0 END) OVER (ORDER BY i) x FROM generate_series(1, #) i"),
	sized("wide sum of elements", 300_000, "SET dialect = pinot; SELECT sumMV(a) > 0, distinctSumMV(a) > 0 FROM (SELECT "+
		"array_cat(ARRAY['9e131000'::numeric + '1e-16000'::numeric], generateIntArray(1, # + n::int, 1)::numeric[]) a FROM numbers WHERE n = 1) s"),
	sized("large states of distinct values", 1_000_000,
		"SELECT count(h) FROM (SELECT histogram(DISTINCT i, 0, 1, 10000) h FROM generate_series(1, #) i GROUP BY i) s"),
	repeated("empty sketches", 1600, "SET dialect = pinot; SELECT * FROM numbers a, LATERAL (SELECT %s FROM numbers WHERE n = a.n) s",
		"distinctCountRawULL(n + #, 20) c#", ","),
	sized("constant separator", 45_000_000, "SELECT length(string_agg('', repeat('x', #))) FROM numbers"),
	sized("expanding sketches", 8000, "SET dialect = pinot; SELECT distinctCountHLLPlus("+expandingSketch+") FROM generate_series(1, #) i GROUP BY i - mod(i, 2)"),
	repeated("nested constructors", 1600, "SELECT %s FROM numbers", "ARRAY[[[[[[n]]]]]]", ","),
	sized("spilled wide values", 6_000_000,
		"SELECT count(DISTINCT repeat('x', # + i)) FROM generate_series(1, 3) i GROUP BY CUBE (i + 1, i + 2, i + 3, i + 4, i + 5, i + 6, i + 7, i + 8)"),
	repeated("predicate over a long element", 4000, "SET dialect = pinot; SELECT filterMv(ARRAY[repeat('x', 10000000 + n::int)], '%s') FROM numbers", "v LIKE ''_#''", " OR "),
	sized("window states after NULLs", 500_000, "SET dialect = pinot; SELECT count(s) FROM (SELECT distinctCountRawULL(CASE WHEN i > 90000 THEN i END, 20) "+
		"OVER (ORDER BY i ROWS 300 PRECEDING) s FROM generate_series(1, 90000 + #) i) w"),
	sized("broadcast", 100_000, "LISTEN c; SELECT count(pg_notify('c', i::text)) FROM generate_series(1, #) i"),
	sized("advisory locks", 4096, "SELECT count(pg_try_advisory_lock_shared(i)) FROM generate_series(1, #) i"),
	sized("lock waits", 1000, "SELECT count(pg_advisory_lock((random() * 1000)::int)) FROM generate_series(1, #)"),
}

// SessionShapes leave memory behind in the session. A client can run each text many times, with a
// different number in place of {run}; see ForRun.
var SessionShapes = []Shape{
	{"prepared statements", 1_000_000, func(n int) string { return "PREPARE s{run} AS SELECT '" + strings.Repeat("a", n) + "'" }},
	repeated("prepared plans", 100, "PREPARE s{run} AS SELECT %s", "repeat('#', 20000)", ","),
	sized("search paths of plans", 65_000, "SELECT set_config('search_path', repeat('a', #) || {run}, false) IS NULL; PREPARE s{run} AS SELECT 1"),
	repeated("cursors", 100, "DECLARE c{run} CURSOR WITH HOLD FOR SELECT %s", "repeat('#', 2000)", ","),
	sized("open queries", 1000, "BEGIN; DECLARE c{run} CURSOR FOR SELECT repeat('x', 10000) || i FROM generate_series(1, #) i ORDER BY 1; MOVE c{run}"),
	repeated("cursors over expressions", 1000,
		"BEGIN; DECLARE c{run} NO SCROLL CURSOR FOR SELECT %s FROM generate_series(1, 5000::bigint) i; MOVE c{run}", "i + #", ","),
	repeated("cursors over scans", 1000, "BEGIN; DECLARE c{run} NO SCROLL CURSOR FOR SELECT %s FROM numbers; MOVE c{run}", "n + #", ","),
	repeated("cursors over joins", 200, "BEGIN; DECLARE c{run} NO SCROLL CURSOR FOR SELECT * FROM %s; MOVE c{run}", "generate_series(1, 2) t#", ","),
	repeated("cursors in scripts", 1_000_000, "DECLARE c{run} CURSOR WITH HOLD FOR SELECT 1; /* %s */", "aa", ""),
	repeated("plans in scripts", 1_000_000, "PREPARE s{run} AS SELECT n AS n{run} FROM numbers; /* %s */", "aa", ""),
	repeated("padded clauses", 280, "PREPARE s{run} AS /* %s */ %s", strings.Repeat("a", 700), "", "SELECT 1 FROM numbers QUALIFY rank() OVER () > 1",
		" UNION ALL "),
	sized("settings", 1000, "SELECT count(set_config('s{run}.n' || i, repeat('x', 10000), false)) FROM generate_series(1, #) i"),
	sized("savepoints", 1_000_000, "BEGIN; SELECT set_config('a.b', repeat('x', #), false) IS NULL; SAVEPOINT s"),
	repeated("copies of reset settings", 16_000, "SELECT set_config('a.b' || i, 'c', false) FROM generate_series(1, 1000) i; "+
		each(1000, "RESET a.b#", ";")+"; BEGIN; %s", "SAVEPOINT s", ";"),
	sized("notifications", 1000, "BEGIN; SELECT count(pg_notify('c{run}', repeat('x', 7000) || i)) FROM generate_series(1, #) i"),
	repeated("channels", 2000, "%s", "LISTEN c{run}_#", ";"),
	repeated("temporary tables", 1000, "CREATE TEMP TABLE t{run} (%s)", "c# int", ","),
	repeated("small temporary blocks", 1600, "CREATE TEMP TABLE IF NOT EXISTS blocks (%s); INSERT INTO blocks SELECT WHERE {run} >= 0", "c# text[]", ","),
	sized("rolled-back temporary rows", 10_000_000, "BEGIN; CREATE TEMP TABLE r{run} (s text); "+each(3, "INSERT INTO r{run} VALUES ('')", ";")+
		"; COMMIT; BEGIN; INSERT INTO r{run} VALUES (repeat('x', #)); ROLLBACK"),
	repeated("local catalogs", 1000, "CREATE TEMP TABLE t{run} (%s); SELECT count(*) FROM information_schema.columns", "c# int", ","),
	repeated("compiled constraints", 1000, "CREATE TEMP TABLE t{run} (c text, %s); INSERT INTO t{run} VALUES ('')", "CHECK (c <> repeat('#', 12000))", ","),
	{"temporary views", 20_000, func(n int) string { return "CREATE TEMP VIEW v{run} AS SELECT '" + strings.Repeat("a", n) + "' a" }},
}

// Request is a Shape whose text is the body of an HTTP request that needs no privileges.
type Request struct {
	Listener, Method, Path string // Listener is "broker" or "controller"
	Shape
}

// Requests are expensive to decode or to keep. As in SessionShapes, {run} in a path stands for any number.
var Requests = []Request{
	{"broker", "POST", "/query/sql", repeated("many parameters", 7_000_000, `{"sql": "SELECT 1", "parameters": [%s]}`, "1", ",")},
	{"broker", "POST", "/query/sql", repeated("deep parameter", 5000, `{"sql": "SELECT $1::text[]", "parameters": [%s "%s" %s]}`,
		"[", "", strings.Repeat("a", 1000), "", "]", "")},
	{"broker", "POST", "/query/sql", repeated("slow parameter", 100_000, `{"sql": "SELECT $1::numeric[]", "parameters": [[%s]]}`, "9e131000", ",")},
	{"broker", "POST", "/query/sql", repeated("many options", 1_000_000, `{"sql": "SELECT 1", "queryOptions": "%s"}`, "o#=;;;;;;", "")},
	{"broker", "POST", "/query/sql?getCursor=true", sized("stored sessions", 30_000_000,
		`{"sql": "SELECT set_config('a.b', repeat('x', #), false) IS NULL", "queryOptions": "dialect=postgres"}`)},
	{"broker", "POST", "/query/sql", repeated("hidden retries", 100, `{"sql": "SELECT %s 'a' %s"}`, "substring OPTION() (", "", ", 1)", "")},
	{"broker", "POST", "/query/sql", repeated("quoted predicate", 300_000,
		`{"sql": "SELECT distinctCountThetaSketch(n, '', 'n IN (%s)', '$1') FROM numbers"}`, "n+n+n+n+n+n+n+n", ",")},
	{"broker", "POST", "/query/sql", repeated("element predicate", 100_000, `{"sql": "SELECT filterMv(ARRAY['a'], 'v IN (%s)')"}`, "repeat(''#'', 10000)", ",")},
	{"broker", "POST", "/v1/query", repeated("long field name", 15_000_000, `{"%s": 1}`, "\x7f", "")},
	{"broker", "POST", "/query/sql", repeated("invalid UTF-8", 15_000_000, `{"%s": 1}`, "\xff", "")},
	{"broker", "POST", "/v1/query", repeated("many warnings", 500, `{"sql": "%s"}`, "DROP TABLE IF EXISTS "+each(1000, "a", ","), ";")},
	{"broker", "GET", "//?" + strings.Repeat(`"`, 60_000), sized("long redirect", 1, "")},
	{"controller", "GET", "/" + strings.Repeat("<", 20_000), sized("long path", 1, "")},
	{"controller", "POST", "/schemas/validate", repeated("escaped schema", 250_000,
		`{"schemaName": "s", "dimensionFieldSpecs": [{"name": "a", "dataType": "STRING", "defaultNullValue": "%s"}]}`, "<", "")},
	{"controller", "POST", "/sql", repeated("proxied retries", 15, `{"sql": "SELECT %s 1 %s"}`, "((SELECT", " ", ") + 1)", "")},
	{"controller", "POST", "/sql", repeated("proxied CTEs", 50_000, `{"sql": "WITH %s SELECT 1"}`, "c# AS (TABLE t#)", ",")},
	{"controller", "POST", "/sql", repeated("proxied SQL", 1_900_000, `{"sql": "SELECT %s"}`, "n+n", ",")},
	{"controller", "PUT", "/v1/dashboards/d", repeated("many panels", 2_000_000, `{"panels": [%s]}`, "{}", ",")},
	{"controller", "PUT", "/v1/dashboards/d{run}", repeated("dashboards", 40, `{"title": "t", "panels": [%s]}`,
		`{"title": "p", "sql": "SELECT '`+strings.Repeat("a", 32_000)+`'"}`, ",")},
	{"controller", "PUT", "/v1/dashboards/d0", repeated("replaced dashboard", 40, `{"title": "t", "panels": [%s]}`,
		`{"title": "p", "sql": "SELECT '`+strings.Repeat("<", 16_000)+`'"}`, ",")},
	{"controller", "PUT", "/v1/savedQueries/q{run}", repeated("saved queries", 32_000, `{"title": "t", "sql": "SELECT '%s'"}`, "<", "")},
	{"controller", "GET", "/v1/dashboards/d0", sized("dashboard", 1, "")},
	{"controller", "GET", "/v1/savedQueries", sized("list of saved queries", 1, "")},
}
