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
