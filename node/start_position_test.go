package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// One missing topic delays the start in all topics. The table must still get exactly the records that follow its
// creation, whatever their timestamps.
func TestLargestWithOneTopicMissing(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	producer, brokers := fakeKafka(t, kfake.SeedTopics(1, "eu", "us"))
	produce := func(topic string, n int, at time.Time) {
		t.Helper()
		record := &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, `{"n":%d}`, n), Timestamp: at}
		if err := producer.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var streams []string
	for _, topic := range []string{"eu", "asia", "us"} {
		streams = append(streams, fmt.Sprintf(`{"streamType":"kafka","stream.kafka.topic.name":%q,"stream.kafka.broker.list":%q,
			"stream.kafka.consumer.prop.auto.offset.reset":"largest","stream.kafka.decoder.class.name":"json"}`, topic, brokers))
	}
	past, future := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	produce("eu", 1000, past)
	produce("us", 2000, past)
	produce("us", 4000, future)
	c := newBatchCluster(t)
	c.do("POST", "/schemas", []byte(`{"schemaName":"orders","dimensionFieldSpecs":[{"name":"n","dataType":"LONG"}]}`), nil)
	c.do("POST", "/tables", fmt.Appendf(nil, `{"tableName":"orders_REALTIME","ingestionConfig":{"streamIngestionConfig":{"streamConfigMaps":[%s]}}}`,
		strings.Join(streams, ",")), nil)
	produce("eu", 1, past)
	produce("us", 10, past)
	if _, err := kadm.NewClient(producer).CreateTopic(t.Context(), 1, 1, nil, "asia"); err != nil {
		t.Fatal(err)
	}
	produce("asia", 100, past)
	c.eventually("SELECT coalesce(sum(n), 0)::bigint FROM orders", 111)
}
