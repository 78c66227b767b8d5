package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Marks are stored. If they changed, a topic would appear to have been recreated during an upgrade.
func TestMarkIsStable(t *testing.T) {
	rec := &kgo.Record{Offset: 7, Timestamp: time.UnixMilli(1500), Key: []byte("1234"), Value: []byte("56789"), LeaderEpoch: 3}
	for stored, epoch := range map[string]int32{"7:1500:e3069283": -1, "7:1500:e3069283:3": 3} {
		if got, ok := parseMark(stored); !ok || !got.matches(rec) || got.epoch != epoch {
			t.Errorf("the stored mark %s reads as %v, but the record's mark is %v", stored, got, markOf(rec))
		}
	}
}
