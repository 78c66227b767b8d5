//go:build integration

package kinesis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// realFixture creates a stream at the endpoint ALLUVIUM_TEST_KINESIS.
func realFixture(t *testing.T, shards int32) *fixture {
	t.Helper()
	endpoint := os.Getenv("ALLUVIUM_TEST_KINESIS")
	if endpoint == "" {
		t.Fatal("ALLUVIUM_TEST_KINESIS is not set; scripts/services/kinesis-local.sh starts a stand-in")
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	fx := &fixture{t: t, ctx: ctx, events: &recorder{}, clock: &clock{}, stream: fmt.Sprintf("test-%d", time.Now().UnixNano())}
	src, _, err := NewHub().Open(ctx, &schema.StreamConfig{Kind: "kinesis", Topic: fx.stream, Properties: map[string]string{
		"region": "us-east-1", "endpoint": endpoint, "accessKey": "k", "secretKey": "s", "requests_per_second_limit": "100",
	}}, fx.events.FetchRetry)
	fx.must(err)
	fx.src, fx.client = src, src.stream.api
	t.Cleanup(func() { src.Close() })
	fx.create(int(shards))
	fx.awaitActive()
	t.Cleanup(func() {
		if _, err := fx.client.DeleteStream(fx.ctx, &kinesis.DeleteStreamInput{StreamName: &fx.stream, EnforceConsumerDeletion: aws.Bool(true)}); err != nil {
			t.Error(err)
		}
	})
	return fx
}

// awaitActive waits until the stream can be modified and written to.
func (fx *fixture) awaitActive() {
	fx.t.Helper()
	testutil.Eventually(fx.t, func() error {
		out, err := fx.client.DescribeStreamSummary(fx.ctx, &kinesis.DescribeStreamSummaryInput{StreamName: &fx.stream})
		fx.must(err)
		if status := out.StreamDescriptionSummary.StreamStatus; status != types.StreamStatusActive {
			return fmt.Errorf("stream %s is %s", fx.stream, status)
		}
		return nil
	})
}

func TestRealReadAndResume(t *testing.T) {
	fx := realFixture(t, 1)
	seqs := fx.put(0, 10)
	fx.src.limit = 4
	r := fx.open(0, trimHorizon)
	values, last := fx.read(r, 4)
	expect(t, "values", values, numbers(0, 4))

	// A new reader resumes after the last consumed record.
	values, _ = fx.read(fx.open(0, last.Next), 6)
	expect(t, "resumed", values, numbers(4, 6))
	values, _ = fx.read(fx.open(0, fx.at(seqs[7])), 3)
	expect(t, "at a sequence number", values, numbers(7, 3))
	values, _ = fx.read(fx.open(0, fx.at(seqs[7]+"+")), 2)
	expect(t, "after a sequence number", values, numbers(8, 2))
}

func TestRealTimestamps(t *testing.T) {
	fx := realFixture(t, 1)
	fx.put(0, 2)
	time.Sleep(1100 * time.Millisecond)
	from, err := fx.src.Resolve(fx.ctx, 0, ingest.Start{Kind: ingest.StartLatest})
	fx.must(err)
	time.Sleep(1100 * time.Millisecond)
	fx.put(2, 2)
	values, _ := fx.read(fx.open(0, from), 2)
	expect(t, "values", values, numbers(2, 2))
}

func TestRealResharding(t *testing.T) {
	fx := realFixture(t, 1)
	fx.put(0, 3)
	_, err := fx.client.SplitShard(fx.ctx, &kinesis.SplitShardInput{StreamName: &fx.stream, ShardToSplit: aws.String("shardId-000000000000"),
		NewStartingHashKey: aws.String("170141183460469231731687303715884105728")})
	fx.must(err)
	fx.awaitActive()
	fx.put(3, 2)
	parts := fx.partitions()
	if len(parts) != 3 || !parts[0].Closed || parts[1].Closed || fmt.Sprint(parts[1].Parents) != "[0]" || fmt.Sprint(parts[2].Parents) != "[0]" {
		t.Errorf("after the split: %v", parts)
	}
	r := fx.open(0, trimHorizon)
	values, _ := fx.read(r, 3)
	expect(t, "parent", values, numbers(0, 3))
	if _, err := r.Fetch(fx.ctx); !errors.Is(err, ingest.ErrEndOfPartition) {
		t.Errorf("end of the parent: %v", err)
	}
	values, _ = fx.read(fx.open(1, trimHorizon), 2)
	expect(t, "child", values, numbers(3, 2))
}

func TestRealRetention(t *testing.T) {
	fx := realFixture(t, 2)
	ms, err := fx.src.RetentionMillis(fx.ctx)
	fx.must(err)
	expect(t, "retention", ms, 24*time.Hour.Milliseconds())
	expect(t, "shards", len(fx.partitions()), 2)
}

// TestRealFanOut opens a stream by its ARN and reads KPL aggregates through enhanced fan-out until
// the shard ends.
func TestRealFanOut(t *testing.T) {
	fx := realFixture(t, 1)
	fx.putOne(aggregate("0", "1", "2"))
	fx.putOne("3")
	stream, err := fx.src.stream.summary(fx.ctx, time.Now())
	fx.must(err)
	byARN := *fx
	byARN.hub, byARN.stream = NewHub(), stream.arn
	src := byARN.openFanOutSource(map[string]string{"endpoint": fx.src.stream.endpoint})
	testutil.Eventually(t, func() error {
		_, err := src.consumer.find(fx.ctx, stream.identity)
		return err
	})
	r := fx.follow(src, trimHorizon)
	values, first := fx.read(r, 1)
	expect(t, "values", values, numbers(0, 4))
	for byARN.usage().PushedShards == 0 {
		fx.expectNoRecords(100*time.Millisecond, r)
		fx.must(fx.ctx.Err())
	}
	fx.delay("4", r)
	values, _ = fx.read(fx.follow(src, first.Offset(2)), 3)
	expect(t, "from inside of the aggregate", values, numbers(2, 3))
	fx.split("shardId-000000000000")
	fx.awaitActive()
	// kinesis-local sends no event when a shard ends. Refresh the shard list, which shows the shard
	// as closed.
	_, err = src.Partitions(fx.ctx)
	for err == nil {
		_, err = r.Fetch(fx.ctx)
	}
	expect(t, "end", err, ingest.ErrEndOfPartition)
}
