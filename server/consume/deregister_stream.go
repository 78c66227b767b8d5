package consume

import (
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// deregisterAttempts limits the attempts to deregister a stream consumer.
const deregisterAttempts = 5

// deregisterStream removes a table's consumer registration, which the stream's provider charges
// for. It runs in the background after the table is dropped or changes streams. Every server does
// this, because a server with a stale cluster view may have registered the consumer again.
func (s *Service) deregisterStream(def *schema.Table) {
	if s.cfg.LeaveStream == nil || def.Config.Stream == nil {
		return
	}
	safego.BestEffort(&s.env.WG, func() {
		var wait retry.Backoff
		for attempt := 1; ; attempt++ {
			err := s.tryDeregister(def.Config.Stream)
			if err == nil || s.env.Ctx.Err() != nil {
				return
			}
			if attempt == deregisterAttempts {
				s.env.Log.Warn("could not deregister stream consumer; it continues to incur charges", "table", def.Name, "err", err)
				return
			}
			retry.Sleep(s.env.Ctx, wait.Next())
		}
	})
}

func (s *Service) tryDeregister(left *schema.StreamConfig) error {
	st := s.env.View.State()
	var others []*schema.StreamConfig
	for _, t := range st.Tables {
		if t.Def == nil {
			// Do not deregister the stream consumer. This table's definition is unreadable, so the
			// table may be using the same consumer.
			return nil
		}
		if t.Def.Config.Stream != nil {
			others = append(others, t.Def.Config.Stream)
		}
	}
	return s.cfg.LeaveStream(ingest.WithCluster(s.env.Ctx, st.ClusterID), left, others)
}
