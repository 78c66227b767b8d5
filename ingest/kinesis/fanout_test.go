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
func (fx *fixture) openFanOutSource(props map[string]string) *Source {
	fx.t.Helper()
	all := map[string]string{"fanOut": "true"}
	maps.Copy(all, props)
	return fx.table(all)
}

// follow opens a reader of shard 0. Like a table, and unlike a preview, it passes the stream's
// identity, which fan-out requires.
func (fx *fixture) follow(src *Source, at ingest.Offset) ingest.Reader {
	fx.t.Helper()
	parts, err := src.Partitions(fx.ctx)
	fx.must(err)
	return fx.from(src, 0, ingest.Position{Stream: parts[0].Stream, Offset: at})
}

// expectNoRecords fetches from the readers for d and expects no records.
func (fx *fixture) expectNoRecords(d time.Duration, readers ...ingest.Reader) {
	fx.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); {
		for _, r := range readers {
			ctx, cancel := context.WithTimeout(fx.ctx, 110*time.Millisecond)
			batch, err := r.Fetch(ctx)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) && (err != nil || len(batch.Records) > 0) {
				fx.t.Fatalf("got %v, %v", batch, err)
			}
		}
	}
}

// delay puts a record and returns the time until all readers have received it.
func (fx *fixture) delay(value string, readers ...ingest.Reader) time.Duration {
	fx.t.Helper()
	fx.putOne(value)
	put := time.Now()
	for _, r := range readers {
		values, _ := fx.read(r, 1)
		expect(fx.t, "values", values, []string{value})
	}
	return time.Since(put)
}

func (fx *fixture) register(consumer string) {
	fx.t.Helper()
	_, err := fx.client.RegisterStreamConsumer(fx.ctx, &kinesis.RegisterStreamConsumerInput{StreamARN: aws.String(ownStream), ConsumerName: &consumer})
	fx.must(err)
}

func (fx *fixture) usage() ingest.Usage { return fx.hub.Usage()[0] }

func contains(t testing.TB, got string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(got, w) {
			t.Errorf("%q lacks %q", got, w)
		}
	}
}

func TestTablesShareASubscriptionThatIsRenewed(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		fx.fake.SetConsumerDelay(10 * time.Second)
		readers := []ingest.Reader{fx.follow(fx.openFanOutSource(nil), trimHorizon), fx.follow(fx.openFanOutSource(nil), trimHorizon)}
		fx.delay("polled while the consumer is made", readers...)
		contains(t, fx.usage().Note, "not active yet")
		fx.expectNoRecords(15*time.Second, readers...)
		polls := fx.fake.Calls("GetRecords")
		for i := range 11 {
			expect(t, "delay", fx.delay(strconv.Itoa(i), readers...), "0s")
			fx.expectNoRecords(time.Minute, readers...)
		}
		expect(t, "polls", fx.fake.Calls("GetRecords"), polls)
		expect(t, "subscriptions", fx.fake.Calls("SubscribeToShard"), 3)
		expect(t, "consumers", fx.fake.Consumers(fx.stream), "[alluvium-c1]")
		expect(t, "fault", fx.events.takeError(), nil)
		u := fx.usage()
		expect(t, "usage", []any{u.PushedShards, u.PolledShards, u.Note, math.Round(u.ShardHours * 60)}, "[1 0  11]")
	})
}

func TestNextSegmentKeepsTheSubscription(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		src := fx.openFanOutSource(nil)
		r := fx.follow(src, trimHorizon)
		fx.expectNoRecords(5*time.Second, r)
		polls := fx.fake.Calls("GetRecords")
		fx.putOne("0")
		for i := range 20 {
			values, last := fx.read(r, 1)
			expect(t, "values", values, []int{i})
			fx.putOne(strconv.Itoa(i + 1)) // prefetched by the old reader but never delivered
			time.Sleep(700 * time.Millisecond)
			r.Close()
			r = fx.follow(src, last.Next)
		}
		expect(t, "calls", []int{fx.fake.Calls("GetRecords"), fx.fake.Calls("SubscribeToShard")}, []int{polls, 1})
		r.Close()
		time.Sleep(lingerFor + time.Second)
		expect(t, "shards without readers", fx.usage().PushedShards, 0)
	})
}

// Two servers both receive every record, without repeatedly taking over the subscription.
func TestServersDoNotFightForASubscription(t *testing.T) {
	testutil.Slow(t)
	inBubble(t, 1, func(fx *fixture) {
		other := *fx
		other.hub = NewHub()
		other.hub.transport = fx.fake
		readers := []ingest.Reader{fx.follow(fx.openFanOutSource(nil), trimHorizon), other.follow(other.openFanOutSource(nil), trimHorizon)}
		for i := range 120 {
			fx.expectNoRecords(10*time.Second, readers...)
			if d := fx.delay(strconv.Itoa(i), readers...); d > time.Second {
				t.Errorf("record %d took %v", i, d)
			}
		}
		if n := fx.fake.Calls("SubscribeToShard"); n > 12 {
			t.Errorf("%d subscriptions in 20 minutes", n)
		}
		expect(t, "consumers", fx.fake.Consumers(fx.stream), "[alluvium-c1]")
		expect(t, "pushed", fx.usage().PushedShards+other.usage().PushedShards, 1)
		contains(t, fx.usage().Note+other.usage().Note, "another server is already subscribed")
		expect(t, "fault", fx.events.takeError(), nil)
	})
}

func TestSlowTableDoesNotBlockFanOut(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		fast, slow := fx.follow(fx.openFanOutSource(nil), trimHorizon), fx.follow(fx.openFanOutSource(nil), trimHorizon)
		fx.expectNoRecords(5*time.Second, fast, slow)
		var want []string
		for i := range 30 {
			want = append(want, strconv.Itoa(i))
			expect(t, "delay", fx.delay(want[i], fast), "0s")
			time.Sleep(time.Second)
		}
		for _, r := range []ingest.Reader{slow, fx.follow(fx.openFanOutSource(nil), trimHorizon)} {
			values, _ := fx.read(r, len(want))
			expect(t, "values", values, want)
			fx.expectNoRecords(2*time.Second, fast, r)
		}
		expect(t, "shards", []int64{fx.usage().PushedShards, fx.usage().PolledShards}, "[1 0]")
		expect(t, "subscriptions", fx.fake.Calls("SubscribeToShard"), 1)
	})
}

// Enhanced fan-out delivers a backlog within the consumer's throughput limit and no faster than the
// reader fetches it.
func TestBacklogIsPushedWithinBounds(t *testing.T) {
	testutil.Slow(t)
	inBubble(t, 1, func(fx *fixture) {
		const n, size = 16, 1 << 20
		src := fx.openFanOutSource(nil)
		r := fx.follow(src, trimHorizon)
		fx.expectNoRecords(5*time.Second, r)
		fx.fake.FailAlways("GetRecords", "ProvisionedThroughputExceededException")
		for i := range n {
			fx.putOne(strconv.Itoa(i) + strings.Repeat(" ", size))
			time.Sleep(time.Millisecond)
		}
		if got := fx.usage().PushedBytes; got > 13*size {
			t.Errorf("%d bytes were pushed ahead of the reader", got)
		}
		time.Sleep(time.Minute)
		values, _ := fx.read(r, n)
		for i := range values {
			values[i] = strings.TrimSpace(values[i])
		}
		expect(t, "values", values, numbers(0, n))
	})
}

func TestSubscriptionErrors(t *testing.T) {
	f := func(operation, code string, want ...string) {
		t.Helper()
		inBubble(t, 1, func(fx *fixture) {
			fx.fake.FailAlways(operation, code)
			r := fx.follow(fx.openFanOutSource(nil), trimHorizon)
			for range 2 {
				fx.expectNoRecords(10*time.Second, r)
				fx.events.takeError()
				fx.expectNoRecords(6*time.Second, r)
				contains(t, fx.events.takeError(), append(want, "shardId-000000000000 is falling back from enhanced fan-out to polling")...)
				contains(t, fx.usage().Note, want...)
				fx.delay("polled", r)
				fx.fake.FailAlways(operation, "")
				fx.expectNoRecords(15*time.Second, r)
				expect(t, "delay", fx.delay("pushed", r), "0s")
				if fx.fake.FailAlways(operation, code); operation != "SubscribeToShard" {
					// Skip the second round of failures. Once fan-out works, the source calls only
					// SubscribeToShard again, so an error in another operation would have no
					// effect.
					return
				}
			}
		})
	}
	f("SubscribeToShard", "AccessDeniedException", "kinesis:SubscribeToShard on "+ownStream+"/consumer/alluvium-c1:",
		"missing permission kinesis:SubscribeToShard")
	f("SubscribeToShard", "KMSDisabledException", "KMS key is disabled")
	f("RegisterStreamConsumer", "AccessDeniedException", "on "+ownStream+": missing permission kinesis:RegisterStreamConsumer")
	f("RegisterStreamConsumer", "LimitExceededException", "kinesis:RegisterStreamConsumer", "LimitExceededException")
	f("DescribeStreamConsumer", "AccessDeniedException", ownStream+"/consumer/alluvium-c1:*: missing permission kinesis:DescribeStreamConsumer")
}

func TestSubscriptionComesBack(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		r := fx.follow(fx.openFanOutSource(map[string]string{"stream.consumer_name": "mine"}), trimHorizon)
		f := func(harm func()) {
			t.Helper()
			fx.expectNoRecords(2*time.Minute, r)
			harm()
			fx.delay("meanwhile", r)
			fx.expectNoRecords(15*time.Second, r)
			expect(t, "delay", fx.delay("pushed", r), "0s")
		}
		f(fx.fake.CutSubscriptions)
		f(func() {
			_, err := fx.client.DeregisterStreamConsumer(fx.ctx, &kinesis.DeregisterStreamConsumerInput{
				StreamARN: aws.String(ownStream), ConsumerName: aws.String("mine")})
			fx.must(err)
		})
		expect(t, "consumers", fx.fake.Consumers(fx.stream), "[mine]")
	})
}

func TestEndsArePushed(t *testing.T) {
	f := func(end func(*fixture), want func(error) bool) {
		t.Helper()
		inBubble(t, 1, func(fx *fixture) {
			r := fx.follow(fx.openFanOutSource(nil), trimHorizon)
			fx.expectNoRecords(5*time.Second, r)
			fx.putOne("last")
			fx.read(r, 1)
			end(fx)
			if batch, err := r.Fetch(fx.ctx); !want(err) {
				t.Errorf("got %v, %v", batch, err)
			}
		})
	}
	f(func(fx *fixture) {
		fx.fake.FailAlways("GetRecords", "InternalFailure")
		fx.split("shardId-000000000000")
	}, func(err error) bool { return errors.Is(err, ingest.ErrEndOfPartition) })
	f(func(fx *fixture) {
		_, err := fx.client.DeleteStream(fx.ctx, &kinesis.DeleteStreamInput{StreamName: &fx.stream})
		fx.must(err)
		fx.create(1)
		fx.putOne("of another stream")
	}, func(err error) bool { return errors.As(err, new(*ingest.ReplacedError)) })
}

// No enhanced fan-out consumer is registered for sampling a stream, or by a process outside a
// cluster.
func TestPreviewRegistersNoConsumer(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		fx.putOne("x")
		sample, err := ingest.Sample(fx.ctx, fx.openFanOutSource(nil), 10, 100)
		fx.must(err)
		expect(t, "sample", len(sample), 1)
		src, _, err := fx.hub.Open(fx.ctx, &schema.StreamConfig{Topic: fx.stream, Properties: map[string]string{
			"region": "us-east-1", "accessKey": "k", "secretKey": "s", "fanOut": "true"}}, nil)
		fx.must(err)
		defer src.Close()
		r := fx.follow(src, trimHorizon)
		fx.read(r, 1)
		r.Close()
		expect(t, "consumers", fx.fake.Consumers(fx.stream), "[]")
	})
}

// Enhanced fan-out reads many shards concurrently over real HTTP/2 connections, which the fake
// requires.
func TestShardsArePushedOverHTTP2(t *testing.T) {
	const shards, records = 8, 400
	fx := newFixture(t, shards)
	fx.register("c")
	fx.src.consumer = fx.src.stream.consumer("c")
	fx.fake.FailAlways("GetShardIterator", "InternalFailure")
	var readers []ingest.Reader
	for _, p := range fx.partitions() {
		readers = append(readers, fx.from(fx.src, p.ID, ingest.Position{Stream: p.Stream, Offset: trimHorizon}))
	}
	want := make([][]string, shards)
	for _, value := range numbers(0, records) {
		out, err := fx.client.PutRecord(fx.ctx, &kinesis.PutRecordInput{StreamName: &fx.stream, Data: []byte(value), PartitionKey: &value})
		fx.must(err)
		n, err := shardNumber(*out.ShardId)
		fx.must(err)
		want[n] = append(want[n], value)
	}
	for i, r := range readers {
		values, _ := fx.read(r, len(want[i]))
		expect(t, "values", values, want[i])
	}
}

func TestHTTP2IsNegotiatedOverTLS(t *testing.T) {
	fx := newFixture(t, 1)
	fx.put(0, 1)
	front := httptest.NewUnstartedServer(fx.fake)
	front.EnableHTTP2 = true
	front.StartTLS()
	t.Cleanup(front.Close)
	bundle := filepath.Join(t.TempDir(), "ca.pem")
	fx.must(os.WriteFile(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}), 0o600))
	t.Setenv("AWS_CA_BUNDLE", bundle)
	fx.fake.FailAlways("GetShardIterator", "InternalFailure")
	fx.register("alluvium-c1")
	fx.hub = NewHub()
	src := fx.openFanOutSource(map[string]string{"endpoint": front.URL})
	src.now = fx.clock.Now
	values, _ := fx.read(fx.follow(src, trimHorizon), 1)
	expect(t, "values", values, "[0]")
}

// The cluster's fan-out consumer is deregistered when the last table stops using it. A
// user-specified consumer is retained.
func TestDeregister(t *testing.T) {
	fx := newFixture(t, 1)
	fx.register("alluvium-c1")
	fx.register("guest")
	config := func(topic string, more ...string) *schema.StreamConfig {
		props := map[string]string{"region": "us-east-1", "endpoint": fx.fake.URL(), "accessKey": "k", "secretKey": "s", "fanOut": "true"}
		if len(more) > 0 {
			props[more[0]] = more[1]
		}
		return &schema.StreamConfig{Kind: "kinesis", Topic: topic, Properties: props}
	}
	f := func(want string, left *schema.StreamConfig, stay ...*schema.StreamConfig) {
		t.Helper()
		fx.must(NewHub().Deregister(ingest.WithCluster(fx.ctx, "c1"), left, stay))
		expect(t, "consumers", strings.Join(fx.fake.Consumers("events"), " "), want)
	}
	polled, named := config("events", "fanOut", "false"), config("events", "consumerName", "guest")
	f("alluvium-c1 guest", polled)
	f("alluvium-c1 guest", named)
	f("alluvium-c1 guest", config("events"), config(ownStream))
	f("guest", config("events"), polled, named, config("other"))
	f("guest", config("events"))
	f("guest", config("gone"))
}
