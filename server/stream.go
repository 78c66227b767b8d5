package server

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/bucket"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// tableStream is a reference-counted connection to a table's stream. Once retired, it is closed by
// its last user, so it is never closed under a reader.
type tableStream struct {
	ingest.Source
	users   int  // guarded by the runtime's mu
	retired bool // guarded by the runtime's mu
}

// errNoTable is returned when the table being read has been dropped.
var errNoTable = errors.New("the table no longer exists")

// open returns the table's shared stream, connecting on first use. The caller must release it.
func (rt *tableRuntime) open(ctx context.Context) (*tableStream, error) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if rt.stopped {
		return nil, errNoTable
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
	if !def.Config.Consumes() {
		return rt.svc.writes.source(def.ID), nil
	}
	src, warnings, err := rt.openStream(ctx, def, streamEvents{rt})
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		rt.env.log.Info("stream configuration warning", "table", def.Name, "warning", w)
	}
	return src, nil
}

// openStream opens a new connection to the external stream in def. For an S3 source, a table shares
// its file ledger with its branches, because they start at its offsets.
func (t *streamTable) openStream(ctx context.Context, def *schema.Table, ev ingest.Events) (ingest.Source, []string, error) {
	if def.Config.Stream.Kind == "s3" {
		table := t.env.view.State().Tables[def.ID]
		if table == nil {
			return nil, nil, errNoTable
		}
		ctx = bucket.WithLedger(ctx, t.env.DeepStore, api.LedgerPrefix+table.Lineage()+"/")
	}
	return t.connect(ctx, def.Config.Stream, ev)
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
		rt.env.log.Warn("could not close stream", "table", rt.Def().Name, "err", err)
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
	rt.env.health.remove("stream " + rt.Def().Name)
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
		rt.errorSince = rt.env.Now().UnixMicro()
		fallthrough
	default:
		rt.lastError = state
	}
	if !rt.healthRemoved {
		rt.env.health.set("stream "+rt.Def().Name, state)
	}
}

// startError returns why the table's stream has never been read and since when (Unix µs), or "".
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

// deregisterStream removes a billable consumer registration in the background after a table is
// dropped or changes streams. Every server does this, because one with a stale view may have
// registered again.
func (s *tableSet) deregisterStream(def *schema.Table) {
	if s.cfg.LeaveStream == nil || def.Config.Stream == nil {
		return
	}
	safego.BestEffort(&s.env.WG, func() {
		var wait backoff
		for attempt := 1; ; attempt++ {
			err := s.tryDeregister(def.Config.Stream)
			if err == nil || s.env.ctx.Err() != nil {
				return
			}
			if attempt == deregisterAttempts {
				s.env.log.Warn("could not deregister stream consumer; it continues to incur charges", "table", def.Name, "err", err)
				return
			}
			sleep(s.env.ctx, wait.next())
		}
	})
}

func (s *tableSet) tryDeregister(left *schema.StreamConfig) error {
	st := s.env.view.State()
	var others []*schema.StreamConfig
	for _, t := range st.Tables {
		if t.Def == nil {
			return nil // the unreadable table may use the registration
		}
		if t.Def.Config.Stream != nil {
			others = append(others, t.Def.Config.Stream)
		}
	}
	return s.cfg.LeaveStream(ingest.WithCluster(s.env.ctx, st.ClusterID), left, others)
}
