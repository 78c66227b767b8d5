package kafka

import (
	"net"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/alluviumdb/alluvium/ingest"
)

// startPersistentBroker starts a broker that keeps its records and its address over
// restarts.
func startPersistentBroker(t *testing.T, dir string, port int) *kfake.Cluster {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(port), kfake.DataDir(dir), kfake.SeedTopics(1, topic))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A reader resumes after a broker restart without gaps or duplicates.
func TestBrokerRestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startPersistentBroker(t, dir, 0)
	_, text, err := net.SplitHostPort(c.ListenAddrs()[0])
	if err != nil {
		t.Fatal(err)
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	fx := openFixture(t, c.ListenAddrs(), topic, nil)
	fx.produce(0, 5)
	r := fx.reader(0)
	values, _ := fx.read(r, 5)
	expect(t, "before", values, numbers(0, 5))

	c.Close()
	got := make(chan *ingest.RawBatch, 1)
	failed := make(chan error, 1)
	go func() {
		batch, err := r.Fetch(fx.ctx)
		failed <- err
		got <- batch
	}()
	fx.awaitRetry()
	c = startPersistentBroker(t, dir, port)
	defer c.Close()
	fx.produce(5, 5)
	if err := <-failed; err != nil {
		t.Fatal(err)
	}
	values = nil
	for _, rec := range (<-got).Records {
		values = append(values, string(rec.Value))
	}
	more, next := fx.read(r, 5-len(values))
	expect(t, "after", append(values, more...), numbers(5, 5))
	if len(more) > 0 {
		expect(t, "next", next, 10)
	}
}
