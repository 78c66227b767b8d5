package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestSlowTransformSuspendsIngestion(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(4, "slow"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kafka.Close)
	producer, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	records := make([]*kgo.Record, 2000)
	for i := range records {
		records[i] = &kgo.Record{Topic: "slow", Value: []byte(`{"n": 20000000}`)}
	}
	if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}

	conn := connect(t, startSecuredNode(t, nil))
	config := func(expression string) string {
		return `config = $${"ingestionConfig": {"transformConfigs": [{"columnName": "l", "transformFunction": "` + expression + `"}]}}$$`
	}
	run(t, conn, "CREATE TABLE slow (n int, l int) WITH (stream = kafka, stream.topic = 'slow', stream.brokers = '"+
		kafka.ListenAddrs()[0]+"', "+config("length(reverse(repeat('x', n)))")+")")
	awaitAnswer(t, conn, "SELECT count(*) FROM system.consumers c WHERE c::text LIKE '%too slow%'", "4")
	run(t, conn, "ALTER TABLE slow SET ("+config("n + 0")+")")
	awaitAnswer(t, conn, "SELECT count(*) FROM slow WHERE l = n", "2000")
}
