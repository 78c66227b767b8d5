package server

import (
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// The lag of an unresponsive stream is reported as unknown.
func TestSilentStreamHasUnknownLag(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	f := func(heard time.Time, state, wantState string, wantLag int64) {
		t.Helper()
		c := &consumer{asOf: heard, startedAt: now.Add(-5 * time.Second)}
		r := &pb.ConsumerReport{State: state}
		c.adjustForSilence(r, now)
		if r.State != wantState || r.LagRecords != wantLag || (wantState != state) != (r.Error != "") {
			t.Errorf("%v, %s: %v", now.Sub(heard), state, r)
		}
	}
	f(now.Add(-time.Second), consumerConsuming, consumerConsuming, 0)
	f(now.Add(-time.Minute), consumerConsuming, consumerRetrying, -1)
	f(now.Add(-time.Minute), consumerRetrying, consumerRetrying, -1)
	f(now.Add(-time.Minute), consumerStoppedGap, consumerStoppedGap, -1)
	f(time.Time{}, consumerConsuming, consumerConsuming, -1)
	f(time.Time{}, consumerRetrying, consumerRetrying, -1)

	c := &consumer{startedAt: now.Add(-20 * time.Second)}
	r := &pb.ConsumerReport{State: consumerCatchingUp}
	if c.adjustForSilence(r, now); r.State != consumerRetrying || !strings.HasSuffix(r.Error, "for 20s") || r.HeardMicros != 0 {
		t.Errorf("a stream that never answered: %v", r)
	}
}
