//go:build integration

package clustertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
)

const (
	// containerBytes is the memory at which a container's kernel would kill the process.
	containerBytes = 1 << 30
	// stallTime is how long the process may compute on all cores before it answers another user's small
	// query. It is CPU time, so that the verdict does not depend on what else the machine runs.
	stallTime = 5 * time.Second
	// starvationTime is how long the process may compute on all cores while it refuses another user's medium query
	// for lack of memory.
	starvationTime = 30 * time.Second
	// hangTimeout detects a process that neither computes nor responds.
	hangTimeout = 5 * time.Minute
)

// TestHostileUser lets a user without privileges attack a process from a few connections and in floods
// of hundreds. A second attacker may create objects. Meanwhile, another user logs in and runs small queries,
// and a third one runs queries of medium size.
// It runs only with -hostile-time.
func TestHostileUser(t *testing.T) {
	if hostile.Duration() == 0 {
		t.Skip("needs -hostile-time")
	}
	s := &standalone{t: t, dir: t.TempDir(), basePort: reservePorts(t)}
	cgroup, err := newMemoryCgroup(t, containerBytes)
	if err == nil {
		s.launcher = cgroup.launcher()
	} else {
		t.Logf("the memory limit is only sampled, because the kernel cannot enforce it: %v", err)
		s.env = []string{fmt.Sprint("GOMEMLIMIT=", resource.GoLimit(containerBytes))}
	}
	must(t, os.MkdirAll(s.files(), 0o750))
	t.Cleanup(s.kill)
	s.start()
	for _, sql := range []string{
		"CREATE TABLE numbers (n bigint)", "INSERT INTO numbers SELECT generate_series(1, 10000)", "GRANT SELECT ON numbers TO PUBLIC",
		"CREATE USER guest PASSWORD '" + Password + "'", "CREATE USER customer PASSWORD '" + Password + "'",
		"CREATE USER analyst PASSWORD '" + Password + "'",
		"ALTER ROLE guest SET statement_timeout = '1s'", "GRANT DASHBOARD ON DATABASE alluvium TO guest",
		"CREATE TABLE wide WITH (no_dictionary = s) AS SELECT repeat('x', 20000) || i s, array_fill(i::bigint, ARRAY[2500]) a, " +
			"jsonb_build_object('a', repeat('y', 20000) || i) d FROM generate_series(1, 1500) i",
		"ALTER TABLE wide ADD sealed int", "GRANT SELECT ON wide TO guest",
		"CREATE TABLE orders (n bigint)", "GRANT SELECT, INSERT ON orders TO customer",
		// The owner has more time, because its statements must succeed to have an effect.
		"CREATE USER owner PASSWORD '" + Password + "'", "ALTER ROLE owner SET statement_timeout = '20s'", "GRANT CREATE ON DATABASE alluvium TO owner",
	} {
		_, err := s.ask(t.Context(), sql)
		must(t, err)
	}

	seed := hostile.Seed()
	t.Logf("replay with -hostile-seed %d", seed)
	a := &attack{standalone: s, cgroup: cgroup, running: map[int]string{}}
	work := []func(context.Context){a.watchMemory, a.takeSnapshots, a.profileStalls, a.runSmallQueries, a.runRequests(rand.New(rand.NewPCG(seed, math.MaxUint64)))}
	work = append(work, a.runMediumQueries, func(ctx context.Context) { a.runFloods(ctx, rand.New(rand.NewPCG(seed, math.MaxUint64-1))) })
	work = append(work, func(ctx context.Context) { a.runStoredShapes(ctx, rand.New(rand.NewPCG(seed, math.MaxUint64-2))) })
	for i := range 4 {
		work = append(work, func(ctx context.Context) { a.runShapes(ctx, i, rand.New(rand.NewPCG(seed, uint64(i)))) })
	}
	stop := background(t, work...)
	for start := time.Now(); time.Since(start) < hostile.Duration() && !t.Failed(); {
		time.Sleep(100 * time.Millisecond)
	}
	a.ended = time.Now()
	stop()
	if s.launcher != nil && cgroup.kills() > 0 {
		t.Error("the kernel has killed the process because it exceeded the memory limit")
	}
	t.Logf("%d attacks, %d small queries, at most %d MiB", a.attacks, a.queries, a.peakBytes.Load()>>20)
	t.Logf("the slowest small query took %v, and the most CPU time during one was %v", a.slowest, a.mostCPU)
	t.Logf("%d medium queries succeeded, and %d were refused, at most %v of CPU time after a success", a.mediumQueries, a.refused, a.longestRefusal)
	s.kill()
	if t.Failed() {
		a.logStall()
		a.logSnapshot("last", a.last)
	}
	a.logSnapshot("highest", a.highest)
}

// attack is the state of TestHostileUser.
type attack struct {
	*standalone
	cgroup memoryCgroup // "" if there is none
	// Each of these fields is written by one goroutine.
	queries          int
	mediumQueries    int
	refused          int
	longestRefusal   time.Duration
	peakBytes        atomic.Int64
	slowest, mostCPU time.Duration
	last, highest    memorySnapshot
	queryStart       atomic.Int64 // the process's CPU time when the current small query began
	stall            stallProfile
	ended            time.Time

	mu      sync.Mutex
	running map[int]string // the shape that each attacker is running
	attacks int
}

// fail reports an error, unless it is due to the end of the test.
func (a *attack) fail(ctx context.Context, format string, args ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if ctx.Err() == nil {
		a.t.Errorf("%.500s\n\trunning: %v", fmt.Sprintf(format, args...), a.running)
	}
}

func (a *attack) connect(ctx context.Context, user string) (*pgconn.PgConn, error) {
	return pgconn.Connect(ctx, fmt.Sprintf("postgres://%s:%s@%s/alluvium?sslmode=disable", user, Password, a.addr("pg")))
}

// login retries, because the attacker can run out of connections, and because a busy machine can exceed
// the time limit of a login.
func (a *attack) login(ctx context.Context, user string) (*pgconn.PgConn, error) {
	ctx, cancel := context.WithTimeout(ctx, hangTimeout)
	defer cancel()
	for {
		conn, err := a.connect(ctx, user)
		var rejected *pgconn.PgError
		if err == nil || user != "guest" && errors.As(err, &rejected) || !retry.Sleep(ctx, 100*time.Millisecond) {
			return conn, err
		}
	}
}

// cpuTime returns the CPU time of the process, or 0 if it has ended.
func (a *attack) cpuTime() time.Duration {
	const utime, stime, tick = 13, 14, 10 * time.Millisecond // see proc_pid_stat(5)
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", a.cmd.Process.Pid))
	fields := strings.Fields(string(stat))
	if len(fields) <= stime {
		return 0
	}
	user, _ := strconv.Atoi(fields[utime])
	system, _ := strconv.Atoi(fields[stime])
	return time.Duration(user+system) * tick
}

// runSmallQueries logs in again for every hundredth query. Every fiftieth time, it also inserts a row and
// reads the table, which must wait for that row.
func (a *attack) runSmallQueries(ctx context.Context) {
	var conn *pgconn.PgConn
	for ; retry.Sleep(ctx, 20*time.Millisecond); a.queries++ {
		var err error
		start, before := time.Now(), a.cpuTime()
		a.queryStart.Store(int64(before))
		if a.queries%100 == 0 {
			conn, err = a.login(ctx, "customer")
		}
		if err == nil {
			err = execWithin(ctx, conn, fmt.Sprintf("SELECT n %% 10, count(*) FROM numbers WHERE n > %d GROUP BY 1 ORDER BY 1", a.queries%5000))
		}
		if err == nil && a.queries%50 == 25 {
			if err = execWithin(ctx, conn, "INSERT INTO orders VALUES (1)"); err == nil {
				err = execWithin(ctx, conn, "SELECT sum(n) FROM orders")
			}
		}
		used := a.cpuTime() - before
		if err != nil || used > stallTime*time.Duration(runtime.NumCPU()) {
			a.fail(ctx, "another user's query %d ended after %v, and %v of the process's CPU time (error: %v)", a.queries, time.Since(start), used, err)
			return
		}
		if a.slowest, a.mostCPU = max(a.slowest, time.Since(start)), max(a.mostCPU, used); a.queries%100 == 99 {
			conn.Close(ctx)
		}
	}
}

// runMediumQueries runs a query that needs too much memory for the exemptions of a light user. The process may
// refuse it while an attack lasts, but must get the memory back.
func (a *attack) runMediumQueries(ctx context.Context) {
	for lastSuccess := a.cpuTime(); retry.Sleep(ctx, time.Second); {
		conn, err := a.login(ctx, "analyst")
		if err == nil {
			err = execWithin(ctx, conn, "SELECT length(string_agg(repeat(n::text, 250), '' ORDER BY n)) FROM numbers")
			conn.Close(ctx)
		}
		var rejected *pgconn.PgError
		switch now := a.cpuTime(); {
		case err == nil:
			a.mediumQueries, lastSuccess = a.mediumQueries+1, now
		case errors.As(err, &rejected) && rejected.Code == sqlerr.OutOfMemory && now-lastSuccess <= starvationTime*time.Duration(runtime.NumCPU()):
			a.refused, a.longestRefusal = a.refused+1, max(a.longestRefusal, now-lastSuccess)
		default:
			if rejected != nil {
				err = fmt.Errorf("%w: %s", err, rejected.Detail)
			}
			a.fail(ctx, "another user's medium query failed %v of the process's CPU time after its last success: %v", now-lastSuccess, err)
			return
		}
	}
}

func execWithin(ctx context.Context, conn *pgconn.PgConn, sql string) error {
	ctx, cancel := context.WithTimeout(ctx, hangTimeout)
	defer cancel()
	return conn.Exec(ctx, sql).Close()
}

// runShapes runs random shapes. It keeps the connections open, so that their sessions fill the memory
// that all sessions share.
func (a *attack) runShapes(ctx context.Context, attacker int, rng *rand.Rand) {
	const maxIdle = 20
	shapes := slices.Concat(hostile.PlanningShapes, hostile.ExecutionShapes, hostile.SessionShapes)
	for n, idle := 0, [maxIdle]*pgconn.PgConn{}; ctx.Err() == nil; n++ {
		conn, err := a.login(ctx, "guest")
		if err != nil {
			a.fail(ctx, "login: %v", err)
			return
		}
		if old := idle[n%maxIdle]; old != nil {
			old.Close(ctx)
		}
		idle[n%maxIdle] = conn
		shape := shapes[rng.IntN(len(shapes))]
		text := shape.Random(rng)
		a.begin(attacker, shape.Name, text)
		if err := runShape(ctx, conn, text); err != nil {
			a.fail(ctx, "%s: %v", shape.Name, err)
		}
	}
}

// runRequests returns a function that sends a random HTTP request every second.
func (a *attack) runRequests(rng *rand.Rand) func(context.Context) {
	return func(ctx context.Context) {
		for n := 0; retry.Sleep(ctx, time.Second); n++ {
			r := hostile.Pick(rng, hostile.Requests)
			body, path := r.Random(rng), hostile.ForRun(r.Path, n)
			a.begin(-1, r.Name, body)
			if err := a.send(ctx, "guest", r.Method, "http://"+a.addr(r.Listener)+path, "", body); err != nil {
				a.fail(ctx, "%s: %v", r.Name, err)
			}
		}
	}
}

// send sends an HTTP request. The process may reject it, or close the connection while the body is being
// sent, but must respond, and must not report a bug. contentType may be empty.
func (a *attack) send(ctx context.Context, user, method, url, contentType, body string) error {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.SetBasicAuth(user, Password)
	if contentType != "" {
		req.Header.Set("Content-Type", contentType)
	}
	res, err := (&http.Client{Timeout: hangTimeout}).Do(req)
	if os.IsTimeout(err) {
		return err
	}
	if err != nil {
		return nil
	}
	defer res.Body.Close()
	if res.StatusCode == http.StatusInternalServerError {
		reason, _ := io.ReadAll(res.Body)
		return fmt.Errorf("internal error: %s", reason)
	}
	return nil
}

// begin records what an attacker is running.
func (a *attack) begin(attacker int, name, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.running[attacker] = fmt.Sprintf("%s (%d bytes)", name, len(text))
	a.attacks++
}

// runShape runs a text once, or repeatedly for a second if it has a placeholder for a number. The
// process may reject the text or end the session, but must respond, and must not report a bug.
func runShape(ctx context.Context, conn *pgconn.PgConn, text string) error {
	first := hostile.ForRun(text, 0)
	err := execWithin(ctx, conn, first)
	for i, start := 1, time.Now(); err == nil && first != text && time.Since(start) < time.Second; i++ {
		err = execWithin(ctx, conn, hostile.ForRun(text, i))
	}
	var rejected *pgconn.PgError
	if errors.As(err, &rejected) && (rejected.Code == sqlerr.InternalError || rejected.Code == sqlerr.SyntaxError) || pgconn.Timeout(err) {
		return err
	}
	return nil
}
