package consume

import (
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/streams"
)

// The lag of an unresponsive stream is reported as unknown.
func TestSilentStreamHasUnknownLag(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	f := func(heard time.Time, state, wantState string, wantLag int64) {
		t.Helper()
		c := &progressReporter{asOf: heard, startedAt: now.Add(-5 * time.Second)}
		r := &pb.ConsumerReport{State: state}
		c.adjustForSilence(r, now)
		if r.State != wantState || r.LagRecords != wantLag || (wantState != state) != (r.Error != "") {
			t.Errorf("%v, %s: %v", now.Sub(heard), state, r)
		}
	}
	f(now.Add(-time.Second), streams.ConsumerConsuming, streams.ConsumerConsuming, 0)
	f(now.Add(-time.Minute), streams.ConsumerConsuming, streams.ConsumerRetrying, -1)
	f(now.Add(-time.Minute), streams.ConsumerRetrying, streams.ConsumerRetrying, -1)
	f(now.Add(-time.Minute), streams.ConsumerStoppedGap, streams.ConsumerStoppedGap, -1)
	f(time.Time{}, streams.ConsumerConsuming, streams.ConsumerConsuming, -1)
	f(time.Time{}, streams.ConsumerRetrying, streams.ConsumerRetrying, -1)

	c := &progressReporter{startedAt: now.Add(-20 * time.Second)}
	r := &pb.ConsumerReport{State: streams.ConsumerCatchingUp}
	if c.adjustForSilence(r, now); r.State != streams.ConsumerRetrying || !strings.HasSuffix(r.Error, "for 20s") || r.LastResponseMicros != 0 {
		t.Errorf("a stream that never responded: %v", r)
	}
}
