package node

import (
	"context"

	"github.com/alluviumdb/alluvium/api/metering"
)

// reportUsage sends a meter's counts to the controllers in the background. Call it after connecting
// to the controllers and before starting the metered role: shutdown runs in reverse order, so the
// final report is then complete.
func (n *Node) reportUsage(m *metering.Meter, propose metering.Propose) {
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		m.Run(ctx, propose, n.log)
	}()
	n.onClose(func(context.Context) {
		stop()
		<-done
	})
}
