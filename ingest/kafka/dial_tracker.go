package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// dialTracker records the latest connection error. The client redials until the caller's deadline
// and then reports only the timeout, which hides the cause.
type dialTracker struct{ last atomic.Pointer[error] }

var _ kgo.HookBrokerConnect = (*dialTracker)(nil)

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (d *dialTracker) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	switch {
	case err == nil:
		d.last.Store(nil)
	case !errors.Is(err, context.Canceled):
		d.last.Store(&err)
	}
}

// explain adds the latest connection error to err.
func (d *dialTracker) explain(err error) error {
	if last := d.last.Load(); err != nil && last != nil && !errors.Is(err, *last) {
		return fmt.Errorf("no Kafka broker is reachable: %w (%w)", *last, err)
	}
	return err
}
