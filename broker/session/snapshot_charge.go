package session

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// snapshotChargeInterval is how often the charge for a transaction's snapshot is updated.
const snapshotChargeInterval = time.Second

// snapshotCharge makes a session pay for the definitions that its transaction's snapshot keeps alive after DDL
// has replaced them. Other sessions add to them while this one is idle, so a goroutine updates the charge.
type snapshotCharge struct {
	pinned *clusterview.State
	stop   func() // nil if pinned is nil
}

// watchSnapshot charges the session for pinned, which may be nil, instead of its previous snapshot.
func (s *Session) watchSnapshot(pinned *clusterview.State) {
	c := &s.memory.snapshot
	if pinned == c.pinned || s.env.ClusterState == nil {
		return
	}
	if c.stop != nil {
		c.stop()
	}
	if *c = (snapshotCharge{pinned: pinned}); pinned != nil {
		ctx, cancel := context.WithCancel(context.Background())
		timer := time.AfterFunc(snapshotChargeInterval, func() { s.chargeSnapshot(ctx, pinned) }) // most transactions end sooner
		c.stop = func() {
			timer.Stop()
			cancel()
		}
	}
}

// chargeSnapshot updates the charge for pinned until ctx ends. It ends the session if the memory is not available.
func (s *Session) chargeSnapshot(ctx context.Context, pinned *clusterview.State) {
	abort := func(why error) {
		if ctx.Err() == nil {
			s.abort(why)
		}
	}
	held := resource.Reservation{Account: s.eng.cfg.Memory.OpenFor(s.opt.User, ctx.Done(), 0, abort)}
	defer held.Account.Close()
	for version := pinned.TablesVersion; ; {
		if now := s.env.ClusterState(); now.TablesVersion != version {
			version = now.TablesVersion
			if err := held.Set(pinned.ReplacedBytes(now)); err != nil {
				abort(err)
				return
			}
		}
		if !retry.Sleep(ctx, snapshotChargeInterval) {
			return
		}
	}
}
