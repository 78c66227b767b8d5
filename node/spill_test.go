package node

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/alluviumdb/alluvium/internal/obs"
)

// A broker must start without a writable directory, as in a container. Only an explicit spill
// directory is required to work.
func TestSpillDir(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	file := filepath.Join(tmp, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	addr := &net.TCPAddr{Port: 5433}
	for _, tt := range []struct {
		name   string
		cfg    Config
		dir    string // expected spill directory; "" if spilling is disabled
		failed bool
	}{
		{"data folder", Config{DataDir: filepath.Join(tmp, "data")}, filepath.Join(tmp, "data", "spill"), false},
		{"no data folder", Config{}, filepath.Join(tmp, "alluvium-spill-5433"), false},
		{"named", Config{SpillDir: filepath.Join(tmp, "named")}, filepath.Join(tmp, "named"), false},
		{"switched off", Config{SpillDir: filepath.Join(tmp, "off"), SpillBytes: -1}, "", false},
		{"data folder in a file", Config{DataDir: file}, "", false},
		{"named in a file", Config{SpillDir: filepath.Join(file, "spill")}, "", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n := &Node{cfg: tt.cfg, log: slog.New(slog.DiscardHandler), registry: obs.NewRegistry()}
			defer n.Close()
			s, err := n.openSpill(addr)
			if (err != nil) != tt.failed || (s != nil) != (tt.dir != "") {
				t.Fatalf("spill() = %v, %v", s, err)
			}
			if tt.dir == "" {
				return
			}
			if _, err := os.Stat(tt.dir); err != nil {
				t.Error(err)
			}
		})
	}
}

// A stage receives its input only once, so an aggregation in it must not start over when it runs out of memory.
func TestStageOutOfMemoryLosesNoGroups(t *testing.T) {
	t.Parallel()
	conn := connect(t, start(t, testConfig(t)))
	script(t, conn, "CREATE TABLE t AS SELECT i % 20 g, i * 2654435761 % 1000000007 v FROM generate_series(1::bigint, 100000) i",
		"SET exchange = on", "SET result_cache = off")
	for _, limit := range []string{"2MB", "4MB", "6MB", "8MB", "12MB"} {
		script(t, conn, "SET memory_limit = '"+limit+"'")
		var rows int
		err := conn.QueryRow(t.Context(), `SELECT coalesce(sum(n), 0)::int FROM (SELECT count(DISTINCT v) d, cardinality(array_agg(v)) n
			FROM (SELECT g, v FROM t UNION ALL SELECT g, v + 1 FROM t UNION ALL SELECT g, v + 2 FROM t) u GROUP BY g) x WHERE d > 0`).Scan(&rows)
		if rows != 300000 && sqlState(err) != "53200" {
			t.Errorf("%s: the groups have %d rows; error %v", limit, rows, err)
		}
	}
}
