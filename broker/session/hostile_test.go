package session_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestCancelInterruptsPlanning(t *testing.T) {
	var e *session.Engine
	var s *session.Session
	e = testengine.New(t).Engine(session.Config{Statistics: func(uint32) plan.Statistics {
		pid, secret := s.Key()
		e.CancelLocal(session.CancelRequest{PID: pid, Secret: secret})
		return nil
	}})
	s = openSession(t, e, session.Options{})
	stmts, err := s.Parse("SELECT count(*) FROM numbers a JOIN numbers b USING (n)")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Prepare(t.Context(), &stmts[0], nil); sqlerr.Code(err) != sqlerr.QueryCanceled {
		t.Errorf("got %v, want SQLSTATE 57014", err)
	}
	mustAsk(t, s, "SELECT 1")
}

// TestHostileStatements checks that each shape ends soon after its timeout. Without interruption, most
// of them would run for minutes.
func TestHostileStatements(t *testing.T) {
	testutil.Slow(t)
	if testutil.RaceEnabled {
		t.Skip("the race detector slows down the work between two checks")
	}
	e := testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)})
	for _, shape := range slices.Concat(hostile.PlanningShapes, hostile.ExecutionShapes) {
		t.Run(shape.Name, func(t *testing.T) {
			s, size, timeout := openSession(t, e, session.Options{}), shape.Size/8, "20ms"
			if hostile.Duration() > 0 {
				size, timeout = shape.Size, "1s" // long enough to reach the later passes
			}
			mustAsk(t, s, "SET statement_timeout = '1s'") // the short timeout would end most shapes in the parser
			start := testutil.CPUTime()
			stmts, err := s.Parse(shape.Text(size))
			if mustAsk(t, s, "SET statement_timeout = '"+timeout+"'"); err == nil {
				_, err = askParsed(s, stmts)
			}
			if code := sqlerr.Code(err); err != nil && (code == sqlerr.InternalError || code == sqlerr.SyntaxError) {
				t.Errorf("%.200v", err)
			}
			if used := testutil.CPUTime() - start; used > 10*time.Second {
				t.Errorf("ended after %v of CPU time", used)
			}
			t.Logf("%v of CPU time: %.100v", testutil.CPUTime()-start, err)
		})
	}
}

// sharedColumns returns a subquery whose n columns share one value of the given size, and their names.
func sharedColumns(n, bytes int) (from, names string) {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprint("c", i)
	}
	const format = " FROM (SELECT x %s FROM (SELECT repeat('x', %d) || i x FROM generate_series(1, 2) i OFFSET 0) s OFFSET 0) w"
	return fmt.Sprintf(format, strings.Join(list, ", x "), bytes), strings.Join(list, ", ")
}

// numbered joins n copies of item with commas. In each copy, # stands for its number.
func numbered(n int, item string) string {
	list := make([]string, n)
	for i := range list {
		list[i] = strings.ReplaceAll(item, "#", fmt.Sprint(i))
	}
	return strings.Join(list, ", ")
}

// Each statement reaches a slow loop well before its timeout, and would stay there for many seconds.
func TestSlowLoopsAreInterrupted(t *testing.T) {
	testutil.Slow(t)
	if testutil.RaceEnabled {
		t.Skip("the race detector slows down the work between two checks")
	}
	e := testengine.NewWritable(t, session.Config{Memory: resource.NewPool(1 << 30)})
	mustAsk(t, openSession(t, e, session.Options{}), "CREATE TABLE t (n int PRIMARY KEY, s text)")
	const where, pinot = "SELECT count(*) FROM generate_series(1, 10000) i WHERE ", "SET dialect = pinot; "
	shared, _ := sharedColumns(1600, 18_000_000)
	const text, part = "repeat('abcdefghijklmnopqrst', 400000)", "concat(repeat('abcdefghijklmnopqrst', 200000), '!')"
	longPath := "SET search_path = " + numbered(5000, "s#") + ", public; "
	const wideElements = "array_cat(ARRAY['9e131000'::numeric + '1e-16000'::numeric], generateIntArray(1, 10000, 1)::numeric[])"
	for name, text := range map[string]string{
		"ALL of an array":   where + "i > ALL (array_fill(0, ARRAY[500000]))",
		"ALL of a subquery": where + "(i > ALL (SELECT -j FROM generate_series(1, 500000) j)) IS NULL",
		"BETWEEN":           pinot + where + "array_fill(0, ARRAY[500000]) BETWEEN i AND i + 1",
		"padded constant":   "SELECT 'a'::char(1000000) < ANY (array_fill('a'::bpchar, ARRAY[30000]))",
		"filterMv":          pinot + "SELECT filterMv(array_agg(i), 'v IN (v + 1" + strings.Repeat(", v + 1", 2000) + ")') FROM generate_series(1, 5000) i",
		"format widths":     "SELECT format(repeat('%2$*1$s', 100000), repeat('0', 4000000), '')",
		"jsonpath variables": "SELECT jsonb_path_exists(to_jsonb(array_fill(0, ARRAY[100000])), '$[*] ? (@ == $k49999)', " +
			`'{` + numbered(50_000, `"k#": 1`) + "}')",
		"template words": "SELECT to_timestamp(repeat('am', 4000) || repeat('É', 200000), repeat('AM', 4000))",
		"many fractions": "SELECT percentile_disc('{" + numbered(400_000, "1") + "}'::float8[]) WITHIN GROUP (ORDER BY i::text) FROM generate_series(1, 80000) i",
		"many quantiles": "SELECT approx_percentile(i, '{" + numbered(1_000_000, "1") + "}'::float8[], 10000) FROM generate_series(1, 50000) i",
		"many sketches": pinot + "SELECT cpcSketchUnion(" + numbered(12_000, "s") + ") " +
			"FROM (SELECT fromBase64(distinctCountRawCPCSketch(i, 16)) s FROM generate_series(1, 7000) i) t",
		"submatches":     "SELECT regexp_match('b', '(?:()' || repeat('a?', 15000) || '(b))')",
		"padded minimum": "SELECT min(('0' || repeat(' ', (i = 1)::int * 3000000))::bpchar) IS NULL FROM generate_series(1, 100000) i",
		"sparse sketches": pinot + "SELECT frequentStringsSketch(hexToBytes('04010a0e0e000000' || repeat('0100000000000000', 2) || " +
			"'000000000000000001000000000000000100000061')) FROM generate_series(1, 100000)",
		"cast elements":      "SELECT string_to_array(repeat('5e-324,', 1000000) || '1', ',')::float8[]",
		"extracted elements": pinot + "SELECT jsonExtractScalar('[' || repeat('5e-324,', 1000000) || '1]', '$', 'DOUBLE_ARRAY')",
		"jsonpath elements":  `SELECT array_fill('$ ? (@ like_regex "' || repeat('\\w', 20) || '")', ARRAY[8000])::jsonpath[]`,
		"jsonpath numbers":   `SELECT ('[' || repeat('"9e131000",', 20000) || '1]')::jsonb @? '$[*] ? (@.decimal(5) > 5)'`,
		"SEMI JOINs":         "SELECT 1 FROM (SELECT greatest(" + numbered(20_000, "1") + ")) a " + strings.ReplaceAll(numbered(900, "SEMI JOIN t t# ON true"), ",", ""),
		"strpos":             "SELECT strpos(" + text + ", " + part + ")",
		"replace":            "SELECT replace(" + text + ", " + part + ", '')",
		"string_to_array":    "SELECT string_to_array(" + text + ", " + part + ")",
		"anomaly_score":      "SELECT anomaly_score(power(1.9::float8, i % 2000 - 1000), 2000, 16) OVER (ORDER BY i) FROM generate_series(1, 5000) i",
		"inIdSet":            pinot + where + "inIdSet(repeat('x', 20000000), concat((SELECT idSet('a', 'expectedInsertions=10')), repeat('a', i * 0)))",
		"writing CTEs":       "CREATE TABLE a (n int); WITH " + numbered(4000, "c# AS (SELECT)") + ", d AS (DELETE FROM a) SELECT",
		"ON CONFLICT": "CREATE TABLE b (n int PRIMARY KEY); WITH " + numbered(3000, "c# AS (SELECT)") +
			" INSERT INTO b VALUES (1) ON CONFLICT ON CONSTRAINT b_pkey DO UPDATE SET n = greatest(" + numbered(10_000, "#") + ")",
		"conflict target": "CREATE TABLE u (n int); CREATE UNIQUE INDEX ON u (abs(n)); INSERT INTO u VALUES (1) ON CONFLICT (" +
			numbered(30_000, "abs(#)") + ") DO NOTHING",
		"ANALYZE":       longPath + "ANALYZE " + numbered(20_000, "numbers"),
		"LOCK":          longPath + "BEGIN; LOCK " + numbered(20_000, "numbers") + " IN ACCESS SHARE MODE",
		"GRANT":         longPath + "GRANT SELECT ON " + numbered(20_000, "numbers") + " TO PUBLIC",
		"TRUNCATE":      "CREATE TABLE c (n int); " + longPath + "TRUNCATE " + numbered(20_000, "c"),
		"locked tables": "SELECT FROM " + numbered(30_000, "t a#") + " FOR UPDATE OF " + numbered(30_000, "a#"),
		"generated columns": "CREATE TEMP TABLE g (z int, " + numbered(1500, "c# int") + ", " +
			numbered(20, "g# int GENERATED ALWAYS AS (z"+strings.Repeat("+z", 100)+") STORED") + "); UPDATE g SET " + numbered(1500, "c# = 1"),
		"hashed columns":  "SELECT DISTINCT *" + shared,
		"escaped columns": "SELECT *" + shared,
		"compared constants": where + "i < ANY ('{0" + strings.Repeat(",0", 300_000) + "}') OR " +
			strings.ReplaceAll(numbered(5000, "i < ANY ('{#}')"), ",", " AND"),
		"nested zone casts": "SET TimeZone = 'Europe/Paris'; SELECT count(*) FROM numbers WHERE " + strings.Repeat("CASE WHEN (", 17) + "current_date + n::int" +
			strings.Repeat(")::timestamptz = (SELECT now() FROM numbers LIMIT 1) THEN current_date + n::int END", 17) + " IS NULL",
		"wide state":                    "SELECT sum(DISTINCT CASE WHEN i = 1 THEN 9e131000 + 1e-16383 ELSE i END) > 0 FROM generate_series(1, 100000) i",
		"wide sum of elements":          pinot + "SELECT sumMV(" + wideElements + ")",
		"wide sum of distinct elements": pinot + "SELECT distinctSumMV(" + wideElements + ")",
		"constructor":                   "SELECT count(ARRAY[" + numbered(30_000, "b") + "]) FROM (SELECT i > 5 b FROM generate_series(1, 100000) i OFFSET 0) s",
		"sketch elements": pinot + "SELECT percentileRawTDigestMV(array_fill(hexToBytes(" +
			"'000000013ff00000000000003ff000000000000040c3880000000000000000013ff00000000000003ff0000000000000'), ARRAY[100000]), 50)",
		"gaps between input rows": "SELECT time_bucket_gapfill('1 s', timestamp '2000-01-01' + (i * 4096 - 1) * interval '1 s', " +
			"timestamp '2000-01-01', timestamp '2100-01-01') b, count(*) FROM generate_series(1, 60000) i GROUP BY b",
		"folded comparisons":   "SELECT greatest('a'::char(10000000), " + numbered(20_000, "'#'") + ")",
		"sort keys in a stage": "SET exchange = on; SELECT n FROM numbers ORDER BY " + numbered(20_000, "n || '#'"),
	} {
		t.Run(name, func(t *testing.T) {
			s := openSession(t, e, session.Options{})
			defer s.Close()
			mustAsk(t, s, "SET statement_timeout = '500ms'")
			start := testutil.CPUTime()
			_, err := ask(s, text)
			if code := sqlerr.Code(err); err != nil && code != sqlerr.QueryCanceled && code != sqlerr.OutOfMemory {
				t.Errorf("%.200v", err)
			}
			if used := testutil.CPUTime() - start; used > 4*time.Second {
				t.Errorf("ended after %v of CPU time", used)
			}
		})
	}
}

// Each statement repeats work whose cost comes from a definition or a setting, outside the planner.
func TestLoopsOverDefinitionsAreInterrupted(t *testing.T) {
	testutil.Slow(t)
	if testutil.RaceEnabled {
		t.Skip("the race detector slows down the work between two checks")
	}
	longPath, ones, columns := "SET search_path = "+numbered(5000, "s#")+", public", numbered(5000, "1"), numbered(1500, "c# int8")
	// Comparing these names regardless of case is slow.
	wide, last := "CREATE TABLE t ("+numbered(1500, `"`+strings.Repeat("É", 25)+`#" int`)+")", strings.Repeat("é", 25)+"1499"
	names, all := numbered(10_000, last), "("+numbered(1500, "c#")+")"
	for name, c := range map[string]struct{ setup, text string }{
		"called functions": {longPath, "CREATE TEMP TABLE t (c int CHECK (greatest(" + numbered(10_000, "F#()") + ")))"},
		"used sequences":   {"CREATE SEQUENCE q; " + longPath, "CREATE TEMP TABLE t (c int DEFAULT greatest(" + numbered(10_000, "nextval('q')") + "))"},
		"sequence names":   {"SELECT", "CREATE TABLE t (" + numbered(1000, strings.Repeat("c", 58)+"# serial") + ")"},
		"many sequences":   {"SELECT", "CREATE TABLE t (" + numbered(1000, "c# serial") + ")"},
		"dependent columns": {"CREATE TEMP TABLE t (a int, b int CHECK (b IN (" + ones + ")), " + numbered(1000, "g# int GENERATED ALWAYS AS (a) STORED") + ")",
			"ALTER TABLE t DROP a CASCADE"},
		"updated columns": {"CREATE TABLE t (n int, " + columns + "); CREATE UNIQUE INDEX ON t (n) WHERE n IN (" + ones + ")",
			"UPDATE t SET " + numbered(1500, "c# = 1")},
		"values and defaults": {"CREATE TEMP TABLE t (d int DEFAULT greatest(" + ones + "), " + columns + ")",
			"INSERT INTO t " + all + " VALUES (" + numbered(1500, "lastval()") + ")"},
		"shared index columns": {"CREATE TABLE t (" + columns + "); CREATE INDEX i ON t " + all + strings.Repeat("; CREATE INDEX ON t USING hash "+all, 12),
			"DROP INDEX i"},
		"granted columns":  {wide, "GRANT SELECT (" + names + ") ON t TO PUBLIC"},
		"altered columns":  {wide, "ALTER TABLE t " + numbered(10_000, "CLUSTER ON "+last)},
		"conflict columns": {wide + "; ALTER TABLE t ADD UNIQUE (" + last + ")", "INSERT INTO t VALUES (1) ON CONFLICT (" + names + ") DO NOTHING"},
		"policy columns":   {wide, "CREATE POLICY p ON t USING (greatest(" + names + ") > 0)"},
	} {
		t.Run(name, func(t *testing.T) {
			s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(1 << 30)}), session.Options{})
			mustAsk(t, s, c.setup)
			stmts, err := s.Parse(c.text)
			if err != nil {
				t.Fatal(err)
			}
			mustAsk(t, s, "SET statement_timeout = '1s'")
			start := testutil.CPUTime()
			if _, err := askParsed(s, stmts); err != nil && sqlerr.Code(err) != sqlerr.QueryCanceled {
				t.Errorf("%.200v", err)
			}
			if used := testutil.CPUTime() - start; used > 4*time.Second {
				t.Errorf("ended after %v of CPU time", used)
			}
		})
	}
}

func TestChainOfMinusParsesInLinearTime(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	mustAsk(t, s, "SET dialect = pinot")
	parse := func(operators int) time.Duration {
		start := testutil.CPUTime()
		if _, err := s.Parse("SELECT greatest(" + numbered(5000, "c#") + ")" + strings.Repeat(" MINUS SELECT 1", operators)); err != nil {
			t.Fatal(err)
		}
		return testutil.CPUTime() - start
	}
	if one, many := parse(1), parse(1000); many > 20*one+time.Second {
		t.Errorf("1,000 operators took %v of CPU time, and one took %v", many, one)
	}
}

func TestNotifyDoesNotWaitForMemory(t *testing.T) { synctest.Test(t, testNotifyDoesNotWaitForMemory) }

func testNotifyDoesNotWaitForMemory(t *testing.T) {
	e := testengine.New(t).Engine(session.Config{Memory: resource.NewPool(16 << 20)})
	var listeners []*session.Session
	for range 20 {
		s := openSession(t, e, session.Options{})
		mustAsk(t, s, "LISTEN c0; LISTEN c1")
		listeners = append(listeners, s)
	}
	const notes = 300
	sender := openSession(t, e, session.Options{})
	mustAsk(t, sender, "BEGIN")
	mustAsk(t, sender, fmt.Sprintf("SELECT pg_notify('c' || i / 2 %% 2, repeat('x', 7000) || i) FROM generate_series(1, %d) i", notes))
	start, totalLost := time.Now(), 0
	mustAsk(t, sender, "COMMIT")
	for _, s := range listeners {
		list, lost := s.Notifications()
		if totalLost += lost; len(list) == 0 || len(list)+lost != notes {
			t.Errorf("got %d notifications and lost %d", len(list), lost)
		}
	}
	if waited := time.Since(start); waited > 0 || totalLost == 0 {
		t.Errorf("the sender waited %v and %d notifications were lost, want no wait although the pool is exhausted", waited, totalLost)
	}
}

// Each of these inputs expands to many times its size, and must be rejected before it has.
func TestExpansionsAreLimited(t *testing.T) {
	e := testengine.NewWritable(t, session.Config{Memory: resource.NewPool(16 << 20)})
	list := strings.Repeat("n+n,", 100_000) + "n"
	shared, names := sharedColumns(500, 300_000)
	quotes := strings.Repeat(`"`, 128)
	nestedRows := func(depth int, fields string) string {
		return "SELECT " + strings.Repeat("ROW(", depth) + fields + strings.Repeat(")", depth) + "::text FROM generate_series(1, 1) i"
	}
	keys, nestedGroups := numbered(500, "#::int8"), "repeat('(', 400) || '.*' || repeat(')', 400)"
	for _, c := range []struct{ setup, text, copied, want string }{
		{text: "SELECT 1 FROM numbers GROUP BY ROLLUP (n" + strings.Repeat(",n", 5000) + ")", want: sqlerr.OutOfMemory},
		{text: "CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT " + list + "'", want: sqlerr.OutOfMemory},
		{setup: "SET dialect = pinot", text: "SELECT filterMv(ARRAY[1], 'v IN (" + list + ")')", want: sqlerr.OutOfMemory},
		{text: `SECURITY LABEL FOR "mask:m" ON COLUMN numbers.n IS 'AS NULL; SELECT ` + list + "'", want: sqlerr.OutOfMemory},
		{setup: "SET dialect = pinot", want: sqlerr.OutOfMemory,
			text: "SELECT * FROM numbers a, LATERAL (SELECT " + numbered(100, "distinctCountRawULL(n, 20) FILTER (WHERE n > #) c#") + " FROM numbers WHERE n = a.n) s"},
		{text: "COPY numbers TO STDOUT (NULL '" + list + "')", want: sqlerr.InvalidParameter},
		{text: "SELECT 'a' LIKE repeat('%', 1000000)", want: sqlerr.StatementTooComplex},
		{text: "SELECT repeat('1 ', 1000000)::date", want: sqlerr.InvalidDatetime},
		{text: "SELECT repeat('a.', 1000000)::regclass", want: "54000"},
		{text: "SELECT array_fill('numbers'::regclass, ARRAY[100000])::text", want: sqlerr.OutOfMemory},
		{text: "SELECT count(p) FROM (SELECT percentile_cont('{" + numbered(10_000, "1") + "}'::float8[]) WITHIN GROUP (ORDER BY i) p " +
			"FROM generate_series(1, 2000) i GROUP BY i) s", want: sqlerr.OutOfMemory},
		{setup: "SET bytea_output = escape", text: nestedRows(10, "decode(repeat('00', 100000 + i), 'hex')"), want: sqlerr.OutOfMemory},
		{setup: "CREATE TEMP TABLE " + quotes + " (c int)", text: nestedRows(19, "'"+quotes+"'::regclass, i"), want: sqlerr.OutOfMemory},
		{text: `SET TimeZone = '<""">+1'`, want: sqlerr.InvalidParameter},
		{text: "SELECT text_match(repeat('a ', 1000000), 'b')", want: sqlerr.OutOfMemory},
		{text: `SELECT text_match('a', repeat('/\pL{990}/ ', 60))`, want: sqlerr.InvalidParameter},
		{text: `SELECT text_match('a', repeat('/\pL/ ', 10000))`, want: sqlerr.InvalidParameter},
		{text: `SELECT text_match('a', repeat('/(?i)[B-' || chr(1000) || ']/ ', 100))`, want: sqlerr.InvalidParameter},
		{text: `SELECT concat('$ ? (', repeat('@ like_regex "^\\w{250}\\w{250}\\w{250}$" || ', 100), '1 == 1)')::jsonpath`, want: sqlerr.InvalidRegexp},
		{text: "SELECT record_field(concat('(', repeat(',', 1000000), ')'), 0, 2000000)", want: sqlerr.InvalidText},
		{text: "SELECT json_strip_nulls(concat('[', repeat('1e999,', 50000), '1]')::json)", want: "54000"},
		{text: "SELECT st_geomfromwkb(decode('000000000700020000' || repeat('000000000700000000', 131072), 'hex'))", want: sqlerr.OutOfMemory},
		{text: "SELECT rank(" + numbered(51, "1") + ") WITHIN GROUP (ORDER BY " + numbered(51, "n") + ") FROM numbers", want: "54023"},
		{text: "SELECT 1 LIMIT" + strings.Repeat(",", 200_000), want: sqlerr.OutOfMemory},
		{text: "SELECT regexp_like('a', 'a', repeat('i', 100000))", want: sqlerr.InvalidRegexp},
		{text: "SELECT st_geomfromtext('LINESTRING(' || repeat('5e-324 5e-324,', 5001) || '0 0)')", want: sqlerr.InvalidText},
		{text: "SELECT 1 a" + strings.Repeat(",a tolerance", 5000) + " LIMIT 1", want: sqlerr.StatementTooComplex},
		{setup: "SET dialect = pinot", text: "SELECT filterMv(ARRAY['a'], 'REGEXP_LIKE(repeat(v, 1000000), ''b'')')", want: sqlerr.FeatureNotSupported},
		{text: "SELECT format('%*s', 'wide', 'x')", want: sqlerr.InvalidText},
		{text: "SELECT st_geomfromtext('MULTIPOINT(' || repeat('1 1,', 200000) || '1 1)')", want: sqlerr.OutOfMemory},
		{text: `SELECT * FROM json_to_record('{"a":[` + strings.Repeat("1,", 200) + `1]}') t(a char(1000000)[])`, want: sqlerr.OutOfMemory},
		{text: "SELECT array_fill(1, ARRAY[200])::bit(1000000)[]", want: sqlerr.OutOfMemory},
		{text: "SELECT array_fill('a'::text, ARRAY[5000])::char(60000)[]", want: sqlerr.OutOfMemory},
		{text: "SELECT date_trunc('day', now(), repeat(' ', 1000) || 'utc')", want: sqlerr.InvalidParameter},
		{setup: "SET dialect = pinot", want: sqlerr.OutOfMemory,
			text: "SELECT toDateTimeMV(generateLongArray(1, 200000, 1), '''" + strings.Repeat("x", 900) + "''')"},
		{text: "SELECT string_agg(repeat('x', 100000) || n, '') FROM numbers WHERE n < 5 GROUP BY CUBE (" + numbered(10, "n + #") + ")",
			want: sqlerr.OutOfMemory},
		{text: "SELECT n, " + keys + " FROM generate_series(1, 30000) n GROUP BY GROUPING SETS ((n), (" + keys + "))", want: sqlerr.OutOfMemory},
		{text: "SELECT regexp_match('" + list[:300_000] + "', " + nestedGroups + ")", want: sqlerr.OutOfMemory},
		{text: "SELECT count(*) FROM ROWS FROM (regexp_match(repeat('a', 300000), " + nestedGroups + "), abs(1))", want: sqlerr.OutOfMemory},
		{text: "SELECT concat(VARIADIC string_to_array(repeat('a', 200000), NULL))", want: sqlerr.OutOfMemory},
		{text: "SELECT percentile_disc(array_fill(0.5::float8, ARRAY[200])) WITHIN GROUP (ORDER BY repeat('x', 1000000))", want: sqlerr.OutOfMemory},
		{text: "SELECT json_strip_nulls(concat('[', repeat('1,', 500000), '1]')::json)", want: sqlerr.OutOfMemory},
		{text: "SELECT 1 FROM numbers WHERE n = ANY ((SELECT array_fill(i::int8, ARRAY[300000]) FROM generate_series(1, 1) i)::int8[])", want: sqlerr.OutOfMemory},
		{setup: "SET dialect = pinot", want: sqlerr.OutOfMemory,
			text: "SELECT filterMv(ARRAY[repeat('x', 300000)], 'greatest(v" + strings.Repeat(", v", 500) + ") = v')"},
		{setup: "SET dialect = pinot", want: sqlerr.OutOfMemory, text: "SELECT greatest(c" + strings.Repeat(", c", 200) +
			") FROM (SELECT cardinality(filterMv(ARRAY[n], 'v IN (" + strings.Repeat("v + v, ", 500) + "1)')) c FROM numbers WHERE n = 1) s"},
		{setup: "SET dialect = pinot", want: sqlerr.OutOfMemory,
			text: "SELECT *" + strings.Repeat(", *", 1500) + " FROM (SELECT length(concat(n, '" + list[:50_000] + "')) FROM numbers LIMIT 1) s"},
		{setup: "SET dialect = pinot", text: "SELECT exprmin(1, " + names + ")" + shared, want: sqlerr.OutOfMemory},
		{text: "SELECT (SELECT j FROM generate_series(1, 2) j WHERE j > 0 OR " + strings.ReplaceAll(names, ",", " < j::text OR") + " < '' LIMIT 2)" + shared,
			want: sqlerr.CardinalityViolation},
		{text: "EXPLAIN SELECT 1 FROM generate_series(1, 2) n GROUP BY n || '" + list[:100_000] + "', CUBE (n, n+1, n+2, n+3, n+4, n+5, n+6, n+7, n+8)",
			want: sqlerr.OutOfMemory},
		{text: "EXPLAIN (FORMAT xml) SELECT x, x, x, x, x, x, x FROM (SELECT n || '" + strings.Repeat("&", 100_000) + "' x FROM numbers) s",
			want: sqlerr.OutOfMemory},
		{text: "SELECT count(*) FROM ROWS FROM (generate_series(1, 100000)" + strings.Repeat(", abs(1)", 500) + ")", want: sqlerr.OutOfMemory},
		{text: "SELECT count(*) FROM ROWS FROM (abs(1)" + strings.Repeat(", repeat('x', 300000)", 500) + ")", want: sqlerr.OutOfMemory},
		{text: "SELECT count(*)" + shared + " JOIN LATERAL (SELECT j::text FROM generate_series(1, length(c0)) j LIMIT 1) l ON " +
			strings.ReplaceAll(names, ",", " = j AND") + " = j", want: sqlerr.OutOfMemory},
		{setup: "CREATE TABLE written (n int)", text: "INSERT INTO written VALUES ($20000000)", want: sqlerr.UndefinedParameter},
		{text: "CREATE TABLE copied WITH (config = '[" + strings.Repeat("{},", 50_000) + "') AS SELECT 1", want: sqlerr.OutOfMemory},
		{text: "CREATE INDEX wide ON written (" + numbered(33, "(n + #)") + ")", want: "54011"},
		{text: "INSERT INTO written VALUES ($0)", want: sqlerr.UndefinedParameter},
		{text: "UPDATE written SET n = $20000000", want: sqlerr.UndefinedParameter},
		{text: "WITH d AS (DELETE FROM written) SELECT $20000000", want: sqlerr.UndefinedParameter},
		{text: "WITH " + numbered(100, "c# AS (INSERT INTO written VALUES ($65535))") + " SELECT", want: sqlerr.OutOfMemory},
		{setup: "CREATE TEMP TABLE t (c text); PREPARE p AS INSERT INTO t VALUES " + numbered(500, "($1)"),
			text: "EXECUTE p(repeat('x', 300000))", want: sqlerr.OutOfMemory},
		{setup: "CREATE TEMP TABLE t (c text)", text: "PREPARE p AS INSERT INTO t VALUES " + numbered(1000, "(1e-16000)"), want: sqlerr.OutOfMemory},
		{setup: "CREATE TEMP TABLE t (s text, " + numbered(128, "c# int DEFAULT 1, UNIQUE (s, c#)") + ")",
			text: "INSERT INTO t SELECT repeat('x', 200000) FROM generate_series(1, 2)", want: sqlerr.OutOfMemory},
		{setup: "CREATE TABLE indexed (n int); CREATE UNIQUE INDEX ON indexed (n, " + numbered(31, "repeat('x', 300000 + #)") + ")",
			text: "INSERT INTO indexed SELECT generate_series(1, 10)", want: sqlerr.OutOfMemory},
		{setup: "SET dialect = pinot", want: sqlerr.StatementTooComplex,
			text: "SELECT filterMv(ARRAY[1], 'v = ANY (CAST(''{" + numbered(10, "9e131000") + "}'' AS numeric[]))')"},
		{setup: "PREPARE p(bpchar" + strings.Repeat(", bpchar", 199) + ") AS SELECT $200 IS NULL",
			text: "EXECUTE p(" + numbered(200, "'#'::char(500000)") + ")", want: sqlerr.OutOfMemory},
		{setup: strings.ReplaceAll(numbered(300, "CREATE TEMP TABLE t# (c int)"), ",", ";") + "; BEGIN",
			text: strings.Repeat("TRUNCATE "+numbered(300, "t#")+";", 17), want: sqlerr.OutOfMemory},
		{setup: "CREATE TEMP TABLE t (c text)", text: "COPY t FROM STDIN", copied: strings.Repeat("\t", 1<<20) + "\n", want: sqlerr.OutOfMemory},
	} {
		s := openSession(t, e, session.Options{})
		mustAsk(t, s, cmp.Or(c.setup, "SELECT 1"))
		before := testutil.AllocatedBytes()
		var err error
		if c.copied != "" {
			err = copyChunk(t.Context(), s, c.text, c.copied)
		} else {
			_, err = ask(s, c.text)
		}
		if allocated := testutil.AllocatedBytes() - before; sqlerr.Code(err) != c.want || allocated > 80<<20 && !testutil.RaceEnabled {
			t.Errorf("%.50s: got %.100v after allocating %d MiB, want SQLSTATE %s", c.text, err, allocated>>20, c.want)
		}
		s.Close()
	}
}

// Each statement reads a value that fits in memory, and must not allocate many times its size for it.
func TestLargeValuesAreNotExpanded(t *testing.T) {
	if testutil.RaceEnabled {
		t.Skip("the race detector changes how much is allocated")
	}
	e := testengine.NewWritable(t, session.Config{Memory: resource.NewPool(1 << 30)})
	const from = " FROM (SELECT ARRAY(SELECT i > 0 FROM generate_series(1, 8000) i, generate_series(1, 1000) j) a OFFSET 0) s"
	allocatedBy := func(column string) (int64, error) {
		s := openSession(t, e, session.Options{})
		defer s.Close()
		mustAsk(t, s, "SET memory_limit = '64MB'")
		before := testutil.AllocatedBytes()
		_, err := ask(s, "SELECT "+column+from)
		return testutil.AllocatedBytes() - before, err
	}
	// The array takes 8 MB, and each reference to it makes one copy.
	base, err := allocatedBy("(SELECT count(*) FROM generate_series(1, 2) j WHERE (a IS NULL) = (random() < 0))")
	if err != nil {
		t.Fatal(err)
	}
	for _, column := range []string{
		"(SELECT count(*) FROM generate_subscripts(a, 1) WHERE random() < 0)",
		"(SELECT max(n) FROM unnest(a) WITH ORDINALITY u(b, n) WHERE random() < 0)",
		numbered(5, "(SELECT CASE WHEN j < 0 THEN a IS NULL END FROM generate_series(#, 9) j LIMIT 1)"),
	} {
		if n, err := allocatedBy(column); n > base+48<<20 || err != nil && sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("%.50s: got %v after allocating %d MiB, of which the array takes %d", column, err, n>>20, base>>20)
		}
	}
}

// To detect a second change of a version, MERGE keeps all keys that it has matched.
func TestMergeChargesMatchedKeys(t *testing.T) {
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(1 << 30)}), session.Options{})
	mustAsk(t, s, "CREATE TABLE t (k text PRIMARY KEY, n int) WITH SYSTEM VERSIONING")
	mustAsk(t, s, "PUT INTO t SELECT repeat('x', 100000) || i, i FROM generate_series(1, 600) i")
	mustAsk(t, s, "SET memory_limit = '32MB'")
	_, err := ask(s, "MERGE INTO t USING generate_series(1, 600) i ON n = i WHEN MATCHED THEN DELETE")
	if sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want SQLSTATE 53200", err)
	}
}

// With blocks of the full size, a few of these would exhaust the pool.
func TestConcurrentCopiesShareThePool(t *testing.T) {
	pool := resource.NewPool(64 << 20)
	rows := []byte(strings.Repeat(strings.Repeat("x", 500)+"\n", 36_000))
	for i := range 3 {
		// The store of a test engine allows only one writer.
		s := openSession(t, testengine.NewWritable(t, session.Config{Memory: pool}), session.Options{})
		mustAsk(t, s, "CREATE TABLE copied (c text)")
		r, err := beginCopy(t.Context(), s, "COPY copied FROM STDIN")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		defer r.CopyIn().Close()
		if err := r.CopyIn().Write(rows); err != nil {
			t.Fatalf("COPY %d: %v", i, err)
		}
	}
}

func beginCopy(ctx context.Context, s *session.Session, text string) (*session.Result, error) {
	stmts, err := s.Parse(text)
	if err != nil {
		return nil, err
	}
	p, err := s.Prepare(ctx, &stmts[0], nil)
	if err != nil {
		return nil, err
	}
	return s.Execute(ctx, p, nil, session.ExecuteOptions{})
}

// copyChunk starts COPY FROM STDIN and sends one chunk of input.
func copyChunk(ctx context.Context, s *session.Session, text, chunk string) error {
	r, err := beginCopy(ctx, s, text)
	if err != nil {
		return err
	}
	defer r.Close()
	defer r.CopyIn().Close()
	return r.CopyIn().Write([]byte(chunk))
}

// TestHostileSessionFunctions passes extreme arguments to the SQL functions that need a session.
// TestHostileArguments in query/fn covers the other functions.
func TestHostileSessionFunctions(t *testing.T) {
	e := testengine.New(t).Engine(session.Config{})
	values := hostile.NewGenerator(func(text string, t schema.Type) (column.Value, error) { return textio.ParseText(nil, []byte(text), t) })
	hostile.Rounds(t, func(round *hostile.Round) {
		for _, name := range builtins.Names() {
			for _, f := range builtins.Overloads(name) {
				if !f.NeedsSession {
					continue
				}
				s, rng := openSession(t, e, session.Options{}), round.Rand(fmt.Sprint(name, f.Args))
				var valid []column.Value
				for _, typ := range f.Args {
					if typ.ID == schema.TypeInvalid {
						// The argument has a pseudo-type such as anyelement, so use text.
						typ = schema.Type{ID: schema.TypeText, List: typ.List}
					}
					valid = append(valid, slices.Concat(values.Ordinary(typ), []column.Value{column.IntValue(typ, 1)})[0])
				}
				for range 3 {
					args := values.Arguments(rng, valid)
					round.Check(name, args, 128<<20, func(ctx context.Context) error {
						return hostile.AsSQLError(callFunction(ctx, s, name, args))
					})
				}
				s.Close()
			}
		}
	})
}

func callFunction(ctx context.Context, s *session.Session, name string, args []column.Value) error {
	placeholders, types := make([]string, len(args)), make([]schema.Type, len(args))
	for i, a := range args {
		placeholders[i], types[i] = fmt.Sprintf("$%d", i+1), a.Type
	}
	stmts, err := s.Parse(fmt.Sprintf("SELECT %q(%s)", name, strings.Join(placeholders, ", ")))
	if err != nil {
		return err
	}
	p, err := s.Prepare(ctx, &stmts[0], types)
	if err != nil {
		return err
	}
	r, err := s.Execute(ctx, p, args, session.ExecuteOptions{})
	if err != nil {
		return err
	}
	defer r.Close()
	for {
		if b, err := r.Next(); b == nil || err != nil {
			return err
		}
	}
}

func TestColumnPrivilegeByNumber(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	mustAsk(t, s, "SELECT has_column_privilege('numbers', 1::int2, 'select')")
}

// Each column is too small to charge for itself.
func TestComputedColumnsAreCharged(t *testing.T) {
	for _, definition := range []string{
		"c# bigint GENERATED ALWAYS AS (n + #) STORED",
		"c# bigint DEFAULT (random() * #)::bigint",
	} {
		s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(1 << 30)}), session.Options{})
		mustAsk(t, s, "CREATE TABLE wide (n bigint, "+numbered(1000, definition)+", CHECK (n < 0))")
		mustAsk(t, s, "SET memory_limit = '8MB'")
		if _, err := ask(s, "INSERT INTO wide (n) VALUES (1)"); sqlerr.Code(err) != "23514" {
			t.Fatalf("%s: got %v for one row, want a violation of the constraint", definition, err)
		}
		// The constraint is checked once all columns are computed, and before the writer charges for the rows.
		if _, err := ask(s, "INSERT INTO wide (n) SELECT generate_series(1, 4096)"); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("%s: got %.200v, want an out-of-memory error", definition, err)
		}
	}
}
