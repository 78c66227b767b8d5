package clustertest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Topic is a Kafka topic that belongs to one test.
type Topic struct{ Broker, Name string }

// All tests share one Kafka broker, because starting a JVM costs more CPU time than most tests do.
// No test injects faults into the broker.
var (
	startKafka = sync.OnceValue(func() error {
		if err := StopKafka(); err != nil { // an earlier test run that crashed may have left its broker running
			return err
		}
		return kafkaScript("start")
	})
	topicCount atomic.Int64
)

// kafkaDir is relative to the root of the repository, where scripts/services/kafka.sh runs.
const kafkaDir = ".cluster-test-kafka"

func kafkaScript(verb string) error {
	if out, err := exec.Command("../../scripts/services/kafka.sh", verb, kafkaDir, strconv.Itoa(kafkaPort)).CombinedOutput(); err != nil {
		return fmt.Errorf("kafka.sh %s: %w\n%s", verb, err, out)
	}
	return nil
}

// StopKafka stops the shared broker, if it runs, and deletes its data. TestMain calls it.
func StopKafka() error {
	if err := kafkaScript("stop"); err != nil {
		return err
	}
	return os.RemoveAll("../../" + kafkaDir)
}

// CreateTopic creates a topic with a unique name. The first call starts the shared broker.
func CreateTopic(t *testing.T, partitions int32) Topic {
	t.Helper()
	if err := startKafka(); err != nil {
		t.Fatal(err)
	}
	topic := Topic{Broker: fmt.Sprint("127.0.0.1:", kafkaPort), Name: fmt.Sprint("topic-", topicCount.Add(1))}
	cl, err := kgo.NewClient(kgo.SeedBrokers(topic.Broker))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, partitions, 1, nil, topic.Name); err != nil {
		t.Fatal(err)
	}
	return topic
}
