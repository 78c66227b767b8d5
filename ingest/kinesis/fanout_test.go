package kinesis

import (
	"context"
	"encoding/pem"
	"errors"
	"maps"
	"math"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

const ownStream = "arn:aws:kinesis:us-east-1:000000000000:stream/events"

// openFanOutSource opens another source with fan-out enabled.
func (b *fixture) openFanOutSource(props map[string]string) *Source {
	b.t.Helper()
	all := map[string]string{"fanOut": "true"}
	maps.Copy(all, props)
	return b.table(all)
}

// follow opens a reader of shard 0. Like a table, and unlike a preview, it passes the stream's
// identity, which fan-out requires.
func (b *fixture) follow(src *Source, at ingest.Offset) ingest.Reader {
	b.t.Helper()
	parts, err := src.Partitions(b.ctx)
	b.must(err)
	return b.from(src, 0, ingest.Position{Stream: parts[0].Stream, Offset: at})
}

// expectNoRecords fetches from the readers for d and expects no records.
func (b *fixture) expectNoRecords(d time.Duration, readers ...ingest.Reader) {
	b.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); {
		for _, r := range readers {
			ctx, cancel := context.WithTimeout(b.ctx, 110*time.Millisecond)
			batch, err := r.Fetch(ctx)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) && (err != nil || len(batch.Records) > 0) {
				b.t.Fatalf("got %v, %v", batch, err)
			}
		}
	}
}

// delay puts a record and returns the time until all readers have received it.
func (b *fixture) delay(value string, readers ...ingest.Reader) time.Duration {
	b.t.Helper()
	b.putOne(value)
	put := time.Now()
	for _, r := range readers {
		values, _ := b.read(r, 1)
		expect(b.t, "values", values, []string{value})
	}
	return time.Since(put)
}

func (b *fixture) register(consumer string) {
	b.t.Helper()
	_, err := b.client.RegisterStreamConsumer(b.ctx, &kinesis.RegisterStreamConsumerInput{StreamARN: aws.String(ownStream), ConsumerName: &consumer})
	b.must(err)
}

func (b *fixture) usage() ingest.Usage { return b.hub.Usage()[0] }

func contains(t testing.TB, got string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(got, w) {
			t.Errorf("%q lacks %q", got, w)
		}
	}
}

func TestTablesShareASubscriptionThatIsRenewed(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		b.fake.SetConsumerDelay(10 * time.Second)
		readers := []ingest.Reader{b.follow(b.openFanOutSource(nil), trimHorizon), b.follow(b.openFanOutSource(nil), trimHorizon)}
		b.delay("polled while the consumer is made", readers...)
		contains(t, b.usage().Note, "not active yet")
		b.expectNoRecords(15*time.Second, readers...)
		polls := b.fake.Calls("GetRecords")
		for i := range 11 {
			expect(t, "delay", b.delay(strconv.Itoa(i), readers...), "0s")
			b.expectNoRecords(time.Minute, readers...)
		}
		expect(t, "polls", b.fake.Calls("GetRecords"), polls)
		expect(t, "subscriptions", b.fake.Calls("SubscribeToShard"), 3)
		expect(t, "consumers", b.fake.Consumers(b.stream), "[alluvium-c1]")
		expect(t, "fault", b.events.takeError(), nil)
		u := b.usage()
		expect(t, "usage", []any{u.PushedShards, u.PolledShards, u.Note, math.Round(u.ShardHours * 60)}, "[1 0  11]")
	})
}

func TestNextSegmentKeepsTheSubscription(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		src := b.openFanOutSource(nil)
		r := b.follow(src, trimHorizon)
		b.expectNoRecords(5*time.Second, r)
		polls := b.fake.Calls("GetRecords")
		b.putOne("0")
		for i := range 20 {
			values, last := b.read(r, 1)
			expect(t, "values", values, []int{i})
			b.putOne(strconv.Itoa(i + 1)) // prefetched by the old reader but never delivered
			time.Sleep(700 * time.Millisecond)
			r.Close()
			r = b.follow(src, last.Next)
		}
		expect(t, "calls", []int{b.fake.Calls("GetRecords"), b.fake.Calls("SubscribeToShard")}, []int{polls, 1})
		r.Close()
		time.Sleep(lingerFor + time.Second)
		expect(t, "shards without readers", b.usage().PushedShards, 0)
	})
}

// Two servers both receive every record, without repeatedly taking over the subscription.
func TestServersDoNotFightForASubscription(t *testing.T) {
	testutil.Slow(t)
	inBubble(t, 1, func(b *fixture) {
		other := *b
		other.hub = NewHub()
		other.hub.transport = b.fake
		readers := []ingest.Reader{b.follow(b.openFanOutSource(nil), trimHorizon), other.follow(other.openFanOutSource(nil), trimHorizon)}
		for i := range 120 {
			b.expectNoRecords(10*time.Second, readers...)
			if d := b.delay(strconv.Itoa(i), readers...); d > time.Second {
				t.Errorf("record %d took %v", i, d)
			}
		}
		if n := b.fake.Calls("SubscribeToShard"); n > 12 {
			t.Errorf("%d subscriptions in 20 minutes", n)
		}
		expect(t, "consumers", b.fake.Consumers(b.stream), "[alluvium-c1]")
		expect(t, "pushed", b.usage().PushedShards+other.usage().PushedShards, 1)
		contains(t, b.usage().Note+other.usage().Note, "another server is already subscribed")
		expect(t, "fault", b.events.takeError(), nil)
	})
}

func TestSlowTableDoesNotBlockFanOut(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		fast, slow := b.follow(b.openFanOutSource(nil), trimHorizon), b.follow(b.openFanOutSource(nil), trimHorizon)
		b.expectNoRecords(5*time.Second, fast, slow)
		var want []string
		for i := range 30 {
			want = append(want, strconv.Itoa(i))
			expect(t, "delay", b.delay(want[i], fast), "0s")
			time.Sleep(time.Second)
		}
		for _, r := range []ingest.Reader{slow, b.follow(b.openFanOutSource(nil), trimHorizon)} {
			values, _ := b.read(r, len(want))
			expect(t, "values", values, want)
			b.expectNoRecords(2*time.Second, fast, r)
		}
		expect(t, "shards", []int64{b.usage().PushedShards, b.usage().PolledShards}, "[1 0]")
		expect(t, "subscriptions", b.fake.Calls("SubscribeToShard"), 1)
	})
}

// Enhanced fan-out delivers a backlog within the consumer's throughput limit and no faster than the
// reader fetches it.
func TestBacklogIsPushedWithinBounds(t *testing.T) {
	testutil.Slow(t)
	inBubble(t, 1, func(b *fixture) {
		const n, size = 16, 1 << 20
		src := b.openFanOutSource(nil)
		r := b.follow(src, trimHorizon)
		b.expectNoRecords(5*time.Second, r)
		b.fake.FailAlways("GetRecords", "ProvisionedThroughputExceededException")
		for i := range n {
			b.putOne(strconv.Itoa(i) + strings.Repeat(" ", size))
			time.Sleep(time.Millisecond)
		}
		if got := b.usage().PushedBytes; got > 13*size {
			t.Errorf("%d bytes were pushed ahead of the reader", got)
		}
		time.Sleep(time.Minute)
		values, _ := b.read(r, n)
		for i := range values {
			values[i] = strings.TrimSpace(values[i])
		}
		expect(t, "values", values, numbers(0, n))
	})
}

func TestSubscriptionErrors(t *testing.T) {
	f := func(operation, code string, want ...string) {
		t.Helper()
		inBubble(t, 1, func(b *fixture) {
			b.fake.FailAlways(operation, code)
			r := b.follow(b.openFanOutSource(nil), trimHorizon)
			for range 2 {
				b.expectNoRecords(10*time.Second, r)
				b.events.takeError()
				b.expectNoRecords(6*time.Second, r)
				contains(t, b.events.takeError(), append(want, "shardId-000000000000 is falling back from enhanced fan-out to polling")...)
				contains(t, b.usage().Note, want...)
				b.delay("polled", r)
				b.fake.FailAlways(operation, "")
				b.expectNoRecords(15*time.Second, r)
				expect(t, "delay", b.delay("pushed", r), "0s")
				if b.fake.FailAlways(operation, code); operation != "SubscribeToShard" {
					// Skip the second round of failures. Once fan-out works, the source calls only
					// SubscribeToShard again, so an error in another operation would have no
					// effect.
					return
				}
			}
		})
	}
	f("SubscribeToShard", "AccessDeniedException", "kinesis:SubscribeToShard on "+ownStream+"/consumer/alluvium-c1:", "missing permission kinesis:SubscribeToShard")
	f("SubscribeToShard", "KMSDisabledException", "KMS key is disabled")
	f("RegisterStreamConsumer", "AccessDeniedException", "on "+ownStream+": missing permission kinesis:RegisterStreamConsumer")
	f("RegisterStreamConsumer", "LimitExceededException", "kinesis:RegisterStreamConsumer", "LimitExceededException")
	f("DescribeStreamConsumer", "AccessDeniedException", ownStream+"/consumer/alluvium-c1:*: missing permission kinesis:DescribeStreamConsumer")
}

func TestSubscriptionComesBack(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		r := b.follow(b.openFanOutSource(map[string]string{"stream.consumer_name": "mine"}), trimHorizon)
		f := func(harm func()) {
			t.Helper()
			b.expectNoRecords(2*time.Minute, r)
			harm()
			b.delay("meanwhile", r)
			b.expectNoRecords(15*time.Second, r)
			expect(t, "delay", b.delay("pushed", r), "0s")
		}
		f(b.fake.CutSubscriptions)
		f(func() {
			_, err := b.client.DeregisterStreamConsumer(b.ctx, &kinesis.DeregisterStreamConsumerInput{
				StreamARN: aws.String(ownStream), ConsumerName: aws.String("mine")})
			b.must(err)
		})
		expect(t, "consumers", b.fake.Consumers(b.stream), "[mine]")
	})
}

func TestEndsArePushed(t *testing.T) {
	f := func(end func(*fixture), want func(error) bool) {
		t.Helper()
		inBubble(t, 1, func(b *fixture) {
			r := b.follow(b.openFanOutSource(nil), trimHorizon)
			b.expectNoRecords(5*time.Second, r)
			b.putOne("last")
			b.read(r, 1)
			end(b)
			if batch, err := r.Fetch(b.ctx); !want(err) {
				t.Errorf("got %v, %v", batch, err)
			}
		})
	}
	f(func(b *fixture) {
		b.fake.FailAlways("GetRecords", "InternalFailure")
		b.split("shardId-000000000000")
	}, func(err error) bool { return errors.Is(err, ingest.ErrEndOfPartition) })
	f(func(b *fixture) {
		_, err := b.client.DeleteStream(b.ctx, &kinesis.DeleteStreamInput{StreamName: &b.stream})
		b.must(err)
		b.create(1)
		b.putOne("of another stream")
	}, func(err error) bool { return errors.As(err, new(*ingest.ReplacedError)) })
}

// No enhanced fan-out consumer is registered for sampling a stream, or by a process outside a
// cluster.
func TestPreviewRegistersNoConsumer(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		b.putOne("x")
		sample, err := ingest.Sample(b.ctx, b.openFanOutSource(nil), 10, 100)
		b.must(err)
		expect(t, "sample", len(sample), 1)
		src, _, err := b.hub.Open(b.ctx, &schema.StreamConfig{Topic: b.stream, Properties: map[string]string{
			"region": "us-east-1", "accessKey": "k", "secretKey": "s", "fanOut": "true"}}, nil)
		b.must(err)
		defer src.Close()
		r := b.follow(src, trimHorizon)
		b.read(r, 1)
		r.Close()
		expect(t, "consumers", b.fake.Consumers(b.stream), "[]")
	})
}

// Enhanced fan-out reads many shards concurrently over real HTTP/2 connections, which the fake
// requires.
func TestShardsArePushedOverHTTP2(t *testing.T) {
	const shards, records = 8, 400
	b := newFixture(t, shards)
	b.register("c")
	b.src.consumer = b.src.stream.consumer("c")
	b.fake.FailAlways("GetShardIterator", "InternalFailure")
	var readers []ingest.Reader
	for _, p := range b.partitions() {
		readers = append(readers, b.from(b.src, p.ID, ingest.Position{Stream: p.Stream, Offset: trimHorizon}))
	}
	want := make([][]string, shards)
	for _, value := range numbers(0, records) {
		out, err := b.client.PutRecord(b.ctx, &kinesis.PutRecordInput{StreamName: &b.stream, Data: []byte(value), PartitionKey: &value})
		b.must(err)
		n, err := shardNumber(*out.ShardId)
		b.must(err)
		want[n] = append(want[n], value)
	}
	for i, r := range readers {
		values, _ := b.read(r, len(want[i]))
		expect(t, "values", values, want[i])
	}
}

func TestHTTP2IsNegotiatedOverTLS(t *testing.T) {
	b := newFixture(t, 1)
	b.put(0, 1)
	front := httptest.NewUnstartedServer(b.fake)
	front.EnableHTTP2 = true
	front.StartTLS()
	t.Cleanup(front.Close)
	bundle := filepath.Join(t.TempDir(), "ca.pem")
	b.must(os.WriteFile(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}), 0o600))
	t.Setenv("AWS_CA_BUNDLE", bundle)
	b.fake.FailAlways("GetShardIterator", "InternalFailure")
	b.register("alluvium-c1")
	b.hub = NewHub()
	src := b.openFanOutSource(map[string]string{"endpoint": front.URL})
	src.now = b.clock.Now
	values, _ := b.read(b.follow(src, trimHorizon), 1)
	expect(t, "values", values, "[0]")
}

// The cluster's fan-out consumer is deregistered when the last table stops using it. A
// user-specified consumer is retained.
func TestDeregister(t *testing.T) {
	b := newFixture(t, 1)
	b.register("alluvium-c1")
	b.register("guest")
	config := func(topic string, more ...string) *schema.StreamConfig {
		props := map[string]string{"region": "us-east-1", "endpoint": b.fake.URL(), "accessKey": "k", "secretKey": "s", "fanOut": "true"}
		if len(more) > 0 {
			props[more[0]] = more[1]
		}
		return &schema.StreamConfig{Kind: "kinesis", Topic: topic, Properties: props}
	}
	f := func(want string, left *schema.StreamConfig, stay ...*schema.StreamConfig) {
		t.Helper()
		b.must(NewHub().Deregister(ingest.WithCluster(b.ctx, "c1"), left, stay))
		expect(t, "consumers", strings.Join(b.fake.Consumers("events"), " "), want)
	}
	polled, named := config("events", "fanOut", "false"), config("events", "consumerName", "guest")
	f("alluvium-c1 guest", polled)
	f("alluvium-c1 guest", named)
	f("alluvium-c1 guest", config("events"), config(ownStream))
	f("guest", config("events"), polled, named, config("other"))
	f("guest", config("events"))
	f("guest", config("gone"))
}
