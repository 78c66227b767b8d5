package streams

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestLossHorizon(t *testing.T) {
	f := func(retention, records, millis int64, state string, since time.Duration, want int64) {
		t.Helper()
		r := &pb.ConsumerReport{LagRecords: records, LagMillis: millis, State: state}
		if got := LossHorizon(retention, r, since); got != want {
			t.Errorf("retention %d, %d records and %d ms behind, %v ago: %d, want %d", retention, records, millis, since, got, want)
		}
	}
	f(10_000, 0, 0, ConsumerConsuming, 0, 10_000)
	f(10_000, 0, -1, ConsumerConsuming, 0, 10_000)
	f(10_000, 5, 3_000, ConsumerCatchingUp, 0, 7_000)
	f(10_000, 5, 3_000, ConsumerRetrying, 4*time.Second, 3_000) // the stream is unreachable
	f(10_000, 5, 30_000, ConsumerCatchingUp, 0, 0)
	f(10_000, 5, -1, ConsumerCatchingUp, 0, -1)
	f(-1, 0, 0, ConsumerConsuming, 0, -1)
	f(10_000, 0, 0, ConsumerStoppedGap, 0, 0)
}
