package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"mime/multipart"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/bench/ssb"
)

// httpCluster is a cluster of Pinot or Alluvium that is driven only through Pinot's HTTP APIs.
type httpCluster struct {
	api     *store      // only its HTTP addresses are used
	pids    []int       // all processes, starting with the server
	options [][2]string // query options of every request
	close   func() error
}

// startPinot starts or restarts Apache Pinot in dir.
func startPinot(ctx context.Context, o PinotOptions, dir string) (*httpCluster, error) {
	script := func(ctx context.Context, args ...string) error {
		if out, err := exec.CommandContext(ctx, o.Script, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s %s: %w\n%s", o.Script, args[0], err, out)
		}
		return nil
	}
	c := &httpCluster{
		api:   &store{http: fmt.Sprint("127.0.0.1:", o.Port), broker: fmt.Sprint("127.0.0.1:", o.Port+1)},
		close: func() error { return script(context.WithoutCancel(ctx), "stop", dir) },
	}
	if err := script(ctx, "start", dir, strconv.Itoa(o.Port)); err != nil {
		return nil, errors.Join(err, c.close())
	}
	for _, role := range []string{"server", "broker", "controller", "zookeeper"} {
		raw, readErr := os.ReadFile(filepath.Join(dir, role+".pid"))
		pid, err := strconv.Atoi(string(bytes.TrimSpace(raw)))
		if err != nil {
			return nil, errors.Join(readErr, err, c.close())
		}
		c.pids = append(c.pids, pid)
	}
	return c, nil
}

// startHTTPFleet starts or restarts an Alluvium controller, broker and server in dir.
func startHTTPFleet(ctx context.Context, dir string) (*httpCluster, error) {
	f, err := startFleetIn(ctx, dir, 1, 0)
	if err != nil {
		return nil, err
	}
	c := &httpCluster{api: &f.store, options: [][2]string{{"result_cache", "off"}, {"shared_work", "off"}}, close: f.close}
	for _, p := range slices.Concat(f.servers, f.others) {
		c.pids = append(c.pids, p.Process.Pid)
	}
	return c, nil
}

// buildSegments creates lineorder_flat in Pinot, whose controller builds a segment from each uploaded file.
func (c *httpCluster) buildSegments(ctx context.Context, rows int) error {
	schema, err := ssb.PinotSchema()
	if err != nil {
		return err
	}
	if err := c.api.createTable(ctx, schema, []byte(ssb.PinotConfig)); err != nil {
		return err
	}
	uploads, ctx := errgroup.WithContext(ctx)
	uploads.SetLimit(min(runtime.NumCPU(), 2)) // limited by the controller's heap
	source := ssb.New(rows)
	for i := 0; i < datasetFiles && ctx.Err() == nil; i++ {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		file, err := form.CreateFormFile("file", "rows.csv")
		if err == nil {
			err = errors.Join(source.WritePinotCSV(file, rows*(i+1)/datasetFiles-rows*i/datasetFiles), form.Close())
		}
		if err != nil {
			return errors.Join(err, uploads.Wait())
		}
		uploads.Go(func() error {
			config := fmt.Sprintf(`{"inputFormat":"csv","segmentNameGenerator.configs.segment.name.postfix":"%d"}`, i)
			path := "/ingestFromFile?tableNameWithType=lineorder_flat_OFFLINE&batchConfigMapStr=" + url.QueryEscape(config)
			res, err := c.api.request(ctx, "POST", path, form.FormDataContentType(), &body)
			if err != nil {
				return err
			}
			return res.Close()
		})
	}
	return uploads.Wait()
}

// cpuSeconds returns the processor time that all processes have used so far.
func (c *httpCluster) cpuSeconds() (sum float64, err error) {
	for _, pid := range c.pids {
		n, err := cpuSeconds(pid)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// peakMegabytes returns the sum of the peak resident sizes of processes.
func peakMegabytes(pids []int) (sum float64) {
	for _, pid := range pids {
		sum += float64(proc.Memory(pid).Peak >> 20)
	}
	return sum
}

// job returns a load job for the broker, without a query.
func (c *httpCluster) job(starTrees bool) loadJob {
	options := append(slices.Clone(c.options), [2]string{"useStarTree", strconv.FormatBool(starTrees)})
	return loadJob{Protocol: protoHTTP, Addr: c.api.broker, Settings: options}
}

func (c *httpCluster) connect(starTrees bool) (brokerConn, error) {
	job := c.job(starTrees)
	client, err := newHTTPClient(&job)
	return brokerConn{client, c.pids[0]}, err
}

// awaitRows waits until a table has the given number of rows. It retries errors, because queries
// fail until the broker has learned of a table and its segments.
func (c *httpCluster) awaitRows(ctx context.Context, table string, want int) error {
	conn, err := c.connect(false)
	if err != nil {
		return err
	}
	defer conn.close()
	// The interval grows, so that the queries add little to the CPU time of a long wait.
	for start := time.Now(); ; time.Sleep(10*time.Millisecond + time.Since(start)/50) {
		got, err := conn.count(ctx, table)
		if err == nil && got == want {
			return nil
		}
		if got > want || ctx.Err() != nil || time.Since(start) > recoveryTimeout {
			return errors.Join(fmt.Errorf("%s has %d rows, want %d", table, got, want), err)
		}
	}
}

// brokerConn sends different queries through the load generator's HTTP client.
type brokerConn struct {
	*httpClient
	server int // process ID
}

func (c brokerConn) pid() int { return c.server }

// run implements queryTimer.
func (c brokerConn) run(ctx context.Context, q *query, runs int) (millis []float64, err error) {
	c.job.SQL = q.SQL
	for range runs {
		start := time.Now()
		if err := c.query(""); err != nil {
			return nil, err
		}
		millis = append(millis, report.Millis(time.Since(start)))
	}
	return millis, ctx.Err()
}

// rows returns the result of a query, with nil for NULL.
func (c brokerConn) rows(ctx context.Context, q *query) (out answer.Rows, err error) {
	if _, err := c.run(ctx, q, 1); err != nil {
		return nil, err
	}
	var response struct{ ResultTable struct{ Rows [][]any } }
	decoder := json.NewDecoder(bytes.NewReader(c.body))
	decoder.UseNumber()
	if err := decoder.Decode(&response); err != nil {
		return nil, err
	}
	for _, row := range response.ResultTable.Rows {
		line := make([]*string, len(row))
		for i, v := range row {
			if v != nil {
				text := fmt.Sprint(v)
				line[i] = &text
			}
		}
		out = append(out, line)
	}
	return out, nil
}

// count returns the number of rows of a table. from may include a WHERE clause.
func (c brokerConn) count(ctx context.Context, from string) (int, error) {
	rows, err := c.rows(ctx, &query{SQL: "SELECT count(*) FROM " + from})
	if err != nil || len(rows) == 0 { // Pinot returns no row for a table without segments
		return 0, err
	}
	return strconv.Atoi(*rows[0][0])
}
