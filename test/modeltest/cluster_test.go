package modeltest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/testport"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// A cluster is a standalone node and a Kafka broker, shared by a batch of random test programs.
//
// A restart is a barrier: the node restarts only when every unfinished program has reached a
// restart step. A program therefore never sees a restart that it did not request, and behaves the
// same in any batch.
type cluster struct {
	config   node.Config
	node     *node.Node
	kafka    *kfake.Cluster
	producer *kgo.Client
	http     *http.Client

	// retention is held while a table has a retention period. A retention pass covers all tables and
	// skips one that another pass is expiring, so overlapping passes could delete a program's segments
	// after the program has read its remaining rows.
	retention sync.Mutex

	mu      sync.Mutex
	running int // programs that have not finished
	waiting []chan error
}

// nodeConfig reserves the ports on which the nodes of a test listen, one node at a time.
func nodeConfig(t *testing.T) node.Config {
	cfg := node.Config{Demo: true, DrainTime: 5 * time.Second, MaxSubtasks: batchSize, Logger: slog.New(slog.DiscardHandler)}
	cfg.OpenSegmentBytes = 512 << 10 // some segments stay open, and queries reopen the others
	if *logNode {
		cfg.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	for _, addr := range []*string{
		&cfg.ControllerAddr, &cfg.ControllerGRPCAddr, &cfg.RaftAddr, &cfg.BrokerAddr, &cfg.PGAddr, &cfg.ServerAddr, &cfg.ServerHTTPAddr,
	} {
		*addr = testport.Reserve(t)
	}
	return cfg
}

// encryptedSeeds is a flag bit in a seed. If it is set, the program runs on a node with encryption at rest. All programs
// of a batch must agree on it.
const encryptedSeeds = 1 << 42

// encryption has room for a few decrypted chunks, so that most segments are read block by block, and the others are evicted.
func encryption(t *testing.T) node.Encryption {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "cluster"), []byte(strings.Repeat("a7", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	return node.Encryption{Config: keyring.Config{ClusterKey: "file:cluster", Dir: dir}, DecryptedBytes: 64 << 10}
}

func tableName(i int) string { return fmt.Sprint("t", i) }

// start starts the cluster with a topic for each program that needs one. The caller calls close,
// even after an error.
func (c *cluster) start(programs []program) (err error) {
	c.running, c.http = len(programs), &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: batchSize}, Timeout: testutil.Timeout}
	options := []kfake.Opt{kfake.NumBrokers(1)}
	for i, p := range programs {
		if p.hasStream() {
			options = append(options, kfake.SeedTopics(int32(p.partitions), tableName(i)))
		}
	}
	if c.kafka, err = kfake.NewCluster(options...); err != nil {
		return err
	}
	c.producer, err = kgo.NewClient(kgo.SeedBrokers(c.kafka.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	if err := c.startNode(); err != nil {
		return err
	}
	// Disable scheduled tasks, so that a task runs only when a test step starts it.
	return c.request("POST /cluster/configs", `{"alluvium.tasks":"off","alluvium.merge.age":"0s"}`, nil)
}

func (c *cluster) startNode() (err error) {
	if c.node, err = node.StartStandalone(context.Background(), c.config); err != nil {
		return err
	}
	return poll(func() error {
		if components, ready := c.node.Health(); !ready {
			return fmt.Errorf("%w: the node is not ready: %v", errPending, components)
		}
		return nil
	})
}

func (c *cluster) stopNode() {
	c.http.CloseIdleConnections()
	if c.node != nil {
		c.node.Close()
	}
}

func (c *cluster) close() {
	c.stopNode()
	if c.producer != nil {
		c.producer.Close()
	}
	if c.kafka != nil {
		c.kafka.Close()
	}
}

// awaitRestart returns after the node has been restarted.
func (c *cluster) awaitRestart() error {
	done := make(chan error, 1)
	c.mu.Lock()
	c.waiting = append(c.waiting, done)
	c.restartIfAllWait()
	c.mu.Unlock()
	return <-done
}

// leave records that a program has finished.
func (c *cluster) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running--
	c.restartIfAllWait()
}

func (c *cluster) restartIfAllWait() {
	if c.running == 0 || len(c.waiting) < c.running {
		return
	}
	c.stopNode()
	err := c.startNode()
	for _, done := range c.waiting {
		done <- err
	}
	c.waiting = nil
}

func (c *cluster) connect() (conn *pgconn.PgConn, err error) {
	err = poll(func() error {
		conn, err = pgconn.Connect(context.Background(), "postgres://admin@"+c.config.PGAddr+"/alluvium?sslmode=disable&timezone=UTC")
		if sqlState(err) == sqlerr.CannotConnectNow {
			return errors.Join(errPending, err)
		}
		return err
	})
	return conn, err
}

// request sends a request such as "GET /tables" to the controller and decodes the response into
// out, unless out is nil.
func (c *cluster) request(line, body string, out any) error {
	return c.send(line, "application/json", body, out)
}

func (c *cluster) send(line, contentType, body string, out any) error {
	method, path, _ := strings.Cut(line, " ")
	return poll(func() error {
		req, err := http.NewRequest(method, "http://"+c.config.ControllerAddr+path, strings.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", contentType)
		res, err := c.http.Do(req)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		raw, err := io.ReadAll(res.Body)
		switch {
		case err != nil:
			return err
		case res.StatusCode == http.StatusServiceUnavailable: // The controller is starting.
			return fmt.Errorf("%w: %s: %s", errPending, line, raw)
		case res.StatusCode != http.StatusOK:
			return fmt.Errorf("%s: %s: %s", line, res.Status, raw)
		case out == nil:
			return nil
		}
		return json.Unmarshal(raw, out)
	})
}

// pollTimeout is longer than testutil.Timeout because the concurrent test programs all wait for one
// server to build their segments, and that server gives their queries priority.
const pollTimeout = 5 * testutil.Timeout

// errPending marks an error that poll retries.
var errPending = errors.New("timed out")

// poll is like testutil.Eventually, but returns an error instead of failing the test, so any
// goroutine can call it.
func poll(check func() error) error {
	deadline := time.Now().Add(pollTimeout)
	for interval := 2 * time.Millisecond; ; interval = min(2*interval, 500*time.Millisecond) {
		if err := check(); !errors.Is(err, errPending) || time.Now().After(deadline) {
			return err
		}
		time.Sleep(interval)
	}
}

// sqlState returns the SQLSTATE of an error, or "" if it has none.
func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}
