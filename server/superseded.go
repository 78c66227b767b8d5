package server

// countSupersededRows periodically counts, for each segment of an upsert or deduplicated table,
// the rows that queries no longer see. Heartbeats report the counts. The heartbeat goroutine must
// not compute them, because a key index can stay locked while it reads from the deep store.
func (s *Server) countSupersededRows() {
	for sleep(s.ctx, s.cfg.HeartbeatInterval*2) {
		for _, h := range s.set.all() {
			if h.keys != nil {
				h.countSuperseded()
			}
		}
	}
}

func (h *holder) countSuperseded() {
	index := h.keys.index()
	next := index.Next()
	if next == h.supersededAsOf {
		return
	}
	seg, ok := h.acquire()
	if !ok {
		return
	}
	defer seg.Release()
	// After an error the previous count stays, and the next pass tries again.
	if n, err := index.CountSuperseded(seg); err == nil {
		h.superseded.Store(n)
		h.supersededAsOf = next
	}
}
