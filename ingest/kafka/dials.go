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

// dials remembers why the last connection to a broker failed. The client goes on
// dialing until its caller's time is over, and then names only that.
type dials struct{ last atomic.Pointer[error] }

var _ kgo.HookBrokerConnect = (*dials)(nil)

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (d *dials) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	switch {
	case err == nil:
		d.last.Store(nil)
	case !errors.Is(err, context.Canceled):
		d.last.Store(&err)
	}
}

// explain adds to an error what the connections failed with.
func (d *dials) explain(err error) error {
	if last := d.last.Load(); err != nil && last != nil && !errors.Is(err, *last) {
		return fmt.Errorf("no Kafka broker is reachable: %w (%w)", *last, err)
	}
	return err
}
