package kinesis

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/schemas"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/aws/smithy-go/transport/http/protocol/awsjson"

	"github.com/alluviumdb/alluvium/internal/awsconf"
)

// client wraps the Kinesis API for one stream. It meters calls and adds the operation, resource and
// any missing permission to errors.
type client struct {
	access
	api *kinesis.Client
	// calls is the HTTP client for ordinary requests, and pushes is the client for long-lived
	// enhanced fan-out subscriptions.
	calls, pushes *http.Client
	// Requests identify the stream by name or by ARN, so exactly one of these is set. Cross-account
	// access requires the ARN.
	byName, byARN *string
	meter         meter
}

// newClient creates a client without making a request. A non-nil carrier replaces the HTTP
// transport.
func newClient(ctx context.Context, a access, carrier http.RoundTripper) (*client, error) {
	cfg, calls, err := awsconf.Load(ctx, a.Access)
	if err != nil {
		return nil, fmt.Errorf("kinesis: %w", err)
	}
	if cfg.Region == "" {
		if a.endpoint == "" {
			return nil, errors.New("kinesis: region is missing")
		}
		cfg.Region = awsconf.DefaultRegion
	}
	calls.Timeout = callTimeout // a reader's context has no deadline, and others may be waiting for its call
	c := &client{access: a, calls: calls, pushes: pushClient(calls, a.endpoint), byName: &a.name, meter: meter{since: time.Now()}}
	if arn.IsARN(a.name) {
		c.byName, c.byARN = nil, &a.name
	}
	if carrier != nil {
		c.calls.Transport, c.pushes.Transport = carrier, carrier
	}
	c.api = kinesis.NewFromConfig(cfg, func(k *kinesis.Options) {
		if a.endpoint != "" {
			k.BaseEndpoint = &a.endpoint
		}
		// This package retries by itself so that retries are metered and reported.
		k.Retryer = aws.NopRetryer{}
	})
	return c, nil
}

// pushClient derives an HTTP/2 client for subscriptions from calls. For an http:// endpoint it
// assumes unencrypted HTTP/2.
func pushClient(calls *http.Client, endpoint string) *http.Client {
	t := calls.Transport.(*http.Transport).Clone()
	t.Protocols = new(http.Protocols)
	if strings.HasPrefix(endpoint, "http://") {
		t.Protocols.SetUnencryptedHTTP2(true)
	} else {
		t.Protocols.SetHTTP1(true)
		t.Protocols.SetHTTP2(true)
	}
	// Pings keep a dead connection from being reused for the next subscription.
	t.HTTP2 = &http.HTTP2Config{SendPingTimeout: 10 * time.Second, PingTimeout: 10 * time.Second}
	return &http.Client{Transport: t, CheckRedirect: calls.CheckRedirect}
}

func (c *client) close() {
	c.calls.CloseIdleConnections()
	c.pushes.CloseIdleConnections()
}

// recordCall records a finished API call in the usage meter and converts its error to an actionable
// message.
func (c *client) recordCall(err error, resource string) error {
	c.meter.called(isThrottle(err))
	return awsconf.Explain(err, resource)
}

func (c *client) describeStreamSummary(ctx context.Context) (*types.StreamDescriptionSummary, error) {
	out, err := c.api.DescribeStreamSummary(ctx, &kinesis.DescribeStreamSummaryInput{StreamName: c.byName, StreamARN: c.byARN})
	if err = c.recordCall(err, c.name); err != nil {
		return nil, err
	}
	return out.StreamDescriptionSummary, nil
}

func (c *client) listShards(ctx context.Context) ([]types.Shard, error) {
	var out []types.Shard
	in := &kinesis.ListShardsInput{StreamName: c.byName, StreamARN: c.byARN}
	for {
		page, err := c.api.ListShards(ctx, in)
		if err = c.recordCall(err, c.name); err != nil {
			return nil, err
		}
		out = append(out, page.Shards...)
		if page.NextToken == nil {
			return out, nil
		}
		in = &kinesis.ListShardsInput{NextToken: page.NextToken, StreamARN: c.byARN}
	}
}

func (c *client) getShardIterator(ctx context.Context, shard string, at position) (*string, error) {
	start := at.start()
	out, err := c.api.GetShardIterator(ctx, &kinesis.GetShardIteratorInput{StreamName: c.byName, StreamARN: c.byARN, ShardId: &shard,
		ShardIteratorType: start.Type, StartingSequenceNumber: start.SequenceNumber, Timestamp: start.Timestamp})
	if err = c.recordCall(err, c.name); err != nil {
		return nil, err
	}
	return out.ShardIterator, nil
}

func (c *client) getRecords(ctx context.Context, iterator *string, limit int32) (*kinesis.GetRecordsOutput, error) {
	out, err := c.api.GetRecords(ctx, &kinesis.GetRecordsInput{StreamARN: c.byARN, ShardIterator: iterator, Limit: &limit})
	if err = c.recordCall(err, c.name); err != nil {
		return nil, err
	}
	c.meter.polled(sizeOf(out.Records))
	return out, nil
}

func (c *client) describeStreamConsumer(ctx context.Context, streamARN, name string) (*types.ConsumerDescription, error) {
	out, err := c.api.DescribeStreamConsumer(ctx, &kinesis.DescribeStreamConsumerInput{StreamARN: &streamARN, ConsumerName: &name})
	if err = c.recordCall(err, streamARN+"/consumer/"+name+":*"); err != nil {
		return nil, err
	}
	return out.ConsumerDescription, nil
}

func (c *client) registerStreamConsumer(ctx context.Context, streamARN, name string) error {
	_, err := c.api.RegisterStreamConsumer(ctx, &kinesis.RegisterStreamConsumerInput{StreamARN: &streamARN, ConsumerName: &name})
	return c.recordCall(err, streamARN)
}

func (c *client) deregisterStreamConsumer(ctx context.Context, streamARN, name string) error {
	_, err := c.api.DeregisterStreamConsumer(ctx, &kinesis.DeregisterStreamConsumerInput{StreamARN: &streamARN, ConsumerName: &name})
	return c.recordCall(err, streamARN+"/consumer/"+name+":*")
}

// subscribeToShard opens an event stream, which the caller must close.
func (c *client) subscribeToShard(ctx context.Context, consumerARN, shard string, start *types.StartingPosition) (*kinesis.SubscribeToShardEventStream, error) {
	in := &kinesis.SubscribeToShardInput{ConsumerARN: &consumerARN, ShardId: &shard, StartingPosition: start}
	out, err := c.api.SubscribeToShard(ctx, in, func(k *kinesis.Options) {
		k.HTTPClient = awsconf.ForSDK(c.pushes)
		// The protocol object holds the SDK's decode buffer, so concurrent subscriptions must not
		// share one.
		k.Protocol = fastEventProtocol{awsjson.New11(schemas.Kinesis_20131202)}
		if c.isEmulator() {
			k.Protocol = noInitialResponse{k.Protocol}
		}
	})
	if err = c.recordCall(err, consumerARN); err != nil {
		return nil, err
	}
	return out.GetStream(), nil
}

// initialResponse is the type of the empty event that starts an AWS subscription.
const initialResponse = "initial-response"

// noInitialResponse makes a subscription's initial event optional, because the kinesis-local
// emulator omits it. If the event does arrive, it appears as an event of unknown type.
type noInitialResponse struct{ smithyhttp.ClientProtocol }

func (noInitialResponse) HasInitialEventMessage() bool { return false }

// sizeOf returns the bytes of records that Kinesis charges for.
func sizeOf(records []types.Record) (n int64) {
	for i := range records {
		n += int64(len(records[i].Data) + len(aws.ToString(records[i].PartitionKey)))
	}
	return n
}
