package resource

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestLightUserOverdrawsBesideAForcedHold(t *testing.T) {
	p := NewPool(100_000)
	stuck := p.OpenFor(context.Background(), "heavy", 0, func(error) {})
	if err := stuck.Reserve(100_000); err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	release := p.Hold(ended.Done(), 50_000)

	// The light user needs no lock that the heavy user's statements contend for.
	stuck.owner.each(func(*Account) {
		light := p.OpenFor(ended, "light", 0, nil)
		defer light.Close()
		if err := light.Reserve(500); err != nil {
			t.Error(err)
		}
	})
	release()
	if stuck.Close(); p.Used() != 0 || p.forced.Load() != 0 || len(p.users()) != 0 {
		t.Errorf("%d bytes, %d forced bytes and %d users are left over", p.Used(), p.forced.Load(), len(p.users()))
	}
}

func TestClaimCancelsNoStatement(t *testing.T) {
	p := NewPool(1000)
	p.claimed.Add(900)
	if err := p.Open(context.Background(), 0, nil).Reserve(500); err != nil {
		t.Errorf("a reservation that fits: %v", err)
	}
}

func TestUserBecomesLightAgain(t *testing.T) {
	p := NewPool(100_000)
	session, statement := p.OpenFor(context.Background(), "user", 0, nil), p.OpenFor(context.Background(), "user", 0, nil)
	if err := statement.Reserve(5000); err != nil || p.isLight(session) {
		t.Errorf("the user is light beside a large statement (error: %v)", err)
	}
	if statement.Reserve(1<<20) == nil {
		t.Error("a reservation exceeded the pool")
	}
	if statement.Close(); !p.isLight(session) {
		t.Errorf("the user still holds %d bytes", session.owner.used.Load())
	}
}

func TestTrackedBuffersDoNotDelayLightUsers(t *testing.T) {
	pool := NewPool(256 << 20)
	buffers := pool.Track(context.Background(), "heavy", 2*pool.Size(), func(error) { t.Error("a light user has waited for an eviction") })
	if err := pool.OpenFor(context.Background(), "light", 0, nil).Reserve(1 << 10); err != nil {
		t.Error(err)
	}
	if buffers.Close(); pool.forced.Load() != 0 {
		t.Errorf("the overdraft is still raised by %d bytes", pool.forced.Load())
	}
}

func TestStatementsLeaveRoomForWaitingSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(100_000)
		open := func(user string) *Account { return p.OpenFor(t.Context(), user, 0, func(error) {}) }
		largest := open("guest")
		if err := largest.Reserve(80_000); err != nil {
			t.Fatal(err)
		}
		charged := make(chan error)
		go func() { charged <- p.OpenFor(context.Background(), "guest", 0, nil).Reserve(30_000) }()
		synctest.Wait()
		if open("guest").TryReserve(10_000) {
			t.Error("a statement has taken the memory that its user's session waits for")
		}
		if !open("other").TryReserve(10_000) {
			t.Error("a waiting session has blocked another user")
		}
		largest.Close()
		if err := <-charged; err != nil || !open("guest").TryReserve(60_000) {
			t.Errorf("the rest of the pool is not free after the wait (error: %v)", err)
		}
	})
}
