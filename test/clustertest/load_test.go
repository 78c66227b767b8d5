//go:build integration

package clustertest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	ordersSchema = `{"schemaName":"orders","dimensionFieldSpecs":[{"name":"city","dataType":"STRING"},
 {"name":"id","dataType":"LONG"},{"name":"price","dataType":"LONG"}]}`
	ordersTable = `{"tableName":"orders","tableType":"OFFLINE","segmentsConfig":{"replication":"1"},
 "tableIndexConfig":{"noDictionaryColumns":["price"]%s},"tenants":{},"metadata":{}}`
)

// loads is the fixture of TestLoads.
type loads struct {
	*Cluster
	t       *testing.T
	rng     *rand.Rand
	brokers []string // the brokers' PostgreSQL addresses, stable across restarts
	urls    string   // controller URLs

	mu      sync.Mutex // guards allowed
	allowed []Content  // table contents that a query may currently return
	asked   atomic.Int64
	failed  atomic.Int64
}

// TestLoads loads, replaces and indexes tables while processes are killed.
func TestLoads(t *testing.T) {
	t.Parallel()
	c := Up(t)
	l := &loads{Cluster: c, t: t, rng: rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 1))}
	for _, p := range c.Role("broker") {
		l.brokers = append(l.brokers, p.Addresses["pg"])
	}
	var urls []string
	for _, p := range c.Role("controller") {
		urls = append(urls, "http://"+p.Addresses["http"])
	}
	l.urls = strings.Join(urls, ",")
	must(t, c.Call(t.Context(), "POST", "/schemas", []byte(ordersSchema), nil))
	must(t, c.Call(t.Context(), "POST", "/tables", fmt.Appendf(nil, ordersTable, ""), nil))
	must(t, c.Call(t.Context(), "POST", "/cluster/configs", []byte(`{"alluvium.snapshot.retention":"2s","alluvium.restore.window":"0"}`), nil))
	l.allow(Content{})
	l.awaitContent(Content{})
	for _, step := range []func(){l.killLoop, l.liveIndexes, l.checkGarbageCollection} {
		began := time.Now()
		step()
		t.Logf("took %v", time.Since(began))
	}
}

// killLoop runs consecutive loads while it kills servers, controllers and the ingest command.
// Queries must never see a partial load. LOAD_KILLS overrides the duration, for example 10m.
func (l *loads) killLoop() {
	limit := 12 * time.Second
	if v, err := time.ParseDuration(os.Getenv("LOAD_KILLS")); err == nil {
		limit = v
	}
	var watchers []func(context.Context)
	for _, pg := range l.brokers {
		watchers = append(watchers, func(ctx context.Context) { l.watch(ctx, pg) })
	}
	stop := background(l.t, watchers...)
	orders, now := NewOrders(1), Content{}
	kills, runs, began := 0, 0, time.Now()
	for i := 0; time.Since(began) < limit; i++ {
		dir := filepath.Join(l.t.TempDir(), fmt.Sprint(i))
		next := orders.Write(l.t, dir, 1+l.rng.IntN(4), 3000)
		args := []string{dir}
		if i%3 == 2 {
			args = append(args, "--replace", "--yes")
		} else {
			next.Rows, next.Sum = next.Rows+now.Rows, next.Sum+now.Sum
		}
		l.allow(now, next)
		k, r := l.load(args)
		kills, runs = kills+k, runs+r
		l.awaitContent(next)
		l.allow(next)
		now = next
	}
	stop()
	l.t.Logf("%d runs of ingest, %d kills; %d queries, %d failed; at the end %+v", runs, kills, l.asked.Load(), l.failed.Load(), now)
	if l.asked.Load() == l.failed.Load() {
		l.t.Error("no query was answered")
	}
}

func (l *loads) allow(c ...Content) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.allowed = c
}

func (l *loads) seen() []Content {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.allowed
}

// watch queries one broker continuously. Queries may fail while a server is down, but must not
// return wrong results.
func (l *loads) watch(ctx context.Context, pg string) {
	for ctx.Err() == nil {
		may := l.seen()
		var c Content
		err := queryOne(ctx, pg, "SELECT count(*), coalesce(sum(id), 0)::bigint FROM orders", &c.Rows, &c.Sum)
		l.asked.Add(1)
		if may = append(slices.Clone(may), l.seen()...); err != nil {
			l.failed.Add(1)
		} else if !slices.Contains(may, c) {
			l.t.Errorf("a query saw %+v, none of %+v", c, may)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// awaitContent waits until every broker reports the expected fingerprint for the table "orders".
func (l *loads) awaitContent(want Content) {
	l.t.Helper()
	for _, pg := range l.brokers {
		untilWithin(l.t, 30*time.Second, fmt.Sprintf("broker %s shows %+v", pg, want), func() error {
			var got Content
			err := queryOne(l.t.Context(), pg, "SELECT count(*), coalesce(sum(id), 0)::bigint FROM orders", &got.Rows, &got.Sum)
			if err != nil || got == want {
				return err
			}
			return fmt.Errorf("it shows %+v", got)
		})
	}
}

// startIngest starts `alluvium ingest` with additional arguments, and returns the process and its
// combined output.
func (l *loads) startIngest(args ...string) (*exec.Cmd, *bytes.Buffer) {
	cmd := exec.Command(filepath.Join(l.Root, "bin/alluvium"), append([]string{"ingest", "--controller", l.urls, "--table", "orders",
		"--rows-per-segment", "1000", "--workers", "1", "--temp-dir", l.Dir}, args...)...)
	cmd.Env = append(os.Environ(), "ALLUVIUM_PASSWORD="+Password)
	out := &bytes.Buffer{}
	cmd.Stdout, cmd.Stderr = out, out
	must(l.t, cmd.Start())
	return cmd, out
}

// load reruns the ingest command until it succeeds. During the first attempts it kills the command
// or a cluster process.
func (l *loads) load(args []string) (kills, runs int) {
	const most = 10
	for runs < most {
		runs++
		cmd, out := l.startIngest(args...)
		ended := make(chan error, 1)
		go func() { ended <- cmd.Wait() }()
		if runs < 4 { // kill a process only during the first three attempts
			time.Sleep(time.Duration(l.rng.IntN(400)) * time.Millisecond)
			kills++
			l.killOne(cmd)
		}
		err := <-ended
		if err == nil {
			return kills, runs
		}
		if text := out.String(); text != "" && !strings.Contains(text, "to resume, run") &&
			cmd.ProcessState.ExitCode() != -1 && !strings.Contains(text, "refused") {
			l.t.Fatalf("ingest %v: %v\n%s", args, err, text)
		}
	}
	l.t.Fatalf("ingest %v: not done after %d runs", args, runs)
	return
}

// killOne kills the ingest command, or kills and restarts a server or controller.
func (l *loads) killOne(cmd *exec.Cmd) {
	role := []string{"", "server", "controller"}[l.rng.IntN(3)]
	if role == "" {
		cmd.Process.Kill() // the command may already have exited
		return
	}
	list := l.Role(role)
	victim := list[l.rng.IntN(len(list))].Name
	l.Kill(l.t, victim)
	time.Sleep(time.Duration(l.rng.IntN(500)) * time.Millisecond)
	l.Start(l.t, victim)
}

// liveIndexes adds indexes while queries run, kills servers during the index builds, and checks
// that queries then use the indexes.
func (l *loads) liveIndexes() {
	ctx := l.t.Context()
	const byCity = "SELECT count(*) FROM orders WHERE city = 'city 7'"
	dir := l.t.TempDir()
	// Use large segments, because on a small segment an index is no cheaper than a scan.
	large := NewOrders(3).Write(l.t, dir, 3, 100_000)
	cmd, out := l.startIngest("--replace", "--yes", "--rows-per-segment", "100000", dir)
	if err := cmd.Wait(); err != nil {
		l.t.Fatalf("%v\n%s", err, out)
	}
	l.awaitContent(large)
	pg := l.brokers[0]
	var want int64
	must(l.t, queryOne(ctx, pg, byCity, &want))
	l.checkAccessMethod(byCity, "by inverted", false)

	stop := background(l.t, func(qctx context.Context) {
		for qctx.Err() == nil {
			var got int64
			if err := queryOne(qctx, pg, byCity, &got); err == nil && got != want {
				l.t.Errorf("%d rows of the city while indexes are built, want %d", got, want)
			}
		}
	})
	config := fmt.Appendf(nil, ordersTable, `,"invertedIndexColumns":["city"],"bloomFilterColumns":["city"],"rangeIndexColumns":["price"]`)
	must(l.t, l.Call(ctx, "PUT", "/tables/orders", config, nil))
	job := l.reload()
	for _, p := range l.Role("server") {
		l.Kill(l.t, p.Name)
		time.Sleep(time.Duration(l.rng.IntN(100)) * time.Millisecond)
		l.Start(l.t, p.Name)
	}
	var state struct {
		Total  int      `json:"totalSegmentCount"`
		Done   int      `json:"successCount"`
		Failed int      `json:"failureCount"`
		Errors []string `json:"errors"`
	}
	untilWithin(l.t, time.Minute, "reload "+job+" is done", func() error {
		err := l.Call(ctx, "GET", "/segments/segmentReloadStatus/"+job, nil, &state)
		if err != nil || state.Total > 0 && state.Done == state.Total {
			return err
		}
		return fmt.Errorf("its status is %+v", state)
	})
	stop()
	// Query a different city, because the result for city 7 is cached.
	l.checkAccessMethod("SELECT count(*) FROM orders WHERE city = 'city 8'", "by inverted", true)
	l.checkAccessMethod("SELECT count(*) FROM orders WHERE price BETWEEN 1000000 AND 100000000", "by range index", true)
	l.checkAccessMethod("SELECT count(*) FROM orders WHERE city = 'city 35x'", "pruned by bloom filter", true)
	var got int64
	must(l.t, queryOne(ctx, pg, byCity, &got))
	if got != want {
		l.t.Errorf("%d rows of the city with indexes, %d without", got, want)
	}
	l.awaitContent(large)
}

// reload starts a job that reports the progress of the index builds.
func (l *loads) reload() string {
	var res struct{ Status string }
	must(l.t, l.Call(l.t.Context(), "POST", "/segments/orders/reload", nil, &res))
	var tables map[string]struct {
		Job string `json:"reloadJobId"`
	}
	must(l.t, json.Unmarshal([]byte(res.Status), &tables))
	return tables["orders_OFFLINE"].Job
}

// checkAccessMethod checks that the EXPLAIN ANALYZE output of a query mentions an access method, such as "by
// range index", exactly if want is true.
func (l *loads) checkAccessMethod(sql, method string, want bool) {
	l.t.Helper()
	lines, err := Texts(l.t.Context(), l.brokers[0], "EXPLAIN ANALYZE "+sql)
	must(l.t, err)
	if text := strings.Join(lines, "\n"); strings.Contains(text, method) != want {
		l.t.Errorf("%q is used: %v, want %v\n%s", method, !want, want, text)
	}
}

// checkGarbageCollection abandons a load halfway, and waits until its segments and all replaced segments are
// deleted from the deep store and the servers.
func (l *loads) checkGarbageCollection() {
	ctx := l.t.Context()
	dir := l.t.TempDir()
	NewOrders(2).Write(l.t, dir, 30, 3000)
	cmd, _ := l.startIngest("--key", "abandoned", dir)
	untilWithin(l.t, 20*time.Second, "a segment is staged", func() error {
		if status, staged := l.loads(); staged == 0 {
			return fmt.Errorf("the loads are %v", status)
		}
		return nil
	})
	cmd.Process.Kill()
	cmd.Wait()
	must(l.t, l.Call(ctx, "POST", "/cluster/configs", []byte(`{"alluvium.load.expiry":"1s"}`), nil))
	untilWithin(l.t, time.Minute, "the abandoned load is cleaned up", func() error {
		want := l.segments()
		objects, files := l.stored()
		status, _ := l.loads()
		if status["OPEN"] == 0 && status["ABORTED"] > 0 && slices.Equal(want, objects) && slices.Equal(want, files) {
			return nil
		}
		return fmt.Errorf("%v; %d segments; left in the deep store %v, at servers %v", status, len(want), without(objects, want), without(files, want))
	})
}

// loads returns the number of batch loads by status, and the number of segments that open loads
// have staged.
func (l *loads) loads() (out map[string]int, staged int) {
	var doc struct {
		Loads []struct {
			Status   string
			Segments int
		}
	}
	out = map[string]int{}
	if err := l.Call(l.t.Context(), "GET", "/v1/tables/orders/loads", nil, &doc); err != nil {
		out["OPEN"] = -1 // the request failed, so the count is unknown
	}
	for _, x := range doc.Loads {
		out[x.Status]++
		if x.Status == "OPEN" {
			staged += x.Segments
		}
	}
	return out, staged
}

// segments returns the names of the table's segments in order.
func (l *loads) segments() []string {
	var doc []map[string][]string
	if l.Call(l.t.Context(), "GET", "/segments/orders", nil, &doc) != nil || len(doc) != 1 {
		return nil
	}
	out := doc[0]["OFFLINE"]
	slices.Sort(out)
	return out
}

// stored returns the sorted names of the segments in the deep store and on the servers, with one
// entry per file.
func (l *loads) stored() (objects, files []string) {
	collect := func(dir string, out *[]string, name func(string) string) {
		filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error { // files may be deleted concurrently
			if err == nil && !e.IsDir() && strings.HasPrefix(e.Name(), "orders_load_") {
				*out = append(*out, name(e.Name()))
			}
			return nil
		})
		slices.Sort(*out)
	}
	collect(filepath.Join(l.Dir, "s3", "data"), &objects, func(n string) string { return n[:strings.LastIndexByte(n, '-')] })
	for _, p := range l.Role("server") {
		collect(filepath.Join(l.Dir, p.Name, "data"), &files, func(n string) string { return strings.TrimSuffix(strings.TrimSuffix(n, ".derived"), ".seg") })
	}
	return objects, slices.Compact(files)
}

func without(list, known []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(known, s) })
}
