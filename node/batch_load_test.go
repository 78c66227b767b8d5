package node

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/objstore/s3test"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/security/keyring/keyfake"
)

// TestServersBuildFileLoads runs each kind of file load through a dedicated controller. Only the
// controller can reach S3, and each process encrypts its temporary files with its own key.
func TestServersBuildFileLoads(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	s3, kms, deep := s3test.Start(t, "in"), keyfake.Start(t, "cluster"), t.TempDir()
	startRole := func(start func(context.Context, Config) (*Node, error), endpoint string, controllers ...string) *Node {
		cfg := testConfig(t)
		requirePassword(&cfg)
		cfg.DeepStore, cfg.S3Endpoint, cfg.Controllers = "file://"+deep, endpoint, controllers
		cfg.Encryption.Config = keyring.Config{ClusterKey: "aws-kms:cluster", KMSEndpoint: kms.URL}
		n, err := start(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Close)
		awaitReady(t, n)
		return n
	}
	const unreachable = "http://127.0.0.1:1"
	ctl := startRole(StartController, s3.URL)
	server := startRole(StartServer, unreachable, ctl.cfg.ControllerGRPCAddr)
	conn := connect(t, startRole(StartBroker, unreachable, ctl.cfg.ControllerGRPCAddr))
	post := func(path, body string) {
		t.Helper()
		if status, text := callAs(t, ctl, "controller-addr", "admin", "POST "+path, body); status != http.StatusOK {
			t.Fatalf("%s: %d %s", path, status, text)
		}
	}
	builtOnServer := func(query, want string) {
		t.Helper()
		testutil.Eventually(t, func() error {
			if got := answer(conn, query); got != want {
				return fmt.Errorf("%s: got %s, want %s", query, got, want)
			}
			// os.Remove fails on a missing or non-empty directory. Success therefore proves that
			// the server has built the segments and deleted its temporary files.
			return os.Remove(filepath.Join(server.cfg.DataDir, "segment-builds"))
		})
	}
	run(t, conn, "CREATE TABLE t (id int)", "CREATE TABLE pushed (long_dict bigint)")

	uploadCSV(t, ctl.Addr("controller-addr"), "t_OFFLINE", "id\n10\n20\n")
	builtOnServer("SELECT sum(id) FROM t", "30")

	s3.Put("in", "files/a.parquet", ordersParquet(t))
	// Pad the file beyond the size up to which input files are prefetched.
	s3.Put("in", "files/b.json", `{"id":100}`+strings.Repeat("\n", 5<<20))
	post("/ingestFromURI?tableNameWithType=t_OFFLINE&sourceURIStr=s3://in/files/", "")
	builtOnServer("SELECT sum(id) FROM t", "131")

	archive, err := os.ReadFile("../ingest/pinotseg/testdata/few.tar.gz")
	if err != nil {
		t.Fatal(err)
	}
	post("/v2/segments?tableName=pushed", string(archive))
	builtOnServer("SELECT least(count(*), 1) FROM pushed", "1")
}
