package resource

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestHeapGuardCancelsWhileTheHeapGrows(t *testing.T) {
	defer overLimitNow.Store(false)
	pool := NewPool(1 << 20)
	var canceled []string
	var computing []*Account
	accounts := map[string][]*Account{}
	open := func(ctx context.Context, user string, age time.Duration) {
		a := pool.OpenFor(ctx, user, 0, func(error) { canceled = append(canceled, user) })
		accounts[user] = append(accounts[user], a)
		if a.opened -= age; user != "waiting" {
			computing = append(computing, a)
		}
	}
	open(t.Context(), "many", 2*time.Hour)
	open(t.Context(), "many", 2*time.Hour)
	open(t.Context(), "long", 3*time.Hour)
	open(t.Context(), "waiting", 8*time.Hour)
	open(t.Context(), "brief", -time.Hour)
	open(context.Background(), "session", 9*time.Hour)
	open(t.Context(), "", 9*time.Hour)

	guard := heapGuard{pool: pool, log: slog.New(slog.DiscardHandler)}
	for range minActivity {
		for _, a := range computing {
			a.Canceled()
		}
		guard.check(heapState{limit: 1000})
	}
	for i, step := range []struct {
		live, objects uint64
		ended         string // the user whose canceled statements end before the step
		want          []string
	}{
		{900, 1000, "", nil}, // the collector can free enough
		{940, 960, "", []string{"many", "many"}},
		{960, 980, "", nil},     // the canceled statements are still the busiest
		{965, 990, "many", nil}, // no growth
		{965, 1010, "", []string{"long"}},
		{800, 800, "long", nil},
		{990, 990, "", nil}, // a waiting user is spared up to the limit
		{1050, 1050, "", []string{"waiting"}},
		{1100, 1100, "waiting", nil}, // no suspect is left
	} {
		for _, a := range accounts[step.ended] {
			a.Close()
		}
		canceled = nil
		if guard.check(heapState{limit: 1000, live: step.live, objects: step.objects}); !slices.Equal(canceled, step.want) {
			t.Errorf("step %d canceled %v, want %v", i, canceled, step.want)
		}
	}
}

func TestHeapGuardBlamesAnApplication(t *testing.T) {
	// f runs one statement for each age, of a subject of its own, beside an older statement of another user.
	f := func(want int, ages ...time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			pool := NewPool(1 << 20)
			pool.OpenFor(t.Context(), "ann", 0, nil).opened -= 5 * time.Second
			for i, age := range ages {
				pool.OpenFor(t.Context(), "app:partner:"+strconv.Itoa(i), 0, nil).opened -= age * time.Second
			}
			if user, load := pool.busiestUser(); user != "app:partner" || len(load.statements) != want {
				t.Errorf("ages %d: blamed %d statements of %s, want %d", ages, len(load.statements), user, want)
			}
		})
	}
	f(3, 1, 1, 1, 1, 1, 1)
	f(1, 1, 1, 4, 1)
}

// A canceled statement that does not end shields other users only for evictionGrace.
func TestHeapGuardMovesOnFromOverdueStatements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer overLimitNow.Store(false)
		pool := NewPool(1 << 20)
		var canceled []string
		for i, user := range []string{"newer", "stuck"} {
			a := pool.OpenFor(t.Context(), user, 0, func(error) { canceled = append(canceled, user) })
			a.opened -= time.Duration(i+1) * time.Hour
		}
		guard := heapGuard{pool: pool, log: slog.New(slog.DiscardHandler)}
		f := func(after time.Duration, size uint64, want ...string) {
			t.Helper()
			time.Sleep(after)
			if guard.check(heapState{limit: 1000, live: size, objects: size}); !slices.Equal(canceled, want) {
				t.Fatalf("at %d bytes, canceled %v, want %v", size, canceled, want)
			}
		}
		f(0, 1010, "stuck")
		f(evictionGrace-time.Second, 1050, "stuck")
		f(time.Second, 1100, "stuck", "newer")
	})
}
