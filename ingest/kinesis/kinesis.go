// Package kinesis implements ingest.Source for Amazon Kinesis Data Streams. The caller stores the
// offsets, so there is no lease table.
//
// Each reader runs a poller, which switches between three ways of reading a shard: its own
// GetRecords calls while it lags, a shared tailer once it has caught up, and a shared enhanced
// fan-out subscription if one is available. The last two use the same kind of buffer.
// A Hub owns the state that tables share.
//
// Lock order:
//
//   - Hub.mu, stream.mu, consumer.mu, fanOut.mu.
//   - shard.readLock before summaryCache.lock, stream.mu, shard.mu and Source.mu.
//   - consumer.lock before summaryCache.lock.
//   - meter.mu is a leaf.
package kinesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/aws/smithy-go"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/awsconf"
)

// Source reads one Kinesis stream for one table. Each shard is a partition, numbered after its
// shard ID: shardId-000000000012 is partition 12.
type Source struct {
	hub     *Hub
	stream  *stream
	onRetry ingest.RetryFunc
	limit   int32 // records per GetRecords
	// now is the clock for stream positions and retention checks, so that tests can age a stream by
	// days. Timeouts, backoff and rate limits use package time.
	now func() time.Time
	// consumer is nil unless enhanced fan-out is enabled.
	consumer      *consumer
	checkHashKeys bool

	mu     sync.Mutex
	shards map[uint32]types.Shard // latest listing, by shard number
}

var _ ingest.Source = (*Source)(nil)

// Close releases the source. Close its readers first.
func (s *Source) Close() error {
	s.hub.unregister(s)
	return nil
}

// Partitions lists the shards, including closed ones that have not expired.
func (s *Source) Partitions(ctx context.Context) ([]ingest.Partition, error) {
	stream, err := s.stream.summary(ctx, time.Now())
	if err != nil {
		return nil, err
	}
	shards, err := s.stream.listShards(ctx)
	if err != nil {
		return nil, err
	}
	known := make(map[uint32]types.Shard, len(shards))
	numbers := map[string]uint32{}
	for _, sh := range shards {
		id, err := shardNumber(aws.ToString(sh.ShardId))
		if err != nil {
			return nil, err
		}
		known[id], numbers[*sh.ShardId] = sh, id
	}
	out := make([]ingest.Partition, 0, len(known))
	for id, sh := range known {
		p := ingest.Partition{ID: id, Name: *sh.ShardId, Stream: stream.identity, Closed: isClosed(&sh)}
		for _, parent := range []*string{sh.ParentShardId, sh.AdjacentParentShardId} {
			if id, listed := numbers[aws.ToString(parent)]; listed { // the others have expired
				p.Parents = append(p.Parents, id)
			}
		}
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b ingest.Partition) int { return cmp.Compare(a.ID, b.ID) })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shards = known
	return out, nil
}

func isClosed(sh *types.Shard) bool {
	return sh.SequenceNumberRange != nil && sh.SequenceNumberRange.EndingSequenceNumber != nil
}

// listed looks up a shard in the latest listing.
func (s *Source) listed(partition uint32) (types.Shard, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sh, ok := s.shards[partition]
	return sh, ok
}

// isClosed reports whether a shard is closed according to the latest listing.
func (s *Source) isClosed(partition uint32) bool {
	sh, _ := s.listed(partition)
	return isClosed(&sh)
}

// hashKeys returns the hash key range of a shard.
func (s *Source) hashKeys(ctx context.Context, partition uint32) (*hashRange, error) {
	sh, ok := s.listed(partition)
	if !ok {
		if _, err := s.Partitions(ctx); err != nil {
			return nil, err
		}
		sh, _ = s.listed(partition)
	}
	h, r := &hashRange{}, sh.HashKeyRange
	if r == nil || h.lowest.UnmarshalText([]byte(aws.ToString(r.StartingHashKey))) != nil ||
		h.highest.UnmarshalText([]byte(aws.ToString(r.EndingHashKey))) != nil {
		return nil, fmt.Errorf("kinesis: stream %s did not report the hash key range of shard %d", s.stream.name, partition)
	}
	return h, nil
}

// shardNumber parses the number in an ID such as shardId-000000000012.
func shardNumber(id string) (uint32, error) {
	n, err := strconv.ParseUint(strings.TrimPrefix(id, "shardId-"), 10, 32)
	if err != nil {
		return 0, fmt.Errorf("kinesis: invalid shard id %q", id)
	}
	return uint32(n), nil
}

// isExpired reports whether the latest listing lacks a shard but contains a newer one. Shards are
// numbered in creation order.
func (s *Source) isExpired(partition uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, listed := s.shards[partition]; listed {
		return false
	}
	for id := range s.shards {
		if id > partition {
			return true
		}
	}
	return false
}

// shardID returns the id of a shard by its number.
func (s *Source) shardID(partition uint32) string {
	if sh, ok := s.listed(partition); ok {
		return *sh.ShardId
	}
	return fmt.Sprintf("shardId-%012d", partition)
}

// Resolve implements ingest.Source. StartLatest becomes the current time, so that a restart before
// the first record resumes at the same point; for an expired shard it becomes the shard's end. A
// timestamp older than the retention period becomes the trim horizon and is not reported as data
// loss.
func (s *Source) Resolve(ctx context.Context, partition uint32, start ingest.Start) (ingest.Offset, error) {
	offset, err := s.resolve(ctx, partition, start)
	if err != nil || !start.Ordered {
		return offset, err
	}
	at, err := decodeOffset(offset)
	if err != nil || at.kind != atTime {
		return offset, err
	}
	return s.findRecord(ctx, partition, at.time())
}

func (s *Source) resolve(ctx context.Context, partition uint32, start ingest.Start) (ingest.Offset, error) {
	switch start.Kind {
	case ingest.StartExplicit:
		return s.ParseOffset(start.Offset)
	case ingest.StartTimestamp:
		return s.resolveTime(ctx, time.UnixMilli(start.Timestamp))
	case ingest.StartLatest:
		if s.isExpired(partition) {
			return shardEnd, nil
		}
		return timePosition(s.now().UnixMilli()).offset(), nil
	}
	if start.Timestamp > 0 {
		return position{seen: uint32(start.Timestamp / 1000)}.offset(), nil
	}
	return s.horizon(), nil
}

// horizon returns the trim horizon stamped with the current time, so that a much later read can
// detect that records may have expired.
func (s *Source) horizon() ingest.Offset { return position{seen: s.nowSeconds()}.offset() }

func (s *Source) nowSeconds() uint32 { return uint32(s.now().Unix()) }

func (s *Source) resolveTime(ctx context.Context, t time.Time) (ingest.Offset, error) {
	if age := s.now().Sub(t) + clockSlack; age >= minRetention {
		keep, err := s.RetentionMillis(ctx)
		if err != nil {
			return "", err
		}
		if age.Milliseconds() > keep {
			return s.horizon(), nil
		}
	}
	return timePosition(t.UnixMilli()).offset(), nil
}

// Bounds returns the trim horizon and the current time. It makes no request.
func (s *Source) Bounds(context.Context, uint32) (earliest, end ingest.Offset, err error) {
	return trimHorizon, timePosition(s.now().UnixMilli()).offset(), nil
}

// RetentionMillis returns how long the stream keeps records.
func (s *Source) RetentionMillis(ctx context.Context) (int64, error) {
	stream, err := s.stream.summary(ctx, time.Now().Add(-time.Minute))
	if err != nil || stream.retention < 0 {
		return -1, err
	}
	return stream.retention.Milliseconds(), nil
}

// FormatOffset prints a position: a sequence number, a time or TRIM_HORIZON.
func (s *Source) FormatOffset(o ingest.Offset) string {
	p, err := decodeOffset(o)
	if err != nil {
		return ""
	}
	return p.String()
}

// ParseOffset parses the output of FormatOffset.
func (s *Source) ParseOffset(text string) (ingest.Offset, error) {
	p, err := parsePosition(text)
	if err != nil {
		return "", err
	}
	return p.offset(), nil
}

// Distance returns 0 if two offsets are at the same record, and otherwise -1, because sequence numbers are not consecutive.
func (s *Source) Distance(from, to ingest.Offset) int64 {
	a, errA := decodeOffset(from)
	b, errB := decodeOffset(to)
	if a.seen = b.seen; errA == nil && errB == nil && a.kind == atRecord && a.offset() == to {
		return 0
	}
	return -1
}

// Kinesis error codes.
const (
	codeNotFound = "ResourceNotFoundException"
	codeInvalid  = "InvalidArgumentException"
	codeInUse    = "ResourceInUseException"
)

// unknownOperation lists the codes that emulators return for unimplemented operations.
var unknownOperation = []string{"UnknownOperationException", "UnknownOperation", "NotImplemented"}

// isThrottle reports whether err is a rate limit error.
func isThrottle(err error) bool { return awsconf.KindOf(err) == awsconf.Throttled }

func hasCode(err error, codes ...string) bool {
	var api smithy.APIError
	return errors.As(err, &api) && slices.Contains(codes, api.ErrorCode())
}
