package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/examples"
)

// TenantsOptions configures Tenants.
type TenantsOptions struct {
	// Rows is the number of events in 90 days. The cost of ingestion is measured on the first StreamRows of them.
	Rows, StreamRows int
	Tenants          int
	// Length is the duration of each measurement of requests.
	Length time.Duration
}

// Tenants measures the application of examples/usage-app: what its rollup adds to ingestion, how many requests its
// endpoints serve without a cache, and how much one tenant can delay the others.
func Tenants(ctx context.Context, w io.Writer, o TenantsOptions) error {
	if o.Tenants < 2 || o.Rows < 1 || o.StreamRows < 0 {
		return errors.New("--tenants must be at least 2, --rows positive, and --stream-rows not negative")
	}
	app, err := readUsageApp()
	if err != nil {
		return err
	}
	app.TenantsOptions = o
	fmt.Fprintf(w, "%s.\n\n", report.Machine())
	if o.StreamRows > 0 {
		if err := app.measureIngestion(ctx, w); err != nil {
			return err
		}
	}
	return app.measureRequests(ctx, w)
}

// usageApp holds the SQL of the tutorial's steps, so that the benchmark cannot drift from the tutorial.
type usageApp struct {
	TenantsOptions
	tables, rollup, policy, endpoints string
}

// usageStream is the part of usageApp.tables that the benchmark replaces.
const usageStream = "stream = kafka, stream.topic = 'api_calls', stream.brokers = 'localhost:9092',"

func readUsageApp() (*usageApp, error) {
	text, err := examples.Files.ReadFile("usage-app/README.md")
	if err != nil {
		return nil, err
	}
	blocks := regexp.MustCompile("(?s)```sql\n(.*?)```").FindAllStringSubmatch(string(text), -1)
	if len(blocks) != 4 || !strings.Contains(blocks[0][1], usageStream) {
		return nil, errors.New("the tutorial usage-app no longer has the SQL that the benchmark expects")
	}
	return &usageApp{tables: blocks[0][1], rollup: blocks[1][1], policy: blocks[2][1], endpoints: blocks[3][1]}, nil
}

// eventInterval returns the time between two events.
func (app *usageApp) eventInterval() time.Duration {
	return 90 * 24 * time.Hour / time.Duration(app.Rows)
}

// measureIngestion alternates between runs without and with the rollup, and reports their medians.
func (app *usageApp) measureIngestion(ctx context.Context, w io.Writer) error {
	const pairs = 3
	broker, stop, err := streamFor(ctx, "")
	if err != nil {
		return err
	}
	defer stop()
	if err := app.produce(ctx, broker); err != nil {
		return err
	}
	tables := strings.Replace(app.tables, "localhost:9092", broker, 1)
	var seconds [2][]float64
	for range pairs {
		for i, definitions := range []string{tables, tables + app.rollup} {
			cpu, err := app.ingestionTime(ctx, definitions)
			if err != nil {
				return err
			}
			seconds[i] = append(seconds[i], cpu.Seconds())
		}
	}
	without, with := report.Median(seconds[0]), report.Median(seconds[1])
	fmt.Fprint(w, "| Kafka records | CPU s to ingest and seal | With the rollup | Ratio |\n|--:|--:|--:|--:|\n")
	fmt.Fprintf(w, "| %s | %.1f | %.1f | %.2f |\n\n", report.WithCommas(float64(app.StreamRows)), without, with, with/without)
	return nil
}

// produce writes events to a Kafka topic. They are the first events of the data set that the load method inserts.
func (app *usageApp) produce(ctx context.Context, broker string) error {
	const topic, batchRecords = "api_calls", 10_000
	if err := createTopic(ctx, broker, topic, 1); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic(topic))
	if err != nil {
		return err
	}
	defer client.Close()
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for from := 0; from < app.StreamRows; from += batchRecords {
		var batch []*kgo.Record
		for i := from; i < min(from+batchRecords, app.StreamRows); i++ {
			at := start.Add(time.Duration(i) * app.eventInterval()).Format("2006-01-02T15:04:05.000000Z")
			batch = append(batch, kgo.SliceRecord(fmt.Appendf(nil, `{"at":%q,"tenant":"t%d","product_id":%d,"bytes":%d}`,
				at, i%app.Tenants, 1+i/app.Tenants%2, i%4093)))
		}
		if err := client.ProduceSync(ctx, batch...).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

// ingestionTime returns the CPU time that a new process needs to consume and seal the topic.
func (app *usageApp) ingestionTime(ctx context.Context, definitions string) (time.Duration, error) {
	a, err := startAlluvium(ctx)
	if err != nil {
		return 0, err
	}
	defer a.close()
	before := proc.CPUTime(a.pid())
	if _, err := a.conn.Exec(ctx, definitions); err != nil {
		return 0, err
	}
	err = sealCalls(ctx, a, app.StreamRows)
	return proc.CPUTime(a.pid()) - before, err
}

// sealCalls waits until the table api_calls has the given number of rows, all in sealed segments. It polls rarely,
// because its queries count toward the CPU time.
func sealCalls(ctx context.Context, a *alluvium, rows int) error {
	await := func(sql string) error {
		for ; ; time.Sleep(250 * time.Millisecond) {
			var got int
			if err := a.conn.QueryRow(ctx, sql).Scan(&got); err != nil || got >= rows {
				return err
			}
		}
	}
	if err := await("SELECT count(*) FROM api_calls"); err != nil {
		return err
	}
	if err := a.post(ctx, "/tables/api_calls/forceCommit", nil); err != nil {
		return err
	}
	return await("SELECT coalesce(sum(rows), 0)::bigint FROM system.segments WHERE table_name LIKE 'api_calls%' AND state = 'DURABLE'")
}

// load creates the application without a stream, and inserts its events.
func (app *usageApp) load(ctx context.Context, a *alluvium) error {
	const rowsPerInsert = 5_000_000
	statements := []string{
		strings.Replace(app.tables, usageStream, "", 1), app.rollup, app.policy, app.endpoints, "ALTER ROLE customer SET result_cache = off",
		`CREATE FUNCTION slow_report() RETURNS TABLE (n bigint) LANGUAGE sql SET endpoint.published = on AS
			$$ SELECT count(DISTINCT md5(at::text || n)) FROM api_calls, generate_series(1, 5) n $$`,
	}
	for from := 0; from < app.Rows; from += rowsPerInsert {
		statements = append(statements, fmt.Sprintf(`INSERT INTO api_calls
			SELECT timestamp '2026-01-01' + i * interval '%d microseconds', 't' || i %% %d, 1 + i / %[2]d %% 2, i %% 4093
			FROM generate_series(%d, %d) i`, app.eventInterval().Microseconds(), app.Tenants, from, min(from+rowsPerInsert, app.Rows)-1))
	}
	for _, sql := range statements {
		if _, err := a.conn.Exec(ctx, sql); err != nil {
			return fmt.Errorf("%s: %w", sql, err)
		}
	}
	return sealCalls(ctx, a, app.Rows)
}

// signTokens returns a token for each tenant.
func (app *usageApp) signTokens(ctx context.Context, a *alluvium) ([]string, error) {
	var key struct{ Secret string }
	if err := a.send(ctx, "POST", "/v1/roles/customer/signingKeys/bench", nil, &key); err != nil {
		return nil, err
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(key.Secret)},
		new(jose.SignerOptions).WithHeader("kid", "customer:bench"))
	if err != nil {
		return nil, err
	}
	tokens := make([]string, app.Tenants)
	for i := range tokens {
		tenant := fmt.Sprint("t", i)
		claims := map[string]any{"sub": tenant, "exp": time.Now().Add(time.Hour).Unix(), "attributes": map[string]string{"tenant": tenant}}
		if tokens[i], err = jwt.Signed(signer).Claims(claims).Serialize(); err != nil {
			return nil, err
		}
	}
	return tokens, nil
}

func (app *usageApp) measureRequests(ctx context.Context, w io.Writer) error {
	a, err := startAlluvium(ctx)
	if err != nil {
		return err
	}
	defer a.close()
	if err := app.load(ctx, a); err != nil {
		return err
	}
	tokens, err := app.signTokens(ctx, a)
	if err != nil {
		return err
	}
	const chart, costs, clients = "usage_by_day?since=2026-01-01", "cost_by_product?since=2026-01-01", 16
	job := func(endpoint string, tokens []string) loadJob {
		return loadJob{Protocol: protoEndpoint, Addr: a.broker, Clients: clients, Warm: app.Length / 4, Length: app.Length,
			Endpoint: endpoint, Tokens: tokens, Keys: len(tokens)}
	}
	others := job(chart, tokens[1:])
	others.Clients, others.Think = 1, 5*time.Millisecond

	fmt.Fprint(w, "| Requests | Requests/s | CPU ms per request | p50 ms | p99 ms |\n|---|--:|--:|--:|--:|\n")
	for _, scenario := range []struct {
		name string
		jobs []loadJob // the first is reported
	}{
		{"90-day chart", []loadJob{job(chart, tokens)}},
		{"Cost by product", []loadJob{job(costs, tokens)}},
		{"One chart at a time", []loadJob{others}},
		{"The same while one tenant floods with charts", []loadJob{others, job(chart, tokens[:1])}},
		{"The same while one tenant floods with slow queries", []loadJob{others, job("slow_report", tokens[:1])}},
	} {
		before := proc.CPUTime(a.pid())
		results, err := runLoadJobs(ctx, scenario.jobs)
		if err != nil {
			return fmt.Errorf("%s: %w", scenario.name, err)
		}
		r, cpu := results[0], report.Millis(proc.CPUTime(a.pid())-before)
		fmt.Fprintf(w, "| %s | %s | %s | %.1f | %.1f |\n", scenario.name, report.WithCommas(r.QPS),
			report.Number(cpu/float64(r.Sent), len(results) == 1), report.Millis(r.P50), report.Millis(r.P99))
	}
	return nil
}
