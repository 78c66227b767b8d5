package loads

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestRejectedRowsAreUntrusted(t *testing.T) {
	cfg, long := &schema.TableConfig{}, strings.Repeat("x", 1<<20)
	rows := rest.RejectedRows{Count: 2, First: []rest.RejectedRow{{Offset: long, Reason: long}, {Reason: `id: "alice" is not a number`}}}
	list, err := logEntries(cfg, rows)
	if n := len(blockstore.LogRejected(1, list).GetLogRejected().Records); err != nil || n != 2 {
		t.Errorf("%d of 2 rows are logged if the first is long, error %v", n, err)
	}

	cfg.Ingestion.Privacy = make([]schema.Protection, 1)
	if list, err = logEntries(cfg, rows); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(list[1].Reason, "alice") {
		t.Errorf("a table with privacy rules logs %q", list[1].Reason)
	}

	rows.Count = 1 << 63
	if _, err := logEntries(cfg, rows); err == nil {
		t.Error("a count of 2^63 is accepted")
	}
}
