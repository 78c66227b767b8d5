package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Marks are stored. If they changed, a topic would appear to have been recreated during an upgrade.
func TestMarkIsStable(t *testing.T) {
	want := markOf(&kgo.Record{Offset: 7, Timestamp: time.UnixMilli(1500), Key: []byte("1234"), Value: []byte("56789")})
	if got, ok := parseMark("7:1500:e3069283"); !ok || got != want {
		t.Errorf("the stored mark is %v, but the record's mark is %v", got, want)
	}
}
