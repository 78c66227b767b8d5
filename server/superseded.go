package server

// countSupersededRows periodically counts, for each segment of an upsert or deduplicated table,
// the rows that queries no longer see. Heartbeats report the counts. The heartbeat goroutine must
// not compute them, because a key index can stay locked while it reads from the deep store.
func (s *Server) countSupersededRows() {
	for sleep(s.env.ctx, s.cfg.HeartbeatInterval*2) {
		for _, h := range s.segments.all() {
			if h.keys != nil {
				h.countSuperseded()
			}
		}
	}
}

func (h *handle) countSuperseded() {
	seg, ok := h.acquire()
	if !ok {
		return
	}
	defer seg.Release()
	// After an error the previous count stays, and the next pass tries again.
	if count, err := h.keys.index().CountSuperseded(seg, h.supersededCount); err == nil {
		h.superseded.Store(count.Rows)
		h.supersededCount = count
	}
}
