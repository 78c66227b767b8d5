package peers

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/alluviumdb/alluvium/broker/routing"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// A duration is within 25% below the upper bound of its bucket.
func TestBuckets(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := time.Duration(rapid.Int64Range(0, int64(20*time.Minute)).Draw(t, "time"))
		end := bucketEnd(bucketOf(d))
		if d >= end || d > historyFrom && d < end*3/4 {
			t.Fatalf("%v is in the bucket up to %v", d, end)
		}
	})
}

func TestHistoryDecays(t *testing.T) {
	var h history
	for i := range 1000 {
		h.add(time.Duration(i+1) * time.Millisecond)
	}
	u := h.percentiles()
	if u.p25 < 250*time.Millisecond || u.p25 > 320*time.Millisecond || u.p50 < 500*time.Millisecond ||
		u.p50 > 640*time.Millisecond || u.p99 < 990*time.Millisecond {
		t.Errorf("%+v", u)
	}
	for range 5000 {
		h.add(time.Millisecond)
	}
	if u := h.percentiles(); u.p99 > 2*time.Millisecond {
		t.Errorf("after 5000 fast requests: %+v", u)
	}
}

func TestHedgesAreBounded(t *testing.T) {
	f := New(nil, nil)
	defer f.Close()
	n := 0
	for range 10_000 {
		f.hedges.earn()
		if f.Hedge() {
			n++
		}
	}
	if n < 10_000/hedgeShare || n > 10_000/hedgeShare+hedgeBurst {
		t.Errorf("%d hedges of 10000 parts", n)
	}
}

// Concurrent callers share a ping. An unresponsive server recovers automatically, and one that has
// left the cluster is removed.
func TestProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pings atomic.Int32
		var pingErr atomic.Pointer[error]
		pingErr.Store(new(errors.New("no route")))
		f := New(func(context.Context, string) error {
			pings.Add(1)
			time.Sleep(time.Millisecond)
			return *pingErr.Load()
		}, nil)
		defer f.Close()
		p := f.Peer("a")
		results := make(chan bool)
		for range 9 {
			go func() { results <- p.Alive(t.Context()) }()
		}
		for range 9 {
			if <-results {
				t.Error("alive")
			}
		}
		if pings.Load() != 1 || f.Health().Rank("a") != routing.Silent {
			t.Errorf("%d pings, grade %s", pings.Load(), f.Health().Rank("a"))
		}
		pingErr.Store(new(error))
		time.Sleep(2 * time.Second)
		if f.Health().Rank("a") != routing.Good || !p.Alive(t.Context()) {
			t.Error("still silent")
		}
		pingErr.Store(&ErrGone)
		p.Begin()
		p.Failed(errors.New("connection refused"), true)
		time.Sleep(2 * time.Second)
		if len(f.States()) != 0 {
			t.Errorf("%+v", f.States())
		}
	})
}
