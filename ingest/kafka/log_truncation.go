package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/alluviumdb/alluvium/ingest"
)

// After an unclean leader election, Kafka drops the end of a partition and gives its offsets to new records.
// A reader that had consumed the dropped records would skip the new ones. The new leader has another epoch, so the
// reader asks where the previous epoch ended whenever the epoch of its records changes (KIP-320). The client library
// does that too, but it forgets the epoch when the reader reconnects, parks or restarts.

// awaitEpochCheck returns an OutOfRangeError if fetches do not continue the log that the reader has consumed. It
// retries other errors until ctx is done. After an error, the reader fetches the same records again.
func (r *reader) awaitEpochCheck(ctx context.Context, fetches kgo.Fetches) error {
	first := firstRecordFrom(fetches, r.next)
	if first == nil {
		return nil
	}
	m, ok := parseMark(r.mark)
	if !ok || m.epoch < 0 || first.LeaderEpoch == m.epoch {
		return nil
	}
	for {
		err := r.checkEpoch(ctx, m)
		if err == nil {
			return nil
		}
		if truncated := new(ingest.OutOfRangeError); !errors.As(err, &truncated) {
			if err = r.backOff(ctx, err); err == nil {
				continue
			}
		}
		r.disconnect()
		return errors.Join(err, r.connect())
	}
}

// firstRecordFrom returns the first fetched record at or after offset, or nil. The client library goes back to
// earlier offsets if it notices the truncation itself.
func firstRecordFrom(fetches kgo.Fetches, offset int64) *kgo.Record {
	for rec := range fetches.RecordsAll() {
		if rec.Offset >= offset {
			return rec
		}
	}
	return nil
}

// checkEpoch returns an OutOfRangeError if the epoch of the marked record now ends before that record, or if the
// log does not have that epoch at all. The broker then answers with an earlier epoch.
func (r *reader) checkEpoch(ctx context.Context, m mark) error {
	var request kadm.OffsetForLeaderEpochRequest
	request.Add(r.src.topic, r.partition, m.epoch)
	answers, err := r.src.admin.OffsetForLeaderEpoch(ctx, request)
	answer, answered := answers[r.src.topic][r.partition]
	switch err = errors.Join(err, answer.Err); {
	case err != nil && lacksEpochQueries(ctx, r.src.admin):
		return nil
	case err != nil:
		return fmt.Errorf("kafka: could not check partition %d of %s for truncation: %w", r.partition, r.src.topic, err)
	case !answered || answer.EndOffset < 0:
		return nil
	case answer.EndOffset > m.offset && (answer.LeaderEpoch >= m.epoch || answer.LeaderEpoch < 0):
		return nil
	}
	first, end, err := r.src.bounds(ctx, uint32(r.partition))
	if err != nil {
		return err
	}
	return &ingest.OutOfRangeError{
		Wanted: encodeOffset(r.next), Earliest: encodeOffset(first), Latest: encodeOffset(end), Missing: -1,
		Rewritten: encodeOffset(min(answer.EndOffset, m.offset)),
	}
}

// lacksEpochQueries reports whether a broker cannot tell consumers where an epoch ended. Kafka 2.3 added that.
func lacksEpochQueries(ctx context.Context, admin *kadm.Client) bool {
	const consumerVersion = 3
	brokers, _ := admin.ApiVersions(ctx) // without an answer, the caller retries
	return slices.ContainsFunc(brokers.Sorted(), func(b kadm.BrokerApiVersions) bool {
		if b.Err != nil {
			return false
		}
		version, ok := b.KeyMaxVersion(kmsg.OffsetForLeaderEpoch.Int16())
		return !ok || version < consumerVersion
	})
}
