package session_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
)

func TestTruncateEmptiesEveryTemporaryTable(t *testing.T) {
	s := openSession(t, testengine.NewWritable(t, session.Config{}), session.Options{})
	mustAsk(t, s, "CREATE TEMP TABLE a AS SELECT 1 n; CREATE TEMP TABLE b AS SELECT 1 n; TRUNCATE a, b, a")
	if got := mustAsk(t, s, "SELECT count(*) FROM (TABLE a UNION ALL TABLE b) t"); got != "0" {
		t.Errorf("%s rows are left", got)
	}
}
