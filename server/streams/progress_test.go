package streams

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// The lag of an unresponsive stream is reported as unknown.
func TestSilentStreamHasUnknownLag(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	f := func(heard time.Time, state, wantState string, wantLag int64) {
		t.Helper()
		c := &Progress{asOf: heard, resumedAt: now.Add(-5 * time.Second)}
		if !heard.IsZero() {
			c.resumedAt = heard
		}
		r := &pb.ConsumerReport{State: state}
		c.adjustForSilence(r, now)
		if r.State != wantState || r.LagRecords != wantLag || (wantState != state) != (r.Error != "") {
			t.Errorf("%v, %s: %v", now.Sub(heard), state, r)
		}
	}
	f(now.Add(-time.Second), ConsumerConsuming, ConsumerConsuming, 0)
	f(now.Add(-time.Minute), ConsumerConsuming, ConsumerRetrying, -1)
	f(now.Add(-time.Minute), ConsumerRetrying, ConsumerRetrying, -1)
	f(now.Add(-time.Minute), ConsumerStoppedGap, ConsumerStoppedGap, -1)
	f(time.Time{}, ConsumerConsuming, ConsumerConsuming, -1)
	f(time.Time{}, ConsumerRetrying, ConsumerRetrying, -1)

	c := &Progress{resumedAt: now.Add(-20 * time.Second)}
	r := &pb.ConsumerReport{State: ConsumerCatchingUp}
	if c.adjustForSilence(r, now); r.State != ConsumerRetrying || !strings.HasSuffix(r.Error, "for 20s") || r.LastResponseMicros != 0 {
		t.Errorf("a stream that never responded: %v", r)
	}
}

// Backpressure and rate limits must not look like an unresponsive stream.
func TestWaitingReaderIsNotSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Progress
		for waiting, want := range map[bool]time.Duration{true: 0, false: time.Minute} {
			p.SetWaiting(waiting)
			time.Sleep(time.Minute)
			if got, _ := p.Silence(); got != want {
				t.Errorf("waiting is %t: silent for %v, want %v", waiting, got, want)
			}
		}
	})
}
