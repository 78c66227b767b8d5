package server

import (
	"math"
	"testing"
	"time"
)

// A new meter reports the true rate immediately.
func TestRateMeterBegins(t *testing.T) {
	var r rateMeter
	now := time.Unix(0, 0)
	if r.perSecond(now) != 0 {
		t.Error("there is a rate before anything was counted")
	}
	r.add(now, 0)
	for range 3 {
		now = now.Add(time.Second)
		r.add(now, 100)
		if got := r.perSecond(now); math.Abs(got-100) > 1e-6 {
			t.Errorf("%v rows a second, want 100", got)
		}
	}
}
