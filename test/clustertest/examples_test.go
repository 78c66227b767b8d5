//go:build integration

package clustertest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/internal/pages"
	"github.com/alluviumdb/alluvium/node/demo"
)

// TestExamplesThroughKills runs the examples with one kill during ingestion, and repeats their
// queries after another kill at the end.
func TestExamplesThroughKills(t *testing.T) {
	t.Parallel()
	all, err := demo.Examples()
	must(t, err)
	for _, c := range []struct {
		example, table string
	}{{"roller-cages", "cages"}, {"automotive", "trips"}, {"decisions", "decisions"}, {"marketplace", "events"}, {"enrichment", "orders"}} {
		t.Run(c.example, func(t *testing.T) {
			t.Parallel()
			e := all[slices.IndexFunc(all, func(e *demo.Example) bool { return e.Name == c.example })]
			s := &standalone{t: t, dir: t.TempDir(), basePort: reservePorts(t)}
			must(t, os.MkdirAll(s.files(), 0o750))
			stream, end, err := e.Serve(t.Context(), s.files())
			must(t, err)
			t.Cleanup(end)
			buckets, err := demo.ServeBuckets(s.files())
			must(t, err)
			t.Cleanup(func() { buckets.Close() })
			t.Cleanup(s.kill)
			s.start()
			blocks := pages.Blocks(strings.NewReplacer("http://localhost:4566", stream, "localhost:9092", stream,
				"stream.path = 's3://", "stream.endpoint = '"+buckets.URL+
					"', stream.accessKey = 'demo', stream.secretKey = 'any-will-do', stream.path = 's3://",
				"s3://", "file://"+s.files()+"/", "127.0.0.1:8099", s.addr("broker"), "127.0.0.1:9000", s.addr("controller")).Replace(e.Page))
			for i := range blocks {
				if s.run(&blocks[i]); i == 0 {
					s.killWhileConsuming(c.table)
				}
			}
			questions := s.repeatableQueries(blocks)
			s.kill()
			s.start()
			for _, b := range questions {
				s.run(b)
			}
		})
	}
}

// standalone is a process with all roles, and a SQL connection to it.
type standalone struct {
	t        *testing.T
	dir      string
	basePort int
	env      []string // additional environment variables
	launcher []string // a command that executes the program, or nil
	cmd      *exec.Cmd
	conn     *pgconn.PgConn
}

func (s *standalone) files() string { return filepath.Join(s.dir, "files") }

// listeners names the listeners of a standalone process, in port order.
var listeners = []string{"pg", "broker", "controller", "controller-grpc", "raft", "server", "server-http"}

func (s *standalone) port(listener string) int {
	return s.basePort + slices.Index(listeners, listener)
}

func (s *standalone) addr(listener string) string { return fmt.Sprint("127.0.0.1:", s.port(listener)) }

func (s *standalone) program() string {
	path, err := filepath.Abs(cmp.Or(os.Getenv("ALLUVIUM"), "../../bin/alluvium"))
	must(s.t, err)
	return path
}

func (s *standalone) start() {
	s.t.Helper()
	args := []string{"standalone", "--data-dir", filepath.Join(s.dir, "data"), "--copy-dir", s.files(), "--log-level", "error"}
	for _, flag := range listeners {
		args = append(args, "--"+flag+"-addr="+s.addr(flag))
	}
	args = slices.Concat(s.launcher, []string{s.program()}, args)
	s.cmd = exec.Command(args[0], args[1:]...)
	s.cmd.Env, s.cmd.Stderr = slices.Concat(os.Environ(), s.env, []string{"ALLUVIUM_ADMIN_PASSWORD=" + Password}), s.t.Output()
	must(s.t, s.cmd.Start())
	until(s.t, "the process accepts connections", func() (err error) {
		s.conn, err = pgconn.Connect(s.t.Context(), fmt.Sprintf("postgres://admin:%s@%s/alluvium?sslmode=disable", Password, s.addr("pg")))
		return err
	})
}

func (s *standalone) kill() {
	if s.cmd == nil || s.cmd.Process == nil {
		return // the process never started
	}
	s.cmd.Process.Kill()
	s.cmd.Wait()
	if s.conn != nil {
		s.conn.Close(context.Background())
	}
}

func (s *standalone) ask(ctx context.Context, sql string) (string, error) {
	return pages.RunSQL(ctx, s.conn, sql)
}

// sh runs commands as the administrator.
func (s *standalone) sh(ctx context.Context, text string) (string, error) {
	const tools = `alluvium() { "$PROGRAM" "$@"; }; curl() { command curl -u "admin:$ALLUVIUM_ADMIN_PASSWORD" "$@"; }; `
	cmd := exec.CommandContext(ctx, "sh", "-eu", "-c", tools+text)
	cmd.Dir, cmd.Stderr = s.dir, s.t.Output()
	cmd.Env = append(os.Environ(), "PROGRAM="+s.program(), "ALLUVIUM_ADMIN_PASSWORD="+Password, "PGPASSWORD="+Password,
		"ALLUVIUM_CONTROLLER=http://"+s.addr("controller"), fmt.Sprint("ALLUVIUM_PORT=", s.port("pg")))
	out, err := cmd.Output()
	return string(out), err
}

// repeatableQueries returns the queries of a documentation page that still produce their documented result
// after all of the page's code blocks have run.
func (s *standalone) repeatableQueries(blocks []pages.Block) (out []*pages.Block) {
	for i := range blocks {
		b := &blocks[i]
		if b.HasWant && (strings.HasPrefix(b.Text, "SELECT") || strings.HasPrefix(b.Text, "SET SESSION")) {
			if answer, _ := s.ask(s.t.Context(), b.Text); b.Matches(answer) {
				out = append(out, b)
			}
		}
	}
	return out
}

// run executes a code block of a documentation page. If the block has an expected result, run
// retries until it matches, because rows may need to be re-ingested.
func (s *standalone) run(b *pages.Block) {
	s.t.Helper()
	action := pages.Action{Do: s.ask}
	if strings.HasPrefix(b.Kind, "sh") {
		action.Do = s.sh
	}
	if b.HasWant {
		action.RetryFor = recoveryTimeout
	}
	if answer, err := action.Run(s.t.Context(), b); err != nil {
		s.t.Fatalf("%s%v\n%sThe page has\n%s", b.Text, err, answer, b.Want)
	}
}

// killWhileConsuming kills the process as soon as a table has rows, and starts it again.
func (s *standalone) killWhileConsuming(table string) {
	s.t.Helper()
	var rows string
	var err error
	// Poll every millisecond, so that the process is killed before the table has consumed the whole
	// stream.
	for end := time.Now().Add(recoveryTimeout); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if rows, err = s.ask(s.t.Context(), "SELECT count(*) FROM "+table); err == nil && rows != "0\n" {
			s.kill()
			s.t.Logf("killed at %s rows", strings.TrimSpace(rows))
			s.start()
			return
		}
	}
	s.t.Fatalf("table %s gets no rows: the count is %q, %v", table, rows, err)
}
