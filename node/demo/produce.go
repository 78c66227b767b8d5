package demo

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/retry"
)

// Fill produces n events to a topic at full speed.
func Fill(ctx context.Context, brokers []string, topic string, n int) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic(topic),
		kgo.MaxBufferedRecords(500_000), kgo.ProducerBatchMaxBytes(1<<20), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(5*time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()
	f := firstProduceError{}
	g := NewGenerator(1)
	var events slab
	now := time.Now()
	for i := range n {
		if i%1024 == 0 {
			now = time.Now()
		}
		cl.Produce(ctx, &kgo.Record{Value: events.next(g, now)}, f.promise)
	}
	if err := cl.Flush(ctx); err != nil {
		return err
	}
	return f.get()
}

// slab holds the bytes of many events in one allocation, which is freed when
// the last of them was sent.
type slab struct{ free []byte }

const (
	slabBytes     = 64 << 10
	maxEventBytes = 512
)

func (s *slab) next(g *Generator, now time.Time) []byte {
	if cap(s.free) < maxEventBytes {
		s.free = make([]byte, 0, slabBytes)
	}
	event := g.AppendEvent(s.free, now)
	s.free = event[len(event):]
	return event[:len(event):len(event)]
}

// firstProduceError keeps the first error of asynchronous produces.
type firstProduceError struct {
	mu  sync.Mutex
	err error
}

func (f *firstProduceError) promise(_ *kgo.Record, err error) {
	if err == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.err = err
	}
}

func (f *firstProduceError) get() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// tick is the interval between the batches of a rate-limited producer.
const tick = 10 * time.Millisecond

// pace calls send to produce rate events per second until ctx ends or send fails. After a delay it
// catches up by at most one second's worth.
func pace(ctx context.Context, rate int, send func(n int) error) error {
	t := time.NewTicker(tick)
	defer t.Stop()
	start, sent := time.Now(), 0
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		due := int(time.Since(start).Seconds() * float64(rate))
		n := min(due-sent, rate)
		sent = due
		if n <= 0 {
			continue
		}
		if err := send(n); err != nil {
			return err
		}
	}
}

// Produce sends rate events per second to a Kafka topic until ctx ends. Once started, it tolerates
// broker outages.
func Produce(ctx context.Context, brokers []string, topic string, rate int) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(2*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := ensureTopic(ctx, cl, topic, partitions); err != nil {
		return err
	}
	g := NewGenerator(uint64(time.Now().UnixNano()))
	var events slab
	return pace(ctx, rate, func(n int) error {
		for range n {
			cl.TryProduce(ctx, &kgo.Record{Value: events.next(g, time.Now())}, nil)
		}
		return nil
	})
}

// ensureTopic creates a topic with n partitions unless it exists.
func ensureTopic(ctx context.Context, cl *kgo.Client, topic string, n int32) error {
	_, err := kadm.NewClient(cl).CreateTopic(ctx, n, 1, nil, topic)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) && ctx.Err() == nil {
		return fmt.Errorf("topic %s: %w", topic, err)
	}
	return nil
}

const (
	// kinesisBatch is the most records that one PutRecords takes.
	kinesisBatch = 500
	// kinesisRetryTimeout is how long the producer retries without a success.
	kinesisRetryTimeout = time.Minute
)

// ProduceKinesis sends rate events per second to a Kinesis stream until ctx ends. A missing stream
// is created with two shards. Once started, it tolerates outages of up to a minute.
func ProduceKinesis(ctx context.Context, endpoint, region, stream string, rate int) error {
	cl, err := openKinesis(ctx, endpoint, region, stream)
	if err != nil {
		return err
	}
	return FeedKinesis(ctx, cl, stream, rate)
}

// FeedKinesis is like ProduceKinesis for an existing client and stream.
func FeedKinesis(ctx context.Context, cl *kinesis.Client, stream string, rate int) error {
	g := NewGenerator(uint64(time.Now().UnixNano()))
	sent := time.Now()
	err := pace(ctx, rate, func(n int) error {
		for ; n > 0; n -= kinesisBatch {
			err := putEvents(ctx, cl, stream, g, min(n, kinesisBatch))
			if err == nil {
				sent = time.Now()
				continue
			}
			if time.Since(sent) > kinesisRetryTimeout {
				return err
			}
			return retry.Wait(ctx, time.Second)
		}
		return nil
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// openKinesis returns a client, and creates the stream unless it exists.
func openKinesis(ctx context.Context, endpoint, region, stream string) (*kinesis.Client, error) {
	cl, err := kinesisClient(ctx, endpoint, region)
	if err != nil {
		return nil, err
	}
	return cl, ensureStream(ctx, cl, stream)
}

func kinesisClient(ctx context.Context, endpoint, region string) (*kinesis.Client, error) {
	cfg, err := config.LoadDefaultConfig(ctx, config.WithRegion(region))
	if err != nil {
		return nil, fmt.Errorf("AWS configuration: %w", err)
	}
	return kinesis.NewFromConfig(cfg, func(o *kinesis.Options) {
		if endpoint != "" {
			o.BaseEndpoint = aws.String(endpoint)
		}
	}), nil
}

func ensureStream(ctx context.Context, cl *kinesis.Client, stream string) error {
	_, err := cl.CreateStream(ctx, &kinesis.CreateStreamInput{StreamName: &stream, ShardCount: aws.Int32(2)})
	var exists *types.ResourceInUseException
	if err != nil && !errors.As(err, &exists) {
		return fmt.Errorf("stream %s: %w", stream, err)
	}
	return kinesis.NewStreamExistsWaiter(cl).Wait(ctx, &kinesis.DescribeStreamInput{StreamName: &stream}, time.Minute)
}

// putEvents sends n events.
func putEvents(ctx context.Context, cl *kinesis.Client, stream string, g *Generator, n int) error {
	entries := make([]types.PutRecordsRequestEntry, n)
	for i := range entries {
		entries[i] = types.PutRecordsRequestEntry{
			Data: g.AppendEvent(nil, time.Now()), PartitionKey: aws.String(fmt.Sprint(g.next())),
		}
	}
	return putAll(ctx, cl, stream, entries)
}

// putAll sends records and retries the ones that were rejected, usually by throttling.
func putAll(ctx context.Context, cl *kinesis.Client, stream string, entries []types.PutRecordsRequestEntry) error {
	for len(entries) > 0 {
		res, err := cl.PutRecords(ctx, &kinesis.PutRecordsInput{StreamName: &stream, Records: entries})
		if err != nil {
			return err
		}
		var again []types.PutRecordsRequestEntry
		for i, r := range res.Records {
			if r.ErrorCode != nil {
				again = append(again, entries[i])
			}
		}
		if entries = again; len(again) > 0 {
			if err := retry.Wait(ctx, 100*time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}
