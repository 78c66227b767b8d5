package node

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// The broker of a standalone process must reach a server that joins from another process.
func TestServerJoinsStandalone(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	deep := "file://" + t.TempDir()
	first := startSecuredNode(t, func(cfg *Config) { cfg.DeepStore = deep })
	cfg := testConfig(t)
	requirePassword(&cfg)
	cfg.DeepStore, cfg.Controllers, cfg.Tags = deep, []string{first.Addr("controller-grpc-addr")}, []string{"remote"}
	second, err := StartServer(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(second.Close)
	awaitReady(t, second)

	conn := connect(t, first)
	run(t, conn, "CREATE TABLE near (id int)", "CREATE TABLE far (id int) WITH (server_tenant = 'remote')",
		// There are too many rows to inline in the Raft commit, so the broker must first send them
		// to a server.
		"INSERT INTO near SELECT generate_series(1, 100000)", "INSERT INTO far SELECT generate_series(50001, 150000)")
	for _, exchange := range []string{"off", "on"} {
		run(t, conn, "SET result_cache = off", "SET exchange = "+exchange)
		for _, tables := range [][]any{{"near", "far"}, {"far", "near"}} {
			query := fmt.Sprintf("SELECT count(b.id) FROM %s a LEFT JOIN %s b ON a.id = b.id", tables...)
			if err := checkAnswer(conn, query, "50000"); err != nil {
				t.Errorf("exchange %s: %v", exchange, err)
			}
		}
	}
}
