package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/controller/dashboard"
	"github.com/alluviumdb/alluvium/internal/pages"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/node/demo"
)

// runner runs an example: it starts a temporary database and a stream with the example's records,
// and executes the code blocks of the example's Markdown page.
type runner struct {
	e          *demo.Example
	out        io.Writer
	dir        string // temporary directory, removed on exit
	node       *node.Node
	conn       *pgconn.PgConn
	api        *rest.Client
	page       *strings.Replacer // rewrites the addresses in the Markdown page to point at this database
	mismatches int               // number of results that differ from the expected output
}

// waitTimeout bounds each wait for a connection, a response or streamed rows.
const waitTimeout = 30 * time.Second

func (o *demoOptions) runExample(cmd *cobra.Command, e *demo.Example) error {
	dir, err := os.MkdirTemp("", "alluvium-demo-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	r := &runner{e: e, out: cmd.OutOrStdout(), dir: dir, api: &rest.Client{}}
	r.api.HTTP.Timeout = waitTimeout
	page := e.Page
	if o.page != "" {
		text, err := os.ReadFile(o.page)
		if err != nil {
			return err
		}
		page = string(text)
	}
	fmt.Fprintf(r.out, "%s: %s\n\n", e.Name, e.About)
	end, err := r.start(cmd.Context(), o)
	defer end()
	if err != nil {
		return err
	}
	blocks := pages.Blocks(r.page.Replace(page))
	if err := r.run(cmd.Context(), blocks); err != nil {
		return err
	}
	if err := r.createDashboard(cmd.Context()); err != nil {
		return err
	}
	if o.check && o.page == "" {
		if err := r.recheckAfterSealing(cmd.Context(), blocks); err != nil {
			return err
		}
	}
	if r.mismatches > 0 {
		fmt.Fprintf(r.out, "%d %s from the expected output.\n", r.mismatches, plural.Form(r.mismatches, "result differs", "results differ"))
	}
	if !o.check {
		r.welcome()
		return r.node.Wait(cmd.Context())
	}
	if r.mismatches > 0 {
		return &cli.ExitError{Code: 1}
	}
	return nil
}

// start starts the database and the stream, on other ports if the default ones are in use. The
// caller must call end to stop them, even after an error.
func (r *runner) start(ctx context.Context, o *demoOptions) (end func(), err error) {
	cfg, err := o.prepareNode()
	cfg.DataDir, cfg.CopyDir, cfg.Demo = filepath.Join(r.dir, "data"), filepath.Join(r.dir, "files"), true
	for _, addr := range []*string{&cfg.ControllerAddr, &cfg.BrokerAddr, &cfg.PGAddr} {
		*addr = freeAddr(*addr)
	}
	const any = "127.0.0.1:0"
	cfg.ControllerGRPCAddr, cfg.RaftAddr, cfg.ServerAddr, cfg.ServerHTTPAddr, cfg.MinionAddr = any, any, any, any, any
	if err := errors.Join(os.MkdirAll(cfg.CopyDir, 0o750), err); err != nil {
		return func() {}, err
	}
	if r.node, err = node.StartStandalone(ctx, cfg); err != nil {
		return func() {}, err
	}
	end = r.node.Close
	var stream string
	if r.e.Live {
		live := demo.LiveOptions{Kind: demo.KindKafka, Rate: o.rate}
		if stream, err = demo.StartLive(ctx, r.node, cfg.DataDir, live, cfg.Logger); err != nil {
			return end, err
		}
	} else {
		var close func()
		if stream, close, err = r.e.Serve(ctx, cfg.CopyDir); err != nil {
			return end, err
		}
		end = func() { r.node.Close(); close() }
	}
	buckets, err := demo.ServeBuckets(cfg.CopyDir)
	if err != nil {
		return end, err
	}
	others := end
	end = func() { others(); buckets.Close() }
	r.api.Address = "http://" + r.node.Addr("controller-addr")
	_, port, _ := net.SplitHostPort(r.node.Addr("pg-addr"))
	r.page = strings.NewReplacer("s3://my-bucket/alluvium", "file://"+filepath.Join(cfg.DataDir, "deep-store"),
		"http://localhost:4566", stream, "localhost:9092", stream, "127.0.0.1:9092", stream, "s3://", "file://"+cfg.CopyDir+"/",
		"stream.path = 's3://", "stream.endpoint = '"+buckets.URL+"', stream.accessKey = 'demo', stream.secretKey = 'any-will-do', stream.path = 's3://",
		"127.0.0.1:9000", r.node.Addr("controller-addr"), "127.0.0.1:8099", r.node.Addr("broker-addr"),
		"-p 5433", "-p "+port, "127.0.0.1:5433", r.node.Addr("pg-addr"))
	if err := r.prepareShell(); err != nil {
		return end, err
	}
	return end, r.connect(ctx)
}

// freeAddr returns addr if it is not in use, and otherwise an address with an ephemeral port.
func freeAddr(addr string) string {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return "127.0.0.1:0"
	}
	l.Close()
	return addr
}

// connect retries until the broker accepts a connection.
func (r *runner) connect(ctx context.Context) (err error) {
	for end := time.Now().Add(waitTimeout); ; time.Sleep(20 * time.Millisecond) {
		r.conn, err = pgconn.Connect(ctx, "postgres://admin@"+r.node.Addr("pg-addr")+"/alluvium?sslmode=disable")
		if err == nil || ctx.Err() != nil || time.Now().After(end) {
			return err
		}
	}
}

// prepareShell creates the working directory for shell blocks, and a directory for PATH in which
// alluvium links to this binary.
func (r *runner) prepareShell() error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	return errors.Join(os.Mkdir(filepath.Join(r.dir, "bin"), 0o750), os.Mkdir(filepath.Join(r.dir, "work"), 0o750),
		os.Symlink(exe, filepath.Join(r.dir, "bin", "alluvium")))
}

// sh runs a shell script in an environment that points alluvium and psql at this database.
func (r *runner) sh(ctx context.Context, text string) (string, error) {
	host, port, _ := net.SplitHostPort(r.node.Addr("pg-addr"))
	cmd := exec.CommandContext(ctx, "sh", "-eu", "-c", text)
	cmd.Dir = filepath.Join(r.dir, "work")
	cmd.Env = append(os.Environ(), "PATH="+filepath.Join(r.dir, "bin")+":"+os.Getenv("PATH"), "ALLUVIUM_CONTROLLER="+r.api.Address,
		"ALLUVIUM_PORT="+port, "PGHOST="+host, "PGPORT="+port, "PGUSER=admin", "PGDATABASE=alluvium")
	var out, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%w: %s", err, strings.TrimSpace(stderr.String()))
	}
	answer := out.String()
	if answer != "" && !strings.HasSuffix(answer, "\n") {
		answer += "\n"
	}
	return answer, nil
}

func (r *runner) actions() map[string]pages.Action {
	sql := func(ctx context.Context, text string) (string, error) { return pages.RunSQL(ctx, r.conn, text) }
	return map[string]pages.Action{
		"sql":        {Do: sql},
		"sql stream": {Do: sql, RetryFor: waitTimeout},
		"sh":         {Do: r.sh},
		"sh stream":  {Do: r.sh, RetryFor: waitTimeout},
	}
}

// run executes the code blocks of the example's Markdown page and compares their output with the
// expected output.
func (r *runner) run(ctx context.Context, blocks []pages.Block) error {
	actions := r.actions()
	for i := range blocks {
		b := &blocks[i]
		action, ok := actions[b.Kind]
		if !ok {
			continue
		}
		fmt.Fprint(r.out, indent(b.Text))
		answer, err := action.Run(ctx, b)
		if answer != "" {
			fmt.Fprint(r.out, answer)
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && !b.HasWant:
			return err // later code blocks of the example depend on the failed block
		case err != nil && !b.Matches(answer):
			r.mismatches++
			fmt.Fprintf(r.out, "DIFFERS: %v\n%s", err, b.Want)
		case b.HasWant:
			fmt.Fprintln(r.out, "-- matches the expected output")
		}
		fmt.Fprintln(r.out)
	}
	return nil
}

// recheckAfterSealing seals all consuming segments and reruns the example's SELECT statements, to
// check that sealing does not change their results. It skips statements that already return a
// different result because a later step of the example changed the data.
func (r *runner) recheckAfterSealing(ctx context.Context, blocks []pages.Block) error {
	tables, err := pages.RunSQL(ctx, r.conn, "SELECT DISTINCT table_name FROM system.consumers")
	if err != nil {
		return err
	}
	var same []*pages.Block
	for i := range blocks {
		b := &blocks[i]
		if strings.HasPrefix(b.Kind, "sql") && b.HasWant && strings.HasPrefix(b.Text, "SELECT") {
			if answer, _ := pages.RunSQL(ctx, r.conn, b.Text); b.Matches(answer) {
				same = append(same, b)
			}
		}
	}
	for table := range strings.Lines(tables) {
		if err := r.api.Do(ctx, http.MethodPost, "/tables/"+url.PathEscape(strings.TrimSpace(table))+"/forceCommit", nil, nil); err != nil {
			return err
		}
	}
	fmt.Fprintln(r.out, "Sealed all segments. Running the queries again.")
	action := r.actions()["sql stream"]
	for _, b := range same {
		if answer, err := action.Run(ctx, b); err != nil && !b.Matches(answer) {
			r.mismatches++
			fmt.Fprintf(r.out, "%sDIFFERS: %v\n%s\nExpected:\n%s", indent(b.Text), err, answer, b.Want)
		}
	}
	return nil
}

// createDashboard saves the example's dashboard and runs the query of each panel.
func (r *runner) createDashboard(ctx context.Context) error {
	path := "/v1/dashboards/" + r.e.Name
	if err := r.api.Do(ctx, http.MethodPut, path, r.e.Dashboard, nil); err != nil {
		return fmt.Errorf("could not create the dashboard: %w", err)
	}
	d, err := dashboard.Parse(r.e.Dashboard)
	if err != nil {
		return err
	}
	for i, p := range d.Panels {
		var answer struct {
			Exceptions []struct{ Message string }
		}
		err := r.api.Do(ctx, http.MethodPost, fmt.Sprintf("%s/panels/%d", path, i), []byte("{}"), &answer)
		if err == nil && len(answer.Exceptions) > 0 {
			err = errors.New(answer.Exceptions[0].Message)
		}
		if err != nil {
			r.mismatches++
			fmt.Fprintf(r.out, "DIFFERS: dashboard panel %q: %v\n", p.Title, err)
		}
	}
	return nil
}

func (r *runner) welcome() {
	if r.e.Lacks != "" {
		fmt.Fprintf(r.out, "Not supported yet: %s\n", r.e.Lacks)
	}
	_, port, _ := net.SplitHostPort(r.node.Addr("pg-addr"))
	fmt.Fprintf(r.out, `
  dashboard  %s/ui/dashboards/%s
  SQL        alluvium sql --port %s
Press Ctrl-C to stop the example and delete its data.
`, r.api.Address, r.e.Name, port)
}
