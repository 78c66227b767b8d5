package kinesis

import (
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/ingest"
)

// summary is the result of DescribeStreamSummary.
type summary struct {
	// identity combines the ARN and the creation time, because a recreated stream has the same ARN.
	// It is "" if an emulator omits either.
	identity  string
	arn       string
	retention time.Duration // how long the stream keeps records; -1 if unknown
}

// summaryCache caches a stream's summary, because every reader needs it and the API has a low rate
// limit.
type summaryCache struct {
	lock        *semaphore.Weighted // guards the other fields and serializes requests
	last        summary
	requestedAt time.Time // when the cached summary was requested
}

// summary returns a stream summary that was requested no earlier than since.
func (st *stream) summary(ctx context.Context, since time.Time) (summary, error) {
	s := &st.summaries
	if err := s.lock.Acquire(ctx, 1); err != nil {
		return summary{}, err
	}
	defer s.lock.Release(1)
	if !s.requestedAt.IsZero() && !s.requestedAt.Before(since) {
		return s.last, nil
	}
	asked := time.Now()
	now, err := st.describe(ctx)
	if err == nil {
		s.last, s.requestedAt = now, asked
	}
	return now, err
}

func (st *stream) describe(ctx context.Context) (summary, error) {
	s := summary{retention: -1}
	d, err := st.describeStreamSummary(ctx)
	switch {
	case hasCode(err, codeNotFound):
		return s, fmt.Errorf("kinesis: stream %s: %w", st.name, ingest.ErrNoStream)
	case hasCode(err, unknownOperation...):
		return s, nil
	case err != nil:
		return s, err
	case d == nil:
		return s, nil
	}
	if d.StreamModeDetails != nil {
		st.meter.billed(d.StreamModeDetails.StreamMode)
	}
	s.arn = aws.ToString(d.StreamARN)
	if d.RetentionPeriodHours != nil {
		s.retention = time.Duration(*d.RetentionPeriodHours) * time.Hour
	}
	if d.StreamARN != nil && d.StreamCreationTimestamp != nil {
		s.identity = fmt.Sprintf("%s@%d", *d.StreamARN, d.StreamCreationTimestamp.Unix())
	}
	return s, nil
}
