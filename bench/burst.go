package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/internal/demo"
)

// BurstOptions configures Burst.
type BurstOptions struct {
	Records int
	// Indices is the number of financial indices. Each has ten keys and one record per day.
	Indices    int
	Servers    []int
	Partitions []int
	Cores      float64 // CPU limit per server, if there are several
	Kafka      string  // "" starts kfake in a process of its own
}

const (
	// The use case requires ingesting burstTarget rows within burstTargetTime.
	burstTarget     = 150_000_000
	burstTargetTime = 5 * time.Minute
	burstProbes     = 20
	burstReport     = `SELECT index_id, (sum(weight * rate) / sum(weight))::numeric(8,4) AS level FROM constituents FOR VALID_TIME AS OF '%s' GROUP BY index_id ORDER BY level DESC, index_id LIMIT 10`
)

const burstTable = `CREATE TABLE constituents (index_id text, bond text, weight numeric(6,2), rate numeric(6,2), vf date, vt date,
 KEY (index_id, bond), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING
 WITH (stream = 'kafka', stream.topic = '%s', stream.brokers = '%s', stream.start = 'smallest', stream.flush_rows = '5000000',
 paths = 'index_id = $.index, bond = $.constituents[*].bond, weight = $.constituents[*].weight, rate = $.constituents[*].rate, vf = $.constituents[*].from, vt = $.constituents[*].to')`

// Burst measures how fast a temporal table ingests and commits a backlog of nested records, for
// several cluster sizes and partition counts. It then times a report query and the freshness of
// single records.
func Burst(ctx context.Context, w io.Writer, o BurstOptions) error {
	if o.Records < 1 || o.Indices < 1 {
		return errors.New("a burst needs records and indices")
	}
	broker, stop, err := streamFor(ctx, o.Kafka)
	if err != nil {
		return err
	}
	defer stop()
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s. %d records of %d indices with %d rows each, from %s beside the store.\n\n", report.Machine(), o.Records, o.Indices, demo.Constituents, brokerName(o.Kafka))
	fmt.Fprintf(&b, "| servers | partitions | to the stream s | rows queryable s | rows/s | CPU s of the servers | rows per CPU-second | report ms | a record is seen after ms: median, last |\n|---|---|---|---|---|---|---|---|---|\n")
	best := 0.0
	for _, partitions := range o.Partitions {
		topic := fmt.Sprintf("burst-%d-%d", partitions, time.Now().UnixNano())
		sent, err := fillIndices(ctx, broker, topic, partitions, o)
		if err != nil {
			return err
		}
		for i, servers := range o.Servers {
			rows := o.Records*demo.Constituents + i*burstProbes // the topic also holds the probes of earlier runs
			r, err := measureBurst(ctx, broker, topic, servers, rows, o)
			if err != nil {
				w.Write(b.Bytes()) // what was measured so far
				return fmt.Errorf("%d servers, %d partitions: %w", servers, partitions, err)
			}
			best = max(best, r.rate())
			fmt.Fprintf(&b, "| %d | %d | %.1f | %.1f | %.0f | %.1f | %.0f | %.0f | %.0f, %.0f |\n", servers, partitions, sent.Seconds(), r.wall.Seconds(), r.rate(),
				r.cpu, float64(r.rows)/r.cpu, report.Millis(r.report), report.Millis(r.seen[len(r.seen)/2]), report.Millis(r.seen[len(r.seen)-1]))
		}
	}
	takes := time.Duration(burstTarget / best * float64(time.Second))
	fmt.Fprintf(&b, "\nAt %.0f rows/s, the burst of %d rows would take %s; %s is the aim, which is %.0f rows/s.\n", best, burstTarget,
		takes.Round(time.Second), burstTargetTime, burstTarget/burstTargetTime.Seconds())
	return report.WriteAll(w, b.Bytes())
}

// fillIndices produces the backlog at full speed and returns the elapsed time.
func fillIndices(ctx context.Context, broker, topic string, partitions int, o BurstOptions) (time.Duration, error) {
	if err := createTopic(ctx, broker, topic, partitions); err != nil {
		return 0, err
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(1<<20), kgo.MaxBufferedRecords(1<<14), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	start, rng := time.Now(), data.Rand(1)
	for i := range o.Records {
		index := i % o.Indices
		cl.Produce(ctx, &kgo.Record{Partition: int32(index % partitions), Value: indexRecord(&rng, index, i/o.Indices)}, nil)
	}
	err = cl.Flush(ctx)
	return time.Since(start), err
}

// burstDay formats the date of a zero-based day of the burst.
func burstDay(day int) string {
	return time.Date(2024, 1, 1+day, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
}

// indexRecord returns the weights and rates of the bonds of an index on a day.
func indexRecord(rng *data.Rand, index, day int) []byte {
	period := `,"from":"` + burstDay(day) + `","to":"` + burstDay(day+1) + `"},`
	b := append(make([]byte, 0, 1<<10), `{"index":"IDX-`...)
	b = append(strconv.AppendInt(b, int64(index), 10), `","constituents":[`...)
	for i := range demo.Constituents {
		b = strconv.AppendInt(append(b, `{"bond":"XS`...), int64(1_000_000+index*7%5000*demo.Constituents+i), 10)
		b = strconv.AppendInt(append(b, `","weight":`...), int64(1+rng.Below(20)), 10)
		b = strconv.AppendInt(append(b, `,"rate":`...), int64(1+rng.Below(5)), 10)
		b = append(b, '.', byte('0'+rng.Below(10)), byte('0'+rng.Below(10)))
		b = append(b, period...)
	}
	return append(b[:len(b)-1], `]}`...)
}

// burst holds the measurements of one cluster.
type burst struct {
	rows   int
	wall   time.Duration // from the definition of the table until the last row was queryable
	cpu    float64       // seconds
	report time.Duration
	seen   []time.Duration // sorted delays from acknowledgement to visibility
}

func (r *burst) rate() float64 { return float64(r.rows) / r.wall.Seconds() }

// burstStore starts a standalone process, or a cluster of CPU-limited servers.
func burstStore(ctx context.Context, servers int, cores float64) (s *store, seconds func() (float64, error), stop func(), err error) {
	if servers == 1 {
		s, err := startStore(ctx)
		if err != nil {
			return nil, nil, nil, err
		}
		return s, func() (float64, error) { return cpuSeconds(s.cmd.Process.Pid) }, s.stop, nil
	}
	f, err := startFleet(ctx, servers, cores)
	if err != nil {
		return nil, nil, nil, err
	}
	return &f.store, f.serverSeconds, func() { f.close() }, nil
}

func measureBurst(ctx context.Context, broker, topic string, servers, rows int, o BurstOptions) (*burst, error) {
	s, seconds, stop, err := burstStore(ctx, servers, o.Cores)
	if err != nil {
		return nil, err
	}
	defer stop()
	conn, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	before, err := seconds()
	if err != nil {
		return nil, err
	}
	r, start := &burst{rows: rows}, time.Now()
	if _, err := conn.Exec(ctx, fmt.Sprintf(burstTable, topic, broker)); err != nil {
		return nil, err
	}
	if err := waitCommitted(ctx, conn, r.rows); err != nil {
		return nil, err
	}
	if err := waitCount(ctx, conn, "constituents", r.rows); err != nil {
		return nil, err
	}
	r.wall = time.Since(start)
	after, err := seconds()
	if err != nil {
		return nil, err
	}
	r.cpu = after - before
	start = time.Now()
	if _, err := conn.Exec(ctx, fmt.Sprintf(burstReport, burstDay((o.Records-1)/o.Indices))); err != nil {
		return nil, err
	}
	r.report = time.Since(start)
	return r, r.probe(ctx, conn, broker, topic)
}

// waitCommitted waits until the given number of rows is committed. Reading system.commits is
// cheaper than count(*).
func waitCommitted(ctx context.Context, conn *pgx.Conn, rows int) error {
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		var n int
		if err := conn.QueryRow(ctx, "SELECT coalesce(sum(rows), 0)::bigint FROM system.commits").Scan(&n); err != nil || n >= rows {
			return err
		}
	}
	return ctx.Err()
}

// probe measures the delay until single records become queryable.
func (r *burst) probe(ctx context.Context, conn *pgx.Conn, broker, topic string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer cl.Close()
	run := time.Now().UnixNano()
	for i := range burstProbes {
		name := fmt.Sprintf("probe-%d-%d", run, i)
		record := fmt.Sprintf(`{"index":%q,"constituents":[{"bond":"XS","weight":1,"rate":1,"from":"2024-01-01"}]}`, name)
		if err := cl.ProduceSync(ctx, kgo.StringRecord(record)).FirstErr(); err != nil {
			return err
		}
		sent := time.Now()
		for n := 0; n == 0; time.Sleep(5 * time.Millisecond) {
			if err := conn.QueryRow(ctx, "SELECT count(*) FROM constituents WHERE index_id = $1", name).Scan(&n); err != nil {
				return err
			}
		}
		r.seen = append(r.seen, time.Since(sent))
	}
	slices.Sort(r.seen)
	return nil
}
