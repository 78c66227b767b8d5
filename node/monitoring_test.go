package node

import (
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestRowCountsExcludeDeletedRows(t *testing.T) {
	f := newAccessFixture(t, nil)
	expect := func(rows string) {
		t.Helper()
		awaitAnswer(t, f.admin, "SELECT rows FROM system.tables WHERE table_name = 'notes'", rows)
		awaitAnswer(t, f.admin, "SELECT n_live_tup FROM pg_stat_user_tables WHERE relname = 'notes'", rows)
		awaitAnswer(t, f.admin, "SELECT reltuples::int FROM pg_class WHERE relname = 'notes'", rows)
		f.expectHTTP("admin", http.MethodGet+" /v1/tables?name=notes", "", `"rows":`+rows+",", true)
	}
	run(t, f.admin, "CREATE TABLE notes AS SELECT g AS id FROM generate_series(1, 10) g", "DELETE FROM notes WHERE id > 7")
	expect("7")
	run(t, f.admin, "UPDATE notes SET id = -id", "DELETE FROM notes WHERE id < -2")
	expect("2")
}

func TestSlowQueryLog(t *testing.T) {
	var log logBuffer
	f := newAccessFixture(t, func(c *Config) {
		c.SlowQueryThreshold, c.Logger = 50*time.Millisecond, slog.New(slog.NewTextHandler(&log, nil))
	})
	run(t, f.admin, "SELECT pg_sleep(0.06)")
	testutil.Eventually(t, func() error {
		for line := range strings.Lines(log.String()) {
			if strings.Contains(line, `level=WARN msg="slow query"`) && strings.Contains(line, "pg_sleep") {
				return nil
			}
		}
		return errors.New("the statement is not in the log")
	})
}
