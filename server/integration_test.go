//go:build integration

package server

import (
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
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic(name))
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
	r.client.PurgeTopicsFromClient(r.name)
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

// A real topic is recreated with different lengths and partitions, while the server is up and while
// it is down.
func TestRealTopicRecreated(t *testing.T) {
	topic := newRealTopic(t)
	c := newCluster(t, 1, 70, "")
	c.srv.Close()
	c.open = func() ingest.Source {
		src, _, err := kafka.Open(t.Context(), &schema.StreamConfig{Kind: "kafka", Topic: topic.name,
			Properties: map[string]string{"stream.kafka.broker.list": os.Getenv("ALLUVIUM_TEST_KAFKA")}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return src
	}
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
	c.open = func() ingest.Source {
		src, _, err := kafka.Open(t.Context(), &schema.StreamConfig{Kind: "kafka", Topic: topic.name,
			Properties: map[string]string{"stream.kafka.broker.list": os.Getenv("ALLUVIUM_TEST_KAFKA")}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return src
	}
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
	c.open = func() ingest.Source {
		src, _, err := kafka.Open(t.Context(), &schema.StreamConfig{Kind: "kafka", Topic: topic.name,
			Properties: map[string]string{"stream.kafka.broker.list": os.Getenv("ALLUVIUM_TEST_KAFKA")}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return src
	}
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
