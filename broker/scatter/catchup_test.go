package scatter

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/snapshot"
)

// If the broker fails to catch up with the controllers, the statement must fail under every
// execution strategy. The transaction's next statement retries the catch-up.
func TestFailedCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, all := twoReplicas(t)
		g.exchangers()
		behind := errors.New("nobody answers")
		o := leaf.Options{Reading: &snapshot.Tracker{}, CatchUp: func() (time.Duration, error) { return 0, behind }}
		if _, _, err := g.run(t.Context(), o); !errors.Is(err, behind) {
			t.Errorf("a leaf: %v", err)
		}
		if _, err := g.join(t.Context(), o); !errors.Is(err, behind) {
			t.Errorf("a leaf with a build side: %v", err)
		}
		if _, _, err := g.gather(t.Context(), o); !errors.Is(err, behind) {
			t.Errorf("an exchange: %v", err)
		}
		behind = nil
		if got, _, err := g.gather(t.Context(), o); err != nil || got != all {
			t.Errorf("the next statement: %q, %v", got, err)
		}
	})
}
