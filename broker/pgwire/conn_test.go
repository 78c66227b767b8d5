package pgwire

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestDisconnectIsNoInternalError(t *testing.T) {
	var log strings.Builder
	s := newServer(t, func(cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	conn := mustDial(t, serve(t, s)).PgConn()
	rows := conn.Exec(t.Context(), "SELECT repeat('x', 1000) FROM generate_series(1, 1000000)")
	if !rows.NextResult() || !rows.ResultReader().NextRow() {
		t.Fatal(rows.Close())
	}
	conn.Conn().Close()
	testutil.Eventually(t, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.conns) > 0 {
			return errors.New("the server has not noticed the disconnect")
		}
		return nil
	})
	s.Close()
	if strings.Contains(log.String(), "internal error") {
		t.Error(log.String())
	}
}
