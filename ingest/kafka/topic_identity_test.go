package kafka

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// drop deletes the topic.
func (fx *fixture) drop() {
	fx.t.Helper()
	if _, err := fx.admin.DeleteTopic(fx.ctx, fx.topic); err != nil {
		fx.t.Fatal(err)
	}
}

// keepRecords is a topic configuration without retention. The test records have timestamps in 1970, so
// a real broker would delete them at its next retention check.
var keepRecords = map[string]*string{"retention.ms": kadm.StringPtr("-1")}

// recreate creates the topic, retrying while its deletion is in progress.
func (fx *fixture) recreate(partitions int32) {
	fx.t.Helper()
	testutil.Eventually(fx.t, func() error {
		_, err := fx.admin.CreateTopic(fx.ctx, partitions, 1, keepRecords, fx.topic)
		return err
	})
	fx.client.PurgeTopicsFromClient(fx.topic)
}

// at opens a reader at a position.
func (fx *fixture) at(partition uint32, p ingest.Position) ingest.Reader {
	fx.t.Helper()
	r, err := fx.src.Open(fx.ctx, partition, p)
	if err != nil {
		fx.t.Fatal(err)
	}
	fx.t.Cleanup(func() { r.Close() })
	return r
}

func (fx *fixture) stream() string {
	fx.t.Helper()
	parts, err := fx.src.Partitions(fx.ctx)
	if err != nil {
		fx.t.Fatal(err)
	}
	return parts[0].Stream
}

// replaced expects a ReplacedError before any record of the new topic.
func (fx *fixture) replaced(r ingest.Reader) *ingest.ReplacedError {
	fx.t.Helper()
	for {
		batch, err := r.Fetch(fx.ctx)
		var other *ingest.ReplacedError
		switch {
		case errors.As(err, &other):
			return other
		case err != nil:
			fx.t.Fatalf("fetch: %v", err)
		case len(batch.Records) > 0:
			fx.t.Fatalf("a record of the new topic was read: %s", batch.Records[0].Value)
		}
	}
}

func TestTopicRecreated(t *testing.T) { testTopicRecreated(newFixture(t, 2, nil)) }

// testTopicRecreated covers an active reader, a reader opened later, and a partition that the new
// topic lacks.
func testTopicRecreated(fx *fixture) {
	fx.produce(0, 10)
	old := fx.stream()
	if old == "" {
		fx.t.Fatal("the topic has no identity")
	}
	r := fx.at(0, ingest.Position{Stream: old, Offset: encodeOffset(0)})
	fx.read(r, 10)
	fx.drop()
	if _, err := fx.src.Partitions(fx.ctx); !errors.Is(err, ingest.ErrNoStream) {
		fx.t.Errorf("without the topic: %v", err)
	}
	fx.recreate(1)
	fx.produce(100, 30)
	now := fx.stream()
	for _, r := range []ingest.Reader{
		r, fx.at(0, ingest.Position{Stream: old, Offset: encodeOffset(10)}), fx.at(0, ingest.Position{Stream: old, Offset: encodeOffset(500)}),
		fx.at(1, ingest.Position{Stream: old, Offset: encodeOffset(0)}),
	} {
		e := fx.replaced(r)
		if e.Was != old || e.Is != now || now == old || e.Start != encodeOffset(0) {
			fx.t.Errorf("%+v, was %s, is %s", e, old, now)
		}
	}
	values, _ := fx.read(fx.at(0, ingest.Position{Stream: now, Offset: encodeOffset(0)}), 30)
	expect(fx.t, "records of the new topic", values, numbers(100, 30))
}

// Without topic IDs, the last consumed record identifies the topic.
func TestTopicWithoutIdentity(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topic), kfake.MaxVersions(kversion.V2_7_0()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	fx := openFixture(t, c.ListenAddrs(), topic, nil)
	fx.produce(0, 10)
	if id := fx.stream(); id != "" {
		t.Fatalf("identity %q", id)
	}
	batch, err := fx.at(0, ingest.Position{Offset: encodeOffset(0)}).Fetch(fx.ctx)
	if err != nil || batch.Mark == "" {
		t.Fatalf("mark of %+v, %v", batch, err)
	}
	at := ingest.Position{Offset: batch.Next, Mark: batch.Mark}
	fx.produce(10, 5)
	values, _ := fx.read(fx.at(0, at), 5)
	expect(t, "the same topic", values, numbers(10, 5))

	// The recreated topic is empty, or has fewer or more records than the reader had consumed.
	for _, n := range []int{0, 3, 40} {
		fx.drop()
		fx.recreate(1)
		fx.produce(100, n)
		if e := fx.replaced(fx.at(0, at)); e.Start != encodeOffset(0) {
			t.Errorf("%d records: %+v", n, e)
		}
	}
}

func TestUnreachableBrokerIsNamed(t *testing.T) {
	fx := newFixture(t, 1, nil)
	fx.cluster.Close()
	_, err := fx.src.Partitions(fx.ctx)
	if err == nil {
		t.Fatal("no error")
	}
	expect(t, "error", errors.Is(err, ingest.ErrNoStream), false)
}
