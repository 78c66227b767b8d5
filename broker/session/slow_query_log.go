package session

import (
	"context"
	"log/slog"
	"time"
)

// logQuery logs a successful statement: as a warning if it took at least Config.SlowQueryThreshold,
// and at debug level otherwise.
func (s *Session) logQuery(r *Result, took time.Duration) {
	log := s.eng.cfg.Logger
	level, message := slog.LevelDebug, "query"
	if threshold := s.eng.cfg.SlowQueryThreshold; threshold > 0 && took >= threshold {
		level, message = slog.LevelWarn, "slow query"
	}
	if log.Enabled(context.Background(), level) {
		log.Log(context.Background(), level, message, "query_id", r.exec.Running.ID, "user", s.opt.User,
			"rows", r.exec.RowCount, "took", took, "sql", s.eng.LoggedSQL(r.exec.Running.Text))
	}
}
