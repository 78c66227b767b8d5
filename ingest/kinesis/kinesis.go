// Package kinesis is the ingest.Source over Amazon Kinesis Data Streams, on
// the AWS SDK. It reads shards at the store's own sequence numbers, by polling or
// by enhanced fan-out; there is no lease table. It knows streams and records; it
// knows nothing of tables or segments.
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

// Source reads one stream for one table. A partition is a shard; its number is
// that of the shard id.
type Source struct {
	hub    *Hub
	stream *stream
	events ingest.Events
	limit  int32 // records per GetRecords
	now    func() time.Time
	// consumer gets the shards pushed, nil if they are polled.
	consumer      *consumer
	checkHashKeys bool

	mu     sync.Mutex
	shards map[uint32]types.Shard // as they were listed last, by number
}

var _ ingest.Source = (*Source)(nil)

func newSource(h *Hub, events ingest.Events, opt options) *Source {
	return &Source{hub: h, events: events, limit: opt.limit, now: time.Now, checkHashKeys: opt.checkHashKeys}
}

// Close ends the source. Its readers must be closed before.
func (s *Source) Close() error {
	s.hub.leave(s)
	return nil
}

// Partitions lists the shards, closed ones too as long as the stream keeps
// their records.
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
	for _, sh := range shards {
		id, err := shardNumber(aws.ToString(sh.ShardId))
		if err != nil {
			return nil, err
		}
		known[id] = sh
	}
	out := make([]ingest.Partition, 0, len(known))
	for id, sh := range known {
		p := ingest.Partition{ID: id, Name: *sh.ShardId, Stream: stream.identity, Closed: isClosed(&sh)}
		if err := addParents(&p, &sh, known); err != nil {
			return nil, err
		}
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b ingest.Partition) int { return cmp.Compare(a.ID, b.ID) })
	s.remember(known)
	return out, nil
}

// addParents names the parents that the stream still has.
func addParents(p *ingest.Partition, sh *types.Shard, known map[uint32]types.Shard) error {
	for _, parent := range []string{aws.ToString(sh.ParentShardId), aws.ToString(sh.AdjacentParentShardId)} {
		if parent == "" {
			continue
		}
		id, err := shardNumber(parent)
		if err != nil {
			return err
		}
		if _, listed := known[id]; listed {
			p.Parents = append(p.Parents, id)
		}
	}
	return nil
}

func isClosed(sh *types.Shard) bool {
	return sh.SequenceNumberRange != nil && sh.SequenceNumberRange.EndingSequenceNumber != nil
}

// listed returns a shard as it was listed last.
func (s *Source) listed(partition uint32) (types.Shard, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sh, ok := s.shards[partition]
	return sh, ok
}

// isClosed tells whether a shard was closed when it was listed last.
func (s *Source) isClosed(partition uint32) bool {
	sh, _ := s.listed(partition)
	return isClosed(&sh)
}

// hashKeys returns the hash keys of a shard.
func (s *Source) hashKeys(ctx context.Context, partition uint32) (*hashRange, error) {
	sh, ok := s.listed(partition)
	if !ok {
		if _, err := s.Partitions(ctx); err != nil {
			return nil, err
		}
		sh, _ = s.listed(partition)
	}
	h, r := &hashRange{}, sh.HashKeyRange
	if r == nil || h.lowest.UnmarshalText([]byte(aws.ToString(r.StartingHashKey))) != nil || h.highest.UnmarshalText([]byte(aws.ToString(r.EndingHashKey))) != nil {
		return nil, fmt.Errorf("kinesis: stream %s did not report the hash key range of shard %d", s.stream.name, partition)
	}
	return h, nil
}

func (s *Source) remember(known map[uint32]types.Shard) {
	s.mu.Lock()
	changed := len(s.shards) != 0 && len(s.shards) != len(known)
	s.shards = known
	s.mu.Unlock()
	if changed && s.events != nil {
		s.events.PartitionsChanged(len(known))
	}
}

// shardNumber takes the number out of shardId-000000000012.
func shardNumber(id string) (uint32, error) {
	n, err := strconv.ParseUint(strings.TrimPrefix(id, "shardId-"), 10, 32)
	if err != nil {
		return 0, fmt.Errorf("kinesis: invalid shard id %q", id)
	}
	return uint32(n), nil
}

// isForgotten tells that only newer shards were listed last.
func (s *Source) isForgotten(partition uint32) bool {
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

// Resolve turns a start position into an offset. LATEST becomes the present
// time, so that a restart before the first record begins at the same place; in a
// shard that the stream has forgotten it is the end. A time before all that the
// stream keeps becomes the trim horizon: what it no longer holds was not asked
// for.
func (s *Source) Resolve(ctx context.Context, partition uint32, start ingest.Start) (ingest.Offset, error) {
	switch start.Kind {
	case ingest.StartExplicit:
		return s.ParseOffset(start.Offset)
	case ingest.StartTimestamp:
		return s.resolveTime(ctx, time.UnixMilli(start.Timestamp))
	case ingest.StartLatest:
		if s.isForgotten(partition) {
			return shardEnd, nil
		}
		return timePosition(s.now().UnixMilli()).offset(), nil
	}
	if start.Timestamp > 0 {
		return position{seen: uint32(start.Timestamp / 1000)}.offset(), nil
	}
	return s.horizon(), nil
}

// horizon is the oldest record that the stream holds now. If it is read so late
// that some may have gone meanwhile, the position tells.
func (s *Source) horizon() ingest.Offset { return position{seen: s.nowSeconds()}.offset() }

func (s *Source) nowSeconds() uint32 { return uint32(s.now().Unix()) }

func (s *Source) resolveTime(ctx context.Context, t time.Time) (ingest.Offset, error) {
	if age := s.now().Sub(t) + clockSlack; age >= leastRetention {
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

// Bounds returns the ends of a shard as far as Kinesis tells them: the trim
// horizon and the present.
func (s *Source) Bounds(context.Context, uint32) (earliest, end ingest.Offset, err error) {
	return trimHorizon, timePosition(s.now().UnixMilli()).offset(), nil
}

// RetentionMillis returns how long the stream keeps records.
func (s *Source) RetentionMillis(ctx context.Context) (int64, error) {
	stream, err := s.stream.summary(ctx, time.Now().Add(-time.Minute))
	if err != nil || stream.keep < 0 {
		return -1, err
	}
	return stream.keep.Milliseconds(), nil
}

// FormatOffset prints a position: a sequence number, a time or TRIM_HORIZON.
func (s *Source) FormatOffset(o ingest.Offset) string {
	p, err := decodeOffset(o)
	if err != nil {
		return ""
	}
	return p.String()
}

// ParseOffset reads what FormatOffset prints.
func (s *Source) ParseOffset(text string) (ingest.Offset, error) {
	p, err := parsePosition(text)
	if err != nil {
		return "", err
	}
	return p.offset(), nil
}

// Distance is not known: sequence numbers do not count records.
func (s *Source) Distance(_, _ ingest.Offset) int64 { return -1 }

// Codes of errors.
const (
	codeNotFound = "ResourceNotFoundException"
	codeInUse    = "ResourceInUseException"
)

// unknownOperation are the codes of errors that mean "not in this stand-in".
var unknownOperation = []string{"UnknownOperationException", "UnknownOperation", "NotImplemented"}

// isThrottle tells that a rate limit was hit.
func isThrottle(err error) bool { return awsconf.KindOf(err) == awsconf.Throttled }

func hasCode(err error, codes ...string) bool {
	var api smithy.APIError
	return errors.As(err, &api) && slices.Contains(codes, api.ErrorCode())
}
