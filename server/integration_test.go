//go:build integration

package server

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/kafka"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// realTopic is a topic on the broker that ALLUVIUM_TEST_KAFKA names.
type realTopic struct {
	t      *testing.T
	name   string
	client *kgo.Client
	admin  *kadm.Client
}

func newRealTopic(t *testing.T) *realTopic {
	addr := os.Getenv("ALLUVIUM_TEST_KAFKA")
	if addr == "" {
		t.Fatal("ALLUVIUM_TEST_KAFKA is not set; scripts/services/kafka.sh starts a broker")
	}
	name := fmt.Sprintf("renewed-%d", time.Now().UnixNano())
	// Purging the topic from the client restarts its sequence numbers, so the broker would drop idempotent writes as duplicates.
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic(name),
		kgo.DisableIdempotentWrite())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	r := &realTopic{t: t, name: name, client: client, admin: kadm.NewClient(client)}
	r.make(1)
	t.Cleanup(func() { r.admin.DeleteTopic(context.Background(), name) })
	return r
}

func (r *realTopic) make(partitions int32) {
	r.t.Helper()
	eventually(r.t, "the topic is created", func() bool {
		_, err := r.admin.CreateTopic(r.t.Context(), partitions, 1, nil, r.name)
		return err == nil
	})
	r.awaitPartitions(int(partitions))
}

func (r *realTopic) remake(partitions int32) {
	r.t.Helper()
	if _, err := r.admin.DeleteTopic(r.t.Context(), r.name); err != nil {
		r.t.Fatal(err)
	}
	r.make(partitions)
}

// add appends the events from..from+n-1 to a partition.
func (r *realTopic) add(partition int32, from, n int) {
	r.t.Helper()
	for i := range n {
		rec := &kgo.Record{Partition: partition, Value: []byte(`{"user":"u","n":` + strconv.Itoa(from+i) + `}`)}
		if err := r.client.ProduceSync(r.t.Context(), rec).FirstErr(); err != nil {
			r.t.Fatal(err)
		}
	}
}

// addBackdated appends events with a timestamp that precedes every table.
func (r *realTopic) addBackdated(producer *kgo.Client, partition int32, events ...int) {
	r.t.Helper()
	for _, n := range events {
		rec := &kgo.Record{Topic: r.name, Partition: partition, Value: fmt.Appendf(nil, `{"n":%d}`, n), Timestamp: time.Now().Add(-time.Hour)}
		if err := producer.ProduceSync(r.t.Context(), rec).FirstErr(); err != nil {
			r.t.Fatal(err)
		}
	}
}

// growTo adds partitions until the topic has the given number.
func (r *realTopic) growTo(partitions int) {
	r.t.Helper()
	res, err := r.admin.UpdatePartitions(r.t.Context(), partitions, r.name)
	if err := cmp.Or(err, res.Error()); err != nil {
		r.t.Fatal(err)
	}
	r.awaitPartitions(partitions)
}

// awaitPartitions waits until the broker serves the topic's partitions, and makes the producer forget the former ones.
func (r *realTopic) awaitPartitions(n int) {
	r.t.Helper()
	src := r.open()
	defer src.Close()
	eventually(r.t, "the broker serves the partitions", func() bool {
		parts, errList := src.Partitions(r.t.Context())
		_, _, errBounds := src.Bounds(r.t.Context(), uint32(n-1))
		return errList == nil && errBounds == nil && len(parts) == n
	})
	r.client.PurgeTopicsFromClient(r.name)
}

// beginTransaction returns a producer with an open transaction.
func (r *realTopic) beginTransaction() *kgo.Client {
	r.t.Helper()
	producer, err := kgo.NewClient(kgo.SeedBrokers(os.Getenv("ALLUVIUM_TEST_KAFKA")), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionalID(r.name))
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(producer.Close)
	if err := producer.BeginTransaction(); err != nil {
		r.t.Fatal(err)
	}
	return producer
}

// open returns a new source for the topic.
func (r *realTopic) open() ingest.Source {
	src, _, err := kafka.Open(r.t.Context(), &schema.StreamConfig{Kind: "kafka", Topic: r.name,
		Properties: map[string]string{"stream.kafka.broker.list": os.Getenv("ALLUVIUM_TEST_KAFKA")}}, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	return src
}

// A real topic is recreated with different lengths and partitions, while the server is up and while
// it is down.
func TestRealTopicRecreated(t *testing.T) {
	topic := newRealTopic(t)
	c := newCluster(t, 1, 70, "")
	c.srv.Close()
	c.open = topic.open
	c.start()
	topic.add(0, 0, 100)
	c.awaitEvents(100)
	topic.remake(1)
	topic.add(0, 100, 300)
	c.awaitEvents(400)
	topic.remake(2)
	topic.add(0, 400, 10)
	topic.add(1, 410, 10)
	c.awaitEvents(420)
	c.srv.Close()
	topic.remake(1)
	topic.add(0, 420, 80)
	c.start()
	c.awaitEvents(500)
	c.checkLedger()
}

// A table over a real topic shows the latest row of each key, also after a stop.
func TestRealTopicUpserts(t *testing.T) {
	topic := newRealTopic(t)
	c := newController(t, 1)
	c.open = topic.open
	c.start()
	c.makeKeyed(1, 70, `"upsertConfig":{"mode":"FULL"}`)
	sum := int64(0)
	for round := range 3 {
		for user := range 40 {
			n := round*1000 + user
			rec := &kgo.Record{Value: fmt.Appendf(nil, `{"user":"u%d","n":%d}`, user, n)}
			if err := topic.client.ProduceSync(t.Context(), rec).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if round == 2 {
				sum += int64(n)
			}
		}
		if round == 1 {
			c.restart()
		}
	}
	c.awaitTotal(40, sum)
}

// A temporal table ingests each record of a real topic exactly once across a crash.
func TestRealTopicOfTemporalTable(t *testing.T) {
	topic := newRealTopic(t)
	c := newController(t, 1)
	c.open = topic.open
	c.start()
	conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
	c.makeRates("fed", "REALTIME", fmt.Sprintf(rateStream, ""))
	for round := range 3 {
		for id := range 50 {
			rec := &kgo.Record{
				Value: fmt.Appendf(nil,
					`{"id":%d,"quotes":[{"field":"a","px":%d,"from":"2024-01-01"},{"field":"b","px":1,"from":"2024-01-01"}]}`,
					id, round*100+id),
			}
			topic.client.Produce(t.Context(), rec, nil)
		}
		if err := topic.client.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if round == 1 {
			c.kill()
			c.start()
		}
	}
	awaitResult(t, conn, "SELECT count(*), sum(px), (SELECT sum(rows) FROM system.commits)::int FROM fed", "100 11275 300\n")
}

// A table that starts at "largest" reads exactly the records that follow its creation, although it cannot list the
// topic until the server restarts. All records are backdated, so their timestamps cannot identify the start.
func TestRealTopicFromLargest(t *testing.T) {
	f := func(name, want string, steps func(topic *realTopic, create func())) {
		for kind, options := range map[string]string{"direct": "", "transactional": ", stream.writable = true"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				topic := newRealTopic(t)
				c := newController(t, 1)
				c.open = func() ingest.Source { return checkOnlyStream{topic.open()} }
				c.start()
				c.serveController()
				conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
				steps(topic, func() {
					if _, err := conn.Exec(t.Context(), "CREATE TABLE t (n int PRIMARY KEY) WITH (mode = upsert, replication = 1, "+
						"stream = kafka, stream.topic = 't', stream.brokers = 'none:1', stream.start = largest"+options+")"); err != nil {
						t.Fatal(err)
					}
				})
				c.srv.Close()
				c.open = topic.open
				c.start()
				awaitResult(t, conn, "SELECT string_agg(n::text, ' ' ORDER BY n) FROM t", want+"\n")
			})
		}
	}
	f("added partition", "1 2 3", func(topic *realTopic, create func()) {
		topic.growTo(3)
		topic.addBackdated(topic.client, 0, -1, -2)
		topic.addBackdated(topic.client, 1, -3)
		create()
		topic.growTo(4)
		topic.addBackdated(topic.client, 0, 1)
		topic.addBackdated(topic.client, 2, 2)
		topic.addBackdated(topic.client, 3, 3)
	})
	f("recreated topic", "1 2", func(topic *realTopic, create func()) {
		topic.addBackdated(topic.client, 0, -1)
		create()
		topic.remake(1)
		topic.addBackdated(topic.client, 0, 1, 2)
	})
	for want, end := range map[string]kgo.TransactionEndTry{"1 2 3": kgo.TryCommit, "3": kgo.TryAbort} {
		f(fmt.Sprint("open transaction, commit=", end), want, func(topic *realTopic, create func()) {
			producer := topic.beginTransaction()
			topic.addBackdated(topic.client, 0, -1)
			topic.addBackdated(producer, 0, 1) // becomes visible after the table's creation, if at all
			create()
			topic.addBackdated(producer, 0, 2)
			topic.addBackdated(topic.client, 0, 3)
			if err := producer.EndTransaction(topic.t.Context(), end); err != nil {
				topic.t.Fatal(err)
			}
		})
	}
}
