package node

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// fact is the newest row of a key.
type fact struct {
	n, at int64
	gone  bool
}

// facts models a table that both a stream and SQL write to.
type facts struct {
	m   map[int]fact
	rng *rand.Rand
	at  int64
}

// next returns a random row with a unique timestamp.
func (f *facts) next() (key int, x fact) {
	f.at++
	return f.rng.IntN(12), fact{n: f.rng.Int64N(20), at: f.rng.Int64N(30)*1000 + f.at, gone: f.rng.IntN(6) == 0}
}

func (f *facts) put(key int, x fact) {
	if old, had := f.m[key]; !had || x.at >= old.at {
		f.m[key] = x
	}
}

func (f *facts) there(key int) bool {
	x, had := f.m[key]
	return had && !x.gone
}

func (f *facts) text() string {
	var b strings.Builder
	for key := range 12 {
		if f.there(key) {
			fmt.Fprintf(&b, "%d:%d ", key, f.m[key].n)
		}
	}
	return strings.TrimSpace(b.String())
}

// write applies a random change to the model and returns the equivalent SQL.
func (f *facts) write() string {
	key, x := f.next()
	x.gone = false
	row := fmt.Sprintf("(%d, %d, %d, false)", key, x.n, x.at)
	all := func(change func(x fact) fact) {
		for k, old := range f.m {
			if !old.gone {
				f.m[k] = change(old)
			}
		}
	}
	switch f.rng.IntN(7) {
	case 0:
		all(func(old fact) fact {
			if old.n > x.n {
				old.n--
			}
			return old
		})
		return fmt.Sprintf("UPDATE facts SET n = n - 1 WHERE n > %d", x.n)
	case 1:
		all(func(old fact) fact {
			old.gone = old.n == x.n
			return old
		})
		return fmt.Sprintf("DELETE FROM facts WHERE n = %d", x.n)
	case 2:
		if !f.there(key) {
			f.put(key, x)
		}
		return "INSERT INTO facts VALUES " + row + " ON CONFLICT DO NOTHING"
	case 3:
		if f.there(key) {
			x.n, x.at = x.n+f.m[key].n, f.m[key].at
		}
		f.put(key, x)
		return "INSERT INTO facts VALUES " + row + " ON CONFLICT (k) DO UPDATE SET n = facts.n + excluded.n"
	case 4:
		switch {
		case !f.there(key):
			f.put(key, x)
		case f.m[key].n > 10:
			f.m[key] = fact{at: f.m[key].at, gone: true}
		default:
			f.m[key] = fact{n: x.n, at: f.m[key].at}
		}
		return "MERGE INTO facts f USING (VALUES " + row + ") v(k, n, at, gone) ON f.k = v.k WHEN MATCHED AND f.n > 10 THEN DELETE " +
			"WHEN MATCHED THEN UPDATE SET n = v.n WHEN NOT MATCHED THEN INSERT VALUES (v.k, v.n, v.at, v.gone)"
	}
	f.put(key, x)
	return "INSERT INTO facts VALUES " + row
}

// TestWritableUpsertTable alternates stream and SQL writes to one table, and compares it with a
// model, also after seals and a restart.
func TestWritableUpsertTable(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, buckets := range []int{1, 7} {
		t.Run(fmt.Sprint("buckets=", buckets), func(t *testing.T) { testWritableUpsertTable(t, buckets) })
	}
}

func testWritableUpsertTable(t *testing.T, buckets int) {
	t.Parallel()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "facts", "sums", "own", "idle"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	c := newBatchCluster(t)
	conn := c.connect()
	with := fmt.Sprintf("stream = kafka, stream.brokers = '%s', stream.start = smallest, stream.writable = true, stream.commit_time = '20ms'",
		kafka.ListenAddrs()[0])
	with += fmt.Sprint(", buckets = ", buckets)
	script(t, conn, "CREATE TABLE facts (k int PRIMARY KEY, n bigint, at bigint, gone boolean) WITH ("+with+
		", stream.topic = facts, mode = upsert, compare_by = at, deleted_by = gone)")
	cl, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()[0]), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	f := &facts{m: map[int]fact{}, rng: rand.New(rand.NewPCG(6, 1))}
	const shown = "SELECT coalesce(string_agg(k || ':' || n, ' ' ORDER BY k), '') FROM facts"
	for round := range 40 {
		if f.rng.IntN(2) == 0 {
			var records []*kgo.Record
			for range 1 + f.rng.IntN(8) {
				key, x := f.next()
				f.put(key, x)
				records = append(records, &kgo.Record{
					Topic:     "facts",
					Partition: f.rng.Int32N(2),
					Value:     fmt.Appendf(nil, `{"k":%d,"n":%d,"at":%d,"gone":%v}`, key, x.n, x.at, x.gone),
				})
			}
			if err := cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			awaitCommitted(c, records)
			awaitValue(t, conn, shown, f.text())
		} else {
			check := func(sql string) {
				script(t, conn, sql)
				if got := one[string](t, conn, shown); got != f.text() {
					t.Fatalf("%s\ngives %s\nwant  %s", sql, got, f.text())
				}
			}
			check(f.write())
			check("BEGIN")
			for range 3 {
				check(f.write())
			}
			check("COMMIT")
		}
		if round%9 == 8 {
			c.do("POST", "/tables/facts/forceCommit", nil, nil)
		}
	}
	refusedWrites(t, conn)
	lostWrites(t, conn, c.connect())
	partialWrites(t, conn, cl, with)
	ownWrites(t, conn, c.connect(), cl, with)
	conn.Close(t.Context())
	c.restart()
	conn = c.connect()
	awaitAnswer(t, conn, shown, f.text())
}

// awaitCommitted waits until the broker has the commits of records, which were produced for the table
// facts. A query cannot tell, because a record may change nothing visible and yet override a later write.
func awaitCommitted(c *batchCluster, records []*kgo.Record) {
	c.t.Helper()
	testutil.Eventually(c.t, func() error {
		st, next := c.controller.State(), map[int32]int64{}
		for _, at := range st.Partition(st.TableByName("facts").Id, clusterstate.WritePartition).GetStreamPositions() {
			next[int32(at.Partition)], _ = strconv.ParseInt(at.OffsetText, 10, 64) // an error shows up as a timeout
		}
		for _, r := range records {
			if next[r.Partition] <= r.Offset {
				return fmt.Errorf("offset %d of partition %d is not committed: %v", r.Offset, r.Partition, next)
			}
		}
		return nil
	})
	conn := c.connect()
	defer conn.Close(c.t.Context())
	script(c.t, conn, "SET read_consistency = linearizable", "SELECT FROM facts") // the broker catches up
}

// awaitValue retries a query until it returns want. Unlike awaitAnswer, it fails the test on the
// first query error.
func awaitValue(t *testing.T, conn *pgx.Conn, sql, want string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if got := one[string](t, conn, sql); got != want {
			return fmt.Errorf("%s: got %q, want %q", sql, got, want)
		}
		return nil
	})
}

// refusedWrites checks the SQLSTATEs of invalid writes.
func refusedWrites(t *testing.T, conn *pgx.Conn) {
	t.Helper()
	for sql, state := range map[string]string{
		"UPDATE facts SET k = 1": "0A000",
		"TRUNCATE facts":         "0A000",
		"INSERT INTO facts VALUES (1, 1, 1, false) ON CONFLICT (n) DO NOTHING": "42P10",
	} {
		if _, err := answers(conn, sql); sqlState(err) != state {
			t.Errorf("%s: %v, want %s", sql, err, state)
		}
	}
	// A parallel restore truncates the table that it has created, which must keep the rows of its stream.
	const count = "SELECT count(*) FROM facts"
	before := answer(conn, count)
	script(t, conn, "BEGIN; SET LOCAL application_name = pg_restore", "TRUNCATE TABLE ONLY facts", "COMMIT")
	expectAnswer(t, conn, count, before)
}

// lostWrites checks that concurrent increments cause no lost update.
func lostWrites(t *testing.T, a, b *pgx.Conn) {
	t.Helper()
	for _, other := range []string{
		"UPDATE facts SET n = n + 1 WHERE k = 100",
		"MERGE INTO facts f USING (VALUES (100)) v(k) ON f.k = v.k WHEN MATCHED THEN UPDATE SET n = f.n + 1",
		"INSERT INTO facts VALUES (100, 0, 0, false) ON CONFLICT (k) DO UPDATE SET n = facts.n + 1",
	} {
		script(t, a, "INSERT INTO facts VALUES (100, 5, 1000000, false)", "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM facts")
		script(t, b, other)
		script(t, a, other)
		expectAnswer(t, a, "COMMIT", "ERROR 40001")

		script(t, a, "INSERT INTO facts VALUES (100, 5, 1000000, false), (101, 5, 1000000, false)")
		script(t, a, "BEGIN; UPDATE facts SET n = n + 1 WHERE k = 100")
		script(t, b, other)
		if _, err := answers(a, "COMMIT"); sqlState(err) != "40001" {
			t.Errorf("%s is lost: %v", other, err)
		}
		script(t, a, "BEGIN; UPDATE facts SET n = n + 1 WHERE k = 101")
		script(t, b, other)
		script(t, a, other, "COMMIT") // no conflict, because the statement sees the other session's row
		if got := one[string](t, a, "SELECT string_agg(k || ':' || n, ' ' ORDER BY k) FROM facts WHERE k >= 100"); got != "100:8 101:6" {
			t.Errorf("%s: %s", other, got)
		}
	}
	script(t, a, "DELETE FROM facts WHERE k >= 100")
}

// partialWrites checks that partial upsert merges SQL rows like stream records.
func partialWrites(t *testing.T, conn *pgx.Conn, cl *kgo.Client, with string) {
	t.Helper()
	script(t, conn, "CREATE TABLE sums (k int PRIMARY KEY, a text, b text DEFAULT 'none', n bigint) WITH ("+with+
		`, stream.topic = sums, mode = partial_upsert, config = '{"upsertConfig":{"partialUpsertStrategies":{"n":"INCREMENT"}}}')`)
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "sums", Value: []byte(`{"k":1,"a":"x","b":"y","n":5}`)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	const shown = "SELECT coalesce(string_agg(concat_ws(' ', k, a, b, n), ', ' ORDER BY k), '') FROM sums"
	awaitValue(t, conn, shown, "1 x y 5")
	for _, q := range []struct{ sql, want string }{
		{"INSERT INTO sums (k, n) VALUES (1, 2), (2, 1)", "1 x y 7, 2 1"},
		{"UPDATE sums SET a = 'z' WHERE k = 1", "1 z y 7, 2 1"},
		{"INSERT INTO sums (k, b) VALUES (2, 'w') ON CONFLICT (k) DO UPDATE SET b = excluded.b", "1 z y 7, 2 w 1"},
	} {
		script(t, conn, q.sql)
		if got := one[string](t, conn, shown); got != q.want {
			t.Errorf("%s gives %s, want %s", q.sql, got, q.want)
		}
	}
	if _, err := answers(conn, "UPDATE sums SET n = 1"); sqlState(err) != "0A000" {
		t.Errorf("UPDATE of a summed column: got %v, want 0A000", err)
	}
}

// ownWrites checks what a transaction sees of its own writes to a partial upsert table, and to a table
// with several comparison columns.
func ownWrites(t *testing.T, conn, other *pgx.Conn, cl *kgo.Client, with string) {
	t.Helper()
	script(t, conn, "CREATE TABLE own (k int PRIMARY KEY, a text, n int NOT NULL, at int, gone boolean) WITH ("+with+
		`, stream.topic = own, mode = partial_upsert, compare_by = at, deleted_by = gone,
		config = '{"upsertConfig":{"partialUpsertStrategies":{"n":"INCREMENT"}}}')`)
	generated := "CREATE TABLE own_generated (k int PRIMARY KEY, a int, g int GENERATED ALWAYS AS (%s) STORED) WITH (%s, stream.topic = own, mode = partial_upsert)"
	expectAnswer(t, conn, fmt.Sprintf(generated, "coalesce(a, 0)", with), "ERROR 0A000")
	script(t, conn, fmt.Sprintf(generated, "k + 1", with), "DROP TABLE own_generated")
	table := "own"
	step := func(sql, want string) {
		t.Helper()
		script(t, conn, sql)
		expectAnswer(t, conn, "SELECT k, a, n FROM "+table+" ORDER BY k", want)
	}
	step("INSERT INTO own VALUES (1, 'x', 5, 10), (2, 'y', 1, 10)", "1|x|5, 2|y|1")
	expectAnswer(t, conn, "WITH d AS (DELETE FROM own) UPDATE own SET a = 'z'", "ERROR 0A000")
	expectAnswer(t, conn, `INSERT INTO own VALUES (1, 'x', 7, 10) ON CONFLICT (k)
		DO UPDATE SET a = excluded.a, n = excluded.n, at = excluded.at, gone = excluded.gone`, "ERROR 0A000")
	step("BEGIN; UPDATE own SET a = a || '1'", "1|x1|5, 2|y1|1")
	step("INSERT INTO own (k, n, at) VALUES (1, 2, 10), (2, 7, 9), (3, 3, 1)", "1|x1|7, 2|y1|1, 3|NULL|3")
	step("SAVEPOINT s; DELETE FROM own WHERE n > 2", "2|y1|1")
	step("INSERT INTO own (k, n, at) VALUES (1, 4, 10), (3, 4, 0)", "1|NULL|4, 2|y1|1")
	step("ROLLBACK TO s; UPDATE own SET a = a || '2' WHERE n = 7", "1|x12|7, 2|y1|1, 3|NULL|3")
	// The transaction's rows are merged into the first record, and lose against the second.
	for _, record := range []string{`{"k":1,"n":100,"at":10}`, `{"k":2,"a":"z","n":100,"at":11}`} {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "own", Value: []byte(record)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitAnswer(t, other, "SELECT k, a, n FROM own ORDER BY k", "1|x|105\n2|z|101")
	step("SELECT", "1|x12|107, 2|z|101, 3|NULL|3")
	step("COMMIT", "1|x12|107, 2|z|101, 3|NULL|3")
	scripted(t, conn, "BEGIN\nALTER TABLE own ADD b int\nUPDATE own SET b = 1\nSELECT FROM own -- 0A000\nROLLBACK")

	// Each of a transaction's rows can inherit a long value, for which its queries must pay.
	script(t, conn, "INSERT INTO own VALUES (4, repeat('x', 1000000), 0, 0)")
	script(t, conn, "BEGIN; SET LOCAL memory_limit = '16MB'; INSERT INTO own (k, n, at) SELECT 4, 1, i FROM generate_series(1, 100) i")
	scripted(t, conn, "SELECT count(*) FROM own -- 53200\nROLLBACK")

	table = "clocks"
	script(t, conn, "CREATE TABLE clocks (k int PRIMARY KEY, a text, n int, m int) WITH ("+with+
		`, stream.topic = idle, mode = upsert, config = '{"upsertConfig":{"comparisonColumns":["n","m"]}}')`)
	step("INSERT INTO clocks VALUES (1, 'first', 5, NULL)", "1|first|5")
	step("BEGIN; INSERT INTO clocks VALUES (1, 'other clock', NULL, 1), (1, 'late', 4, NULL)", "1|other clock|5")
	step("UPDATE clocks SET a = upper(a)", "1|OTHER CLOCK|5")
	step("COMMIT", "1|OTHER CLOCK|5")
}
