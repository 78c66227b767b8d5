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

// tableStream is an open stream of a table. Its users hold it between
// tableRuntime.open and tableRuntime.release; one that was replaced, or whose
// table is gone, is closed with its last user, so that it is neither leaked nor
// closed under a reader.
type tableStream struct {
	ingest.Source
	users int  // guarded by the runtime's mu
	old   bool // guarded by the runtime's mu
}

// errNoTable is returned to those that want the stream of a table that is gone.
var errNoTable = errors.New("the table no longer exists")

// open returns the table's stream for use until release; it is opened at first
// use.
func (rt *tableRuntime) open(ctx context.Context) (*tableStream, error) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if rt.gone {
		return nil, errNoTable
	}
	if rt.stream == nil {
		def := rt.table()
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
		return &writeSource{rt.srv, def.ID}, nil
	}
	src, warnings, err := rt.openStream(ctx, def, streamEvents{rt})
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		rt.srv.log.Info("stream configuration warning", "table", def.Name, "warning", w)
	}
	return src, nil
}

// openStream opens the stream that a definition of the table names. Where that is files, its branches
// have the same ledger of them, for they begin at its offsets.
func (rt *tableRuntime) openStream(ctx context.Context, def *schema.Table, ev ingest.Events) (ingest.Source, []string, error) {
	if def.Config.Stream.Kind == "s3" {
		t := rt.srv.view.State().Tables[def.ID]
		if t == nil {
			return nil, nil, errNoTable
		}
		ctx = bucket.WithLedger(ctx, rt.srv.cfg.DeepStore, api.LedgerPrefix+t.Lineage()+"/")
	}
	return rt.srv.cfg.OpenSource(ctx, def.Config.Stream, ev)
}

// release ends one use of a stream.
func (rt *tableRuntime) release(s *tableStream) {
	rt.mu.Lock()
	s.users--
	unused := s.old && s.users == 0
	rt.mu.Unlock()
	if unused {
		rt.closeStream(s)
	}
}

// retire gives the present stream up. The caller holds mu and calls the
// function it gets after giving mu back.
func (rt *tableRuntime) retire() (closeUnused func()) {
	s := rt.stream
	rt.stream = nil
	if s == nil {
		return func() {}
	}
	s.old = true
	if s.users > 0 {
		return func() {}
	}
	return func() { rt.closeStream(s) }
}

func (rt *tableRuntime) closeStream(s *tableStream) {
	if err := s.Close(); err != nil {
		rt.srv.log.Warn("could not close stream", "table", rt.table().Name, "err", err)
	}
}

// serves tells whether s is still the table's stream.
func (rt *tableRuntime) serves(s *tableStream) bool {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	return rt.stream == s
}

// stop ends the runtime of a table that is gone, or of a server that closes.
func (rt *tableRuntime) stop() {
	rt.cancel()
	rt.mu.Lock()
	rt.gone = true
	closeUnused := rt.retire()
	rt.mu.Unlock()
	closeUnused()
	rt.healthMu.Lock()
	defer rt.healthMu.Unlock()
	rt.silent = true
	rt.srv.health.drop("stream " + rt.table().Name)
}

// show tells how the stream is, as long as the table exists. A stream may call
// it while it is being opened.
func (rt *tableRuntime) show(state string) {
	rt.healthMu.Lock()
	defer rt.healthMu.Unlock()
	switch {
	case state == "ok":
		rt.fault, rt.faultSince = "", 0
	case rt.fault == "":
		rt.faultSince = rt.srv.cfg.Now().UnixMicro()
		fallthrough
	default:
		rt.fault = state
	}
	if !rt.silent {
		rt.srv.health.set("stream "+rt.table().Name, state)
	}
}

// unread returns why a table's stream was never read, and since when this is
// known; "" for one that was.
func (rt *tableRuntime) unread(st *clusterview.State) (why string, since int64) {
	if t := st.Tables[rt.table().ID]; t == nil || len(t.Partitions) > 0 {
		return "", 0
	}
	rt.healthMu.Lock()
	defer rt.healthMu.Unlock()
	return rt.fault, rt.faultSince
}

// leaveAttempts is how often a server tries to give back what was registered for a stream.
const leaveAttempts = 5

// leaveStream has that given back, which costs money, when a table is gone or reads its stream otherwise. Every
// server does so, behind its own readers: one that knew later of it may have registered again.
func (s *Server) leaveStream(def *schema.Table) {
	if s.cfg.LeaveStream == nil || def.Config.Stream == nil {
		return
	}
	safego.BestEffort(&s.wg, func() {
		var wait backoff
		for attempt := 1; ; attempt++ {
			err := s.tryLeave(def.Config.Stream)
			if err == nil || s.ctx.Err() != nil {
				return
			}
			if attempt == leaveAttempts {
				s.log.Warn("could not deregister stream consumer; it continues to incur charges", "table", def.Name, "err", err)
				return
			}
			sleep(s.ctx, wait.next())
		}
	})
}

func (s *Server) tryLeave(left *schema.StreamConfig) error {
	st := s.view.State()
	var others []*schema.StreamConfig
	for _, t := range st.Tables {
		if t.Def == nil {
			return nil // it may need anything
		}
		if t.Def.Config.Stream != nil {
			others = append(others, t.Def.Config.Stream)
		}
	}
	return s.cfg.LeaveStream(ingest.WithCluster(s.ctx, st.ClusterID), left, others)
}
