package session_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/sql"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func openSession(t testing.TB, e *session.Engine, opt session.Options) *session.Session {
	t.Helper()
	opt.User, opt.Database = cmp.Or(opt.User, "admin"), testengine.Database
	s, err := e.Open(opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// answer is the result of a statement. Its rows are formatted with | between cells.
type answer struct {
	rows    []string
	notices []stmt.Notice
	changes []settings.ParamStatus
	columns bool // the statement returns rows
	tag     string
}

var ctx = context.Background()

// ask runs a statement to completion and returns its result.
func ask(s *session.Session, text string) (*answer, error) {
	stmts, err := s.Parse(text)
	if err != nil {
		return nil, err
	}
	return askParsed(s, stmts)
}

func askParsed(s *session.Session, stmts []sql.Statement) (*answer, error) {
	var a *answer
	for i := range stmts {
		p, err := s.Prepare(ctx, &stmts[i], nil)
		if err != nil {
			return nil, err
		}
		if a, err = execute(ctx, s, p); err != nil {
			return nil, err
		}
	}
	return a, nil
}

func execute(ctx context.Context, s *session.Session, p *stmt.Prepared) (_ *answer, err error) {
	defer sqlerr.RecoverAbort(&err) // as front ends do while they format rows
	r, err := s.Execute(ctx, p, nil, session.ExecuteOptions{})
	if err != nil {
		return nil, err
	}
	defer r.Close()
	a := &answer{columns: r.Columns() != nil}
	for {
		b, err := r.Next()
		if err != nil {
			return nil, err
		}
		if b == nil {
			break
		}
		for i := range b.N {
			var cells []string
			for _, v := range b.Cols {
				cells = append(cells, string(textio.FormatText(nil, r.FnContext(), v, i)))
			}
			a.rows = append(a.rows, strings.Join(cells, "|"))
		}
	}
	err = r.Finish()
	a.notices, a.changes, a.tag = r.Notices(), r.ParamChanges(), r.Tag(int64(len(a.rows)))
	return a, err
}

func mustAsk(t *testing.T, s *session.Session, text string) string {
	t.Helper()
	a, err := ask(s, text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return strings.Join(a.rows, "\n")
}

// TestPlansDependOnTheSession runs the same SQL under settings that change its meaning. The plan
// cache must not reuse a plan across them.
func TestPlansDependOnTheSession(t *testing.T) {
	e := testengine.New(t).Engine(session.Config{})
	f := func(sql string, opt session.Options, set, want string) {
		t.Helper()
		s := openSession(t, e, opt)
		if set != "" {
			mustAsk(t, s, set)
		}
		for range 2 {
			if got := mustAsk(t, s, sql); got != want {
				t.Errorf("%s after %q: %s, want %s", sql, set, got, want)
			}
		}
	}
	pg, pinot := session.Options{}, session.Options{Dialect: fn.Pinot, DefaultLimit: 2}
	const zone = "SELECT timestamptz '2024-07-01 12:00' = '2024-07-01 10:00+00'"
	f(zone, pg, "", "f")
	f(zone, pg, "SET timezone = 'Europe/Paris'", "t")
	f(zone, pg, "", "f")
	const limit = "SELECT n FROM numbers WHERE n < 3"
	f(limit, pg, "", "0\n1\n2")
	f(limit, pinot, "", "0\n1")
	const path = "SELECT count(*) FROM pg_class WHERE oid = 'tables'::regclass"
	f(path, pg, "SET search_path = information_schema", "1")
	if _, err := ask(openSession(t, e, pg), path); sqlerr.Code(err) != sqlerr.UndefinedTable {
		t.Errorf("another search path: %v", err)
	}
	away := openSession(t, e, pg)
	mustAsk(t, away, "SET search_path = pg_catalog")
	if _, err := ask(away, limit); sqlerr.Code(err) != sqlerr.UndefinedTable {
		t.Errorf("a table outside the search path: %v", err)
	}
	f("SELECT min(n) FROM public.numbers", pg, "SET search_path = pg_catalog", "0")
	f("SELECT timestamptz '2024-07-01 12:00' = '2024-07-01 15:00+00'", pg, "SET timezone = 'UTC+3'", "t")
	const settings = "SELECT current_setting('application_name'), current_user"
	f(settings, pg, "SET application_name = 'a'", "a|admin")
	f(settings, pg, "SET application_name = 'b'", "b|admin")
}

func TestPlansDependOnParameterTypes(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	f := func(types []schema.Type, want schema.Type) {
		t.Helper()
		stmts, err := s.Parse("SELECT $1")
		if err != nil {
			t.Fatal(err)
		}
		p, err := s.Prepare(context.Background(), &stmts[0], types)
		if err != nil || p.ParamTypes[0] != want {
			t.Errorf("given %v: %v, %v", types, p.ParamTypes, err)
		}
	}
	f(nil, schema.Text)
	f([]schema.Type{schema.Int32}, schema.Int32)
	f([]schema.Type{schema.Int32.AsList()}, schema.Int32.AsList())
	f([]schema.Type{{}}, schema.Text)
}

// TestStoredStatementsOutliveTables recreates the table that a prepared statement reads. The
// statement must keep working as long as its result columns stay the same.
func TestStoredStatementsOutliveTables(t *testing.T) {
	c := testengine.New(t)
	s := openSession(t, c.Engine(session.Config{}), session.Options{})
	stmts, err := s.Parse("SELECT * FROM numbers WHERE n = '7'")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Store(context.Background(), "p", &stmts[0], nil); err != nil {
		t.Fatal(err)
	}
	f := func(want, code string) {
		t.Helper()
		p, err := s.Stored("p")
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			a, err := execute(context.Background(), s, p)
			if code != "" && sqlerr.Code(err) != code {
				t.Errorf("error %v, want SQLSTATE %s", err, code)
			}
			if code == "" && (err != nil || strings.Join(a.rows, "\n") != want) {
				t.Errorf("%v, %v; want %s", a, err, want)
			}
		}
	}
	f("7", "")
	c.Put(t, "numbers", []schema.Field{{ID: 5, Name: "n", Type: schema.Int64}}, []string{"7"}, []string{"7"}, []string{"8"})
	f("7\n7", "")
	c.Put(t, "numbers", []schema.Field{{ID: 5, Name: "n", Type: schema.Text}}, []string{"7"})
	f("", sqlerr.FeatureNotSupported)
	c.Put(t, "numbers", []schema.Field{{ID: 1, Name: "n", Type: schema.Int64}, {ID: 2, Name: "m", Type: schema.Int64}}, []string{"7", "8"})
	f("", sqlerr.FeatureNotSupported)
	c.Put(t, "numbers", []schema.Field{{ID: 1, Name: "m", Type: schema.Int64}})
	f("", sqlerr.UndefinedColumn)
	c.Put(t, "numbers", []schema.Field{{ID: 1, Name: "n", Type: schema.Int64}}, []string{"7"})
	f("7", "")
}

func TestExplainAnalyze(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	got := mustAsk(t, s, "EXPLAIN ANALYZE SELECT product, count(*) FROM events WHERE qty = 3 GROUP BY product")
	for _, want := range []string{"events", "Filter: (qty = 3)", "Rows: 1", "Servers: 1 queried, 1 responded",
		"Segments: 0 pruned by broker, 1 queried", "Documents: 1 scanned of 3", "Execution Time: ", " rows=1 loops=1)"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	if got := mustAsk(t, s, "EXPLAIN (COSTS off) SELECT id FROM events"); strings.Contains(got, "Execution Time") {
		t.Errorf("EXPLAIN ran the statement:\n%s", got)
	}
	f := func(sql, code string) {
		t.Helper()
		if _, err := ask(s, sql); sqlerr.Code(err) != code {
			t.Errorf("%s: %v, want SQLSTATE %s", sql, err, code)
		}
	}
	f("EXPLAIN (FORMAT word) SELECT 1", sqlerr.InvalidParameter)
	f("EXPLAIN (NONSENSE) SELECT 1", sqlerr.SyntaxError)
	f("EXPLAIN (ANALYZE maybe) SELECT 1", sqlerr.InvalidParameter)
	f("EXPLAIN INSERT INTO events VALUES (1)", sqlerr.FeatureNotSupported)
	f("EXPLAIN SELECT nosuch FROM events", sqlerr.UndefinedColumn)
	f("EXPLAIN ANALYZE SELECT 1 / (id - 1) FROM events", sqlerr.DivisionByZero)
}

const timeoutMessage = "canceling statement due to statement timeout"

// longStatement returns a megabyte of SQL.
func longStatement() string {
	return "SELECT 1 WHERE " + strings.Repeat("1 = 1 AND ", 100_000) + "true"
}

// TestTimeoutInterruptsComputation runs in real time, because the clock of a synctest bubble does
// not advance while a goroutine is running.
func TestTimeoutInterruptsComputation(t *testing.T) {
	e := testengine.New(t).Engine(session.Config{})
	f := func(timeout, sql string) {
		t.Helper()
		s := openSession(t, e, session.Options{})
		mustAsk(t, s, "BEGIN; SET LOCAL statement_timeout = "+timeout)
		start := testutil.CPUTime()
		if _, err := ask(s, sql); sqlerr.Code(err) != sqlerr.QueryCanceled || !strings.Contains(err.Error(), timeoutMessage) {
			t.Errorf("%.80s: %v, want a statement timeout", sql, err)
		}
		if used := testutil.CPUTime() - start; used > 30*time.Second {
			t.Errorf("%.80s ended after %v of CPU time", sql, used)
		}
		// ROLLBACK resets statement_timeout, which even SELECT 1 could exceed on a loaded machine.
		if got := mustAsk(t, s, "ROLLBACK; SELECT 1"); got != "1" {
			t.Errorf("afterwards: %s", got)
		}
	}
	f("50", "SELECT count(*) FROM numbers a, numbers b, numbers c WHERE a.n + b.n + c.n = -1")
	f("50", "SELECT jsonb_path_exists('1', ('$' || repeat(' ? (exists($[0,0,0,0,0,0,0,0]', 12) || ' ? (@ == 2)' || repeat('))', 12))::jsonpath)")
	f("1", longStatement()) // the timeout covers parsing and planning
}

// TestLimits runs on a virtual clock, so only statements that wait can time out.
func TestLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := testengine.New(t).Engine(session.Config{MaxStatementTime: 300 * time.Millisecond})
		f := func(set, sql, code, text string) {
			t.Helper()
			s := openSession(t, e, session.Options{})
			if set != "" {
				mustAsk(t, s, set)
			}
			start := time.Now()
			_, err := ask(s, sql)
			if sqlerr.Code(err) != code || !strings.Contains(err.Error(), text) {
				t.Errorf("%s after %q: %v, want SQLSTATE %s", sql, set, err, code)
			}
			if took := time.Since(start); took > 300*time.Millisecond {
				t.Errorf("%s ended after %v", sql, took)
			}
			if got, err := ask(s, "SELECT 1"); err != nil || strings.Join(got.rows, "\n") != "1" {
				t.Errorf("afterwards: %v, %v", got, err)
			}
		}
		f("SET statement_timeout = 50", "SELECT * FROM stuck", sqlerr.QueryCanceled, timeoutMessage)
		f("SET statement_timeout = 50", "SELECT pg_sleep(100)", sqlerr.QueryCanceled, timeoutMessage)
		f("SET statement_timeout = 50", "EXPLAIN ANALYZE SELECT * FROM stuck", sqlerr.QueryCanceled, timeoutMessage)
		f("", "SELECT * FROM stuck", sqlerr.QueryCanceled, timeoutMessage)
		f("SET statement_timeout = '1h'", "SELECT * FROM stuck", sqlerr.QueryCanceled, timeoutMessage)
		f("SET memory_limit = '64kB'", "SELECT a.n FROM numbers a JOIN numbers b ON a.n = b.n ORDER BY a.n", sqlerr.OutOfMemory, "")
		f("SET memory_limit = '64kB'", "SELECT n, count(*) FROM numbers GROUP BY n", sqlerr.OutOfMemory, "")
		f("", "SELECT 1 / (id - 1) FROM events", sqlerr.DivisionByZero, "division")
		// The memory limit covers parsing and planning.
		f("SET memory_limit = '1MB'", longStatement(), sqlerr.OutOfMemory, "1 MB")
		// SQL functions must check the memory limit before they allocate a large result.
		f("SET memory_limit = '16MB'", "SELECT length(replace(repeat('x', 100000), 'x', repeat('y', 100000)))", sqlerr.OutOfMemory, "16 MB")
		f("SET memory_limit = '16MB'", "SELECT repeat('x', 100000000 + id::int) FROM events", sqlerr.OutOfMemory, "16 MB")
	})
}

// TestBlockedStatements checks that the error for a statement that a workload rule blocks names
// that rule.
func TestBlockedStatements(t *testing.T) {
	rules := resource.ParseRules(map[string]string{resource.BlockPrefix + "no_numbers": "user=bob; text=*from numbers*"})
	e := testengine.New(t).Engine(session.Config{Rules: func() *resource.Rules { return rules }})
	bob, eve := openSession(t, e, session.Options{User: "bob"}), openSession(t, e, session.Options{User: "eve"})
	const query = "SELECT count(*)  FROM Numbers"
	if _, err := ask(bob, query); sqlerr.Code(err) != sqlerr.InsufficientPrivilege || !strings.Contains(err.Error(), `"no_numbers"`) {
		t.Errorf("a blocked statement: %v", err)
	}
	mustAsk(t, bob, "SELECT 1")
	mustAsk(t, eve, query)
	rules = nil
	mustAsk(t, bob, query)
}

// TestBlockedShape blocks a statement by the fingerprint in the query log, as an operator
// would.
func TestBlockedShape(t *testing.T) {
	var rules *resource.Rules
	e := testengine.New(t).Engine(session.Config{Rules: func() *resource.Rules { return rules }, LogsQueries: enabled})
	s := openSession(t, e, session.Options{User: "bob"})
	mustAsk(t, s, "SELECT count(*) FROM numbers WHERE n IN (1, 2) -- why?")
	rules = resource.ParseRules(map[string]string{resource.BlockPrefix + "x": "shape=" + session.TakeQueryLog(e)[0][0]})
	if _, err := ask(s, "SELECT count(*) FROM numbers\n WHERE n IN (3, 4, 5)"); sqlerr.Code(err) != sqlerr.InsufficientPrivilege {
		t.Errorf("other constants: %v", err)
	}
	mustAsk(t, s, "SELECT count(*) FROM numbers WHERE n = 1")
}

// TestWorkloadClassByScannedRows checks a workload class that is selected by the number of scanned rows. It must
// limit a table scan, but not a query without tables.
func TestWorkloadClassByScannedRows(t *testing.T) {
	rules := resource.ParseRules(map[string]string{resource.LanePrefix + "scans": "rows=10; slots=1; queue=0"})
	e := testengine.New(t).Engine(session.Config{Rules: func() *resource.Rules { return rules }})
	const scan = "SELECT sum(n) FROM numbers"
	one, two := openSession(t, e, session.Options{}), openSession(t, e, session.Options{})
	stmts, err := one.Parse(scan)
	if err != nil {
		t.Fatal(err)
	}
	p, err := one.Prepare(t.Context(), &stmts[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	running, err := one.Execute(t.Context(), p, nil, session.ExecuteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ask(two, scan); sqlerr.Code(err) != sqlerr.TooManyConnections || !strings.Contains(err.Error(), "scans") {
		t.Errorf("a second scan: %v", err)
	}
	mustAsk(t, two, "SELECT 1")
	running.Close()
	mustAsk(t, two, scan)
}

// TestWideRowsAreComputedAFewAtATime checks that expressions with very large results are evaluated
// in small batches. Evaluating all rows at once would exceed the memory limit.
func TestWideRowsAreComputedAFewAtATime(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	mustAsk(t, s, "SET memory_limit = '32MB'")
	rows := testutil.Scale(40, 200) // each row computes strings of 1 MB
	sql := fmt.Sprintf("SELECT max(length(repeat('x', 1000000 + g))), count(*) FROM generate_series(1, %d) g WHERE repeat('y', 1000000 + g) <> ''", rows)
	if got := mustAsk(t, s, sql); got != fmt.Sprintf("%d|%d", 1000000+rows, rows) {
		t.Errorf("%s", got)
	}
}

func TestStoppedTableIsNoticed(t *testing.T) {
	c := testengine.New(t)
	c.Stop("a partition is stopped")
	a, err := ask(openSession(t, c.Engine(session.Config{}), session.Options{}), "SELECT count(*) FROM numbers")
	if err != nil || fmt.Sprint(a.notices) != "[{NOTICE 01A02 a partition is stopped}]" {
		t.Errorf("notices %v, %v", a.notices, err)
	}
}

func TestPartialResults(t *testing.T) {
	c := testengine.New(t)
	s := openSession(t, c.Engine(session.Config{}), session.Options{})
	c.MarkSegmentsUnavailable("numbers__0__1")
	if _, err := ask(s, "SELECT count(*) FROM numbers"); sqlerr.Code(err) != sqlerr.IOError {
		t.Errorf("partial result without allow_partial: %v", err)
	}
	mustAsk(t, s, "SET allow_partial = on")
	a, err := ask(s, "SELECT count(*) FROM numbers")
	if err != nil {
		t.Fatal(err)
	}
	if len(a.notices) != 1 || a.notices[0].Code != sqlerr.PartialResult || a.notices[0].Severity != "WARNING" ||
		!strings.Contains(a.notices[0].Message, "numbers__0__1") {
		t.Errorf("notices %v", a.notices)
	}
	partial := func(value string) []settings.ParamStatus {
		return []settings.ParamStatus{{Name: "alluvium.partial", Value: value}}
	}
	if fmt.Sprint(a.changes) != fmt.Sprint(partial("on")) {
		t.Errorf("parameters %v", a.changes)
	}
	c.MarkSegmentsUnavailable()
	for i, want := range [][]settings.ParamStatus{partial("off"), nil} {
		if a, err = ask(s, "SELECT count(*) FROM numbers"); err != nil || fmt.Sprint(a.changes) != fmt.Sprint(want) {
			t.Errorf("complete result %d: parameters %v, %v", i, a.changes, err)
		}
	}
}

func TestRunningAndCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := testengine.New(t).Engine(session.Config{})
		s := openSession(t, e, session.Options{Remote: "here", Params: map[string]string{"application_name": "test"}})
		errs := make(chan error)
		go func() {
			_, err := ask(s, "SELECT * FROM stuck")
			errs <- err
		}()
		q := waitForQuery(t, e)
		pid, _ := s.Key()
		if q.SQL != "SELECT * FROM stuck" || q.PID != pid || q.User != "admin" || q.App != "test" || q.Remote != "here" {
			t.Errorf("running %+v", q)
		}
		if e.Cancel("nothing", "") || e.Cancel(q.ID, "somebody else") || !e.Cancel(q.ID, "") {
			t.Error("cancellation by id")
		}
		if err := <-errs; sqlerr.Code(err) != sqlerr.QueryCanceled || !strings.Contains(err.Error(), "user request") {
			t.Errorf("error %v", err)
		}
		if n := len(e.Running()); n != 0 {
			t.Errorf("%d statements still run", n)
		}
		go func() {
			_, err := ask(s, "SELECT * FROM stuck")
			errs <- err
		}()
		waitForQuery(t, e)
		reader := openSession(t, e, session.Options{User: "bob", Reader: true})
		if got := mustAsk(t, reader, fmt.Sprintf("SELECT pg_cancel_backend(%d), current_setting('is_superuser')", pid)); got != "f|off" {
			t.Errorf("a non-administrator canceled another user's statement: %s", got)
		}
		other := openSession(t, e, session.Options{})
		if got := mustAsk(t, other, fmt.Sprintf("SELECT pg_cancel_backend(%d)", pid)); got != "t" {
			t.Errorf("pg_cancel_backend: %s", got)
		}
		if err := <-errs; sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("error %v", err)
		}
	})
}

// waitForQuery waits until every goroutine in the synctest bubble is blocked, and returns the
// running statement.
func waitForQuery(t *testing.T, e *session.Engine) session.RunningQuery {
	t.Helper()
	synctest.Wait()
	running := e.Running()
	if len(running) == 0 {
		t.Fatalf("no statement is running; sessions: %+v", e.Activities())
	}
	return running[0]
}

// TestCallerCancellation cancels the caller's context, as a disconnecting HTTP client does.
func TestCallerCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := testengine.New(t).Engine(session.Config{})
		s := openSession(t, e, session.Options{})
		stmts, err := s.Parse("SELECT * FROM stuck")
		if err != nil {
			t.Fatal(err)
		}
		p, err := s.Prepare(context.Background(), &stmts[0], nil)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeoutCause(context.Background(), 20*time.Millisecond, errors.New("gone"))
		defer cancel()
		if _, err := execute(ctx, s, p); sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("error %v", err)
		}
	})
}

// TestManySessions runs concurrent sessions while tables change and running queries are listed.
func TestManySessions(t *testing.T) {
	c := testengine.New(t)
	e := c.Engine(session.Config{PlanCacheSize: 8})
	var wg sync.WaitGroup
	for i := range 8 {
		s := openSession(t, e, session.Options{})
		wg.Go(func() {
			for k := range 25 {
				name := fmt.Sprintf("app%d", k)
				a, err := ask(s,
					fmt.Sprintf("SET application_name = '%s'; SELECT sum(n) + %d, set_config('timezone', 'Asia/Tokyo', false) FROM numbers",
						name, i*k%12))
				if err != nil || a.rows[0] != fmt.Sprintf("%d|Asia/Tokyo", 49995000+i*k%12) {
					t.Errorf("session %d: %v, %v", i, a, err)
					return
				}
				e.Running()
			}
		})
	}
	for i := range 20 {
		c.Put(t, "other", []schema.Field{{ID: 1, Name: "x", Type: schema.Int64}}, []string{fmt.Sprint(i)})
	}
	wg.Wait()
}

func TestLookupTableNames(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	for table, code := range map[string]string{
		"events": "", "public.events": "", testengine.Database + ".public.events": "",
		".": sqlerr.InvalidParameter, "events.": sqlerr.InvalidParameter, ".events": sqlerr.InvalidParameter,
		"a.b.public.events": sqlerr.InvalidParameter,
	} {
		_, err := ask(s, "SELECT lookup('"+table+"', 'product', 'qty', qty) FROM events")
		if (err != nil || code != "") && sqlerr.Code(err) != code {
			t.Errorf("%q: got %v, want SQLSTATE %q", table, err, code)
		}
	}
}

func TestInspectionInReadOnlyRequest(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{ReadsOnly: true})
	for text, want := range map[string]string{"SHOW TABLES": "numbers", "DESCRIBE numbers": "bigint", "SHOW CREATE TABLE numbers": "CREATE TABLE"} {
		if got := mustAsk(t, s, text); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want it to contain %q", text, got, want)
		}
	}
}

func TestEndedRequestRunsNoCommand(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	p := prepareText(t, s, "SHOW TimeZone")
	ended, cancel := context.WithCancelCause(ctx)
	cancel(session.ErrTerminated)
	if _, err := execute(ended, s, p); sqlerr.Code(err) != sqlerr.AdminShutdown {
		t.Errorf("got %v, want the error of a terminated session", err)
	}
}

func TestStartupParametersMustBeUTF8(t *testing.T) {
	params := map[string]string{"commit_message": "\xff"}
	_, err := testengine.NewWritable(t, session.Config{}).Open(session.Options{User: "admin", Database: testengine.Database, Params: params})
	if sqlerr.Code(err) != "22021" {
		t.Errorf("got %v, want SQLSTATE 22021", err)
	}
}
