package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/crc32c"
)

// fetchNothing fetches briefly from a reader that has consumed all records.
func (fx *fixture) fetchNothing(r ingest.Reader) {
	fx.t.Helper()
	r.(*reader).parkAfter = time.Millisecond
	ctx, cancel := context.WithTimeout(fx.ctx, 20*time.Millisecond)
	defer cancel()
	batch, err := r.Fetch(ctx)
	if fx.ctx.Err() != nil || err == nil && len(batch.Records) > 0 || err != nil && !errors.Is(err, context.DeadlineExceeded) {
		fx.t.Fatalf("idle fetch: %v, %v", batch, err)
	}
}

func (fx *fixture) park(readers ...ingest.Reader) {
	fx.t.Helper()
	for _, r := range readers {
		for r.(*reader).client != nil {
			fx.fetchNothing(r)
		}
	}
}

func (fx *fixture) expectRecords(r ingest.Reader, first, n int) {
	fx.t.Helper()
	got, _ := fx.read(r, n)
	expect(fx.t, "records", got, numbers(first, n))
}

// expectEmptyTail answers all fetches with the given batches, which have no records, and an end offset of 3.
func (fx *fixture) expectEmptyTail(batches []byte) {
	fx.t.Helper()
	fx.produce(0, 3)
	fx.cluster.ControlKey(kmsg.Fetch.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		fx.cluster.KeepControl()
		resp, p := request.ResponseKind().(*kmsg.FetchResponse), kmsg.NewFetchResponseTopicPartition()
		p.HighWatermark, p.LastStableOffset, p.RecordBatches = 3, 3, batches
		for _, t := range request.(*kmsg.FetchRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{p}})
		}
		return resp, nil, true
	})
	r := fx.reader(0).(*reader)
	r.parkAfter = time.Millisecond
	for fx.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(fx.ctx, 20*time.Millisecond)
		b, err := r.Fetch(ctx)
		if cancel(); err == nil {
			expect(fx.t, "records, lag, offset and end", []int64{int64(len(b.Records)), b.Lag, fx.offset(b.Next), fx.offset(b.HighWatermark)}, []int64{0, 0, 0, 3})
			return
		}
	}
	fx.t.Error("the reader has not reported the end of the partition")
}

var parkingTests = map[string]func(*fixture){
	"stalled reader of the same partition": func(fx *fixture) {
		active, stalled := fx.reader(0), fx.reader(0)
		fx.park(active, stalled)
		fx.produce(0, 3)
		fx.expectRecords(active, 0, 3)
		fx.park(active)
		fx.produce(3, 2)
		fx.expectRecords(active, 3, 2)
		fx.expectRecords(stalled, 0, 5)
	},
	"watch delivers records and liveness": func(fx *fixture) {
		r := fx.reader(0).(*reader)
		fx.park(r)
		for parked := time.Now(); !r.lastResponse.Load().After(parked); {
			fx.fetchNothing(r)
		}
		fx.produce(0, 1)
		<-r.watch.ended.Done()
		watched, _ := r.decodeWatched()
		expect(fx.t, "watched records", len(watched.Records), 1)
		fx.expectRecords(r, 0, 1)
		expect(fx.t, "next parking delay", r.parkAfter, 2*time.Millisecond)
	},
	"aborted transaction": func(fx *fixture) {
		r := fx.reader(0)
		fx.park(r)
		fx.transact(100, 3, kgo.TryAbort)
		fx.transact(0, 3, kgo.TryCommit)
		fx.expectRecords(r, 0, 3)
	},
	"recreated topic": func(fx *fixture) {
		other := openFixture(fx.t, fx.brokers, fx.topic+"-other", nil)
		if _, err := fx.admin.CreateTopic(fx.ctx, 1, 1, nil, other.topic); err != nil {
			fx.t.Fatal(err)
		}
		defer other.drop()
		r, neighbor := fx.reader(0), other.reader(0)
		fx.park(r, neighbor)
		fx.drop()
		fx.recreate(1)
		fx.replaced(r)
		expect(fx.t, "neighbor's watch", neighbor.(*reader).watch.ended.Err(), nil)
		other.produce(0, 2)
		other.expectRecords(neighbor, 0, 2)
	},
	"records at any stage of parking": func(fx *fixture) {
		r := fx.reader(0)
		for i := range 8 {
			for range rand.N(1 << min(i, 6)) {
				fx.fetchNothing(r)
			}
			fx.produce(3*i, 3)
			fx.expectRecords(r, 3*i, 3)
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

// These cases forge responses, so unlike parkingTests they cannot run against a real broker.
func TestReaderReportsEndOfCompactedPartition(t *testing.T) {
	t.Parallel()
	emptyBatch := (&kmsg.RecordBatch{Length: 49, Magic: 2, LastOffsetDelta: 2, ProducerID: -1}).AppendTo(nil)
	binary.BigEndian.PutUint32(emptyBatch[17:], crc32c.Sum(emptyBatch[21:]))
	for name, batches := range map[string][]byte{"no batch": nil, "empty batch": emptyBatch} {
		t.Run(name, func(t *testing.T) { newFixture(t, 1, nil).expectEmptyTail(batches) })
	}
}

func TestParkedReaderReportsOutage(t *testing.T) {
	t.Parallel()
	fx := newFixture(t, 1, nil)
	r := fx.reader(0)
	fx.park(r)
	fx.cluster.Close()
	for fx.events.retryCount() == 0 {
		fx.fetchNothing(r)
	}
}

func TestParkedReaderFollowsLeader(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(1, topic))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	fx := openFixture(t, c.ListenAddrs(), topic, nil)
	r := fx.reader(0)
	fx.park(r)
	if err := c.MoveTopicPartition(topic, 0, 1-c.LeaderFor(topic, 0)); err != nil {
		t.Fatal(err)
	}
	fx.produce(0, 2)
	fx.expectRecords(r, 0, 2)
	fx.park(r)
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
	fx := newFixture(t, 1, nil)
	login := func(password string) *sharedClient {
		return fx.open(map[string]string{
			"security.protocol": "SASL_PLAINTEXT",
			"sasl.mechanism":    "PLAIN",
			"sasl.username":     "u",
			"sasl.password":     password,
		}).sharedClient
	}
	first := login("a")
	expect(t, "same password", first == login("a"), true)
	expect(t, "other password", first == login("b"), false)
	expect(t, "other isolation level", fx.open(map[string]string{"isolation.level": "read_uncommitted"}).client == fx.src.client, false)

	twin := fx.open(nil)
	twin.Close()
	twin.Close()
	if _, err := fx.src.Partitions(fx.ctx); err != nil {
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
