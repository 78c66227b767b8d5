package session_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unsafe"
	"weak"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

func TestSessionBudget(t *testing.T) {
	for _, shape := range hostile.SessionShapes {
		t.Run(shape.Name, func(t *testing.T) {
			pool := resource.NewPool(4 << 20)
			s := openSession(t, testengine.NewWritable(t, session.Config{Memory: pool}), session.Options{})
			var err, ended error
			s.OnTermination(func(why error) { ended = why })
			text, runs := shape.Text(shape.Size/16), 0
			for ; err == nil && ended == nil && runs < 1000; runs++ {
				_, err = ask(s, hostile.ForRun(text, runs))
			}
			if sqlerr.Code(err) != sqlerr.OutOfMemory && sqlerr.Code(ended) != sqlerr.OutOfMemory {
				t.Fatalf("after %d runs: %v, want SQLSTATE 53200", runs, err)
			}
			if s.Close(); pool.Used() != 0 {
				t.Errorf("%d bytes are still charged", pool.Used())
			}
		})
	}
}

func TestCursorIsChargedForItsSnapshot(t *testing.T) {
	const cursors = 10
	pool := resource.NewPool(256 << 20)
	s := openSession(t, testengine.New(t).Engine(session.Config{Memory: pool}), session.Options{})
	name := snapshot.New("c", make([]snapshot.Table, 100_000)...).String()
	mustAsk(t, s, "BEGIN")
	for i := range cursors {
		mustAsk(t, s, fmt.Sprintf("SET snapshot = '%s'; DECLARE c%d CURSOR FOR SELECT 1; RESET snapshot", name, i))
	}
	mustAsk(t, s, "SELECT 1") // replaces the session's current request
	if want := int64(cursors * len(name)); s.HeldBytes() < want {
		t.Errorf("the session is charged %d bytes, want at least %d", s.HeldBytes(), want)
	}
}

// The syntax error shows whether the parser has run.
func TestShortTextIsChargedBeforeItIsParsed(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{Memory: resource.NewPool(4 << 20)}), session.Options{})
	if _, err := s.Parse("SELECT " + strings.Repeat("a+a,", 3000) + ")"); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want SQLSTATE 53200", err)
	}
}

// A name is a substring of its request, so whatever keeps a name must copy it or be charged for the request.
func TestRetainedRequestsAreCharged(t *testing.T) {
	const padding = 1 << 20
	for _, text := range []string{
		"prepare p as select 1", "declare c cursor with hold for select 1", "create temp table t (x int constraint k unique)",
		"create temp table t as select n, 1 x from numbers limit 1", "create temp view v as select 1 x", "set a.b = c", "set work_mem = 100", "listen c",
		"create temp table t as select x from (select 1 x) s", "select 1 x into temp t",
		"begin; savepoint s", "create temp table t (x int); create index i on t (x)",
		"begin; create schema s", "begin; create sequence s", "begin; create view v as select 1 x", "begin; create table t (x int)",
	} {
		pool := resource.NewPool(256 << 20)
		s := openSession(t, testengine.NewWritable(t, session.Config{Memory: pool}), session.Options{})
		request := text + ";" + strings.Repeat(" ", padding)
		alive := weak.Make(unsafe.StringData(request))
		mustAsk(t, s, request)
		mustAsk(t, s, "SELECT 1"+strings.Repeat(" ", 1000)) // replaces the session's current request
		if runtime.GC(); alive.Value() != nil && pool.Used() < padding/2 {
			t.Errorf("%s: the request is still in memory, but only %d bytes are charged", text, pool.Used())
		}
	}
}

// The key of the shared cache of compiled constraints is a table's whole definition.
func TestLargeDefinitionDoesNotOutliveItsSession(t *testing.T) {
	e := testengine.NewWritable(t, session.Config{})
	s := openSession(t, e, session.Options{})
	mustAsk(t, s, "CREATE TEMP TABLE t (s text DEFAULT '"+strings.Repeat("x", 9<<20)+"' CHECK (s <> ''))")
	stmts, err := s.Parse("INSERT INTO t VALUES ('a')")
	if err != nil {
		t.Fatal(err)
	}
	p, err := s.Prepare(t.Context(), &stmts[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	alive := weak.Make(unsafe.StringData(p.Tables[0].Schema.Fields[0].Default))
	mustAsk(t, s, "INSERT INTO t VALUES ('a'); DROP TABLE t")
	s.Close()
	if runtime.GC(); alive.Value() != nil {
		t.Error("the default is still in memory")
	}
	runtime.KeepAlive(e)
}

// fill prepares statements in s until its budget is exhausted.
func fill(t *testing.T, s *session.Session) {
	t.Helper()
	for i := range 1000 {
		if _, err := ask(s, fmt.Sprintf("PREPARE s%d AS SELECT repeat('x', 50000)", i)); err != nil {
			return
		}
	}
	t.Fatal("the budget is not exhausted")
}

func TestExhaustedSessionRecovers(t *testing.T) {
	pool := resource.NewPool(4 << 20)
	s := openSession(t, testengine.New(t).Engine(session.Config{Memory: pool}), session.Options{})
	fill(t, s)
	if mustAsk(t, s, "DEALLOCATE ALL; PREPARE p AS SELECT 1; EXECUTE p"); pool.Used() != 0 {
		t.Errorf("%d bytes are still charged", pool.Used())
	}
}

// The pool must reclaim memory from idle sessions, and from those of the user who holds the most.
func TestPoolEndsIdleSessions(t *testing.T) {
	for name, hold := range map[string]string{
		"prepared statements": "PREPARE p AS SELECT " + strings.Repeat("repeat('x', 50000), ", 10) + "1",
		"open cursors":        "BEGIN; DECLARE c NO SCROLL CURSOR FOR SELECT repeat('x', 1000) || i FROM generate_series(1, 200) i ORDER BY 1; MOVE c",
	} {
		t.Run(name, func(t *testing.T) {
			pool := resource.NewPool(16 << 20)
			e := testengine.New(t).Engine(session.Config{Memory: pool})
			for i := 0; pool.Used() < 13<<20; i++ {
				if i == 1000 {
					t.Fatalf("the sessions hold only %d bytes", pool.Used())
				}
				s := openSession(t, e, session.Options{User: "guest"})
				mustAsk(t, s, hold)
				s.OnTermination(func(error) { s.Close() })
			}
			mustAsk(t, openSession(t, e, session.Options{}), "SELECT length(repeat('x', 1000000 + n::int)) FROM generate_series(1, 1) n")
		})
	}
}

func TestWriteBuffersShareOneLimit(t *testing.T) {
	const tables, rowBytes = 8, 4 << 20
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)}), session.Options{})
	for i := range tables {
		mustAsk(t, s, fmt.Sprintf("CREATE TABLE t%d (s text)", i))
	}
	mustAsk(t, s, "BEGIN")
	var peak int64
	for i := range tables {
		mustAsk(t, s, fmt.Sprintf("INSERT INTO t%d VALUES (repeat('x', %d))", i, rowBytes))
		mustAsk(t, s, "SET a.b = c") // releases the plan of the INSERT
		peak = max(peak, s.HeldBytes())
	}
	if peak < 3*rowBytes || peak > 6*rowBytes {
		t.Errorf("the session held up to %d bytes", peak)
	}
}

func TestDeferredKeysAreCharged(t *testing.T) {
	const keyBytes = 1 << 20
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)}), session.Options{})
	for _, text := range []string{
		"CREATE TABLE p (s text PRIMARY KEY)", "CREATE TABLE c (s text REFERENCES p DEFERRABLE INITIALLY DEFERRED)",
		"BEGIN", fmt.Sprintf("INSERT INTO c VALUES (repeat('x', %d))", keyBytes), "SAVEPOINT empties_the_write_buffer",
	} {
		mustAsk(t, s, text)
	}
	if held := s.HeldBytes(); held < keyBytes/2 {
		t.Errorf("the session holds %d bytes", held)
	}
}

func TestReadSetIsCharged(t *testing.T) {
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)}), session.Options{})
	mustAsk(t, s, "CREATE TABLE p (n int PRIMARY KEY)")
	mustAsk(t, s, "CREATE TABLE c (n int REFERENCES p)")
	for i := range 200 { // one segment each
		mustAsk(t, s, fmt.Sprintf("INSERT INTO p VALUES (%d)", i))
	}
	mustAsk(t, s, "BEGIN")
	mustAsk(t, s, "INSERT INTO c TABLE p")
	held := s.HeldBytes()
	if mustAsk(t, s, "ROLLBACK"); held < s.HeldBytes()+32<<10 {
		t.Errorf("the session held %d bytes, and %d after the rollback", held, s.HeldBytes())
	}
}

func TestRowsThatAWriteKeepsAreCharged(t *testing.T) {
	const wide, series = "repeat('x', 100000)", " FROM generate_series(1, 2000) i"
	copies := ""
	for i := range 200 {
		copies += fmt.Sprintf(", g%d text GENERATED ALWAYS AS (s) STORED", i)
	}
	for name, c := range map[string]struct{ table, write string }{
		"rows for RETURNING":  {"(n int, s text)", "INSERT INTO t SELECT i, " + wide + series + " RETURNING n"},
		"result of RETURNING": {"(n int)", "WITH w AS (INSERT INTO t SELECT i" + series + " RETURNING " + wide + ") SELECT 1"},
		"generated columns":   {"(s text CHECK (s = '')" + copies + ")", "INSERT INTO t VALUES (repeat('x', 1000000))"},
	} {
		t.Run(name, func(t *testing.T) {
			s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(1 << 30)}), session.Options{})
			mustAsk(t, s, "CREATE TABLE t "+c.table)
			mustAsk(t, s, "SET memory_limit = '128MB'")
			if _, err := ask(s, c.write); sqlerr.Code(err) != sqlerr.OutOfMemory {
				t.Errorf("got %v, want an out-of-memory error", err)
			}
		})
	}
}

func TestEncodingOfATemporaryRowIsCharged(t *testing.T) {
	spill, err := resource.OpenSpill(vfs.NewMem(), "spill", 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	// The session's budget of 64 MiB has room for the row, but not for its encoding as well.
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(128 << 20), Spill: spill}), session.Options{})
	mustAsk(t, s, "CREATE TEMP TABLE t (a text, b text, c text, d text)")
	if _, err := ask(s, "INSERT INTO t SELECT s, s, s, s FROM repeat('x', 10000000) s"); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want an out-of-memory error", err)
	}
	mustAsk(t, s, "INSERT INTO t SELECT s, s FROM repeat('x', 10000000) s")
}

func TestKeyHashesAreCharged(t *testing.T) {
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)}), session.Options{})
	for _, text := range []string{
		"CREATE TABLE t (n int PRIMARY KEY)", "BEGIN", "INSERT INTO t SELECT generate_series(1, 100000)", "SAVEPOINT empties_the_write_buffer",
	} {
		mustAsk(t, s, text)
	}
	if held := s.HeldBytes(); held < 700_000 {
		t.Errorf("the session holds %d bytes", held)
	}
}

func TestStatementsArePlannedAgainAfterTemporaryDDL(t *testing.T) {
	s := openSession(t, testengine.NewWritable(t, session.Config{}), session.Options{})
	mustAsk(t, s, "CREATE TEMP TABLE t (c int); PREPARE put AS INSERT INTO t VALUES ($1); PREPARE get AS SELECT 1 / (c - 2) FROM t")
	mustAsk(t, s, "DROP TABLE t")
	if _, err := ask(s, "EXECUTE get"); sqlerr.Code(err) != sqlerr.UndefinedTable {
		t.Errorf("got %v, want SQLSTATE 42P01", err)
	}
	mustAsk(t, s, "CREATE TEMP TABLE t (c int); EXECUTE put(2)")
	if _, err := ask(s, "EXECUTE get"); sqlerr.Code(err) != sqlerr.DivisionByZero {
		t.Errorf("got %v, want the error of the new row", err)
	}
}

func TestPreparedExecuteIsChargedForColumns(t *testing.T) {
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)}), session.Options{})
	before := prepareText(t, s, "EXECUTE wide").Bytes()
	mustAsk(t, s, "PREPARE wide AS SELECT 1"+strings.Repeat(", 1", 1000))
	if grown := prepareText(t, s, "EXECUTE wide").Bytes() - before; grown < 32_000 {
		t.Errorf("1001 columns are charged %d bytes", grown)
	}
}

func TestPipelinedOutcomesAreCharged(t *testing.T) {
	const executions, rowBytes = 10, 100_000
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)}), session.Options{})
	mustAsk(t, s, "CREATE TABLE t (s text)")
	mustAsk(t, s, "BEGIN")
	p := prepareText(t, s, fmt.Sprintf("INSERT INTO t VALUES ($1) RETURNING repeat(s, %d)", rowBytes))
	params := []column.Value{column.TextValue("x")}
	pipeline := &stmt.Pipeline{Prepared: weak.Make(p), Following: func(int) [][]column.Value { return slices.Repeat([][]column.Value{params}, executions-1) }}
	for i := 1; i <= executions; i++ {
		r, err := s.Execute(ctx, p, params, session.ExecuteOptions{Pipeline: pipeline})
		if err != nil {
			t.Fatal(err)
		}
		if r.Close(); s.HeldBytes() > executions*rowBytes/2 != (i < executions) {
			t.Errorf("after execution %d, the session holds %d bytes", i, s.HeldBytes())
		}
	}
}

func prepareText(t *testing.T, s *session.Session, text string) *stmt.Prepared {
	t.Helper()
	stmts, err := s.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	p, err := s.Prepare(ctx, &stmts[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// A copy of the definition for each expression would take memory quadratic in the number of columns.
func TestStoredExpressionsShareOneDefinition(t *testing.T) {
	s := openSession(t, testengine.NewWritable(t, session.Config{}), session.Options{})
	mustAsk(t, s, "CREATE TABLE t (dropped int, n int, "+numbered(20, "c# int GENERATED ALWAYS AS (n + #) STORED CHECK (c# > 0)")+")")
	for _, setup := range []string{"SELECT 1", "ALTER TABLE t DROP dropped"} {
		mustAsk(t, s, setup)
		if kept := prepareText(t, s, "INSERT INTO t (n) VALUES (1)").KeptTables(); len(kept) > 2 {
			t.Errorf("after %s: the statement keeps %d definitions", setup, len(kept))
		}
	}
}

func TestCopiesOfTemporaryBlockListsAreCharged(t *testing.T) {
	const blocks, copies, blockBytes = 1000, 200, 32
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)}), session.Options{})
	mustAsk(t, s, "CREATE TEMP TABLE t (n int); BEGIN")
	for range blocks {
		mustAsk(t, s, "INSERT INTO t VALUES (1)")
	}
	before := s.HeldBytes()
	if before > 2<<20 {
		t.Errorf("the session holds %d bytes after ordinary inserts", before)
	}
	for range copies {
		mustAsk(t, s, "SAVEPOINT s; INSERT INTO t VALUES (1); ROLLBACK TO s; RELEASE s; INSERT INTO t VALUES (1)")
	}
	if added := s.HeldBytes() - before; added < copies*blocks*blockBytes {
		t.Errorf("the copies were charged %d bytes", added)
	}
}

func TestExpressionsOfATemporaryTableAreCharged(t *testing.T) {
	const bytes = 200_000
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)}), session.Options{})
	mustAsk(t, s, "CREATE TEMP TABLE t (a text DEFAULT '"+strings.Repeat("x", bytes)+"' || random())")
	mustAsk(t, s, "SELECT 1")
	if held := s.HeldBytes(); held < bytes/2 {
		t.Errorf("the session is charged for %d bytes", held)
	}
}

// The vectors of a block take memory even if it has only one row.
func TestSmallBlocksOfAWideTemporaryTableAreCharged(t *testing.T) {
	const columns, inserts = 1000, 20
	pool := resource.NewPool(256 << 20)
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: pool}), session.Options{})
	definitions := make([]string, columns)
	for i := range definitions {
		definitions[i] = fmt.Sprintf("c%d text[]", i)
	}
	mustAsk(t, s, "CREATE TEMP TABLE t ("+strings.Join(definitions, ", ")+")")
	before := pool.Used()
	for range inserts {
		mustAsk(t, s, "INSERT INTO t DEFAULT VALUES")
	}
	if got, least := pool.Used()-before, int64(inserts*columns*2*unsafe.Sizeof(column.Vector{})); got < least {
		t.Errorf("the rows count as %d bytes, but their vectors take %d", got, least)
	}
}

// The versions of a temporary table share an array of blocks, whose spare capacity can keep rows that were rolled back.
func TestRolledBackTemporaryRowsAreChargedOrFreed(t *testing.T) {
	const tables, rowBytes = 8, 4 << 20
	s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)}), session.Options{})
	before := testutil.LiveBytes()
	for i := range tables {
		insert := fmt.Sprintf("INSERT INTO t%d VALUES ", i)
		for _, text := range []string{
			fmt.Sprintf("CREATE TEMP TABLE t%d (s text)", i), insert + "('a')", insert + "('b')", insert + "('c')",
			"BEGIN", insert + fmt.Sprintf("(repeat('x', %d))", rowBytes), "ROLLBACK",
		} {
			mustAsk(t, s, text)
		}
	}
	if kept := testutil.LiveBytes() - before; kept-s.HeldBytes() > tables*rowBytes/2 {
		t.Errorf("the session keeps %d bytes, but is charged for %d", kept, s.HeldBytes())
	}
}

// The maps and slices of a session keep their capacity when they lose their elements, and so do copies of the maps.
func TestSpareCapacityIsChargedOrFreed(t *testing.T) {
	const n, tolerance = 8000, 100 << 10
	each := func(text string) (list []string) {
		for i := range n {
			list = append(list, strings.ReplaceAll(text, "#", fmt.Sprint(i)))
		}
		return list
	}
	for name, texts := range map[string][]string{
		"channels":            append(each("LISTEN c#"), "UNLISTEN *"),
		"prepared statements": append(each("PREPARE p# AS SELECT"), "DEALLOCATE ALL"),
		"settings":            slices.Concat(each("SET a.b# = c"), each("RESET a.b#")),
		"copies of settings":  slices.Concat(each("SET a.b# = c"), each("RESET a.b#"), []string{"BEGIN"}, each("SAVEPOINT s#")[:20]),
		"savepoints":          slices.Concat([]string{"BEGIN"}, each("SAVEPOINT s#")),
		"released savepoints": slices.Concat([]string{"BEGIN"}, each("SAVEPOINT s#"), []string{"RELEASE s1"}),
		"undone changes":      slices.Concat([]string{"CREATE TEMP TABLE t (n int); BEGIN; SAVEPOINT s"}, each("TRUNCATE t")[:3000], []string{"ROLLBACK TO s"}),
		"undone savepoints":   slices.Concat([]string{"BEGIN"}, each("SAVEPOINT s#"), []string{"ROLLBACK TO s1"}),
	} {
		t.Run(name, func(t *testing.T) {
			e := testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)})
			fillsCaches, s := openSession(t, e, session.Options{}), openSession(t, e, session.Options{})
			for _, text := range texts[max(len(texts)-500, 0):] {
				ask(fillsCaches, text) // may fail without the earlier texts
			}
			before := testutil.LiveBytes()
			for _, text := range texts {
				mustAsk(t, s, text)
			}
			if kept := testutil.LiveBytes() - before; kept-s.HeldBytes() > tolerance {
				t.Errorf("the session keeps %d bytes, but is charged for %d", kept, s.HeldBytes())
			}
		})
	}
}

// A statement keeps the values that some settings had when it was planned or started.
func TestSettingsThatStatementsKeepAreCharged(t *testing.T) {
	const statements, valueBytes = 100, 60_000
	for name, value := range map[string]string{"search_path": "public,a%sb", "system_time": "version%s1", "application_name": "a%sb"} {
		for _, keep := range []string{"PREPARE p%d AS SELECT 1", "DECLARE c%d NO SCROLL CURSOR FOR SELECT generate_series(1, 2)"} {
			s := openSession(t, testengine.NewWritable(t, session.Config{Memory: resource.NewPool(256 << 20)}), session.Options{})
			mustAsk(t, s, "CREATE TEMP TABLE bypasses_the_plan_cache (n int); BEGIN")
			before := testutil.LiveBytes()
			for i := range statements {
				if err := s.SetSetting(name, fmt.Sprintf(value, strings.Repeat(" ", valueBytes+i))); err != nil {
					t.Fatal(err)
				}
				mustAsk(t, s, fmt.Sprintf(keep, i))
			}
			if kept := testutil.LiveBytes() - before; kept-s.HeldBytes() > statements*valueBytes/3 {
				t.Errorf("%s, %s: the session keeps %d bytes, but is charged for %d", name, keep, kept, s.HeldBytes())
			}
		}
	}
}
