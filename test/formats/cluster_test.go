package formats

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/frozen"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/server/servertest"
)

// The fixtures depend on these values.
const (
	password      = "frozen"
	clusterSecret = "the cluster secret of the frozen clusters"
)

// cluster is a standalone node on a fixture, and its streams. The node has fixed addresses on an in-memory
// network, so only one cluster can run at a time.
type cluster struct {
	t       *testing.T
	fixture frozen.Fixture
	script  script
	config  node.Config
	conn    *pgconn.PgConn
	lastSQL string
	streams sync.Map            // topic to *servertest.Stream
	records map[string][]string // by topic
}

func newCluster(t *testing.T, name string, f frozen.Fixture) *cluster {
	c := &cluster{t: t, fixture: f, script: readScript(t, f.Version, name), records: map[string][]string{}}
	c.config = node.Config{
		DataDir: f.Path("data"), DeepStore: "file://" + f.Path("deep-store"), Secret: clusterSecret,
		ControllerAddr: "127.0.0.1:9000", RaftAddr: "127.0.0.1:9001", ControllerGRPCAddr: "127.0.0.1:9002",
		BrokerAddr: "127.0.0.1:8099", PGAddr: "127.0.0.1:5433", ServerAddr: "127.0.0.1:8098", ServerHTTPAddr: "127.0.0.1:8097",
		SpillBytes: -1, BlockDiskBytes: -1, DrainTime: 5 * time.Second,
		Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
		Platform: node.Platform{
			Listen: func(addr string) (net.Listener, error) { return memnet.ListenAt(addr), nil },
			Dial:   memnet.Dial,
			OpenSource: func(_ context.Context, cfg *schema.StreamConfig, _ ingest.RetryFunc) (ingest.Source, []string, error) {
				return c.stream(cfg.Topic), nil, nil
			},
		},
	}
	if name == "encrypted" {
		keys := frozen.Fixture{Dir: t.TempDir()}
		keys.WriteFile(t, "cluster", []byte(strings.Repeat("01", 32)))
		keys.WriteFile(t, "table", []byte(strings.Repeat("02", 32)))
		c.config.Encryption.ClusterKey, c.config.Encryption.Dir = "file:cluster", keys.Dir
	}
	return c
}

func (c *cluster) stream(topic string) *servertest.Stream {
	empty := servertest.NewStream(1)
	empty.SetIdentity(topic)
	s, _ := c.streams.LoadOrStore(topic, empty)
	return s.(*servertest.Stream)
}

// run starts the node, executes steps and stops the node.
func (c *cluster) run(steps []step) {
	n, err := node.StartStandalone(c.t.Context(), c.config)
	frozen.Must(c.t, err)
	defer n.Close()
	cfg, err := pgconn.ParseConfig("postgres://admin:" + password + "@" + c.config.PGAddr + "/alluvium?sslmode=disable&timezone=UTC")
	frozen.Must(c.t, err)
	cfg.DialFunc = memnet.DialContext
	testutil.Eventually(c.t, func() (err error) {
		if components, ready := n.Health(); !ready {
			return fmt.Errorf("the node is not ready: %v", components)
		}
		c.conn, err = pgconn.ConnectConfig(c.t.Context(), cfg)
		return err
	})
	defer c.conn.Close(c.t.Context())
	for _, s := range steps {
		c.runStep(s)
	}
}

// query returns the rows of the last statement in sql, with "|" between their values.
func (c *cluster) query(sql string) (rows []string, _ error) {
	results, err := c.conn.Exec(c.t.Context(), sql).ReadAll()
	if err != nil {
		return nil, err
	}
	for _, row := range results[len(results)-1].Rows {
		values := make([]string, len(row))
		for i, v := range row {
			if values[i] = string(v); v == nil {
				values[i] = "NULL"
			}
		}
		rows = append(rows, strings.Join(values, "|"))
	}
	return rows, nil
}

// request calls the controller and returns the body of its response.
func (c *cluster) request(method, path, contentType, body string) (string, error) {
	req, err := http.NewRequest(method, "http://"+c.config.ControllerAddr+path, strings.NewReader(body))
	frozen.Must(c.t, err)
	req.SetBasicAuth("admin", password)
	req.Header.Set("Content-Type", contentType)
	res, err := (&http.Transport{DialContext: memnet.DialContext, DisableKeepAlives: true}).RoundTrip(req)
	frozen.Must(c.t, err)
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s: %s", res.Status, raw)
	}
	return string(raw), err
}
