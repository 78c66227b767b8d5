package node

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
)

// TestUpsertTable seals, merges and reloads the segments of an upsert table. Concurrent queries
// must see each order exactly once.
func TestUpsertTable(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	c := newBatchCluster(t)
	c.do("POST", "/cluster/configs", []byte(`{"alluvium.tasks":"off","alluvium.merge.age":"0s"}`), nil)
	c.do("DELETE", "/tables/sales", nil, nil)
	conn := c.connect()
	exec := func(sql string) {
		t.Helper()
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
	exec(fmt.Sprintf(`CREATE TABLE sales (city text PRIMARY KEY, n bigint, gone boolean)
		WITH (stream = kafka, stream.topic = 'orders', stream.brokers = '%s', stream.start = smallest, mode = upsert, deleted_by = gone)`,
		kafka.ListenAddrs()[0]))
	if got := one[string](t, conn, "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'sales'::regclass"); got != "PRIMARY KEY (city)" {
		t.Errorf("the catalog shows %s", got)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()[0]), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	const cities = 30
	produce := func(n int) {
		t.Helper()
		var records []*kgo.Record
		for city := range cities {
			records = append(records, &kgo.Record{Value: fmt.Appendf(nil, `{"city":"city %d","n":%d}`, city, n)})
		}
		if err := cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for n := range 10 {
		produce(n)
		c.eventually("SELECT sum(n)::bigint FROM sales", int64(n*cities))
		c.do("POST", "/tables/sales/forceCommit", nil, nil)
		c.eventually("SELECT count(*) FROM system.segments WHERE state = 'DURABLE'", int64(n+1))
		// The query scans the table twice, which makes it use a snapshot. Its filter prunes the
		// newest segment, but the older rows that this segment supersedes must stay hidden.
		twice := fmt.Sprintf("SELECT (SELECT count(*) FROM sales WHERE n < %d) + (SELECT count(*) FROM sales)", n)
		if got := one[int64](t, conn, twice); got != cities {
			t.Errorf("%s: got %d, want %d", twice, got, cities)
		}
	}
	exec("BEGIN ISOLATION LEVEL REPEATABLE READ")
	one[int64](t, conn, "SELECT count(*) FROM sales")
	stop := c.watch(9 * cities)
	c.task("/v1/tasks", `{"type":"MergeRollupTask","table":"sales"}`)
	c.eventually("SELECT count(DISTINCT _segment) FROM sales", 1)
	stop()
	produce(10)
	c.eventually("SELECT sum(n)::bigint FROM sales", 10*cities)
	if got := one[int64](t, conn, "SELECT sum(n)::bigint FROM sales"); got != 9*cities {
		t.Errorf("a transaction that began before the last changes sees a sum of %d", got)
	}
	exec("COMMIT")
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Value: []byte(`{"city":"city 3","gone":true}`)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c.eventually("SELECT count(*) FROM sales", cities-1)
	written := writeStates(t, c, conn)
	conn.Close(t.Context())
	c.restart()
	c.eventually("SELECT sum(n)::bigint FROM sales", 10*(cities-1))
	written.compare(t, c.connect())
}

// A partial upsert ignores a row that is older than the stored row, even if the same INSERT also
// has a newer row for that key.
func TestPartialUpsertIgnoresLateRowOfStatement(t *testing.T) {
	conn := connect(t, sharedNode(t))
	mustAnswer(t, conn, "CREATE TABLE late_partial (id int PRIMARY KEY, n int, s text) WITH (mode = partial_upsert, compare_by = n)", "CREATE TABLE")
	mustAnswer(t, conn, "INSERT INTO late_partial VALUES (1, 5, 'stored')", "INSERT 0 1")
	mustAnswer(t, conn, "INSERT INTO late_partial VALUES (1, 4, 'late'), (1, 6, NULL), (2, 1, 'first'), (2, 2, NULL)", "INSERT 0 2")
	mustAnswer(t, conn, "SELECT * FROM late_partial ORDER BY id", "1|6|stored\n2|2|first")
}

// upsertRow is a row in the test's model of the upsert table.
type upsertRow struct{ n, at int64 }

type states map[string]upsertRow

// writeStates applies random DML to an upsert table without a stream, and compares it with a map.
func writeStates(t *testing.T, c *batchCluster, conn *pgx.Conn) states {
	t.Helper()
	script(t, conn, "CREATE TABLE states (city text PRIMARY KEY, n bigint, at bigint) WITH (mode = upsert, compare_by = at)")
	if got := one[string](t, conn, "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'states'::regclass"); got != "PRIMARY KEY (city)" {
		t.Errorf("the catalog shows %s", got)
	}
	rng, all := rand.New(rand.NewPCG(4, 2)), states{}
	for round := range 16 {
		before, block := maps.Clone(all), rng.IntN(2) == 0
		if block {
			script(t, conn, "BEGIN")
		}
		for range 1 + rng.IntN(3) {
			if rng.IntN(5) == 0 {
				all.copy(t, conn, rng)
			} else {
				script(t, conn, all.change(rng))
			}
			all.compare(t, conn)
		}
		switch {
		case block && rng.IntN(3) == 0:
			script(t, conn, "ROLLBACK")
			all = before
		case block:
			script(t, conn, "COMMIT")
		}
		if round%6 == 5 {
			c.do("POST", "/tables/states_OFFLINE/forceCommit", nil, nil)
		}
		all.compare(t, conn)
	}
	for _, q := range []struct{ sql, want string }{
		{"CREATE TABLE parts (k int PRIMARY KEY, a text, n int) WITH (mode = partial_upsert, config = '{\"upsertConfig\":{\"partialUpsertStrategies\":{\"n\":\"INCREMENT\"}}}')", ""},
		{"INSERT INTO parts (k, a, n) VALUES (1, 'x', 1), (1, NULL, 2), (2, 'y', 1)", "1 x 3, 2 y 1"},
		{"INSERT INTO parts (n, k) VALUES (10, 1)", "1 x 13, 2 y 1"},
		{"INSERT INTO parts (k, a) SELECT 2, 'z'", "1 x 13, 2 z 1"},
		{"DROP TABLE parts; CREATE TABLE parts (k int PRIMARY KEY, a text, n int) WITH (mode = dedup)", ""},
		{"INSERT INTO parts VALUES (1, 'x', 1), (1, 'y', 2)", "1 x 1"},
		{"INSERT INTO parts VALUES (1, 'z', 1), (2, 'z', 2)", "1 x 1, 2 z 2"},
	} {
		script(t, conn, q.sql)
		if got := one[*string](t, conn,
			"SELECT string_agg(k || ' ' || a || ' ' || n, ', ' ORDER BY k) FROM parts"); q.want != "" &&
			(got == nil || *got != q.want) {
			t.Errorf("%s: %v, want %s", q.sql, got, q.want)
		}
	}
	script(t, conn, "DROP TABLE parts")
	if _, err := conn.Exec(t.Context(), "CREATE TABLE parts (k int PRIMARY KEY, gone boolean) WITH (mode = upsert, deleted_by = gone)"); err == nil ||
		!strings.Contains(err.Error(), "deleted_by: applies only") {
		t.Errorf("deleted_by without a stream: got %v", err)
	}
	return all
}

// put upserts a row unless it is older than the stored one.
func (s states) put(city string, x upsertRow) {
	if old, had := s[city]; !had || x.at >= old.at {
		s[city] = x
	}
}

func (s states) random(rng *rand.Rand) (city string, x upsertRow) {
	return fmt.Sprint("city ", rng.IntN(12)), upsertRow{rng.Int64N(20), rng.Int64N(30)}
}

// change applies a random change to the model and returns the equivalent SQL.
func (s states) change(rng *rand.Rand) string {
	city, x := s.random(rng)
	old, had := s[city]
	value := fmt.Sprintf("('%s', %d, %d)", city, x.n, x.at)
	switch rng.IntN(8) {
	case 0:
		if !had {
			s[city] = x
		}
		return "INSERT INTO states VALUES " + value + " ON CONFLICT DO NOTHING"
	case 1:
		if s[city] = x; had {
			s[city] = upsertRow{old.n + x.n, old.at}
		}
		return "INSERT INTO states VALUES " + value + " ON CONFLICT (city) DO UPDATE SET n = states.n + excluded.n"
	case 2:
		for k, y := range s {
			if y.n > x.n {
				s[k] = upsertRow{y.n - 1, y.at}
			}
		}
		return fmt.Sprintf("UPDATE states SET n = n - 1 WHERE n > %d", x.n)
	case 3:
		maps.DeleteFunc(s, func(k string, y upsertRow) bool { return y.n == x.n || k == city })
		return fmt.Sprintf("DELETE FROM states WHERE n = %d OR city = '%s'", x.n, city)
	case 4:
		if s[city] = x; had && old.n > 10 {
			delete(s, city)
		} else if had {
			s[city] = upsertRow{x.n, old.at}
		}
		return "MERGE INTO states s USING (VALUES " + value + ") v(city, n, at) ON s.city = v.city WHEN MATCHED AND s.n > 10 THEN DELETE " +
			"WHEN MATCHED THEN UPDATE SET n = v.n WHEN NOT MATCHED THEN INSERT VALUES (v.city, v.n, v.at)"
	}
	s.put(city, x)
	values := []string{value}
	for range rng.IntN(6) {
		city, x := s.random(rng)
		s.put(city, x)
		values = append(values, fmt.Sprintf("('%s', %d, %d)", city, x.n, x.at))
	}
	return "INSERT INTO states VALUES " + strings.Join(values, ", ")
}

// copy writes rows with COPY.
func (s states) copy(t *testing.T, conn *pgx.Conn, rng *rand.Rand) {
	t.Helper()
	var lines strings.Builder
	for range 8 {
		city, x := s.random(rng)
		s.put(city, x)
		fmt.Fprintf(&lines, "%s\t%d\t%d\n", city, x.n, x.at)
	}
	if _, err := conn.PgConn().CopyFrom(t.Context(), strings.NewReader(lines.String()), "COPY states FROM STDIN"); err != nil {
		t.Fatal(err)
	}
}

func (s states) compare(t *testing.T, conn *pgx.Conn) {
	t.Helper()
	rows, err := conn.Query(t.Context(), "SELECT city, n, at FROM states")
	if err != nil {
		t.Fatal(err)
	}
	got, n := states{}, 0
	var city string
	var x upsertRow
	if _, err := pgx.ForEachRow(rows, []any{&city, &x.n, &x.at}, func() error { got[city], n = x, n+1; return nil }); err != nil {
		t.Fatal(err)
	}
	if n != len(s) || !maps.Equal(got, s) {
		t.Fatalf("%d rows %v, want %v", n, got, s)
	}
}

// Without a stream, the broker merges the rows, so the statement can fail.
func TestInsertFailsIfMergedArrayIsTooLarge(t *testing.T) {
	t.Parallel()
	conn := connect(t, startSecuredNode(t, nil))
	insert := func(id int, column string, from, to int) string {
		return fmt.Sprintf("INSERT INTO t (id, n, %s) SELECT %d, 1, ARRAY[repeat(i::text, %d)] FROM generate_series(%d, %d) i",
			column, id, segment.MaxMergedArrayBytes/4, from, to) // three such elements fit in an array, and four do not
	}
	run(t, conn, `CREATE TABLE t (id int PRIMARY KEY, n int, a text[], u text[]) WITH (mode = partial_upsert,
		config = '{"upsertConfig":{"partialUpsertStrategies":{"n":"INCREMENT","a":"APPEND","u":"UNION"}}}')`,
		insert(1, "a", 1, 3), insert(1, "u", 1, 3), insert(1, "u", 3, 3))
	for _, sql := range []string{insert(1, "a", 3, 3), insert(1, "u", 4, 4), insert(2, "a", 1, 4)} {
		_, err := conn.Exec(t.Context(), sql)
		if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != "54000" {
			t.Errorf("%s: got %v, want 54000", sql, err)
		}
	}
	run(t, conn, "INSERT INTO t (id, n, a) VALUES (1, 1, '{short}')")
	awaitAnswer(t, conn, "SELECT concat_ws(' ', n, cardinality(a), cardinality(u)) FROM t", "8 4 3")
}

func TestHTTPIngestionFailsIfMergedArrayIsTooLarge(t *testing.T) {
	t.Parallel()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	n := startSecuredNode(t, nil)
	conn := connect(t, n)
	run(t, conn, fmt.Sprintf(`CREATE TABLE t (id int PRIMARY KEY, a text[]) WITH (mode = partial_upsert, stream = kafka, stream.topic = 't',
		stream.brokers = '%s', stream.writable = true, config = '{"upsertConfig":{"partialUpsertStrategies":{"a":"APPEND"}}}')`, kafka.ListenAddrs()[0]))
	body := fmt.Sprintf(`{"id":1,"a":["%s"]}`, strings.Repeat("x", segment.MaxMergedArrayBytes/2))
	rowsRequest{table: "t", key: "first", body: body}.expect(t, n, "200 ")
	rowsRequest{table: "t", key: "first", body: body}.expect(t, n, `"duplicate":true`)
	rowsRequest{table: "t", key: "second", body: body}.expect(t, n, "54000")
	rowsRequest{table: "t", body: body}.expect(t, n, "54000")
	awaitAnswer(t, conn, "SELECT cardinality(a) FROM t", "1")
}

// The strategies must agree with SQL's operators, including their errors, for each way of storing a number.
func TestNumericStrategies(t *testing.T) {
	t.Parallel()
	conn := connect(t, startSecuredNode(t, nil))
	for typ, large := range map[string]string{
		"smallint": "-30000", "int": "2e9", "bigint": "-9e18", "real": "3e38", "float8": "1e308",
		"numeric(4,2)": "60", "numeric(30,2)": "6e27", "numeric": "9e37",
	} {
		run(t, conn, fmt.Sprintf(`CREATE TABLE t (id int PRIMARY KEY, total %s, low %[1]s, high %[1]s) WITH (mode = partial_upsert,
			config = '{"upsertConfig":{"partialUpsertStrategies":{"total":"INCREMENT","low":"MIN","high":"MAX"}}}')`, typ),
			"INSERT INTO t VALUES (1, 1.5, 2, 2), (2, "+large+", 0, 0)", "INSERT INTO t VALUES (1, 2.25, 1, 1), (1, -1, 3, 3)")
		awaitAnswer(t, conn, fmt.Sprintf("SELECT (total = 1.5::%s + 2.25::%[1]s - 1 AND low = 1 AND high = 3)::text FROM t WHERE id = 1", typ), "true")
		_, err := conn.Exec(t.Context(), "INSERT INTO t VALUES (2, "+large+")")
		if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != "22003" {
			t.Errorf("%s: got %v, want 22003", typ, err)
		}
		run(t, conn, "DROP TABLE t")
	}
}
