package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A response delayed by a network partition must not count as fresh.
func TestDelayedResponseIsBackdated(t *testing.T) {
	var r reader
	before := time.Now()
	r.OnBrokerRead(kgo.BrokerMetadata{}, int16(kmsg.Fetch), 0, 0, time.Hour, nil)
	if at := r.LastResponse(); !at.Before(before) {
		t.Errorf("a response delayed by an hour was not backdated: %v", at)
	}
	r.OnBrokerRead(kgo.BrokerMetadata{}, int16(kmsg.Fetch), 0, 0, fetchMaxWait, nil)
	if at := r.LastResponse(); at.Before(before) {
		t.Errorf("a prompt response was backdated to %v", at)
	}
}
