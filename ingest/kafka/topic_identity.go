package kafka

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/crc32c"
)

// topicInfo is the metadata of a topic.
type topicInfo struct {
	// id is the formatted topic ID, or "" if the brokers do not support topic IDs.
	id      string
	rawID   [16]byte
	leaders map[int32]partitionLeader
}

// partitionLeader is the broker that leads a partition, or -1, and its leader epoch.
type partitionLeader struct{ broker, epoch int32 }

// describe fetches topic metadata. It bypasses the client's cache so that changes are seen
// immediately.
func (s *Source) describe(ctx context.Context, cl *kgo.Client) (topicInfo, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &s.topic}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return topicInfo{}, fmt.Errorf("kafka: topic %s: %w", s.topic, s.explain(metadataRequest, s.dials.explain(err)))
	}
	if len(resp.Topics) != 1 {
		return topicInfo{}, fmt.Errorf("kafka: topic %s: %w", s.topic, ingest.ErrNoStream)
	}
	answer := resp.Topics[0]
	if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			err = ingest.ErrNoStream
		}
		return topicInfo{}, fmt.Errorf("kafka: topic %s: %w", s.topic, s.explain(metadataRequest, err))
	}
	t := topicInfo{id: formatID(answer.TopicID), rawID: answer.TopicID, leaders: map[int32]partitionLeader{}}
	for _, p := range answer.Partitions {
		t.leaders[p.Partition] = partitionLeader{p.Leader, p.LeaderEpoch}
	}
	return t, nil
}

// formatID prints a topic id as Kafka's tools do.
func formatID(id [16]byte) string {
	if id == [16]byte{} {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// identify verifies that the reader's position belongs to the current incarnation of the topic.
func (r *reader) identify(ctx context.Context) error {
	t, err := r.src.describe(ctx, r.client)
	if err != nil {
		return err
	}
	_, has := t.leaders[r.partition]
	switch {
	case r.stream != "" && t.id != "" && t.id != r.stream:
		return r.replaced(ctx, t.id, has)
	case !has:
		return fmt.Errorf("kafka: topic %q no longer has partition %d: %w", r.src.topic, r.partition, ingest.ErrUnknownPartition)
	case t.id == "":
		if err := r.checkMark(ctx); err != nil {
			return err
		}
	}
	r.stream, r.verified = cmp.Or(r.stream, t.id), true
	return nil
}

// replaced returns the ReplacedError for a topic that was recreated with the given ID. has reports
// whether the new topic has the reader's partition. If not, the error's Start is offset 0.
func (r *reader) replaced(ctx context.Context, id string, has bool) error {
	e := &ingest.ReplacedError{Was: r.stream, Is: id, Start: encodeOffset(0)}
	if has {
		start, err := r.src.Resolve(ctx, uint32(r.partition), ingest.Start{Kind: ingest.StartEarliest})
		if err != nil {
			return err
		}
		e.Start = start
	}
	return e
}

// fromOtherTopic reports whether a fetch has a different topic ID, which happens if the topic is
// recreated after identify.
func (r *reader) fromOtherTopic(fetches kgo.Fetches) bool {
	for i := range fetches {
		for j := range fetches[i].Topics {
			id := formatID(fetches[i].Topics[j].TopicID)
			if id != "" && r.stream != "" && id != r.stream {
				return true
			}
		}
	}
	return false
}

// Without topic IDs, a recreated topic is detected by re-reading a consumed record and comparing
// its timestamp and checksum.

// mark is a record fingerprint, the decoded form of ingest.Position.Mark.
type mark struct {
	offset, millis int64
	sum            uint32
	epoch          int32 // of the leader that wrote the record, or -1 if unknown; see checkEpoch
}

func markOf(rec *kgo.Record) mark {
	sum := crc32c.Update(crc32c.Sum(rec.Key), rec.Value)
	return mark{rec.Offset, rec.Timestamp.UnixMilli(), sum, rec.LeaderEpoch}
}

func (m mark) String() string {
	return fmt.Sprintf("%d:%d:%08x:%d", m.offset, m.millis, m.sum, m.epoch)
}

// parseMark decodes a mark. The epoch is optional.
func parseMark(text string) (m mark, ok bool) {
	m.epoch = -1
	n, _ := fmt.Sscanf(text, "%d:%d:%x:%d", &m.offset, &m.millis, &m.sum, &m.epoch) // fails on a mark without an epoch, which is valid
	return m, n >= 3
}

// matches reports whether rec has the content of the marked record.
func (m mark) matches(rec *kgo.Record) bool {
	other := markOf(rec)
	other.epoch = m.epoch
	return other == m
}

// checkMark compares the fingerprint of a consumed record (the mark) with the topic's current
// content, and returns a ReplacedError if the topic must have been recreated. If that record has
// expired, the topic is assumed to be the same.
func (r *reader) checkMark(ctx context.Context) error {
	m, ok := parseMark(r.mark)
	if !ok {
		return nil
	}
	first, end, err := r.src.bounds(ctx, uint32(r.partition))
	if err != nil || first > m.offset {
		return err
	}
	same := false
	switch {
	case first == end:
		// The partition is empty, so there is no record to compare. Assume that the topic was
		// recreated, which is safe because restarting an empty partition cannot duplicate records.
	case m.offset < end:
		rec, err := r.src.recordAt(ctx, r.partition, m.offset)
		if err != nil {
			return err
		}
		// A missing record proves nothing, because log compaction may have removed it.
		same = rec.Offset != m.offset || m.matches(rec)
	default:
		// The partition ends before the marked record. It was recreated if its first record is
		// newer than the marked one, and merely truncated otherwise.
		rec, err := r.src.recordAt(ctx, r.partition, first)
		if err != nil {
			return err
		}
		same = rec.Timestamp.UnixMilli() <= m.millis
	}
	if same {
		return nil
	}
	return &ingest.ReplacedError{Start: encodeOffset(first)}
}

func (s *Source) bounds(ctx context.Context, partition uint32) (first, end int64, err error) {
	a, b, err := s.Bounds(ctx, partition)
	if err != nil {
		return 0, 0, err
	}
	first, err1 := decodeOffset(a)
	end, err2 := decodeOffset(b)
	return first, end, errors.Join(err1, err2)
}

// recordAt reads the first record at or after offset.
func (s *Source) recordAt(ctx context.Context, partition int32, offset int64) (*kgo.Record, error) {
	memory := newFetchMemory(s.budget, s.largeBatches, false)
	memory.setWaiting(true)
	cl, err := s.newClient(partition, offset, memory, minFetchBytes)
	if err == nil {
		defer cl.Close()
	}
	defer memory.close() // runs first
	if err != nil {
		return nil, fmt.Errorf("kafka: %w", err)
	}
	for {
		fetches := cl.PollRecords(ctx, 1)
		if records := fetches.Records(); len(records) > 0 {
			return records[0], nil
		}
		if err := errors.Join(ctx.Err(), fetches.Err()); err != nil {
			return nil, err
		}
	}
}
