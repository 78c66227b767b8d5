package bench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/ingest/kinesis/kinesisfake"
	"github.com/alluviumdb/alluvium/ingest/kpl"
	"github.com/alluviumdb/alluvium/internal/pages"
	"github.com/alluviumdb/alluvium/node/demo"
)

// MarketplaceOptions configures Marketplace.
type MarketplaceOptions struct {
	Rate   int // records per second
	Shards int
	Length time.Duration
	// Window is how far back sign-ups are counted.
	Window time.Duration
}

const (
	marketUsers, marketAddresses = 1_000_000, 1 << 16
	// marketRetention is how long the fake Kinesis retains records in memory.
	marketRetention = 10 * time.Second
	// queryInterval is the time between the starts of two queries of one kind.
	queryInterval = 100 * time.Millisecond
)

// marketplaceBench holds the state of the Marketplace benchmark.
type marketplaceBench struct {
	MarketplaceOptions
	records *demo.Records
	samples []marketSample
	fake    *kinesisfake.Server
	sent    atomic.Int64
	bytes   int64
}

// signUps lists the marketplace example's queries, which count recent sign-ups. $1 is the start of
// the time window, and $2 is an IP address.
var signUps = []struct{ name, sql string }{
	{"sign-ups from one IP address", "SELECT count(*) FROM events WHERE type = 'signup' AND at >= $1 AND ip = $2"},
	{"top 10 IP addresses by sign-ups", "SELECT ip, count(*) FROM events WHERE type = 'signup' AND at >= $1 GROUP BY ip ORDER BY 2 DESC LIMIT 10"},
}

// Marketplace streams the marketplace example through a fake Kinesis, and measures ingestion lag
// and the latency of concurrent queries.
func Marketplace(ctx context.Context, w io.Writer, o MarketplaceOptions) error {
	m := &marketplaceBench{MarketplaceOptions: o}
	ddl, err := m.open(ctx)
	if m.fake != nil {
		defer m.fake.Close()
	}
	if err != nil {
		return err
	}
	s, err := startStore(ctx)
	if err != nil {
		return err
	}
	defer s.stop()
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, ddl); err != nil {
		return err
	}
	before, err := cpuSeconds(s.cmd.Process.Pid)
	if err != nil {
		return err
	}
	begun := time.Now()
	took, behind, err := m.run(ctx, s, conn)
	if err == nil {
		err = waitCount(ctx, conn, "events", int(m.sent.Load()))
	}
	if err != nil {
		return err
	}
	wall := time.Since(begun).Seconds()
	after, err := cpuSeconds(s.cmd.Process.Pid)
	fmt.Fprintf(w, "| records | bytes each | shards | records/s until all were visible | MB/s | rows not yet visible, p99 | Alluvium CPU cores | peak MB |\n|---|---|---|---|---|---|---|---|\n")
	fmt.Fprintf(w, "| %d | %d | %d | %.0f | %.1f | %.0f | %.2f | %d |\n\n", m.sent.Load(), m.bytes/m.sent.Load(), o.Shards,
		float64(m.sent.Load())/wall, float64(m.bytes)/wall/1e6, report.P99(behind), (after-before)/wall, proc.Memory(s.cmd.Process.Pid).Peak>>20)
	fmt.Fprintf(w, "| query over the last %v | queries | p50 ms | p99 ms | max ms |\n|---|---|---|---|---|\n", o.Window)
	for i, q := range signUps {
		fmt.Fprintf(w, "| %s | %d | %.1f | %.1f | %.1f |\n", q.name, len(took[i]), report.Median(took[i]), report.P99(took[i]), slices.Max(took[i]))
	}
	return err
}

// open starts the stream and returns the example's CREATE TABLE statement for it.
func (m *marketplaceBench) open(ctx context.Context) (ddl string, err error) {
	if m.Rate < 1000 || m.Length < time.Second {
		return "", fmt.Errorf("--rate must be at least 1000 and --length at least 1s")
	}
	all, err := demo.Examples()
	if err != nil {
		return "", err
	}
	e := all[slices.IndexFunc(all, func(e *demo.Example) bool { return e.Name == "marketplace" })]
	m.records = &e.Records[0]
	lines, err := m.records.Lines()
	if err != nil {
		return "", err
	}
	for _, line := range lines {
		m.samples = append(m.samples, sampleOf(line))
	}
	if m.fake, err = kinesisfake.Start(); err != nil {
		return "", err
	}
	m.fake.LimitReads()
	cl := kinesis.New(kinesis.Options{Region: "us-east-1", BaseEndpoint: aws.String(m.fake.URL())})
	_, err = cl.CreateStream(ctx, &kinesis.CreateStreamInput{StreamName: &m.records.Topic, ShardCount: aws.Int32(int32(m.Shards))})
	return strings.ReplaceAll(pages.Blocks(e.Page)[0].Text, "http://localhost:4566", m.fake.URL()), err
}

// run produces and queries concurrently. It returns the latencies in milliseconds per kind of
// query, and samples of the ingestion lag in rows.
func (m *marketplaceBench) run(ctx context.Context, s *store, conn *pgx.Conn) (took [][]float64, behind []float64, _ error) {
	g, ctx := errgroup.WithContext(ctx)
	end := time.Now().Add(m.Length)
	g.Go(func() error { return m.send(ctx, end) })
	g.Go(func() error {
		return paced(ctx, end, func(time.Time) error {
			sent, seen := m.sent.Load(), int64(0)
			err := conn.QueryRow(ctx, "SELECT count(*) FROM events").Scan(&seen)
			m.fake.Trim(m.records.Topic, time.Now().Add(-marketRetention))
			behind = append(behind, float64(max(sent-seen, 0)))
			return err
		})
	})
	took = make([][]float64, len(signUps))
	for i, q := range signUps {
		g.Go(func() error {
			conn, err := s.connect(ctx)
			if err != nil {
				return err
			}
			defer conn.Close(ctx)
			return paced(ctx, end, func(due time.Time) error {
				args := []any{due.UTC().Add(-m.Window), string(appendAddress(nil))}
				_, err := conn.Exec(ctx, q.sql, args[:strings.Count(q.sql, "$")]...)
				// Measure from the scheduled start rather than the actual start, so that a stall
				// counts against every query that it delays (no coordinated omission).
				took[i] = append(took[i], report.Millis(time.Since(due)))
				return err
			})
		})
	}
	err := g.Wait()
	return took, behind, err
}

// paced calls f every queryInterval until end, and passes it the scheduled time.
func paced(ctx context.Context, end time.Time, f func(due time.Time) error) error {
	for due := time.Now().Add(rand.N(queryInterval)); due.Before(end) && ctx.Err() == nil; due = due.Add(queryInterval) {
		time.Sleep(time.Until(due))
		if err := f(due); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// send produces records in the aggregated format of the Kinesis Producer Library, at the configured
// rate until end.
func (m *marketplaceBench) send(ctx context.Context, end time.Time) error {
	packed := make([]kpl.Record, m.records.Aggregate)
	var n int64
	for begun, now := time.Now(), time.Now(); now.Before(end) && ctx.Err() == nil; now = time.Now() {
		if float64(n) > now.Sub(begun).Seconds()*float64(m.Rate) {
			time.Sleep(5 * time.Millisecond)
			continue
		}
		key, at := strconv.FormatInt(n, 10), now.UTC().Format("2006-01-02T15:04:05.000Z")
		for i := range packed {
			packed[i] = kpl.Record{Key: []byte(key), Data: m.samples[n%int64(len(m.samples))].appendRecord(packed[i].Data[:0], at)}
			m.bytes += int64(len(packed[i].Data))
			n++
		}
		if err := m.fake.Put(m.records.Topic, key, kpl.Pack(packed)); err != nil {
			return err
		}
		m.sent.Store(n)
	}
	return ctx.Err()
}

// marketSample is a record template. A record consists of head, the time and the user, middle, the
// request ID, and tail.
type marketSample struct{ head, middle, tail []byte }

func sampleOf(record []byte) marketSample {
	const request = `"request": "`
	at, item, id := bytes.Index(record, []byte(`"at"`)), bytes.Index(record, []byte(`"item"`)), bytes.Index(record, []byte(request))+len(request)
	return marketSample{record[:at], record[item:id], record[id+16:]}
}

// appendRecord appends the sample with the given time, a random user and a random request ID.
func (s *marketSample) appendRecord(dst []byte, at string) []byte {
	user := strconv.Itoa(rand.N(marketUsers))
	dst = append(dst, s.head...)
	for _, text := range [...]string{`"at": "`, at, `", "user": {"id": `, user, `, "email": "user`, user, `@example.com", "ip": "`} {
		dst = append(dst, text...)
	}
	dst = append(append(appendAddress(dst), `"}, `...), s.middle...)
	return append(strconv.AppendUint(dst, rand.Uint64()|1<<63, 16), s.tail...)
}

func appendAddress(dst []byte) []byte {
	a := rand.Int64N(marketAddresses)
	return strconv.AppendInt(append(strconv.AppendInt(append(dst, "10.0."...), a>>8, 10), '.'), a&255, 10)
}
