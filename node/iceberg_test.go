package node

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// icebergColumns returns the current columns of the Iceberg table in dir, separated by commas.
func icebergColumns(t *testing.T, dir string) string {
	t.Helper()
	version, err := os.ReadFile(filepath.Join(dir, "metadata/version-hint.text"))
	if err != nil {
		t.Fatal(err)
	}
	raw, err := os.ReadFile(filepath.Join(dir, "metadata/v"+strings.TrimSpace(string(version))+".metadata.json"))
	if err != nil {
		t.Fatal(err)
	}
	var meta struct {
		Current int `json:"current-schema-id"`
		Schemas []struct{ Fields []struct{ Name string } }
	}
	if err := json.Unmarshal(raw, &meta); err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range meta.Schemas[meta.Current].Fields {
		names = append(names, f.Name)
	}
	return strings.Join(names, ",")
}

// A scheduled export keeps working after changes to a temporal table that write no rows.
func TestIcebergExportAfterMaintenance(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.CopyDir = t.TempDir()
	conn := connect(t, start(t, cfg))
	f := func(change, rows, columns string) {
		t.Helper()
		run(t, conn, change)
		for range 2 {
			tag, err := conn.Exec(t.Context(), "COPY rates TO 'file://"+cfg.CopyDir+"' (FORMAT iceberg)")
			if err != nil {
				t.Fatalf("after %s: %v", change, err)
			}
			if got := icebergColumns(t, cfg.CopyDir); tag.String() != "COPY "+rows || got != columns {
				t.Errorf("after %s: %s with the columns %s, want %s rows with %s", change, tag, got, rows, columns)
			}
		}
	}
	f("CREATE TABLE rates (k int, price int, note text, KEY (k)) WITH SYSTEM VERSIONING", "0", "k,price,note")
	f("PUT INTO rates VALUES (1, 2, 'a'), (2, 3, 'b')", "2", "k,price,note")
	f("ALTER TABLE rates RENAME price TO close", "2", "k,close,note")
	f("ALTER TABLE rates ADD source text", "2", "k,close,note,source")
	f("ALTER TABLE rates DROP note", "2", "k,close,source")
	f("PUT INTO rates VALUES (1, 4, 'c')", "2", "k,close,source")
	f("ALTER TABLE rates RETAIN SYSTEM_TIME '1 second'", "2", "k,close,source")
	time.Sleep(time.Second)
	f("EXPIRE rates", "2", "k,close,source")
	f("ERASE FROM rates WHERE k = 2", "1", "k,close,source")
}
