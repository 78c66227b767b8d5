package assign

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// When a whole partition moves, its segments in a remote tier need no disk space on the new server,
// because they are read from the deep store.
func TestRemoteUnitsNeedNoDisk(t *testing.T) {
	c := newCluster(t, realtime(""), "a", "b")
	c.sealed(4, []string{"a"})
	tier := schema.TierConfig{Name: "old"}
	for seg := range c.st.TableSegments(c.id) {
		tier.Segments = append(tier.Segments, seg.Name)
	}
	for _, tier.Remote = range []bool{false, true} {
		r := RulesFor(schema.Realtime, &schema.TableConfig{Placement: schema.PlacementConfig{Tiers: []schema.TierConfig{tier}}})
		r.TableID, r.Together = c.id, true
		p := Survey(c.st, Health{Free: func(string) int64 { return 1 }}).PlanTable(r, Scope{Balance: true, Consuming: true}, 0)
		if moved := len(p.Moves) > 0; moved != tier.Remote {
			t.Errorf("remote: %v, but %d moves to a full disk", tier.Remote, len(p.Moves))
		}
	}
}
