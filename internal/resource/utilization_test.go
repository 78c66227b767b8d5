package resource

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestUsage checks the averages under full load and as they decay.
func TestUsage(t *testing.T) {
	u := &Usage{}
	now := time.Now()
	var cpu, waited time.Duration
	pass := func(seconds int, busy bool) (b, q float64) {
		for range seconds {
			now = now.Add(time.Second)
			if busy {
				cpu += time.Duration(Cores()) * time.Second
				waited += 2 * time.Duration(Cores()) * time.Second
			}
			b, q = u.read(now, cpu, waited)
		}
		return b, q
	}
	if b, q := u.read(now, cpu, waited); b != -1 || q != -1 {
		t.Errorf("before anything was measured: %f %f", b, q)
	}
	if b, q := pass(10, true); b < 0.99 || q < 1.99 {
		t.Errorf("busy cores: %f, queue %f, want 1 and 2", b, q)
	}
	if b, _ := pass(10, false); b < 0.5 || b > 0.95 {
		t.Errorf("after ten idle seconds: %f", b)
	}
	if b, q := pass(600, false); b > 0.01 || q > 0.01 {
		t.Errorf("after ten idle minutes: %f %f", b, q)
	}
}

func TestSchedulerReportsWaitTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler := NewCPUScheduler(1)
		done := make(chan struct{})
		slot := scheduler.acquire(done, priority{}, nil)
		go func() {
			time.Sleep(20 * time.Millisecond)
			scheduler.release(slot)
		}()
		scheduler.acquire(done, priority{}, nil)
		if w := scheduler.waitedFor(); w != 20*time.Millisecond {
			t.Errorf("waited %s", w)
		}
	})
}
