package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment/temporal/temporaltest"
)

// bucketCluster is three servers and a broker whose fragments can be made to fail.
type bucketCluster struct {
	scatter.Servers
	t     *testing.T
	first *cluster
	conn  *pgx.Conn
	// failing is the ID of the server that fails all fragments, if any.
	failing atomic.Value
	// interrupt, if set, makes the next fragment that sends rows to other servers fail. The
	// function is called instead of running that fragment.
	interrupt atomic.Pointer[func()]
	// finalized counts the query fragments that computed final instead of partial aggregates.
	finalized atomic.Int64
}

func newBucketCluster(t *testing.T) *bucketCluster {
	first := startServers(t, 3, 1, func(*cluster) {})[0]
	dialer := scatter.NewDialer(testSecret, api.WithDialer(memnet.Dial))
	t.Cleanup(func() { dialer.Close() })
	c := &bucketCluster{Servers: dialer, t: t, first: first}
	c.conn = connectTo(t, first.ctl, c)
	return c
}

func (c *bucketCluster) Server(st *clusterview.State, id string) (scatter.Server, error) {
	srv, err := c.Servers.Server(st, id)
	return &bucketServer{srv, c, id}, err
}

type bucketServer struct {
	scatter.Server
	c  *bucketCluster
	id string
}

func (s *bucketServer) Execute(ctx context.Context, id string, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	if s.c.failing.Load() == s.id {
		return stats.Leaf{}, errors.New("connection refused")
	}
	if f.Sends != nil {
		if interrupt := s.c.interrupt.Swap(nil); interrupt != nil {
			(*interrupt)()
			return stats.Leaf{}, errors.New("connection refused")
		}
	}
	if f.Pushdown != nil {
		s.c.finalized.Add(1)
	}
	return s.Server.Execute(ctx, id, f, emit)
}

func (c *bucketCluster) exec(statements ...string) {
	c.t.Helper()
	for _, sql := range statements {
		if _, err := c.conn.Exec(c.t.Context(), sql); err != nil {
			c.t.Fatalf("%s: %v", sql, err)
		}
	}
}

// rows returns the sorted rows of a query.
func (c *bucketCluster) rows(sql string) []string {
	c.t.Helper()
	text, err := rowsText(c.conn, sql)
	if err != nil {
		c.t.Fatalf("%s: %v", sql, err)
	}
	return slices.Sorted(strings.Lines(text))
}

func (c *bucketCluster) explain(sql string) string {
	c.t.Helper()
	return strings.Join(c.rows("EXPLAIN ANALYZE "+sql), "")
}

func (c *bucketCluster) seal(table string) { (&crashing{cluster: c.first}).seal(table) }

// createPair creates the temporal tables name_one, with one bucket, and name_many with the options.
func (c *bucketCluster) createPair(name, columns, options string) {
	const create = "CREATE TABLE %s (%s) WITH SYSTEM VERSIONING WITH (%s)"
	c.exec(fmt.Sprintf(create, name+"_one", columns, "replication = 3"), fmt.Sprintf(create, name+"_many", columns, options))
}

// compare runs a statement with "_one" and with "_many" in place of "#", and expects the same rows.
func (c *bucketCluster) compare(statements ...string) {
	c.t.Helper()
	for _, sql := range statements {
		want, got := c.rows(strings.ReplaceAll(sql, "#", "_one")), c.rows(strings.ReplaceAll(sql, "#", "_many"))
		if !slices.Equal(got, want) {
			c.t.Errorf("%s:\n got %.600s\nwant %.600s", sql, fmt.Sprint(got), fmt.Sprint(want))
		}
	}
}

// TestTemporalModelOnSeveralServers compares random histories with the model. No statement may fail,
// even if one replica does.
func TestTemporalModelOnSeveralServers(t *testing.T) {
	testutil.SlowUnlessRace(t)
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newBucketCluster(t)
		for seed := range uint64(testutil.Scale(2, *temporalProgrammes)) {
			r := rand.New(rand.NewPCG(seed, 6))
			tab := temporaltest.NewTable(t, c.conn, fmt.Sprint("h", seed), seed, nil, temporaltest.Buckets(2+r.IntN(7)), "replication = 2")
			tab.Keys = 3 + r.IntN(6)
			for range 4 + r.IntN(4) {
				tab.Step(t)
				if r.IntN(3) == 0 {
					c.seal(tab.Name)
				}
				tab.Check(t, uint64(len(tab.Commits)))
			}
			c.exec("SET exchange = on")
			tab.CheckAll(t)
			c.exec("RESET exchange")
			c.failing.Store(c.first.id)
			tab.CheckAll(t)
			c.failing.Store("")
			c.exec("DROP TABLE " + tab.Name)
		}
	})
}

// TestBucketPruning checks that constants of various types select the bucket that has their rows.
func TestBucketPruning(t *testing.T) {
	testutil.SlowUnlessRace(t)
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newBucketCluster(t)
		for i, x := range []struct {
			typ, value       string
			pruned, unpruned []string
		}{
			{"smallint", "i", []string{"7", "7::int8", "'7'", "(SELECT 7)"}, []string{"7.0", "7::float8", "7.5", "100000", "NULL"}},
			{"bigint", "-i", []string{"-7", "-7::int2"}, []string{"-7.00"}},
			{"numeric(8,2)", "i / 2.0", []string{"3.50", "3.5", "7"}, []string{"3.500", "3.501", "3.5::float8", "3.5::numeric(5,1)"}},
			{"numeric", "i * 10.0", []string{"70", "70.000", "0"}, nil},
			{"real", "i / 2.0", []string{"3.5::real", "'-0'"}, []string{"3.5", "7"}},
			{"varchar(5)", "i", []string{"'7'", "'7'::text"}, []string{"'7 '::char(3)"}},
			{"char(4)", "i", nil, []string{"'7'", "'7 '", "'7'::text"}},
			{"date", "DATE '2024-01-01' + i", []string{"'2024-01-08'"}, []string{"TIMESTAMP '2024-01-08'"}},
		} {
			name := fmt.Sprint("t", i)
			c.createPair(name, "k "+x.typ+", f int, PRIMARY KEY (k, f)", "buckets = 6")
			c.compare("INSERT INTO " + name + "# SELECT " + x.value + ", f FROM generate_series(0, 20) i, generate_series(1, 3) f")
			for _, v := range slices.Concat(x.pruned, x.unpruned) {
				for _, where := range []string{"k = ? AND f = 1", "? = k AND f IN (2, 3, NULL)", "k = ?", "(k, f) IN ((?, 1), (?, 3))",
					"k = ? AND f = 1 OR f = 2", "k = ? AND f NOT IN (1, 5)", "(k, f) IN (VALUES (?::" + x.typ + ", 2))"} {
					if v != "100000" || !strings.Contains(where, "::") { // skip casts of the out-of-range value 100000
						c.compare("SELECT k::text, f FROM " + name + "# WHERE " + strings.ReplaceAll(where, "?", v))
					}
				}
			}
			for _, v := range x.pruned {
				c.checkOneBucket("SELECT * FROM " + name + "_many WHERE f = 1 AND k = " + v)
			}
		}
		c.exec("PREPARE p (int8, int2) AS SELECT k FROM t0_many WHERE k = $1 AND f = $2")
		for k := range 8 {
			sql := fmt.Sprintf("EXECUTE p (%d, 2)", k)
			if got := c.rows(sql); !slices.Equal(got, []string{fmt.Sprintln(k)}) {
				t.Errorf("%s: %q", sql, got)
			}
			c.checkOneBucket(sql)
		}
	})
}

// checkOneBucket expects a query on a table without sealed segments to read a single bucket.
func (c *bucketCluster) checkOneBucket(sql string) {
	c.t.Helper()
	plan := c.explain(sql)
	if got := regexp.MustCompile(`Server_test_\d: (\d+) segments`).FindAllStringSubmatch(plan, -1); len(got) != 1 || got[0][1] != "1" {
		c.t.Errorf("%s does not read one bucket:\n%s", sql, plan)
	}
}

// TestBucketJoins checks that joins and aggregations on tables with several hash buckets return the
// same rows as on single-bucket tables.
func TestBucketJoins(t *testing.T) {
	testutil.SlowUnlessRace(t)
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newBucketCluster(t)
		const columns = "k int, f int, v int, vf date, vt date, PERIOD FOR VALID_TIME (vf, vt), "
		c.createPair("a", columns+"KEY (k, f)", "buckets = 6, replication = 2")
		c.createPair("b", columns+"KEY (k, f)", "buckets = 6, replication = 3")
		c.createPair("single", columns+"KEY (k, f)", "buckets = 6, replication = 1")
		c.createPair("fewer", columns+"KEY (k, f)", "buckets = 5")
		c.createPair("swapped", columns+"KEY (f, k)", "buckets = 6")
		for i, name := range []string{"a", "b", "single", "fewer", "swapped"} {
			// Store more than 50,000 rows, the size at which servers send join build sides directly
			// to each other. Most of the rows are superseded by later ones.
			c.compare(fmt.Sprintf("PUT INTO %s# SELECT i %% 101 + %d, i %% 7, nullif(i %% 13, 0), DATE '2024-01-01' + i %% 2, 'infinity' FROM generate_series(1, 51000) i", name, i))
		}
		const on, sums = " ON x.k = y.k AND x.f = y.f", "SELECT count(*), sum(x.v), sum(y.v), sum(x.k * y.v) FROM "
		check := func(others ...string) {
			t.Helper()
			for _, y := range others {
				y += "# y"
				c.compare(sums+"a# x JOIN "+y+on, sums+y+" LEFT JOIN a# x"+on, sums+"a# x FULL JOIN "+y+on+" AND x.v < y.v",
					sums+"a# x JOIN "+y+" ON x.k = y.f AND x.f = y.k", sums+"a# x JOIN "+y+" ON x.k = y.k",
					sums+"(SELECT * FROM a# WHERE k = 9 AND f = 2) x FULL JOIN "+y+on,
					sums+"a# x SEQUENCED LEFT JOIN "+y+on, sums+"a# x ASOF JOIN "+y+on+" AND x.vf WITHIN y.VALID_TIME",
					sums+"a# x JOIN "+y+on+" JOIN b# z ON z.k = y.k AND z.f = y.f WHERE z.v > 3",
					"SELECT count(*) FROM a# x WHERE NOT EXISTS (SELECT FROM "+y+" WHERE x.k = y.k AND x.f = y.f)",
					"SELECT count(*) FROM a# x WHERE (k, f) NOT IN (SELECT k, f FROM "+y+")",
					"SELECT y.k, y.f, count(*) FROM a# x LEFT JOIN "+y+on+" GROUP BY 1, 2")
			}
			c.compare("SELECT k, f, sum(v) FROM a# GROUP BY f, k HAVING count(*) > 1 ORDER BY 3, 1, 2 LIMIT 50", "SELECT k, sum(v) FROM a# GROUP BY k",
				"SELECT k, f, count(*) FROM a# FOR SYSTEM_TIME EVENTS GROUP BY k, f", "SELECT k, f, sum(v) OVER (PARTITION BY k, f) FROM a#")
		}
		before := c.finalized.Load()
		if c.rows("SELECT k, f, sum(v) FROM a_many GROUP BY k, f"); c.finalized.Load() < before+2 {
			t.Error("the servers did not finalize their groups")
		}
		for _, exchange := range []string{"auto", "on", "off"} {
			c.exec("SET exchange = " + exchange)
			check("b", "single", "fewer", "swapped")
			if plan := c.explain(sums + "a_many x LEFT JOIN b_many y" + on); strings.Contains(plan, "buckets sent to") == (exchange == "off") {
				t.Errorf("exchange = %s:\n%s", exchange, plan)
			}
			c.exec("BEGIN")
			c.compare("UPDATE a# SET v = v + 1 WHERE k < 20", "DELETE FROM b# WHERE k = 9 AND f = 2",
				"DELETE FROM a# WHERE k = 11", "TRUNCATE single#", "PUT INTO single# SELECT * FROM a#")
			check("b", "single")
			c.exec("ROLLBACK")
			c.seal("a_many")
		}

		// If a server fails, a transaction must still see its uncommitted rows on the bucket's
		// other replicas. If a partial result omits a bucket, it must omit that bucket's
		// uncommitted rows too.
		c.exec("BEGIN")
		c.compare("UPDATE a# SET v = -1 WHERE k < 50", "UPDATE single# FOR PORTION OF VALID_TIME FROM '2025-01-01' TO 'infinity' SET v = -1")
		const keys = "SELECT k, f, count(*), sum(v) FROM single_many GROUP BY k, f"
		all := c.rows(keys)
		c.failing.Store(c.first.id)
		check("b")
		c.exec("SET allow_partial = on")
		some := c.rows(keys)
		if len(some) == 0 || len(some) == len(all) || slices.ContainsFunc(some, func(row string) bool { return !slices.Contains(all, row) }) {
			t.Errorf("a partial result has %d of %d keys, or part of a key", len(some), len(all))
		}
	})
}

// TestExchangeRetryKeepsSnapshot commits to two tables after a statement has read the first one, and
// makes the exchange that reads the second one restart.
func TestExchangeRetryKeepsSnapshot(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newBucketCluster(t)
		writer := connectTo(t, c.first.ctl, c.Servers)
		for _, table := range []string{"a", "b"} {
			c.exec("CREATE TABLE "+table+" (k int) WITH (buckets = 3)", "INSERT INTO "+table+" SELECT generate_series(1, 9)")
		}
		c.exec("SET exchange = on", "SET result_cache = off")
		const sql = "SELECT k, count(*) FROM b WHERE k >= (SELECT max(k) FROM a) GROUP BY k"
		for _, write := range []string{"INSERT INTO a VALUES (10); INSERT INTO b VALUES (10)", "DELETE FROM a WHERE k > 5; DELETE FROM b WHERE k > 5"} {
			want := c.rows(sql)
			commit := func() {
				if _, err := writer.Exec(t.Context(), "BEGIN; "+write+"; COMMIT"); err != nil {
					t.Error(err)
				}
				// Let virtual time pass, so that the reading query's broker learns of the commit.
				time.Sleep(100 * time.Millisecond)
			}
			c.interrupt.Store(&commit)
			if got := c.rows(sql); !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", write, got, want)
			}
			if c.interrupt.Load() != nil {
				t.Fatal("the query has no exchange")
			}
		}
	})
}
