package kafka

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// drop deletes the topic.
func (b *fixture) drop() {
	b.t.Helper()
	if _, err := b.admin.DeleteTopic(b.ctx, b.topic); err != nil {
		b.t.Fatal(err)
	}
}

// recreate creates the topic, retrying while its deletion is in progress.
func (b *fixture) recreate(partitions int32) {
	b.t.Helper()
	testutil.Eventually(b.t, func() error {
		_, err := b.admin.CreateTopic(b.ctx, partitions, 1, nil, b.topic)
		return err
	})
	b.client.PurgeTopicsFromClient(b.topic)
}

// at opens a reader at a position.
func (b *fixture) at(partition uint32, p ingest.Position) ingest.Reader {
	b.t.Helper()
	r, err := b.src.Open(b.ctx, partition, p)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { r.Close() })
	return r
}

func (b *fixture) stream() string {
	b.t.Helper()
	parts, err := b.src.Partitions(b.ctx)
	if err != nil {
		b.t.Fatal(err)
	}
	return parts[0].Stream
}

// replaced expects a ReplacedError before any record of the new topic.
func (b *fixture) replaced(r ingest.Reader) *ingest.ReplacedError {
	b.t.Helper()
	for {
		batch, err := r.Fetch(b.ctx)
		var other *ingest.ReplacedError
		switch {
		case errors.As(err, &other):
			return other
		case err != nil:
			b.t.Fatalf("fetch: %v", err)
		case len(batch.Records) > 0:
			b.t.Fatalf("a record of the new topic was read: %s", batch.Records[0].Value)
		}
	}
}

func TestTopicRecreated(t *testing.T) { testTopicRecreated(newFixture(t, 2, nil)) }

// testTopicRecreated covers an active reader, a reader opened later, and a partition that the new
// topic lacks.
func testTopicRecreated(b *fixture) {
	b.produce(0, 10)
	old := b.stream()
	if old == "" {
		b.t.Fatal("the topic has no identity")
	}
	r := b.at(0, ingest.Position{Stream: old, Offset: encodeOffset(0)})
	b.read(r, 10)
	b.drop()
	if _, err := b.src.Partitions(b.ctx); !errors.Is(err, ingest.ErrNoStream) {
		b.t.Errorf("without the topic: %v", err)
	}
	b.recreate(1)
	b.produce(100, 30)
	now := b.stream()
	for _, r := range []ingest.Reader{
		r, b.at(0, ingest.Position{Stream: old, Offset: encodeOffset(10)}), b.at(0, ingest.Position{Stream: old, Offset: encodeOffset(500)}),
		b.at(1, ingest.Position{Stream: old, Offset: encodeOffset(0)}),
	} {
		e := b.replaced(r)
		if e.Was != old || e.Is != now || now == old || e.Start != encodeOffset(0) {
			b.t.Errorf("%+v, was %s, is %s", e, old, now)
		}
	}
	values, _ := b.read(b.at(0, ingest.Position{Stream: now, Offset: encodeOffset(0)}), 30)
	expect(b.t, "records of the new topic", values, numbers(100, 30))
}

// Without topic IDs, the last consumed record identifies the topic.
func TestTopicWithoutIdentity(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topic), kfake.MaxVersions(kversion.V2_7_0()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	b := openFixture(t, c.ListenAddrs(), topic, nil)
	b.produce(0, 10)
	if id := b.stream(); id != "" {
		t.Fatalf("identity %q", id)
	}
	batch, err := b.at(0, ingest.Position{Offset: encodeOffset(0)}).Fetch(b.ctx)
	if err != nil || batch.Mark == "" {
		t.Fatalf("mark of %+v, %v", batch, err)
	}
	at := ingest.Position{Offset: batch.Next, Mark: batch.Mark}
	b.produce(10, 5)
	values, _ := b.read(b.at(0, at), 5)
	expect(t, "the same topic", values, numbers(10, 5))

	// The recreated topic is empty, or has fewer or more records than the reader had consumed.
	for _, n := range []int{0, 3, 40} {
		b.drop()
		b.recreate(1)
		b.produce(100, n)
		if e := b.replaced(b.at(0, at)); e.Start != encodeOffset(0) {
			t.Errorf("%d records: %+v", n, e)
		}
	}
}

func TestUnreachableBrokerIsNamed(t *testing.T) {
	b := newFixture(t, 1, nil)
	b.cluster.Close()
	_, err := b.src.Partitions(b.ctx)
	if err == nil {
		t.Fatal("no error")
	}
	expect(t, "error", errors.Is(err, ingest.ErrNoStream), false)
}
