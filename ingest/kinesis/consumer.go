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

	"github.com/alluviumdb/alluvium/ingest"
)

// consumer is a registered consumer of a stream, to which Kinesis pushes records
// (enhanced fan-out). All servers of a cluster use the same one. It is registered
// by the first that misses it, and deregistered with its last table (Hub.Deregister).
type consumer struct {
	stream *stream
	name   string // or ARN

	lock     turn // guards the fields below, and asks one question at a time
	arn      string
	identity string // of the stream that arn belongs to
	fault    error  // of the last search
	searched time.Time

	mu   sync.Mutex
	taps map[string]*tap // by shard
}

// searchEvery is how long a search in vain answers for all shards.
const searchEvery = 2 * time.Second

// errNotActive is returned while Kinesis makes the consumer, which takes seconds.
var errNotActive = errors.New("the consumer is not active yet")

// tap returns the consumer's end of a shard.
func (c *consumer) tap(sh *shard) *tap {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.taps[sh.id] == nil {
		c.taps[sh.id] = &tap{consumer: c, shard: sh}
	}
	return c.taps[sh.id]
}

// describe adds how the consumer's shards are read.
func (c *consumer) describe(u *ingest.Usage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(c.taps)) {
		switch pushed, _, why := c.taps[id].state(); {
		case pushed:
			u.PushedShards++
		case why != nil && u.Note == "" && c.taps[id].shard.pollers.Load() > 0:
			u.Note = why.Error()
		}
	}
}

// find returns the ARN of the consumer in the stream of that identity. The ARN
// dies with its stream, so that no subscription ever reads another one.
func (c *consumer) find(ctx context.Context, identity string) (string, error) {
	if err := c.lock.take(ctx); err != nil {
		return "", err
	}
	defer c.lock.give()
	if c.identity == identity && (c.arn != "" || time.Since(c.searched) < searchEvery) {
		return c.arn, c.fault
	}
	found, err := c.search(ctx, identity)
	if ctx.Err() == nil {
		c.arn, c.fault, c.identity, c.searched = found, err, identity, time.Now()
	}
	return found, err
}

// forget has a consumer that Kinesis does not know searched for again.
func (c *consumer) forget(ctx context.Context, arn string) {
	if c.lock.take(ctx) != nil {
		return
	}
	defer c.lock.give()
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
	// Only a stream that is still the same can be the one in which it was found.
	switch stream, err = c.stream.summary(ctx, time.Now()); {
	case err != nil:
		return "", err
	case stream.identity != identity:
		return "", errors.New("the stream was recreated")
	case !strings.HasPrefix(found, stream.arn+"/consumer/"):
		return "", fmt.Errorf("%s is not a consumer of %s", found, stream.arn)
	}
	return found, nil
}

// register returns the ARN of the consumer, and has it made if it is missing.
func (c *consumer) register(ctx context.Context, streamARN string) (string, error) {
	d, err := c.stream.describeStreamConsumer(ctx, streamARN, c.name)
	if hasCode(err, codeNotFound) {
		// Another server may be faster.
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
