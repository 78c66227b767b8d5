package kinesis

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/ingest"
)

// consumer is a registered enhanced fan-out consumer, shared by all servers of a cluster. It is
// registered on first use and deregistered when no table needs it (Hub.Deregister).
type consumer struct {
	stream *stream
	name   string // consumer name or ARN

	lock     *semaphore.Weighted // guards the next four fields and serializes lookups of the consumer's ARN
	arn      string
	identity string // identity of the stream that arn belongs to
	err      error  // result of the last lookup
	searched time.Time

	mu      sync.Mutex
	fanOuts map[string]*fanOut // subscription state of each shard, by shard ID
}

// lookupRetryInterval is how long a failed consumer lookup is cached.
const lookupRetryInterval = 2 * time.Second

// errNotActive is returned while Kinesis is creating the consumer, which takes seconds.
var errNotActive = errors.New("the enhanced fan-out consumer is not active yet")

// fanOut returns the fan-out state of a shard, creating it if necessary.
func (c *consumer) fanOut(sh *shard) *fanOut {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fanOuts[sh.id] == nil {
		c.fanOuts[sh.id] = &fanOut{consumer: c, shard: sh}
	}
	return c.fanOuts[sh.id]
}

// describe adds the shards that are read through enhanced fan-out to u.PushedShards. If a shard has
// fallen back to polling, it stores the reason in u.Note.
func (c *consumer) describe(u *ingest.Usage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(c.fanOuts)) {
		switch pushed, _, why := c.fanOuts[id].state(); {
		case pushed:
			u.PushedShards++
		case why != nil && u.Note == "" && c.fanOuts[id].shard.pollers.Load() > 0:
			u.Note = why.Error()
		}
	}
}

// find returns the consumer's ARN for the stream with the given identity. Deleting a stream
// invalidates the ARN, so a subscription can never read a recreated stream.
func (c *consumer) find(ctx context.Context, identity string) (string, error) {
	if err := c.lock.Acquire(ctx, 1); err != nil {
		return "", err
	}
	defer c.lock.Release(1)
	if c.identity == identity && (c.arn != "" || time.Since(c.searched) < lookupRetryInterval) {
		return c.arn, c.err
	}
	found, err := c.search(ctx, identity)
	if ctx.Err() == nil {
		c.arn, c.err, c.identity, c.searched = found, err, identity, time.Now()
	}
	return found, err
}

// invalidate evicts a cached ARN that Kinesis no longer recognizes.
func (c *consumer) invalidate(ctx context.Context, arn string) {
	if c.lock.Acquire(ctx, 1) != nil {
		return
	}
	defer c.lock.Release(1)
	if c.arn == arn {
		c.arn, c.identity = "", ""
	}
}

func (c *consumer) search(ctx context.Context, identity string) (string, error) {
	stream, err := c.stream.summary(ctx, time.Time{})
	if err != nil {
		return "", err
	}
	found := c.name
	if !arn.IsARN(c.name) {
		if found, err = c.register(ctx, stream.arn); err != nil {
			return "", err
		}
	}
	// Recheck the identity, because the stream may have been recreated during the lookup.
	switch stream, err = c.stream.summary(ctx, time.Now()); {
	case err != nil:
		return "", err
	case stream.identity != identity:
		return "", errors.New("the Kinesis stream was recreated during the lookup of its enhanced fan-out consumer")
	case !strings.HasPrefix(found, stream.arn+"/consumer/"):
		return "", fmt.Errorf("%s is not a consumer of stream %s", found, stream.arn)
	}
	return found, nil
}

// register returns the consumer's ARN. If the consumer is missing, it starts the registration and
// returns errNotActive.
func (c *consumer) register(ctx context.Context, streamARN string) (string, error) {
	d, err := c.stream.describeStreamConsumer(ctx, streamARN, c.name)
	if hasCode(err, codeNotFound) {
		// Another server may register it concurrently.
		if err = c.stream.registerStreamConsumer(ctx, streamARN, c.name); err == nil || hasCode(err, codeInUse) {
			err = errNotActive
		}
	}
	if err != nil {
		return "", err
	}
	if d == nil || d.ConsumerStatus != types.ConsumerStatusActive {
		return "", errNotActive
	}
	return aws.ToString(d.ConsumerARN), nil
}
