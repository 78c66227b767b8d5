package kafka

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/ingest"
)

// fetchNothing fetches briefly from a reader that has consumed all records.
func (b *fixture) fetchNothing(r ingest.Reader) {
	b.t.Helper()
	r.(*reader).parkAfter = time.Millisecond
	ctx, cancel := context.WithTimeout(b.ctx, 20*time.Millisecond)
	defer cancel()
	batch, err := r.Fetch(ctx)
	if b.ctx.Err() != nil || err == nil && len(batch.Records) > 0 || err != nil && !errors.Is(err, context.DeadlineExceeded) {
		b.t.Fatalf("idle fetch: %v, %v", batch, err)
	}
}

func (b *fixture) park(readers ...ingest.Reader) {
	b.t.Helper()
	for _, r := range readers {
		for r.(*reader).client != nil {
			b.fetchNothing(r)
		}
	}
}

func (b *fixture) expectRecords(r ingest.Reader, first, n int) {
	b.t.Helper()
	got, _ := b.read(r, n)
	expect(b.t, "records", got, numbers(first, n))
}

var parkingTests = map[string]func(*fixture){
	"stalled reader of the same partition": func(b *fixture) {
		active, stalled := b.reader(0), b.reader(0)
		b.park(active, stalled)
		b.produce(0, 3)
		b.expectRecords(active, 0, 3)
		b.park(active)
		b.produce(3, 2)
		b.expectRecords(active, 3, 2)
		b.expectRecords(stalled, 0, 5)
	},
	"watch delivers records and liveness": func(b *fixture) {
		r := b.reader(0).(*reader)
		b.park(r)
		for parked := time.Now(); !r.lastResponse.Load().After(parked); {
			b.fetchNothing(r)
		}
		b.produce(0, 1)
		<-r.watch.ended.Done()
		expect(b.t, "watched records", len(r.decodeWatched().Records), 1)
		b.expectRecords(r, 0, 1)
		expect(b.t, "next parking delay", r.parkAfter, 2*time.Millisecond)
	},
	"aborted transaction": func(b *fixture) {
		r := b.reader(0)
		b.park(r)
		b.transact(100, 3, kgo.TryAbort)
		b.transact(0, 3, kgo.TryCommit)
		b.expectRecords(r, 0, 3)
	},
	"recreated topic": func(b *fixture) {
		other := openFixture(b.t, b.brokers, b.topic+"-other", nil)
		if _, err := b.admin.CreateTopic(b.ctx, 1, 1, nil, other.topic); err != nil {
			b.t.Fatal(err)
		}
		defer other.drop()
		r, neighbor := b.reader(0), other.reader(0)
		b.park(r, neighbor)
		b.drop()
		b.recreate(1)
		b.replaced(r)
		expect(b.t, "neighbor's watch", neighbor.(*reader).watch.ended.Err(), nil)
		other.produce(0, 2)
		other.expectRecords(neighbor, 0, 2)
	},
	"records at any stage of parking": func(b *fixture) {
		r := b.reader(0)
		for i := range 8 {
			for range rand.N(1 << min(i, 6)) {
				b.fetchNothing(r)
			}
			b.produce(3*i, 3)
			b.expectRecords(r, 3*i, 3)
		}
	},
}

func TestParking(t *testing.T) {
	t.Parallel()
	for name, test := range parkingTests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newFixture(t, 1, nil))
		})
	}
}

func TestParkedReaderReportsOutage(t *testing.T) {
	t.Parallel()
	b := newFixture(t, 1, nil)
	r := b.reader(0)
	b.park(r)
	b.cluster.Close()
	for b.events.retryCount() == 0 {
		b.fetchNothing(r)
	}
}

func TestParkedReaderFollowsLeader(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(1, topic))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	b := openFixture(t, c.ListenAddrs(), topic, nil)
	r := b.reader(0)
	b.park(r)
	if err := c.MoveTopicPartition(topic, 0, 1-c.LeaderFor(topic, 0)); err != nil {
		t.Fatal(err)
	}
	b.produce(0, 2)
	b.expectRecords(r, 0, 2)
	b.park(r)
}

func TestConflictingWatchesAreEnded(t *testing.T) {
	watches := []*watch{{offset: 5}, {offset: 5}, {offset: 4}, {offset: 5, topic: topicKey{id: [16]byte{1}}}}
	var ended []int
	for i, w := range watches {
		w.end = func() { ended = append(ended, i) }
	}
	req := new(idleWatcher).buildRequest(watches)
	expect(t, "requested partitions", len(req.Topics[0].Partitions), 1)
	expect(t, "ended watches", ended, []int{2, 3})
}

func TestClientSharing(t *testing.T) {
	b := newFixture(t, 1, nil)
	login := func(password string) *sharedClient {
		return b.open(map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "u", "sasl.password": password}).sharedClient
	}
	first := login("a")
	expect(t, "same password", first == login("a"), true)
	expect(t, "other password", first == login("b"), false)
	expect(t, "other isolation level", b.open(map[string]string{"isolation.level": "read_uncommitted"}).client == b.src.client, false)

	twin := b.open(nil)
	twin.Close()
	twin.Close()
	if _, err := b.src.Partitions(b.ctx); err != nil {
		t.Errorf("after closing another source: %v", err)
	}

	path, keys := filepath.Join(t.TempDir(), "store"), map[clientKey]bool{}
	for _, content := range []string{"old", "rotated"} {
		written := os.WriteFile(path, []byte(content), 0o600)
		key, err := clientKeyOf(map[string]string{"ssl.keystore.location": path})
		expect(t, "error", errors.Join(written, err), nil)
		keys[key] = true
	}
	expect(t, "keys of a rotated key store", len(keys), 2)
}
