package resource

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestUserSlots(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var slots UserSlots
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
		if len(slots.byUser) > 0 {
			t.Errorf("idle users have slots: %v", slots.byUser)
		}
	})
}
