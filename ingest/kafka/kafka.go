// Package kafka implements ingest.Source for Apache Kafka and compatible services (Amazon MSK,
// Redpanda) using franz-go. Each reader is assigned one partition at a caller-supplied offset;
// there is no consumer group. The package also handles TLS and SASL settings, detects recreated
// topics, and provides a simple Producer.
//
// The package's mutexes are never nested with each other.
package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Source reads one topic. An offset is the record's offset as eight bytes,
// big-endian, so that byte order is the order of the partition.
type Source struct {
	*sharedClient
	closeOnce    sync.Once
	parkAfter    time.Duration // initial idle time after which a reader closes its client (see reader.poll)
	topic        string
	committed    bool  // isolation level read_committed
	metadata     bool  // include record headers
	fetchBytes   int32 // size limit of one fetch response
	budget       *fetchBudget
	largeBatches limitedDecompressor // decompresses the largest batches that fetchBytes allows
	only         schema.PartitionSet
	admin        *kadm.Client
	onRetry      ingest.RetryFunc
	broker       string // first seed broker, for error messages
}

var _ ingest.Source = (*Source)(nil)

// Open returns a source for the stream of cfg, and warnings for properties
// that have no effect. It does not wait for a broker.
func Open(ctx context.Context, cfg *schema.StreamConfig, onRetry ingest.RetryFunc) (*Source, []string, error) {
	o, warnings, err := readOptions(ctx, cfg)
	if err != nil {
		return nil, nil, err
	}
	shared, err := acquireClient(cfg.Properties, o)
	if err != nil {
		return nil, nil, fmt.Errorf("kafka: %w", err)
	}
	return &Source{
		topic: cfg.Topic, committed: o.committed, metadata: cfg.Metadata || cfg.Decoder == "debezium", fetchBytes: o.fetchBytes, only: o.only,
		sharedClient: shared, admin: kadm.NewClient(shared.client), onRetry: onRetry, broker: o.broker, parkAfter: defaultParkAfter,
		budget: processFetchBudget(), largeBatches: newLimitedDecompressor(decompressedLimit(o.fetchBytes)),
	}, warnings, nil
}

// endOf returns the end offset visible at the source's isolation level, or -1 if unknown.
func (s *Source) endOf(p *kgo.FetchPartition) int64 {
	if s.committed && p.LastStableOffset >= 0 {
		return p.LastStableOffset
	}
	return p.HighWatermark
}

// Close releases the source's connections. Close its readers first.
func (s *Source) Close() error {
	s.closeOnce.Do(s.release)
	return nil
}

// Partitions lists the topic's current partitions, filtered by the partition.ids property.
func (s *Source) Partitions(ctx context.Context) ([]ingest.Partition, error) {
	t, err := s.describe(ctx, s.client)
	if err != nil {
		return nil, err
	}
	out := make([]ingest.Partition, 0, len(t.leaders))
	for _, p := range slices.Sorted(maps.Keys(t.leaders)) {
		if s.only.Has(uint32(p)) {
			out = append(out, ingest.Partition{ID: uint32(p), Name: strconv.Itoa(int(p)), Stream: t.id})
		}
	}
	if len(out) == 0 && len(t.leaders) > 0 {
		return nil, fmt.Errorf("kafka: partition.ids matches none of the %d partitions of %s", len(t.leaders), s.topic)
	}
	return out, nil
}

// Resolve turns a start position into an offset.
func (s *Source) Resolve(ctx context.Context, partition uint32, start ingest.Start) (ingest.Offset, error) {
	at, committed := int64(latestTimestamp), s.committed
	switch start.Kind {
	case ingest.StartExplicit:
		return s.ParseOffset(start.Offset)
	case ingest.StartTimestamp:
		at, committed = max(start.Timestamp, 0), false // negative timestamps have special meanings
	case ingest.StartEarliest:
		at, committed = earliestTimestamp, false
	}
	offset, err := s.listOffset(ctx, partition, at, committed)
	if err == nil && offset < 0 && at >= 0 { // all records are older
		offset, err = s.listOffset(ctx, partition, latestTimestamp, committed)
	}
	if errors.Is(err, kerr.UnknownTopicOrPartition) && s.lacksPartition(ctx, partition) {
		return "", fmt.Errorf("kafka: %s partition %d: %w", s.topic, partition, ingest.ErrUnknownPartition)
	} else if err != nil {
		return "", fmt.Errorf("kafka: could not list the offsets of %s partition %d: %w", s.topic, partition, s.explain(offsetsRequest, err))
	}
	return encodeOffset(offset), nil
}

// lacksPartition reports whether the topic's metadata confirms that a partition does not exist. A broker also calls a
// partition unknown if it has moved to other brokers.
func (s *Source) lacksPartition(ctx context.Context, partition uint32) bool {
	t, err := s.describe(ctx, s.client)
	_, has := t.leaders[int32(partition)]
	return !has && (err == nil || errors.Is(err, ingest.ErrNoStream))
}

// In a ListOffsets request, these timestamps stand for the end and the beginning of a partition.
const latestTimestamp, earliestTimestamp = -1, -2

// listOffset returns the offset of a partition's first record at or after a time in Unix ms, or -1 if there is none.
// If committed is true, the partition ends at its first open transaction.
//
// It does not use package kadm, which can only list all partitions of a topic.
func (s *Source) listOffset(ctx context.Context, partition uint32, at int64, committed bool) (int64, error) {
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = int32(partition), at
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: s.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	if committed {
		req.IsolationLevel = 1
	}
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, errors.New("the broker's response lacks the partition")
	}
	answer := resp.Topics[0].Partitions[0]
	return answer.Offset, kerr.ErrorForCode(answer.ErrorCode)
}

// Bounds returns the earliest retained offset and the end offset of a partition.
func (s *Source) Bounds(ctx context.Context, partition uint32) (earliest, end ingest.Offset, err error) {
	if earliest, err = s.Resolve(ctx, partition, ingest.Start{Kind: ingest.StartEarliest}); err != nil {
		return "", "", err
	}
	end, err = s.Resolve(ctx, partition, ingest.Start{Kind: ingest.StartLatest})
	return earliest, end, err
}

// RetentionMillis returns the topic's retention.ms, -1 when unlimited.
func (s *Source) RetentionMillis(ctx context.Context) (int64, error) {
	configs, err := s.admin.DescribeTopicConfigs(ctx, s.topic)
	if err == nil && len(configs) > 0 {
		err = configs[0].Err // such as for a topic that the broker does not know yet
	}
	if err != nil {
		return -1, fmt.Errorf("kafka: could not read the configuration of %s: %w", s.topic, err)
	}
	for _, c := range configs {
		for _, kv := range c.Configs {
			if kv.Key == "retention.ms" && kv.Value != nil {
				return strconv.ParseInt(*kv.Value, 10, 64)
			}
		}
	}
	return -1, nil
}

func encodeOffset(o int64) ingest.Offset {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(o))
	return ingest.Offset(b[:])
}

func decodeOffset(o ingest.Offset) (int64, error) {
	if len(o) != 8 {
		return 0, fmt.Errorf("kafka: offset has %d bytes, expected 8", len(o))
	}
	return int64(binary.BigEndian.Uint64([]byte(o))), nil
}

// FormatOffset formats an offset as a decimal number.
func (s *Source) FormatOffset(o ingest.Offset) string {
	n, err := decodeOffset(o)
	if err != nil {
		return ""
	}
	return strconv.FormatInt(n, 10)
}

// ParseOffset parses an offset written as a decimal number.
func (s *Source) ParseOffset(text string) (ingest.Offset, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return "", fmt.Errorf("kafka: invalid offset %q", text)
	}
	return encodeOffset(n), nil
}

// Distance returns the number of offsets in [from, to).
func (s *Source) Distance(from, to ingest.Offset) int64 {
	a, err1 := decodeOffset(from)
	b, err2 := decodeOffset(to)
	if err1 != nil || err2 != nil {
		return -1
	}
	return b - a
}
