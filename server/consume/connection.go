package consume

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
)

// tableStream is a reference-counted connection to a table's stream. Once retired, it is closed by
// its last user, so it is never closed under a reader.
type tableStream struct {
	ingest.Source
	users   int  // reference count; guarded by tableRuntime.mu
	retired bool // the last user must close the connection; guarded by tableRuntime.mu
}

// open returns the table's shared stream, connecting on first use. The caller must release it.
func (rt *tableRuntime) open(ctx context.Context) (*tableStream, error) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if rt.stopped {
		return nil, instance.ErrNoTable
	}
	if rt.stream == nil {
		def := rt.Def()
		src, err := rt.openSource(ctx, def)
		if err != nil {
			return nil, err
		}
		rt.stream = &tableStream{Source: src}
	}
	rt.stream.users++
	return rt.stream, nil
}

func (rt *tableRuntime) openSource(ctx context.Context, def *schema.Table) (ingest.Source, error) {
	if def.Source().AcceptsSQL() {
		return rt.svc.writes.Source(def.ID), nil
	}
	src, warnings, err := rt.OpenStream(ctx, def, streamEvents{rt})
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		rt.env.Log.Info("stream configuration warning", "table", def.Name, "warning", w)
	}
	return src, nil
}

// release ends one use of a stream.
func (rt *tableRuntime) release(s *tableStream) {
	rt.mu.Lock()
	s.users--
	unused := s.retired && s.users == 0
	rt.mu.Unlock()
	if unused {
		rt.closeStream(s)
	}
}

// retire detaches the current stream. The caller holds rt.mu and must call the result after
// unlocking.
func (rt *tableRuntime) retire() (closeUnused func()) {
	s := rt.stream
	rt.stream = nil
	if s == nil {
		return func() {}
	}
	s.retired = true
	if s.users > 0 {
		return func() {}
	}
	return func() { rt.closeStream(s) }
}

func (rt *tableRuntime) closeStream(s *tableStream) {
	if err := s.Close(); err != nil {
		rt.env.Log.Warn("could not close stream", "table", rt.Def().Name, "err", err)
	}
}

// isCurrent reports whether s is still the table's stream.
func (rt *tableRuntime) isCurrent(s *tableStream) bool {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	return rt.stream == s
}

// stop shuts the runtime down when its table is dropped or the server closes.
func (rt *tableRuntime) stop() {
	rt.cancel()
	rt.mu.Lock()
	rt.stopped = true
	closeUnused := rt.retire()
	rt.mu.Unlock()
	closeUnused()
	rt.healthMu.Lock()
	defer rt.healthMu.Unlock()
	rt.healthRemoved = true
	rt.env.Health.Remove("stream " + rt.Def().Name)
}

// setHealth reports the stream's health, unless the runtime has stopped. A source may call it while
// it is being opened, with rt.mu held.
func (rt *tableRuntime) setHealth(state string) {
	rt.healthMu.Lock()
	defer rt.healthMu.Unlock()
	switch {
	case state == "ok":
		rt.lastError, rt.errorSince = "", 0
	case rt.lastError == "":
		rt.errorSince = time.Now().UnixMicro()
		fallthrough
	default:
		rt.lastError = state
	}
	if !rt.healthRemoved {
		rt.env.Health.Set("stream "+rt.Def().Name, state)
	}
}

// startError returns the error that has prevented consumption of the table's stream from starting,
// and the time of the first failure in Unix µs. It returns "" once the table has partitions.
func (rt *tableRuntime) startError(st *clusterview.State) (why string, since int64) {
	if t := st.Tables[rt.Def().ID]; t == nil || len(t.Partitions) > 0 {
		return "", 0
	}
	rt.healthMu.Lock()
	defer rt.healthMu.Unlock()
	return rt.lastError, rt.errorSince
}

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
