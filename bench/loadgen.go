package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/report"
)

// The load generator sends queries over HTTP or the PostgreSQL protocol from a child process, and
// reports throughput and latency.

// The protocols over which the load generator can send queries.
const (
	protoHTTP     = "HTTP"
	protoSimple   = "PostgreSQL simple"
	protoPrepared = "PostgreSQL prepared"
	protoEndpoint = "endpoint"
)

// loadJob configures the load generator, which runs in its own process so that its CPU time is
// accounted separately.
type loadJob struct {
	Protocol string
	Addr     string // host:port
	Clients  int
	Warm     time.Duration
	Length   time.Duration
	// Think is the delay between a response and the client's next query.
	Think time.Duration
	// SQL may contain $1, which is a random key in 1..Keys for each query.
	SQL  string
	Keys int
	// KeyFormat is the fmt format of a string key; empty means an integer key.
	KeyFormat string
	// Settings are applied once per session, or to each HTTP request.
	Settings [][2]string
	// Endpoint is the query endpoint that a protoEndpoint job calls instead of running SQL.
	// Keys start at 1, and a request for key k authenticates with Tokens[k-1].
	Endpoint string
	Tokens   []string
}

// loadResult holds the throughput and latencies of a loadJob.
type loadResult struct {
	Queries  int
	Sent     int // all queries sent, including warm-up and failed queries
	Errors   int
	Error    string // the first error
	QPS      float64
	P50, P99 time.Duration
	Max      time.Duration
}

// runLoadJob runs a job in a process of its own.
func runLoadJob(ctx context.Context, j loadJob) (r loadResult, err error) {
	exe, err := os.Executable()
	if err != nil {
		return r, err
	}
	in, err := json.Marshal(j)
	if err != nil {
		return r, err
	}
	cmd := exec.CommandContext(ctx, exe, "load")
	cmd.Stdin, cmd.Stderr = bytes.NewReader(in), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return r, fmt.Errorf("load generator: %w", err)
	}
	return r, json.Unmarshal(out, &r)
}

// runLoadJobs runs jobs concurrently. It fails if any query fails.
func runLoadJobs(ctx context.Context, jobs []loadJob) ([]loadResult, error) {
	results, errs := make([]loadResult, len(jobs)), make([]error, len(jobs))
	var wg sync.WaitGroup
	for i, j := range jobs {
		wg.Go(func() {
			if results[i], errs[i] = runLoadJob(ctx, j); results[i].Errors > 0 {
				errs[i] = errors.New(results[i].Error)
			}
		})
	}
	wg.Wait()
	return results, errors.Join(errs...)
}

// ServeLoadJob reads a job as JSON, runs it and writes the result as JSON.
func ServeLoadJob(ctx context.Context, r io.Reader, w io.Writer) error {
	var j loadJob
	if err := json.NewDecoder(r).Decode(&j); err != nil {
		return err
	}
	out, err := j.run(ctx)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(out)
}

// queryClient sends one query at a time and reads the whole response.
type queryClient interface {
	query(key string) error
	close()
}

func (j *loadJob) connect(ctx context.Context) (queryClient, error) {
	switch j.Protocol {
	case protoHTTP:
		return newHTTPClient(j)
	case protoEndpoint:
		c, err := newHTTPClient(j)
		return endpointClient{c}, err
	}
	return newPGClient(ctx, j)
}

// client is one of the load generator's concurrent clients.
type client struct {
	sent int
	took []time.Duration
	errs int
	err  error
}

func (j *loadJob) run(ctx context.Context) (r loadResult, err error) {
	conns := make([]queryClient, j.Clients)
	for i := range conns {
		if conns[i], err = j.connect(ctx); err != nil {
			return r, err
		}
		defer conns[i].close()
	}
	begin := time.Now().Add(j.Warm)
	end := begin.Add(j.Length)
	clients := make([]client, j.Clients)
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() { clients[i].loop(ctx, j, conns[i], data.Rand(i), begin, end) })
	}
	wg.Wait()
	return summarize(clients, j.Length), ctx.Err()
}

// loop sends queries until end, and records the latencies of the ones sent after begin.
func (c *client) loop(ctx context.Context, j *loadJob, a queryClient, r data.Rand, begin, end time.Time) {
	for ctx.Err() == nil {
		start := time.Now()
		if start.After(end) {
			return
		}
		err := a.query(j.key(&r))
		took := time.Since(start)
		c.sent++
		time.Sleep(j.Think)
		if start.Before(begin) && err == nil {
			continue
		}
		if err != nil {
			c.errs++
			if c.err == nil {
				c.err = err
			}
			if c.errs > 100 {
				return // do not spin on a broken connection
			}
			continue
		}
		c.took = append(c.took, took)
	}
}

func (j *loadJob) key(r *data.Rand) string {
	if j.Keys == 0 {
		return ""
	}
	k := 1 + r.Below(j.Keys)
	if j.KeyFormat == "" {
		return strconv.Itoa(k)
	}
	return fmt.Sprintf(j.KeyFormat, k)
}

func summarize(clients []client, length time.Duration) (r loadResult) {
	var all []time.Duration
	for _, c := range clients {
		all = append(all, c.took...)
		r.Errors += c.errs
		r.Sent += c.sent
		if c.err != nil && r.Error == "" {
			r.Error = c.err.Error()
		}
	}
	r.Queries = len(all)
	if len(all) == 0 {
		return r
	}
	slices.Sort(all)
	r.QPS = float64(len(all)) / length.Seconds()
	r.P50, r.P99, r.Max = report.Quantile(all, 0.5), report.Quantile(all, 0.99), all[len(all)-1]
	return r
}

// text returns the SQL with key substituted for $1.
func (j *loadJob) text(key string) string {
	if key == "" {
		return j.SQL
	}
	if j.KeyFormat != "" {
		key = "'" + key + "'"
	}
	return strings.Replace(j.SQL, "$1", key, 1)
}

// loadPassword is the admin password of the clusters under load.
const loadPassword = "bench"
