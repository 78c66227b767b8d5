package server

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/alluviumdb/alluvium/ingest"
	source "github.com/alluviumdb/alluvium/ingest/kinesis"
	"github.com/alluviumdb/alluvium/ingest/kinesis/kinesisfake"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// newKinesisCluster starts a controller and a server whose tables read a fake Kinesis stream with one shard.
func newKinesisCluster(t *testing.T, name *string) (*cluster, *kinesisfake.Server, *kinesis.Client) {
	fake, err := kinesisfake.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { fake.Close() })
	client := kinesis.New(kinesis.Options{
		Region:       "us-east-1",
		BaseEndpoint: aws.String(fake.URL()),
		Credentials:  credentials.NewStaticCredentialsProvider("k", "s", ""),
	})
	if _, err := client.CreateStream(t.Context(), &kinesis.CreateStreamInput{StreamName: name, ShardCount: aws.Int32(1)}); err != nil {
		t.Fatal(err)
	}
	c := newController(t, 1)
	c.open = func() ingest.Source {
		src, _, err := source.NewHub().Open(context.Background(), &schema.StreamConfig{Kind: "kinesis", Topic: *name, Properties: map[string]string{
			"region": "us-east-1", "endpoint": fake.URL(), "accessKey": "k", "secretKey": "s", "requests_per_second_limit": "100",
		}}, nil)
		if err != nil {
			t.Error(err)
		}
		return src
	}
	c.start()
	return c, fake, client
}

// TestShardsOfTemporalTable splits and merges Kinesis shards while keys are updated. The last
// update of each key must win.
func TestShardsOfTemporalTable(t *testing.T) {
	testutil.Slow(t)
	t.Parallel() // on the real clock, because the fake Kinesis uses sockets
	name := aws.String("rates")
	c, _, client := newKinesisCluster(t, name)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	conn := connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
	c.makeRates("fed", "REALTIME", fmt.Sprintf(rateStream, ""))
	const keys = 8
	px := 0
	correct := func(times int) {
		t.Helper()
		for i := range keys * times {
			px++
			record := fmt.Sprintf(`{"id":%d,"quotes":[{"field":"f","px":%d,"from":"2024-01-01"}]}`, i%keys, px)
			must(client.PutRecord(t.Context(), &kinesis.PutRecordInput{
				StreamName:   name,
				Data:         []byte(record),
				PartitionKey: aws.String(fmt.Sprint("key", i%keys)),
			}))
		}
	}
	shards := func() (open []string) {
		t.Helper()
		list, err := client.ListShards(t.Context(), &kinesis.ListShardsInput{StreamName: name})
		must(list, err)
		for _, s := range list.Shards {
			if s.SequenceNumberRange.EndingSequenceNumber == nil {
				open = append(open, *s.ShardId)
			}
		}
		return open
	}
	correct(3)
	must(client.SplitShard(t.Context(), &kinesis.SplitShardInput{
		StreamName:         name,
		ShardToSplit:       &shards()[0],
		NewStartingHashKey: aws.String("1" + strings.Repeat("0", 38)),
	}))
	correct(3)
	halves := shards()
	must(client.MergeShards(t.Context(), &kinesis.MergeShardsInput{StreamName: name, ShardToMerge: &halves[0], AdjacentShardToMerge: &halves[1]}))
	correct(3)
	want := ""
	for i := range keys {
		want += fmt.Sprintln(i, px-keys+1+i)
	}
	eventually(t, "all corrections are committed", func() bool { return c.srv.View().State().TableByName("fed").Written() == keys*9 })
	awaitResult(t, conn, "SELECT id, px FROM fed ORDER BY id", want)
}
