package streams_test

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/streams"
)

func TestLossHorizon(t *testing.T) {
	f := func(retention, records, millis int64, state string, since time.Duration, want int64) {
		t.Helper()
		r := &pb.ConsumerReport{LagRecords: records, LagMillis: millis, State: state}
		if got := streams.LossHorizon(retention, r, since); got != want {
			t.Errorf("retention %d, %d records and %d ms behind, %v ago: %d, want %d", retention, records, millis, since, got, want)
		}
	}
	f(10_000, 0, 0, streams.ConsumerConsuming, 0, 10_000)
	f(10_000, 0, -1, streams.ConsumerConsuming, 0, 10_000)
	f(10_000, 5, 3_000, streams.ConsumerCatchingUp, 0, 7_000)
	f(10_000, 5, 3_000, streams.ConsumerRetrying, 4*time.Second, 3_000) // the stream is unreachable
	f(10_000, 5, 30_000, streams.ConsumerCatchingUp, 0, 0)
	f(10_000, 5, -1, streams.ConsumerCatchingUp, 0, -1)
	f(-1, 0, 0, streams.ConsumerConsuming, 0, -1)
	f(10_000, 0, 0, streams.ConsumerStoppedGap, 0, 0)
}
