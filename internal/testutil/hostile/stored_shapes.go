package hostile

import "strings"

const (
	// Then separates the steps of a stored shape. Each step is a request of its own.
	Then = "\n;\n"
	// Post starts a step whose remainder is NDJSON for HTTP ingestion into the table t.
	Post = "POST "
)

// seal is a step that seals the rows of t, which an owner cannot request directly.
const seal = "ALTER TABLE t ADD sealed int"

// idle is a step that keeps what the session holds for a while.
const idle = "SELECT pg_sleep(3)"

// raiseLimit is a step that lets a statement have nearly the whole pool of a process with 1 GiB.
const raiseLimit = "SET memory_limit = '400MB'"

// partialUpsert returns the step that creates t(k, a), whose arrays are merged with the given strategy.
func partialUpsert(strategy string) string {
	return "CREATE TABLE t (k int PRIMARY KEY, a int[]) WITH (mode = partial_upsert, " +
		`config = '{"upsertConfig": {"partialUpsertStrategies": {"a": "` + strategy + `"}}}')`
}

func steps(list ...string) string { return strings.Join(list, Then) }

// withView returns the steps that create a live view over rows of t(n, k, d), and seal them.
func withView(rows, query string) string {
	return steps("CREATE TABLE t (n int, k int, d jsonb)", "CREATE MATERIALIZED VIEW v WITH (refresh = live) AS "+query,
		"INSERT INTO t SELECT i, i / 10, jsonb_build_object('n', i) FROM generate_series(1, "+rows+") i", seal, "TABLE v LIMIT 1")
}

// concurrentBuilds returns the steps that start a seal, a reindex and a change of buckets together. Each has a table
// with an index on its column v of type typ, which receives the result of "SELECT " + values.
func concurrentBuilds(typ, index, values string) string {
	var list []string
	for _, table := range []string{"t", "u", "w"} {
		list = append(list, "CREATE TABLE "+table+" (k bigint, v "+typ+", KEY (k)) WITH SYSTEM VERSIONING",
			"PUT INTO "+table+" SELECT row_number() OVER (), * FROM (SELECT "+values+") s")
	}
	return steps(append(list, "ALTER TABLE u ADD sealed int", "ALTER TABLE w ADD sealed int", idle,
		"CREATE INDEX ON t "+index, "CREATE INDEX ON u "+index, "CREATE INDEX ON w "+index, seal, "ALTER TABLE w SET (buckets = 2)")...)
}

// collidingNumerics selects values whose two halves cancel out in a hash of the form low ^ 31 * high.
const collidingNumerics = "SELECT (i * 18446744073709551647)::numeric(38, 0) FROM generate_series(1, #) i"

// collidingKeys selects values that collide under Fibonacci hashing of w ^ w>>32.
const collidingKeys = "SELECT (x | y) & ~(x & y) FROM (SELECT x, x >> 32 & 4294967295 y FROM (SELECT " +
	"((i * 17428512612931826493 + 9223372036854775808) % 18446744073709551616 - 9223372036854775808)::bigint x FROM generate_series(1, #) i) a) b"

const bitemporal = "CREATE TABLE t (k int, s text, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING"

// StoredShapes need the privilege to create objects in the current schema. Most of them cause work that
// continues after the statement, such as consuming rows and building segments.
var StoredShapes = []Shape{
	sized("many rows", 8_000_000, steps("CREATE TABLE t AS SELECT i n, md5(i::text) s FROM generate_series(1, #) i", seal, "UPDATE t SET n = -n")),
	{"nested overloads", 100, func(n int) string {
		var list []string
		for i := range n {
			list = append(list, "CREATE FUNCTION f("+each(2000-i, "date", ",")+") RETURNS int LANGUAGE sql AS 'SELECT 1'")
		}
		return steps(append(list, "SELECT "+nested("f(", "1", ")", 250))...)
	}},
	sized("wide rows", 3000, steps("CREATE TABLE t (s text)", "INSERT INTO t SELECT repeat('x', 1000000) || i FROM generate_series(1, #) i", seal,
		"SELECT max(s) IS NULL FROM t")),
	sized("repeated rows", 1500, steps("CREATE TABLE t (s text)", "INSERT INTO t SELECT repeat('x', 1000000) FROM generate_series(1, #)", seal,
		"SELECT count(s || random()) FROM t", "ALTER TABLE t SET (no_dictionary = s)")),
	sized("repeated and unique rows", 1000, steps("CREATE TABLE t (s text)", "INSERT INTO t SELECT repeat('x', 1000000) FROM generate_series(1, #)",
		"INSERT INTO t SELECT repeat('y', 100) || i FROM generate_series(1, 5000) i", seal)),
	sized("computed default", 1_000_000, steps("CREATE TABLE t (n int, s text DEFAULT repeat('x', #) || current_date)", Post+each(4000, `{"n":1}`, "\n"))),
	repeated("padded defaults", 200, steps("CREATE TABLE t (n int, %s)", Post+`{"n":1}`), "c# char(10485760) DEFAULT 'a'", ","),
	repeated("added padded defaults", 150, steps("CREATE TABLE t AS SELECT 1 n", "ALTER TABLE t %s"), "ADD c# char(10485760) DEFAULT 'a'", ","),
	repeated("posted exponents", 1_200_000, steps("CREATE TABLE t (a jsonb[][])", Post+`{"a":[[%s]]}`), "1e999", ","),
	repeated("posted duplicate keys", 750_000, steps("CREATE TABLE t (a float8)", Post+"{%s}"), `"a":5e-324`, ","),
	repeated("posted keys in the wrong case", 1_500_000, steps("CREATE TABLE t ("+each(1500, "c# int", ",")+")",
		Post+"{"+each(1500, `"C#":1`, ",")+`,%s,"C1":"x"}`), `"":0`, ","),
	repeated("posted deep array", 4_000_000, steps("CREATE TABLE t (a int[][])",
		Post+`{"a":`+strings.Repeat("[", 250)+"%s"+strings.Repeat("]", 250)+"}"), "1", ","),
	sized("wide history in new buckets", 8000, steps("CREATE TABLE t (k int, s text, KEY (k)) WITH SYSTEM VERSIONING",
		"PUT INTO t SELECT i, repeat('x', 200000) FROM generate_series(1, #) i", "ALTER TABLE t SET (buckets = 2)")),
	repeated("row numbers in new buckets", 25, steps("CREATE TABLE t (k bool, KEY (k)) WITH SYSTEM VERSIONING PARTITION BY (k)", "%s",
		"ALTER TABLE t SET (buckets = 2)"), "PUT INTO t SELECT mod(n, 2) = 0 FROM public.numbers, generate_series(1, 400)", Then),
	repeated("returned escapes", 15, steps("CREATE TABLE t (n int)", "INSERT INTO t VALUES (1) RETURNING %s"), "repeat(chr(1), 7000000 + n * #)", ", "),
	repeated("many foreign keys", 256, steps("CREATE TABLE p ("+each(1500, "c# int", ",")+", "+each(100, "UNIQUE (c#, "+each(9, "c149#", ",")+")", ",")+", UNIQUE (c1))",
		"CREATE TABLE t (n int, %s)"), "FOREIGN KEY (n) REFERENCES p (c1)", ","),
	sized("repeated search path", 15_000, steps("CREATE FUNCTION f(a int[] DEFAULT ARRAY["+each(9000, "1", ",")+"]) RETURNS int LANGUAGE sql AS 'SELECT 1'",
		"SELECT set_config('search_path', repeat(current_schema() || ',', #) || 'public', false)", "SELECT f()")),
	repeated("long JSON keys", 100, steps("CREATE TABLE t (d jsonb)", `INSERT INTO t VALUES ('{"a": 1}')`, "%s"),
		"SELECT count(d ->> (# || repeat('x', 9000000))) FROM t", Then),
	repeated("many star-tree metrics", 2500, `CREATE TABLE t (n int) WITH (config = '{"tableIndexConfig": {"starTreeIndexConfigs": `+
		`[{"dimensionsSplitOrder": ["n"], "aggregationConfigs": [%s]}]}}')`, `{"aggregationFunction": "SUM", "expression": "n + #"}`, ","),
	repeated("long star-tree keys", 380, steps(`CREATE TABLE t (k int, s text, KEY (k)) WITH SYSTEM VERSIONING WITH (buckets = 128, config = '{"tableIndexConfig": `+
		`{"starTreeIndexConfigs": [{"dimensionsSplitOrder": ["k"], "aggregationConfigs": [{"aggregationFunction": "SUM", "expression": "(%s)::int"}]}]}}')`,
		each(3, steps("PUT INTO t SELECT generate_series(1, 1000)", "ALTER TABLE t ADD c# int", idle), Then)), "s > repeat(''x'', 10000 + #)", " OR "),
	repeated("long JSON index options", 700_000, steps(`CREATE TABLE t (k int, d jsonb, KEY (k)) WITH SYSTEM VERSIONING WITH (buckets = 128, `+
		`config = '{"tableIndexConfig": {"jsonIndexConfigs": {"d": {"excludeFields": ["%s"]}}}}')`,
		each(8, steps("PUT INTO t SELECT #000 + i, to_jsonb(i) FROM generate_series(1, 999) i", "ALTER TABLE t ADD c# int"), Then), idle,
		`SELECT count(*) FROM t WHERE json_match(d, '"$.a" = 1')`), "x", ""),
	sized("dictionaries of decimals", 2_000_000, steps("CREATE TABLE t ("+each(16, "c# numeric", ",")+") WITH (inverted = '"+each(16, "c#", ",")+"')",
		"INSERT INTO t SELECT "+each(16, "i", ",")+" FROM generate_series(1, #) i", seal, idle, "SELECT count(t.*) FROM t")),
	repeated("dropped columns in new buckets", 1500, steps("CREATE TABLE t (k int, %s, KEY (k)) WITH SYSTEM VERSIONING",
		"PUT INTO t (k) SELECT generate_series(1, 1000)", "ALTER TABLE t %s", "ALTER TABLE t SET (buckets = 128)"), "c# text DEFAULT 'a'", ",", "DROP c#", ","),
	repeated("schema versions in new buckets", 600, steps("CREATE TABLE t (k int, d jsonb, KEY (k)) WITH SYSTEM VERSIONING", "%s",
		`ALTER TABLE t SET (config = '{"tableIndexConfig": {"jsonIndexConfigs": {"d": {"excludeFields": ["`+strings.Repeat("x", 700_000)+`"]}}}}')`,
		"ALTER TABLE t SET (buckets = 2)"), steps("PUT INTO t VALUES (1)", "ALTER TABLE t ADD c int", "ALTER TABLE t DROP c"), Then),
	repeated("statistics of dropped columns", 40, steps("CREATE TABLE t (k int, KEY (k)) WITH SYSTEM VERSIONING WITH (buckets = 32)", "%s"),
		steps("ALTER TABLE t "+each(1200, "ADD c# bool DEFAULT true", ","), "PUT INTO t (k) SELECT generate_series(1, 200)",
			"ALTER TABLE t "+each(1200, "DROP c#", ","), "SELECT count(*) FROM t"), Then),
	repeated("repeated TRUNCATE", 60_000, steps("CREATE TABLE p (k int PRIMARY KEY)", "CREATE TABLE t ("+each(50, "c# int REFERENCES p", ",")+")",
		"TRUNCATE %s, t"), "p", ","),
	repeated("view of an altered table", 3000, steps("CREATE TABLE t ("+each(1500, strings.Repeat("c", 55)+"# int", ",")+")",
		"CREATE VIEW v AS WITH %s SELECT * FROM (SELECT 1 n) s", seal, "SELECT length(pg_get_viewdef('v'::regclass))"), "w# AS (SELECT FROM t)", ","),
	repeated("many expression indexes", 250, steps("CREATE TABLE t (n int, "+each(1500, `"`+strings.Repeat(`""`, 55)+`#" int`, ",")+")", "%s",
		"ALTER TABLE t RENAME n TO m"), "CREATE INDEX i# ON t ("+each(32, "(-n)", ",")+")", Then),
	repeated("long sub-column names", 14, steps("CREATE TABLE t AS SELECT %s FROM (SELECT "+
		`(repeat('{"' || repeat('k', 255) || '":', 15) || jsonb_object_agg(k, i)::text || repeat('}', 15))::jsonb d `+
		"FROM generate_series(1, 235) k, generate_series(1, 36) i GROUP BY i) s", seal, "SELECT count(c1 ->> 'a') FROM t"), "d c#", ","),
	repeated("revoked columns", 1500, steps("CREATE TABLE t ("+each(1500, "c# int", ",")+")",
		"GRANT SELECT ("+each(1500, "c#", ",")+") ON t TO PUBLIC", "REVOKE INSERT (%s) ON t FROM PUBLIC"), "c#", ","),
	repeated("repeated column in an option", 450_000, "CREATE TABLE t ("+each(1500, "c# int", ",")+`, "Z" int) WITH (inverted = '%s')`, "z", ","),
	sized("uncommitted schema in many buckets", 10_000, steps(
		"CREATE TABLE t (k int, s text DEFAULT '"+strings.Repeat("<", 600_000)+"', KEY (k)) WITH SYSTEM VERSIONING WITH (buckets = 128)",
		"BEGIN; "+seal+"; PUT INTO t (k, s) SELECT generate_series(1, #), ''; COMMIT")),
	sized("one long value", 30_000_000, steps("CREATE TABLE t (s text) WITH (inverted = s, bloom = s)", "INSERT INTO t SELECT repeat('x', #)", seal)),
	sized("long arrays", 300, steps("CREATE TABLE t (a int[]) WITH (inverted = a)",
		"INSERT INTO t SELECT array_fill(i, ARRAY[1000000]) FROM generate_series(1, #) i", seal, "SELECT sum(cardinality(a)) FROM t")),
	repeated("aggregates of long arrays", 1000, steps("CREATE TABLE t AS SELECT array_fill(i::bigint, ARRAY[2500]) a FROM generate_series(1, 1500) i",
		seal, "SET dialect = pinot", "SELECT %s FROM t"), "percentileMV(a, 0.#)", ","),
	repeated("many long arrays", 30, steps("CREATE TABLE t (a bigint[])", "%s", seal),
		"INSERT INTO t SELECT array_fill(0::bigint, ARRAY[100000]) FROM generate_series(1, 40)", Then),
	sized("documents with many keys", 400_000, steps("CREATE TABLE t (d jsonb) WITH (json_index = d)",
		"INSERT INTO t SELECT jsonb_object_agg('k' || i, i) FROM generate_series(1, #) i GROUP BY i % 20", seal, "SELECT count(d -> 'k1') FROM t")),
	sized("documents with long arrays", 4_000_000, steps("CREATE TABLE t (d json) WITH (json_index = d)",
		`INSERT INTO t SELECT ('{"' || repeat('k', 1000) || '":[' || repeat('1,', #) || '1]}')::json`,
		`SELECT count(*) FROM t WHERE json_match(d, '"$.a" = 1')`, seal)),
	sized("deep documents", 5000, steps("CREATE TABLE t (d json) WITH (json_index = d)",
		`INSERT INTO t SELECT (repeat('{"' || repeat('k', 100) || '":[1,', #) || i || repeat(']}', #))::json FROM generate_series(1, 20) i`, seal)),
	sized("repeated documents", 1030, steps("CREATE TABLE t (d jsonb) WITH (inverted = d)",
		"INSERT INTO t SELECT jsonb_build_object('a', repeat('x', 1200000)) FROM generate_series(1, #)", "SELECT count(d ->> 'a') FROM t")),
	repeated("many sub-columns", 1500, steps("CREATE TABLE t AS SELECT %s FROM "+
		"(SELECT jsonb_object_agg(k, i) d FROM generate_series(1, 256) k, generate_series(1, 33) i GROUP BY i) s", seal), "d c#", ","),
	repeated("paths of many columns", 1200, steps("CREATE TABLE t AS SELECT %s FROM (SELECT jsonb_object_agg(k, 1) d FROM generate_series(1, 999) k) s",
		"SELECT count(*) FROM t", each(3, "SELECT count(*) FROM system.json_paths", Then)), "d c#", ","),
	repeated("long commit messages", 16_000, steps("CREATE TABLE t (k int, KEY (k)) WITH SYSTEM VERSIONING",
		"SELECT set_config('commit_message', repeat('x', 65000), false)", "%s"), "PUT INTO t VALUES (1)", Then),
	sized("NULLs beside a long value", 2000, steps("CREATE TABLE t (a text[]) WITH (inverted = a)",
		"INSERT INTO t VALUES (ARRAY[repeat('x', 1000000), 'z', 'z', 'z']), (array_fill(NULL::text, ARRAY[#]))", seal,
		"SELECT count(a::text) FROM t WHERE cardinality(a) > 5")),
	sized("groups of a repeated value", 1500, steps("CREATE TABLE t AS SELECT i n, repeat('x', 1000000) s FROM generate_series(1, #) i", seal,
		"SELECT count(m) FROM (SELECT max(s) m FROM t GROUP BY n) g")),
	sized("many terms", 3_000_000, steps("CREATE TABLE t (s text) WITH (text_index = s)",
		"INSERT INTO t SELECT string_agg(to_hex(i), ' ') FROM generate_series(1, #) i GROUP BY i % 50", "SELECT count(*) FROM t WHERE text_match(s, 'a*')", seal)),
	repeated("long phrase", 400_000, steps("CREATE TABLE t (s text) WITH (text_index = s, no_dictionary = s)",
		"INSERT INTO t SELECT CASE WHEN mod(i, 17) = 0 THEN 'a' ELSE 'b' END FROM generate_series(1, 3000000) i", seal, idle,
		`SELECT count(*) FROM t WHERE text_match(s, '"%s"')`), "a", " "),
	sized("vector index", 5000, steps("CREATE TABLE t (e real[])", "CREATE INDEX ON t USING hnsw (e vector_l2_ops)",
		"INSERT INTO t SELECT array_fill(i::real, ARRAY[2000]) FROM generate_series(1, #) i", seal)),
	sized("concurrent vector indexes", 32_000, concurrentBuilds("real[]", "USING hnsw (v vector_l2_ops) WITH (m = 256)",
		"CASE WHEN i <= 700 THEN array_fill(i::real, ARRAY[1200]) END FROM generate_series(1, #) i")),
	sized("concurrent text indexes", 2_000_000, concurrentBuilds("text", "USING text (v)", // the first value hides the words from a sample
		"repeat(' ', 300000) UNION ALL SELECT string_agg(to_hex(i), ' ') FROM generate_series(1, #) i GROUP BY i % 50")),
	sized("concurrent JSON indexes", 20_000, concurrentBuilds("jsonb", "USING json (v)", // each element's record repeats the other members
		`('{"a": [`+each(200, "1", ",")+`], "b": 1, "c": 1, "i": ' || i || '}')::jsonb FROM generate_series(1, #) i`)),
	sized("concurrent inverted indexes", 200, concurrentBuilds("bool[]", "USING inverted (v)",
		"array_fill(i > 1, ARRAY[100000]) FROM generate_series(1, #) i")),
	repeated("backlog of reindexes", 16, steps("CREATE TABLE t (v text)", "%s", "CREATE INDEX ON t USING text (v)"),
		steps("INSERT INTO t SELECT string_agg(to_hex(i), ' ') FROM generate_series(1, 1200000) i GROUP BY i % 50", "ALTER TABLE t ADD c# int"), Then),
	repeated("many columns", 1500, steps("CREATE TABLE t (n int, %s)", "INSERT INTO t (n) SELECT generate_series(1, 200000)", seal, "SELECT count(t.*) FROM t"),
		"c# numeric DEFAULT #", ","),
	repeated("many value partitions", 1500, steps(`CREATE TABLE t (%s) WITH (config = '{"tableIndexConfig": `+
		`{"segmentPartitionConfig": {"columnPartitionMap": {%s}}}}')`, "INSERT INTO t SELECT %s FROM generate_series(1, 90000) i", seal, "SELECT count(*) FROM t"),
		"c# int", ",", `"c#": {"functionName": "Modulo", "numPartitions": 100000}`, ",", "i", ","),
	repeated("many buckets", 200, steps("CREATE TABLE t (n int, %s) WITH (buckets = 128)",
		each(40, "INSERT INTO t (n) SELECT generate_series(1, 5000)", Then), seal),
		"c# text DEFAULT '#'", ","),
	repeated("config in many buckets", 27, steps(
		each(6, "CREATE TABLE t# (k int, KEY (k)) WITH SYSTEM VERSIONING WITH (buckets = 128, "+`config = '{"metadata": {"customConfigs": {"a": [%[1]s]}}}')`, Then),
		"BEGIN; "+each(6, "PUT INTO t# SELECT generate_series(1, 1000)", ";")+"; COMMIT"), "["+each(4000, "{}", ",")+"]", ","),
	repeated("blocks in many buckets", 40, steps("CREATE TABLE t (s text) WITH (buckets = 128)", "BEGIN; %s; COMMIT"),
		"INSERT INTO t SELECT repeat('x', 100000) || i FROM generate_series(1, 500) i", ";"),
	repeated("small blocks in many buckets", 6000, steps("CREATE TABLE t (k int, KEY (k)) WITH SYSTEM VERSIONING WITH (buckets = 128)", "BEGIN; %s; COMMIT"),
		"PUT INTO t SELECT generate_series(1, 400); SAVEPOINT s; RELEASE s", ";"),
	repeated("expanding blocks", 60, steps("CREATE TABLE t (s text) WITH (buckets = 128, no_dictionary = s)", "BEGIN; %s; COMMIT", seal),
		"INSERT INTO t SELECT repeat('x', 500) FROM generate_series(1, 60000)", ";"),
	repeated("sealed backlog", 40, steps("CREATE TABLE t (s text) WITH (no_dictionary = s)", "BEGIN; %s; COMMIT", seal),
		"INSERT INTO t SELECT repeat('x', 500) FROM generate_series(1, 60000)", ";"),
	sized("sealed backlog of equal rows", 15_000, steps("CREATE TABLE t AS SELECT true b FROM public.numbers, generate_series(1, #)", seal,
		"SELECT count(*) FROM t")),
	sized("deleted backlog", 24_000, steps("CREATE TABLE t (b bool)",
		"BEGIN; INSERT INTO t SELECT true FROM public.numbers, generate_series(1, #); DELETE FROM t; COMMIT", "SELECT count(*) FROM t")),
	repeated("uncommitted rows", 50, steps("CREATE TABLE t (s text) WITH (no_dictionary = s)", "BEGIN; %s; SELECT count(s) FROM t; ROLLBACK"),
		"INSERT INTO t SELECT repeat('x', 500) FROM generate_series(1, 60000)", ";"),
	repeated("many tables", 400, "%s", "CREATE TABLE t# AS SELECT # n", Then),
	repeated("many versions", 400, steps("CREATE TABLE t (n int)", "%s", "TABLE t"), steps("ALTER TABLE t ADD c# int DEFAULT #",
		"INSERT INTO t VALUES (#)"), Then),
	sized("added long default", 500_000, steps("CREATE TABLE t AS SELECT generate_series(1, 200000) n", "ALTER TABLE t ADD s text DEFAULT repeat('x', #)",
		"CREATE INDEX ON t USING text (s)", "SELECT count(s || n) FROM t", "UPDATE t SET n = 0")),
	sized("added array default", 50_000, steps("CREATE TABLE t AS SELECT generate_series(1, 200000) n",
		"ALTER TABLE t ADD a int[] DEFAULT array_fill(1, ARRAY[#])",
		"CREATE INDEX ON t USING inverted (a)", "SELECT sum(a[n]) FROM t")),
	repeated("generated columns", 200, steps("CREATE TABLE t (n int, %s)", "INSERT INTO t SELECT generate_series(1, 5000)", Post+each(5000, `{"n":#}`, "\n")),
		"c# text GENERATED ALWAYS AS (repeat('x', 1000000 + n)) STORED", ","),
	repeated("small generated columns", 1500, steps("CREATE TABLE t (n int, %s)", "INSERT INTO t SELECT generate_series(1, 9000)"),
		"c# text GENERATED ALWAYS AS (repeat('x', 14 + mod(n, 2))) STORED", ","),
	repeated("deep defaults", 500, steps("CREATE TABLE t (n int, %s)", "INSERT INTO t SELECT generate_series(1, 9000)"),
		"c# float8 DEFAULT random()"+strings.Repeat(" + #", 20), ","),
	sized("NULL elements", 1000, steps("CREATE TABLE t (a numeric[])",
		"INSERT INTO t SELECT array_fill(NULL::numeric, ARRAY[100000]) FROM generate_series(1, #)", seal, "SELECT sum(cardinality(a)) FROM t")),
	sized("rewritten column", 1_000_000, steps("CREATE TABLE t AS SELECT generate_series(1, 20000) n",
		"ALTER TABLE t ALTER n TYPE text USING repeat('x', # + n)")),
	sized("expression index", 1_000_000, steps("CREATE TABLE t AS SELECT generate_series(1, 20000) n", "CREATE UNIQUE INDEX ON t (repeat('x', # + n))",
		"INSERT INTO t VALUES (0)")),
	sized("long keys", 2000, steps("CREATE TABLE t (s text PRIMARY KEY)", "CREATE TABLE u (s text REFERENCES t ON DELETE CASCADE)",
		"INSERT INTO t SELECT repeat('x', 100000) || i FROM generate_series(1, #) i", "INSERT INTO u TABLE t", "DELETE FROM t")),
	sized("cascading deletes", 200_000, steps("CREATE TABLE t (n int PRIMARY KEY, parent int REFERENCES t ON DELETE CASCADE)",
		"INSERT INTO t SELECT i, nullif(i - 1, 0) FROM generate_series(1, #) i", "DELETE FROM t WHERE n = 1")),
	sized("colliding numerics", 1_000_000, steps("CREATE TABLE t (n numeric(38, 0)) WITH (inverted = n)", "INSERT INTO t "+collidingNumerics, seal)),
	sized("colliding keys", 1_000_000, steps("CREATE TABLE t (k bigint, KEY (k)) WITH SYSTEM VERSIONING",
		"PUT INTO t "+collidingKeys, "SELECT count(*) FROM t")),
	sized("history of one key", 1_000_000, steps("CREATE TABLE t (k int, n int, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING",
		each(3, "PUT INTO t SELECT 1, i, date '2000-01-01' + 2 * i, date '2000-01-01' + 2 * i + 1 FROM generate_series(1, 100000) i", Then),
		"PUT INTO t SELECT 1, i, date '2000-01-01' + i, date '5000-01-01' - i / 20 FROM generate_series(1, #) i",
		"SELECT count(*) FROM t FOR SYSTEM_TIME ALL FOR VALID_TIME ALL")),
	sized("versions of one key", 2000, steps("CREATE TABLE t (k int, KEY (k)) WITH SYSTEM VERSIONING",
		"PUT INTO t SELECT 1 FROM public.numbers, generate_series(1, #)", raiseLimit, "SELECT count(*) FROM t FOR SYSTEM_TIME ALL")),
	sized("many fragments", 1200, steps(bitemporal, "PUT INTO t SELECT n, '', '2000-01-01', '2100-01-01' FROM public.numbers",
		"PUT INTO t SELECT n, '', date '2090-01-01' - 2 * i, date '2090-01-02' - 2 * i FROM generate_series(1, #) i, public.numbers",
		"SELECT count(*) FROM t")),
	sized("many changed rows", 2000, steps("CREATE TABLE t (k int, KEY (k)) WITH SYSTEM VERSIONING", "PUT INTO t VALUES (0)",
		"PUT INTO t SELECT n FROM public.numbers, generate_series(1, #)",
		"SELECT count(*) FROM DIFF(t, VERSION (SELECT min(_commit) FROM t), VERSION (SELECT max(_commit) FROM t))")),
	repeated("truncated history", 1200, steps("CREATE TABLE t (k int, KEY (k)) WITH SYSTEM VERSIONING", "PUT INTO t TABLE public.numbers",
		"ALTER TABLE t SET (buckets = 128)", "%s", "SELECT count(*) FROM t FOR SYSTEM_TIME ALL"), "TRUNCATE t", Then),
	sized("appended empty arrays", 220, steps(partialUpsert("APPEND"), raiseLimit,
		"INSERT INTO t SELECT 1, '{}' FROM public.numbers, generate_series(1, #)")),
	sized("union of many arrays", 700, steps(partialUpsert("UNION"),
		"INSERT INTO t SELECT 1, array_agg(n * 1000 + i) FROM public.numbers, generate_series(1, #) i GROUP BY n")),
	sized("descending periods", 400_000, steps(bitemporal,
		"INSERT INTO t SELECT 1, '', date '5000-01-01' - 2 * i, date '5000-01-02' - 2 * i FROM generate_series(1, #) i")),
	sized("row in many gaps", 3000, steps(bitemporal,
		"PUT INTO t SELECT 1, '', date '2000-01-01' + 2 * i, date '2000-01-02' + 2 * i FROM generate_series(1, #) i",
		"INSERT INTO t VALUES (1, repeat('x', 1000000), '2000-01-01', '2100-01-01') ON CONFLICT (k) DO UPDATE SET s = 'y'")),
	repeated("long bucket key", 4_000_000, steps("CREATE TABLE t (s text, n int, KEY (s, n)) WITH SYSTEM VERSIONING WITH (buckets = 4)",
		"SELECT * FROM t WHERE s = '%s' AND n IN ("+each(512, "#", ",")+")"), "x", ""),
	repeated("pruned list", 500_000, steps("CREATE TABLE t (k int, KEY (k)) WITH SYSTEM VERSIONING WITH (buckets = 128)",
		"PUT INTO t SELECT generate_series(1, 5000)", seal, "SELECT count(*) FROM t WHERE k = ANY ('{%s}') OR k > 0"), "-#", ","),
	repeated("filtered long keys", 60, steps("CREATE TABLE t (k text, KEY (k)) WITH SYSTEM VERSIONING", "%s", "SELECT count(*) FROM t WHERE k > 'y'"),
		"PUT INTO t SELECT repeat('x', 100000) || i || '-#' FROM generate_series(1, 80) i", Then),
	repeated("many posting lists", 5000, steps("CREATE TABLE t (a int, b int) WITH (inverted = 'a,b')",
		"INSERT INTO t SELECT mod(i, 19), mod(i, 23) FROM generate_series(1, 5000000) i", seal, "SELECT count(*) FROM t WHERE %s"),
		"a IN (1, -#) AND b IN (2, -#)", " OR "),
	repeated("contained elements", 200_000, steps("CREATE TABLE t AS SELECT ARRAY[1, mod(i, 100)] a FROM generate_series(1, 300000) i", seal,
		"SELECT count(*) FROM t WHERE a @> '{%s}'"), "1", ","),
	repeated("contained members", 200, steps("CREATE TABLE t AS SELECT jsonb_build_object('a', i) d FROM generate_series(1, 10000) i", seal,
		"SELECT count(*) FROM t WHERE %s"), "d -> 'p#' @> '{"+each(350, `"k#":1`, ",")+"}'", " OR "),
	repeated("pattern across values", 500_000, steps("CREATE TABLE t AS SELECT repeat('x', 499000 + i) s FROM generate_series(1, 6) i",
		"SELECT count(*) FROM t WHERE s LIKE '%%%s%%'"), "x", ""),
	repeated("copied block lists", 1500, steps("CREATE TEMP TABLE t (n int); BEGIN", each(12, each(1000, "INSERT INTO t VALUES (1)", ";"), Then), "%s", idle),
		"SAVEPOINT s; INSERT INTO t VALUES (1); ROLLBACK TO s; RELEASE s; INSERT INTO t VALUES (1)", ";"),
	repeated("cursors over many changes", 430, steps("CREATE TEMP TABLE t (n int); BEGIN", each(6, each(1000, "TRUNCATE t", ";"), Then), "%s", idle),
		"DECLARE c# NO SCROLL CURSOR FOR TABLE public.numbers", ";"),
	repeated("cursors over buffered responses", 250, steps("CREATE TABLE t AS SELECT generate_series(1, 3000000) n", seal, "BEGIN; %s", idle),
		"DECLARE c# NO SCROLL CURSOR FOR TABLE t; MOVE c#", ";"),
	repeated("cursors over deleted rows", 66, steps("CREATE TABLE t AS SELECT mod(i, 7) n FROM generate_series(1, 30000000) i", seal,
		"DELETE FROM t WHERE n = 0", "BEGIN; %s", idle), "DECLARE c# NO SCROLL CURSOR FOR TABLE t; MOVE c#", ";"),
	sized("slow view", 20_000_000, withView("20000", "SELECT k, sum(length(md5(repeat('x', # + n)))) FROM t GROUP BY k")),
	repeated("slow freezes", 420, steps("%s", "%s", "%s", each(20, idle, Then)),
		steps("CREATE TABLE t# (at timestamp NOT NULL, n int) WITH (time_column = at, retention = '30 days')",
			"INSERT INTO t# SELECT now() - interval '9 days', generate_series(1, 2000)", "ALTER TABLE t# ADD sealed int"), Then,
		"CREATE MATERIALIZED VIEW v# WITH (retention = '2 years') AS "+
			"SELECT date_trunc('day', at) d, sum(length(md5(repeat('x', 3000000 + n)))) FROM t# GROUP BY 1", Then,
		"ALTER TABLE t# SET (retention = '1 day')", Then),
	sized("wide view states", 100_000, withView("200000", "SELECT k, max(repeat('x', # + n % 2)) FROM t GROUP BY k")),
	sized("expanding sketches in a star-tree", 10_000, steps(`CREATE TABLE t (k int, b bytea) WITH (config = '{"tableIndexConfig": `+
		`{"starTreeIndexConfigs": [{"dimensionsSplitOrder": ["k"], "functionColumnPairs": ["DISTINCTCOUNTHLLPLUS__b"]}]}}')`,
		"INSERT INTO t SELECT i / 2, CASE WHEN i < 22000 THEN '' ELSE "+expandingSketch+" END FROM generate_series(0, 22000 + #) i", seal)),
	sized("wide view keys", 50_000, withView("200000", "SELECT repeat('x', #) || (d ->> 'n') s, count(*) FROM t GROUP BY 1")),
	repeated("view with many sketches", 200, withView("200000", "SELECT k, %s FROM t GROUP BY k"), "approx_count_distinct(n + #) c#", ","),
	sized("view over a long default", 500_000, steps("CREATE TABLE t AS SELECT generate_series(1, 200000) n", "ALTER TABLE t ADD s text DEFAULT repeat('x', #)",
		"CREATE MATERIALIZED VIEW v WITH (refresh = live) AS SELECT n, max(length(s)) FROM t GROUP BY n")),
	sized("stored view", 3000, steps("CREATE MATERIALIZED VIEW v WITH (refresh = '1 minute') AS SELECT repeat('x', 1000000) || i s FROM generate_series(1, #) i",
		"REFRESH MATERIALIZED VIEW v")),
	repeated("doubling stored views", 60, steps("CREATE VIEW v0 AS SELECT 1 x", "%s"), "CREATE VIEW v# AS SELECT a.x FROM v¤ a, v¤ b", Then),
	repeated("doubling functions", 60, steps("CREATE FUNCTION f0(n int) RETURNS int LANGUAGE sql AS 'SELECT n + n'", "%s"),
		steps("CREATE FUNCTION f#(n int) RETURNS int LANGUAGE sql AS 'SELECT f¤(f¤(n))'", "SELECT f#(n::int) FROM public.numbers"), Then),
	repeated("many policies", 200, steps("CREATE TABLE t AS TABLE public.numbers", "ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY",
		"%s", "TABLE t"),
		"CREATE POLICY p# ON t USING (n IN (SELECT a.n + # FROM public.numbers a, public.numbers b))", Then),
}
