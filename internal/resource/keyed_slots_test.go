package resource

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestKeyedSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slots KeyedSlots
		for range Cores() {
			go slots.Run(t.Context(), "ann", func() { time.Sleep(time.Minute) })
		}
		synctest.Wait()
		try := func(user string, timeout time.Duration, want error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			ran := false
			if err := slots.Run(ctx, user, func() { ran = true }); !errors.Is(err, want) || ran != (want == nil) {
				t.Errorf("%s: ran = %t, error %v, want %v", user, ran, err, want)
			}
		}
		try("bob", time.Second, nil)
		try("ann", time.Second, context.DeadlineExceeded)
		try("ann", time.Hour, nil)
		synctest.Wait()
		if len(slots.byKey) > 0 {
			t.Errorf("idle users have slots: %v", slots.byKey)
		}
	})
}

func TestSubjectsShareSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slots KeyedSlots
		acquire := func(user string, want error) func() {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			release, err := slots.Acquire(ctx, user, Cores())
			if !errors.Is(err, want) {
				t.Fatalf("%s: error %v, want %v", user, err, want)
			}
			return release
		}
		first, second := acquire("app:partner:1", nil), acquire("app:partner:a:b", nil)
		acquire("app:partner:3", context.DeadlineExceeded)
		acquire("app:other:1", nil)()
		acquire("partner", nil)()
		first()
		acquire("app:partner:3", nil)()
		second()
		if len(slots.byKey) > 0 {
			t.Errorf("idle users have slots: %v", slots.byKey)
		}
	})
}

func TestAcquireSeveralSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := KeyedSlots{PerKey: 10}
		acquire := func(n int, want error) func() {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			release, err := slots.Acquire(ctx, "ann", n)
			if !errors.Is(err, want) {
				t.Fatalf("%d slots: error %v, want %v", n, err, want)
			}
			return release
		}
		first, second := acquire(4, nil), acquire(6, nil)
		acquire(1, context.DeadlineExceeded)
		first()
		first()
		acquire(5, context.DeadlineExceeded)
		second()
		acquire(1000, nil)()
		if len(slots.byKey) > 0 {
			t.Errorf("idle users have slots: %v", slots.byKey)
		}
	})
}
