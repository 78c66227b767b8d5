package kinesis

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// findRecord returns the offset of a shard's first record at or after t, or else the offset after its last record.
// Only if the shard has no records does it return a time. Kinesis cannot read backwards, so findRecord reads from
// ever earlier times until it meets a record.
func (s *Source) findRecord(ctx context.Context, partition uint32, t time.Time) (ingest.Offset, error) {
	if now := s.now(); t.After(now) {
		t = now // Kinesis rejects a time in the future
	}
	for back := 2 * time.Second; ; back *= 4 {
		from, err := s.resolveTime(ctx, t.Add(-back))
		if err != nil {
			return "", err
		}
		found, err := s.readUntil(ctx, partition, from, t)
		if err != nil {
			return "", fmt.Errorf("kinesis: could not find the position of shard %s at %s: %w", s.shardID(partition), t.UTC().Format(timeLayout), err)
		}
		if found != "" {
			return found, nil
		}
		if start, err := decodeOffset(from); err != nil || start.kind == atHorizon {
			return timePosition(t.UnixMilli()).offset(), err
		}
	}
}

// readUntil is like findRecord, but reads only from the given offset, and returns "" if no record follows it.
func (s *Source) readUntil(ctx context.Context, partition uint32, from ingest.Offset, t time.Time) (end ingest.Offset, _ error) {
	r, err := s.Open(ctx, partition, ingest.Position{Offset: from})
	if err != nil {
		return "", err
	}
	defer r.Close()
	for {
		b, err := r.Fetch(ctx)
		if errors.Is(err, ingest.ErrEndOfPartition) {
			return end, nil
		} else if err != nil {
			return "", err
		}
		for i := range b.Records {
			if b.Records[i].Timestamp >= t.UnixMicro() {
				return b.Offset(i), nil
			}
			end = b.Next
		}
		if b.Lag == 0 {
			return end, nil
		}
	}
}
