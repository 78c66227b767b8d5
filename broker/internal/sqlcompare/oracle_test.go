package sqlcompare

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

var oracleTime = flag.Duration("oracle-time", 0, "run each oracle test for this long, starting at -seed, or at a fresh seed if that is 0")

// maxFindings is the number of failing statements after which the test stops, because further
// failures usually have the same cause.
const maxFindings = 10

// TestOracleQueries checks on in-memory tables that optimizer rules do not change the results of
// random queries. It uses random statistics so that cost-based rules fire even on tiny tables.
func TestOracleQueries(t *testing.T) {
	testutil.Slow(t)
	runOracle(t, 16, func(t *testing.T, o *oracle, seed uint64) {
		d := NewDataset(seed, 0)
		c := testengine.New(t)
		for i, table := range d.Tables {
			putTable(t, c, table, int(seed+uint64(i))%(len(table.Rows)+1))
		}
		if seed%2 == 1 {
			c.MarkOffline()
		}
		s, err := c.Engine(session.Config{Statistics: randomStatistics(seed)}).Open(session.Options{User: "admin", Database: testengine.Database})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		o.load(t, localEngine{s, c}, d)
		for i := range uint64(100) {
			o.check(t, d.Query(seed<<16+i), "", seed<<16+i)
		}
	})
}

// TestOracleExchanges checks on three servers that exchanges do not change the results of random queries.
// With random statistics, the cost model chooses other plans than those that are forced.
func TestOracleExchanges(t *testing.T) {
	testutil.Slow(t)
	runOracle(t, 3, func(t *testing.T, o *oracle, seed uint64) {
		d := NewDataset(seed, 0)
		c := testengine.New(t)
		for _, table := range d.Tables {
			putTable(t, c, table, len(table.Rows)/3, len(table.Rows)*2/3)
		}
		c.Spread(3, nil)
		s, err := c.Engine(session.Config{Statistics: randomStatistics(seed)}).Open(session.Options{User: "admin", Database: testengine.Database})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		o.load(t, localEngine{s, c}, d)
		o.exchanges = true
		for i := range uint64(150) {
			o.check(t, d.exchangeQuery(seed<<16+i), "", seed<<16+i)
		}
		if c.Exchanged() < 50 {
			t.Errorf("only %d plans had exchanges", c.Exchanged())
		}
	})
}

// TestOracleCluster is like TestOracleExchanges, but on real servers, and with writes. One server is in
// the broker's node, and two are reached through gRPC.
func TestOracleCluster(t *testing.T) {
	testutil.Slow(t)
	n, ours := startCluster(t, 3)
	runOracle(t, 1, func(t *testing.T, o *oracle, seed uint64) {
		d := NewDataset(seed, 0)
		space := fmt.Sprint("s", seed)
		mustRun(t, ours, "CREATE SCHEMA "+space, "SET search_path = "+space)
		for _, table := range d.Tables {
			mustRun(t, ours, table.statements()[0]+" WITH (buckets = 3)")
			for i := range table.Rows { // each INSERT chooses a bucket
				row := Table{Name: table.Name, Cols: table.Cols, Rows: table.Rows[i : i+1]}
				if mustRun(t, ours, row.statements()[1]); i == len(table.Rows)/2 {
					seal(t, n, space+"."+table.Name)
				}
			}
		}
		o.load(t, ours, d)
		o.exchanges = true
		for i := range uint64(150) {
			statement, written := d.exchangeQuery(seed<<16+i), ""
			if i%8 == 0 {
				statement, written = d.Write(seed<<16 + i)
			}
			o.check(t, statement, written, seed<<16+i)
		}
		mustRun(t, ours, "SET exchange = on")
		explained := ours.query("EXPLAIN TABLE ta UNION TABLE tb UNION TABLE tc UNION TABLE td")
		if !slices.ContainsFunc(explained.Rows, func(row []string) bool {
			return strings.Contains(row[0], "Servers: ") && strings.Contains(row[0], ", ")
		}) {
			t.Errorf("the tables do not span servers:\n%s", explained)
		}
		mustRun(t, ours, "DROP SCHEMA "+space+" CASCADE")
	})
}

// exchangeQuery generates a query, often of a kind that has a special distributed plan.
func (d *Dataset) exchangeQuery(seed uint64) *Syntax {
	if seed%3 == 2 {
		r := rand.New(rand.NewPCG(seed, 71))
		return oneOf(r, scatterQuery, quantifiedQuery, paddedKeyQuery, rowFunctionQuery, gapFillQuery, oneGroupQuery,
			lateralQuery, lateralQuery, correlatedQuery, correlatedQuery, nestedQuery, nestedQuery, materializedQuery, materializedQuery, groupedSetQuery)(r)
	}
	if seed%16 == 12 {
		return d.grammar(rand.New(rand.NewPCG(seed, 73)), 0).rowReport()
	}
	if seed%16 == 4 {
		return d.grammar(rand.New(rand.NewPCG(seed, 67)), 0).inSubqueryReport()
	}
	switch seed % 8 {
	case 3:
		return d.distinctQuery(seed)
	case 7:
		return d.limitedQuery(seed)
	case 1:
		return d.rankingQuery(seed)
	case 5:
		return d.sharedCTEQuery(seed)
	case 6:
		return d.unnestQuery(seed)
	case 2:
		return d.equiJoinQuery(seed)
	}
	return d.Query(seed)
}

// groupedSetQuery generates a set operation whose inputs may need no final aggregation.
func groupedSetQuery(r *rand.Rand) *Syntax {
	keys := oneOf(r, "k", "s", "v % 3", "k, s")
	input := func() *Syntax {
		return seq("(SELECT ", keys, " FROM ", oneOf(r, "ta", "tb", "tc", "td"), oneOf(r, "", " WHERE v > 1"), " GROUP BY ",
			oneOf(r, keys, keys, keys, "ROLLUP ("+keys+")"), oneOf(r, "", "", "", " HAVING count(*) > 1", " ORDER BY "+keys+" LIMIT 2"), ")")
	}
	return seq(input(), oneOf(r, " UNION ", " INTERSECT ", " EXCEPT "), oneOf(r, "", "", "ALL "), input())
}

// equiJoinQuery generates a join that can get a runtime filter, heavy keys, or a build side from a stage.
func (d *Dataset) equiJoinQuery(seed uint64) *Syntax {
	r := rand.New(rand.NewPCG(seed, 61))
	input := func() string {
		return oneOf(r, "ta", "tb", "tc", "td", "c", "c", "(SELECT k, v, s FROM ta UNION ALL SELECT v, k, s FROM tb)",
			"(SELECT k, max(v) v, min(s) s FROM td GROUP BY k HAVING count(*) < 3)", "(SELECT DISTINCT ON (k) k, v, s FROM tb ORDER BY k, v, s)",
			"(SELECT k, min(v) v, max(s) s FROM ta WHERE k IN (SELECT v FROM c) GROUP BY k)")
	}
	on := oneOf(r, "a.k = b.k", "a.k = b.v", "a.s = b.s", "a.k = b.k AND a.v <> b.v", "a.k = b.k AND a.v = b.v")
	join := seq(" FROM ", input(), " a ", oneOf(r, "", "", "LEFT", "RIGHT", "FULL"), " JOIN ", input(), " b ON ", on)
	return seq("WITH c AS MATERIALIZED (SELECT k, v, s FROM tc) ", oneOf(r,
		seq("SELECT a.k, a.s, b.v", join),
		seq("SELECT ", oneOf(r, "a.k", "b.k"), ", count(*), sum(b.v)", join, " GROUP BY 1"),
		seq("SELECT a.k, b.v + (SELECT max(v) FROM ", input(), " z), CASE WHEN a.k > 99 THEN (SELECT k FROM ta) END", join),
		seq("SELECT k FROM ", input(), " a GROUP BY k HAVING sum(v) > (SELECT min(v) FROM ", input(), " z)"),
		seq("SELECT v, count(*) FROM ", input(), " a GROUP BY 1"),
		seq("SELECT a.k, a.s FROM ", input(), " a WHERE ", oneOf(r, "", "NOT"), " EXISTS (SELECT FROM ", input(), " b WHERE ", on, ")")))
}

// unnestQuery generates a lateral join with a set-returning function.
func (d *Dataset) unnestQuery(seed uint64) *Syntax {
	r := rand.New(rand.NewPCG(seed, 59))
	left := oneOf(r, "ta", "tb", "(SELECT k, max(v) v, min(s) s FROM tc GROUP BY k)", "(SELECT * FROM ta UNION ALL SELECT * FROM td)")
	call := oneOf(r, "unnest(ARRAY[a.k, a.v, NULL]) WITH ORDINALITY e (x, i)", "generate_series(1, a.v % 4) WITH ORDINALITY e (x, i)",
		"unnest(string_to_array(a.s, NULL)) WITH ORDINALITY e (c, x)", "unnest(ARRAY[a.k], ARRAY[a.v, 1]) e (x, y)",
		"unnest(ARRAY[a.v::numeric(9, 2)]) WITH ORDINALITY e (c, x)",
		"jsonb_each(jsonb_build_object('k', a.k, 's', a.s)) WITH ORDINALITY e (c, y, x)")
	on := oneOf(r, "true", "true", "x > 1", "x = a.k", "x <> a.v", "x < (SELECT count(*) FROM td WHERE td.k = a.v)")
	from := seq(" FROM ", left, " a ", oneOf(r, "", "", "LEFT"), " JOIN ", call, " ON ", on,
		oneOf(r, "", "", " JOIN tb b ON b.k = x", ", generate_series(x % 3, a.k % 3) g",
			" LEFT JOIN generate_series(0, 2) step ON step < x", " RIGHT JOIN (SELECT 2 * h step FROM generate_series(0, 2) h) z ON step > x"))
	return oneOf(r, seq("SELECT a.s, e.*", from), seq("SELECT count(*), sum(x) FILTER (WHERE a.s > 'a')", from),
		seq("SELECT ", oneOf(r, "x", "a.k"), ", count(*), max(a.v + x)", from, " GROUP BY 1"))
}

// rankingQuery generates window functions that share no partition key.
func (d *Dataset) rankingQuery(seed uint64) *Syntax {
	r := rand.New(rand.NewPCG(seed, 47))
	order := func() string {
		return "ORDER BY " + oneOf(r, "k", "s", "n * v", "j", "f", "ts", "(v - 2) * 0::float8", "ARRAY[k, v]") + oneOf(r, "", " DESC", " NULLS FIRST", ", n DESC")
	}
	// Some functions distinguish peers. They share one order, in which peers are identical rows.
	const columns = "k, v, n, s, j, f, ts"
	strict := order() + ", " + columns
	var calls []*Syntax
	for range 1 + r.IntN(3) {
		aggregate := oneOf(r, "count(*)", "count(s)", "sum(v)", "sum(n)", "sum(k::bigint)", "max(s)") + oneOf(r, "", "", " FILTER (WHERE f)")
		calls = append(calls, oneOf(r,
			seq(oneOf(r, "rank", "dense_rank", "percent_rank", "cume_dist"), "() OVER (", order(), ")"),
			seq(oneOf(r, "row_number()", "ntile(1)", "ntile(3)", "ntile(4)", "ntile(50)", "lag(v)"), " OVER (", strict, ")"),
			seq(aggregate, " OVER (", oneOf(r, order(), order()+" GROUPS UNBOUNDED PRECEDING", strict+" ROWS UNBOUNDED PRECEDING"), ")"),
			seq(aggregate, " OVER (", oneOf(r, "", "", "PARTITION BY s", "PARTITION BY k"), ")")))
	}
	from := oneOf(r, "ta", "tb WHERE k + v > 9", "tc WHERE k + v = 3", "ta JOIN (SELECT k FROM tb) b USING (k)",
		"(SELECT DISTINCT "+columns+" FROM td) g", "(SELECT * FROM ta UNION ALL SELECT * FROM td) u")
	return seq("SELECT k, v, n, s, ", commaList(calls), " FROM ", from)
}

// limitedQuery generates operators over a sorted subquery, which one server must finish.
func (d *Dataset) limitedQuery(seed uint64) *Syntax {
	r := rand.New(rand.NewPCG(seed, 59))
	from := oneOf(r, "ta", "tb WHERE k > 9", "tc JOIN (SELECT k FROM tb) b USING (k)", "(SELECT k, s, max(v) v FROM td GROUP BY 1, 2) g")
	order := oneOf(r, "s, k, v", "v DESC, s, k")
	// PostgreSQL keeps the subquery's order within a group only if it hashes the groups.
	inOrder := &Syntax{postgres: []any{" ORDER BY ", order}}
	top := seq("(SELECT k, v, s FROM ", from, " ORDER BY ", order, oneOf(r, "", " LIMIT 5", " OFFSET 2", " LIMIT 9 OFFSET 1"), ") a")
	return oneOf(r,
		seq("SELECT k, v, s, row_number() OVER () FROM ", top),
		seq("SELECT k, string_agg(s || v, ','", inOrder, ") FROM ", top, " GROUP BY k"),
		seq("SELECT count(*), sum(v + (SELECT max(k) FROM tb)) FROM ", top, oneOf(r, "", " GROUP BY s", " GROUP BY ROLLUP (s, k)")),
		seq("SELECT k, v, s, row_number() OVER () FROM ", top, " WHERE k NOT IN (SELECT k FROM tb WHERE k > 2)"),
		seq("SELECT 1 FROM ", top, " JOIN tb b ON a.k < b.k LIMIT 4 OFFSET 2"),
		seq("SELECT k, s FROM ", top, oneOf(r, " UNION", " UNION ALL", " EXCEPT"), " SELECT k, s FROM tb"),
		seq("SELECT a.s, b.v FROM ", top, oneOf(r, "", " LEFT", " RIGHT", " FULL"), " JOIN tb b ON a.k ", oneOf(r, "=", "<"), " b.k",
			oneOf(r, "", " AND a.v + b.v > (SELECT min(k) FROM tc)")))
}

// sharedCTEQuery generates a query that reads its CTEs in several places.
func (d *Dataset) sharedCTEQuery(seed uint64) *Syntax {
	r := rand.New(rand.NewPCG(seed, 53))
	read := func(tables ...string) *Syntax {
		a, b := oneOf(r, tables...), oneOf(r, tables...)
		return oneOf(r,
			seq("SELECT k, count(*)::int v FROM ", a, " GROUP BY k"),
			seq("SELECT b.k, a.v FROM ", a, " a ", oneOf(r, "", "LEFT", "FULL"), " JOIN ", b, " b ON a.k = b.", oneOf(r, "k", "v")),
			seq("SELECT b.k, a.v FROM ", a, " a JOIN (SELECT k, min(v) v FROM ", b, " GROUP BY k) b ON a.v ", oneOf(r, "=", ">"), " b.v"),
			seq("SELECT k, v FROM ", a, oneOf(r, " UNION ALL", " UNION", " EXCEPT"), " SELECT v, k FROM ", b),
			seq("SELECT k, v FROM ", a, " WHERE v ", oneOf(r, "IN (SELECT k", "NOT IN (SELECT k", "< (SELECT count(DISTINCT k)"), " FROM ", b, ")"),
			seq("SELECT k, (SELECT ", oneOf(r, "max(v)", "count(*)::int"), " FROM ", b, oneOf(r, "", " WHERE k > 9"), ") v FROM ", a),
			seq("SELECT (SELECT count(*)::int FROM ", a, ") k, (SELECT min(v) FROM ", b, ") v"))
	}
	return seq("WITH c AS MATERIALIZED (", read("ta", "tb"), "), e AS MATERIALIZED (", read("c", "c", "tc"), ") ", read("c", "e", "e"))
}

// distinctQuery generates an aggregation with DISTINCT calls, which Dataset.Query rarely does.
func (d *Dataset) distinctQuery(seed uint64) *Syntax {
	r := rand.New(rand.NewPCG(seed, 43))
	var calls []*Syntax
	for i := range 1 + r.IntN(4) {
		call := oneOf(r, "count(DISTINCT k)", "count(DISTINCT s)", "count(DISTINCT t || u)", "count(DISTINCT ts)", "count(DISTINCT 1)", "count(DISTINCT f)",
			"sum(DISTINCT v)", "avg(DISTINCT n)", "count(DISTINCT n * v)", "count(DISTINCT (v - 2) * 0::float8)", "count(DISTINCT j)")
		if i > 0 && r.IntN(5) > 0 {
			call = oneOf(r, "count(*)", "sum(n)", "avg(w)", "min(s)", "max(ts)", "bool_or(f)", "median(v)")
		}
		calls = append(calls, seq(call, oneOf(r, "", "", "", " FILTER (WHERE f)", " FILTER (WHERE w > 1)")))
	}
	r.Shuffle(len(calls), func(i, k int) { calls[i], calls[k] = calls[k], calls[i] })
	from := oneOf(r, "ta", "tb", "tc WHERE k > 9", "td WHERE k + v > 9", "ta JOIN (SELECT k, w x FROM tb) b USING (k)",
		"tc FULL JOIN (SELECT s, w x FROM td) b USING (s)", "(SELECT * FROM ta UNION ALL SELECT * FROM td) u")
	keys := oneOf(r, [2]string{}, [2]string{"k, ", "k"}, [2]string{"s, v, ", "s, v"}, [2]string{"s, k, ", "ROLLUP (s, k)"},
		[2]string{"t, f, grouping(t, f), ", "CUBE (t, f)"}, [2]string{"k, u, ", "k, ROLLUP (u)"}, [2]string{"k, s, ", "GROUPING SETS (k, s, k)"},
		[2]string{"", "GROUPING SETS ((), ())"})
	if keys[1] != "" {
		from += " GROUP BY " + keys[1]
	}
	return seq("SELECT ", keys[0], commaList(calls), " FROM ", from)
}

// TestOracleStatements is like TestOracleQueries, but runs on a standalone node so that it can also
// test views, INSERT, UPDATE and DELETE.
func TestOracleStatements(t *testing.T) {
	testutil.Slow(t)
	n, ours := startCluster(t, 1)
	runOracle(t, 2, func(t *testing.T, o *oracle, seed uint64) {
		d := NewDataset(seed, 3)
		space := fmt.Sprint("s", seed)
		mustRun(t, ours, "CREATE SCHEMA "+space, "SET search_path = "+space)
		for i, table := range d.Tables {
			mustRun(t, ours, append(table.statements(), table.insertBadRow())...)
			// Seal about half of the tables, because the planner gets statistics only from sealed
			// segments.
			if seed>>i&1 == 1 {
				seal(t, n, space+"."+table.Name)
			}
			mustRun(t, ours, table.deleteBadRow())
		}
		for _, v := range d.Views {
			if res := ours.query("CREATE VIEW " + v.Name + " AS " + v.Query.String()); res.Error != "" {
				d.Views = d.Views[:slices.IndexFunc(d.Views, func(x View) bool { return x.Name == v.Name })]
				break // omit the remaining views too, because they may depend on the rejected one
			}
		}
		o.load(t, ours, d)
		for i := range uint64(120) {
			if i%2 == 0 {
				o.check(t, d.Query(seed<<16+i), "", seed<<16+i)
			} else {
				statement, table := d.Write(seed<<16 + i)
				o.check(t, statement, table, seed<<16+i)
			}
		}
		// Servers order conditions by selectivity, so a guard is at risk only if it removes few rows.
		large := Table{Name: "large"}
		mustRun(t, ours, append(largeTable(large.Name), large.insertBadRow())...)
		if seed%2 == 1 {
			seal(t, n, space+"."+large.Name)
		}
		mustRun(t, ours, large.deleteBadRow())
		if o.theirs != nil {
			mustRun(t, o.theirs, largeTable(large.Name)...)
		}
		for i := range uint64(30) {
			o.check(t, d.scanQuery(seed<<16+i, large.Name), "", seed<<16+i)
		}
		mustRun(t, ours, "DROP SCHEMA "+space+" CASCADE")
	})
}

const adminPassword = "the-password-of-a-test"

// startCluster starts a standalone node and, if servers is more than 1, further servers that join it.
func startCluster(t *testing.T, servers int) (first *node.Node, ours postgres) {
	t.Helper()
	const anyPort = "127.0.0.1:0"
	cfg := node.Config{
		ControllerAddr: anyPort, ControllerGRPCAddr: anyPort, RaftAddr: anyPort, BrokerAddr: anyPort,
		PGAddr: anyPort, ServerAddr: anyPort, ServerHTTPAddr: anyPort, MinionAddr: anyPort,
		AdminPassword: adminPassword, Secret: "the secret of a cluster under test", DeepStore: "file://" + t.TempDir(),
		DrainTime: 5 * time.Second, Logger: slog.New(slog.DiscardHandler),
	}
	start := node.StartStandalone
	for range servers {
		cfg.DataDir = t.TempDir()
		n, err := start(context.Background(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Close)
		testutil.Eventually(t, func() error {
			if components, ready := n.Health(); !ready {
				return fmt.Errorf("the node is not ready: %v", components)
			}
			return nil
		})
		if first == nil {
			first, start, cfg.Controllers = n, node.StartServer, []string{n.Addr("controller-grpc-addr")}
		}
	}
	testutil.Eventually(t, func() (err error) {
		ours.conn, err = pgconn.Connect(t.Context(), "postgres://admin:"+adminPassword+"@"+first.Addr("pg-addr")+"/alluvium?sslmode=disable")
		return err
	})
	t.Cleanup(func() { ours.conn.Close(context.Background()) })
	return first, ours
}

func seal(t *testing.T, n *node.Node, table string) {
	t.Helper()
	resp, err := http.Post("http://admin:"+adminPassword+"@"+n.Addr("controller-addr")+"/tables/"+table+"/forceCommit", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("sealing %s: %s", table, resp.Status)
	}
}

// runOracle calls round for a number of fixed seeds, or for -oracle-time.
func runOracle(t *testing.T, rounds uint64, round func(t *testing.T, o *oracle, seed uint64)) {
	o := &oracle{errors: map[string]int{}}
	if *dsn != "" {
		o.theirs = openPostgres(t, *dsn)
	}
	first, deadline := *seed, time.Now().Add(*oracleTime)
	if first == 0 && *oracleTime > 0 {
		first = uint64(rand.Uint32())
	}
	more := func(seed uint64) bool {
		if *oracleTime > 0 {
			return time.Now().Before(deadline)
		}
		return seed < first+rounds
	}
	for seed := first; more(seed) && o.findings < maxFindings; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { round(t, o, seed) })
	}
	t.Logf("%d statements from seed %d: %d ran, %d of them returned rows, %d were compared with PostgreSQL; errors: %v",
		o.statements, first, o.ran, o.nonEmpty, o.compared, o.errors)
	if o.ran < o.statements*3/4 || o.nonEmpty < o.statements/3 {
		t.Error("too few statements ran and returned rows to test anything")
	}
}

// oracle checks that a statement has the same result with all optimizer rules disabled, with all
// enabled, with a random subset, and on PostgreSQL.
type oracle struct {
	ours    engine
	theirs  engine // the reference PostgreSQL server; nil without the -postgres flag
	dataset *Dataset
	// exchanges makes the oracle vary the setting of that name instead of the rules.
	exchanges bool

	statements, ran, nonEmpty, compared, findings int
	errors                                        map[string]int // number of errors by message
}

// load switches the oracle to dataset d, which the caller must already have loaded into Alluvium
// (o.ours).
func (o *oracle) load(t *testing.T, ours engine, d *Dataset) {
	t.Helper()
	o.ours, o.dataset = ours, d
	mustRun(t, ours, "SET statement_timeout = '10s'")
	if o.theirs == nil {
		return
	}
	mustRun(t, o.theirs, "SET jit = off; SET search_path = pg_temp; DISCARD TEMP")
	for _, table := range d.Tables {
		mustRun(t, o.theirs, table.statements()...)
	}
	for _, v := range d.Views {
		// If PostgreSQL rejects a view, it rejects the statements that read it, which are then not compared.
		o.theirs.query("CREATE VIEW " + v.Name + " AS " + v.Query.Postgres())
	}
}

func mustRun(t *testing.T, e engine, statements ...string) {
	t.Helper()
	for _, sql := range statements {
		if res := e.query(sql); res.Error != "" {
			t.Fatalf("%s: %s %s", sql, res.Error, res.Text)
		}
	}
}

// outcome is the result of a statement in one configuration.
type outcome struct {
	name string
	*Result
}

// check runs a statement and reports a shrunk version if the outcomes disagree. written is the table
// that the statement changes, or empty for a query.
func (o *oracle) check(t *testing.T, statement *Syntax, written string, seed uint64) {
	t.Helper()
	if o.findings >= maxFindings {
		return
	}
	subset := optrule.Set(rand.New(rand.NewPCG(seed, 41)).Uint64()) & optrule.All
	outcomes := o.run(statement, written, subset)
	o.count(outcomes)
	kind := disagreement(outcomes)
	if kind == "" {
		return
	}
	o.findings++
	statement.Shrink(func() bool { return disagreement(o.run(statement, written, subset)) == kind })
	var b strings.Builder
	for _, table := range o.dataset.Tables {
		fmt.Fprintf(&b, "%s;\n", strings.Join(table.statements(), "; "))
	}
	for _, v := range o.dataset.Views {
		fmt.Fprintf(&b, "CREATE VIEW %s AS %s;\n", v.Name, v.Query)
	}
	fmt.Fprintf(&b, "statement: %s;\n", statement)
	for _, out := range o.run(statement, written, subset) {
		fmt.Fprintf(&b, "-- %.300s %s <= %s\n", strings.ReplaceAll(out.String(), "\n", "; "), out.Text, out.name)
	}
	t.Errorf("%s\n%s", kind, b.String())
}

func (o *oracle) count(outcomes []outcome) {
	o.statements++
	if outcomes[0].Error != "" {
		o.errors[outcomes[0].Text]++
		return
	}
	o.ran++
	if len(outcomes[0].Rows) > 0 {
		o.nonEmpty++
	}
	if o.theirs != nil && outcomes[len(outcomes)-1].Error == "" {
		o.compared++
	}
}

func (o *oracle) run(statement *Syntax, written string, subset optrule.Set) []outcome {
	var outcomes []outcome
	for i, disabled := range []optrule.Set{optrule.All, 0, subset} {
		set := "SET disabled_planner_rules = '" + disabled.String() + "'"
		// For some of the random rule subsets, also run the joins on the broker instead of on the
		// servers.
		hoist := fmt.Sprint("SET leaf_joins = ", disabled != subset || subset%3 != 0)
		if o.exchanges {
			if set = "SET exchange = " + []string{"off", "on", "auto"}[i]; i == 0 || subset%3 != 0 {
				hoist = "SET leaf_joins = on"
			}
		}
		res := o.ours.query(set)
		if set += "; " + hoist; res.Error == "" {
			res = o.ours.query(hoist)
		}
		if res.Error == "" {
			res = execute(o.ours, statement.String(), written)
		} else {
			// The SET statements must never fail, so report a failure as an internal error.
			res.Error = sqlerr.InternalError
		}
		outcomes = append(outcomes, outcome{set, res})
	}
	if o.theirs != nil {
		outcomes = append(outcomes, outcome{postgresName, execute(o.theirs, statement.Postgres(), written)})
	}
	return outcomes
}

const postgresName = "PostgreSQL"

// execute runs a query and returns its normalized rows. If written names a table, sql is a write:
// execute runs it in a transaction, returns that table's new contents, and rolls back.
func execute(e engine, sql, written string) *Result {
	if written != "" {
		e.query("BEGIN")
		defer e.query("ROLLBACK")
		if res := e.query(sql); res.Error != "" {
			return res
		}
		sql = "SELECT * FROM " + written
	}
	res := e.query(sql)
	for _, row := range res.Rows {
		for i, v := range row {
			if strings.Contains(v, ".") {
				// Strip trailing zeros, because 1.2 and 1.20 are equal and either may be returned
				// as the key of their group.
				row[i] = strings.TrimSuffix(strings.TrimRight(v, "0"), ".")
			}
		}
	}
	if !ordered(sql) || strings.HasSuffix(sql, "WITH TIES") {
		res.Sort()
	}
	return res
}

// disagreement classifies how the outcomes differ, and returns "" if they agree.
func disagreement(outcomes []outcome) string {
	var rows *outcome
	var rejected string
	for i, out := range outcomes {
		switch {
		case out.Error == "" && rows == nil:
			rows = &outcomes[i]
		case out.Error == "":
			if !slices.EqualFunc(rows.Rows, out.Rows, slices.Equal) {
				return "different rows"
			}
		case out.name == postgresName:
			// Ignore PostgreSQL's errors. It lacks some features, such as FULL JOIN on an
			// inequality.
		case strings.HasPrefix(out.Error, "XX"):
			return "internal error"
		case out.Error == sqlerr.DivisionByZero, out.Error == sqlerr.InvalidText:
			return "error in a row that does not count"
		case out.Error == sqlerr.FeatureNotSupported && outcomes[0].Error == out.Error:
		case out.Error == sqlerr.CardinalityViolation, out.Error == sqlerr.QueryCanceled:
			// These errors are not bugs. The plan determines whether a scalar subquery with several
			// rows is evaluated at all, and whether the query times out.
		default:
			rejected = out.Error
		}
	}
	if rows != nil && rejected != "" {
		return "spurious error " + rejected
	}
	return ""
}

// randomStatistics returns statistics that depend on the seed and not on the data.
func randomStatistics(seed uint64) plan.StatisticsOf {
	return func(table uint32) plan.Statistics {
		r := rand.New(rand.NewPCG(seed, uint64(table)))
		if r.IntN(8) == 0 {
			return nil
		}
		return fakeStatistics{rows: math.Pow(10, float64(r.IntN(9))), seed: r.Uint64()}
	}
}

type fakeStatistics struct {
	rows float64
	seed uint64
}

func (s fakeStatistics) Rows() float64 { return s.rows }

func (s fakeStatistics) Column(id uint32) plan.ColumnStatistics {
	r := rand.New(rand.NewPCG(s.seed, uint64(id)))
	c := plan.ColumnStatistics{Distinct: math.Ceil(math.Pow(s.rows, oneOf(r, 0.2, 0.5, 0.9, 1))), Nulls: oneOf(r, 0, 0, 0.5)}
	if r.IntN(3) == 0 { // a heavy key
		hash := make([]uint64, 1)
		kernel.StableHashRows(hash, column.NewConst(column.IntValue(schema.Int32, r.Int64N(3)), 1))
		c.Distribution = func() *plan.Distribution { return &plan.Distribution{Hashed: map[uint64]float64{hash[0]: 0.5}} }
		c.Sample = func(time.Duration) {}
	}
	return c
}

func TestShrink(t *testing.T) {
	bug := seq("bug(", optional("x"), ")")
	statement := seq("SELECT ", conjunction([]*Syntax{seq("a"), bug, seq("b")}), optional(" LIMIT 1"))
	statement.Shrink(func() bool { return strings.Contains(statement.String(), "bug") })
	if got := statement.String(); got != "SELECT bug()" {
		t.Errorf("shrunk to %q", got)
	}
}
