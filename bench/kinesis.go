package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/alluviumdb/alluvium/ingest/kinesis/kinesisfake"
	"github.com/alluviumdb/alluvium/node/demo"
)

// kinesisProbed creates a fake Kinesis stream with two shards, consumed by "fan-out" or "polling".
func kinesisProbed(ctx context.Context, way, name string) (*probedStream, error) {
	if way != "fan-out" && way != "polling" {
		return nil, fmt.Errorf("unknown Kinesis read mode %q: use fan-out or polling", way)
	}
	fake, err := kinesisfake.Start()
	if err != nil {
		return nil, err
	}
	fake.LimitReads()
	cl := kinesis.New(kinesis.Options{Region: "us-east-1", BaseEndpoint: aws.String(fake.URL())})
	if _, err := cl.CreateStream(ctx, &kinesis.CreateStreamInput{StreamName: &name, ShardCount: aws.Int32(2)}); err != nil {
		fake.Close()
		return nil, err
	}
	return &probedStream{
		name: "simulated Kinesis, " + way, warmUp: 5 * time.Second, stop: func() { fake.Close() },
		table: benchTable(1, 5_000_000, fmt.Sprintf(`"streamType":"kinesis","stream.kinesis.topic.name":%q,"endpoint":%q,
  "region":"us-east-1","accessKey":"stand-in-key","secretKey":"stand-in-secret","fanOut":"%t"`, name, fake.URL(), way == "fan-out")),
		flow: func(ctx context.Context, rate int) error { return demo.FeedKinesis(ctx, cl, name, rate) },
		put: func(ctx context.Context, value []byte) error {
			_, err := cl.PutRecord(ctx, &kinesis.PutRecordInput{StreamName: &name, Data: value, PartitionKey: aws.String(string(value))})
			return err
		},
	}, nil
}
