package verify

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/security/attestation"
)

const password = "verification-test-password"

// cluster is a standalone node with a signing key, and a session on it.
type cluster struct {
	t         testing.TB
	node      *node.Node
	deep      string // deep store directory
	publicKey []byte // public half of the signing key, PEM-encoded
	keyFile   string
	conn      *pgconn.PgConn
	notices   []string
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func newKey(t testing.TB) (file string, public []byte) {
	file = filepath.Join(t.TempDir(), "key.pem")
	der := must(x509.MarshalPKIXPublicKey(&must(generateKey(file)).PublicKey))
	return file, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
}

func startCluster(t testing.TB) *cluster {
	keyFile, public := newKey(t)
	c := &cluster{t: t, deep: t.TempDir(), publicKey: public, keyFile: keyFile}
	return c.start(t.TempDir())
}

// restore starts a new timeline from the given deep store, with the signing key of c.
func (c *cluster) restore(t testing.TB, deep string) (*cluster, *recovery.Restored) {
	cfg := node.Config{DataDir: t.TempDir(), DeepStore: "file://" + deep, Logger: slog.New(slog.DiscardHandler)}
	res := must(node.Restore(t.Context(), cfg, recovery.RestoreOptions{}))
	return (&cluster{t: t, deep: deep, publicKey: c.publicKey, keyFile: c.keyFile}).start(cfg.DataDir), res
}

func (c *cluster) start(dataDir string) *cluster {
	const anyPort = "127.0.0.1:0"
	t := c.t
	c.node = must(node.StartStandalone(context.Background(), node.Config{
		DataDir:            dataDir,
		DeepStore:          "file://" + c.deep,
		SigningKey:         "file:" + c.keyFile,
		AdminPassword:      password,
		ControllerAddr:     anyPort,
		ControllerGRPCAddr: anyPort,
		RaftAddr:           anyPort,
		BrokerAddr:         anyPort,
		PGAddr:             anyPort,
		ServerAddr:         anyPort,
		ServerHTTPAddr:     anyPort,
		DrainTime:          5 * time.Second,
		Logger:             slog.New(slog.DiscardHandler),
	}))
	t.Cleanup(c.node.Close)
	cfg := must(pgconn.ParseConfig(fmt.Sprintf("postgres://admin:%s@%s/alluvium?sslmode=disable", password, c.node.Addr("pg-addr"))))
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { c.notices = append(c.notices, n.Code) }
	testutil.Eventually(t, func() (err error) {
		c.conn, err = pgconn.ConnectConfig(t.Context(), cfg)
		return err
	})
	t.Cleanup(func() { c.conn.Close(context.Background()) })
	return c
}

// query returns the values of the last result and the codes of all notices, separated by spaces.
func (c *cluster) query(sql string) (string, error) {
	c.notices = nil
	results, err := c.conn.Exec(c.t.Context(), sql).ReadAll()
	if err != nil {
		return "", err
	}
	var out []string
	for _, row := range results[len(results)-1].Rows {
		for _, v := range row {
			out = append(out, string(v))
		}
	}
	return strings.Join(append(out, c.notices...), " "), nil
}

// run executes one statement per line. A line can end with " => " and its result or SQLSTATE.
func (c *cluster) run(script string) {
	c.t.Helper()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		sql, want, checked := strings.Cut(strings.TrimSpace(line), " => ")
		got, err := c.query(sql)
		if e := new(pgconn.PgError); errors.As(err, &e) {
			got = e.Code
		}
		if checked && got != want || !checked && err != nil {
			c.t.Errorf("%s: got %q (%v), want %q", sql, got, err, want)
		}
	}
}

func (c *cluster) receipt(query string) []byte {
	c.t.Helper()
	res := c.conn.ExecParams(c.t.Context(), "RECEIPT FOR "+query, nil, nil, nil, nil).Read()
	if res.Err != nil {
		c.t.Fatalf("%s: %v", query, res.Err)
	}
	return res.Rows[0][0]
}

func (c *cluster) expectPrefix(sql, want string) {
	c.t.Helper()
	if got, err := c.query(sql); !strings.HasPrefix(got, want) {
		c.t.Errorf("%s: got %q (%v), want the prefix %q", sql, got, err, want)
	}
}

// await repeats a query until it returns the expected result.
func (c *cluster) await(sql, want string) {
	c.t.Helper()
	testutil.Eventually(c.t, func() error {
		if got, err := c.query(sql); got != want {
			return errors.Join(err, fmt.Errorf("%s: got %q, want %q", sql, got, want))
		}
		return nil
	})
}

// post sends a request to the controller.
func (c *cluster) post(path, body string) {
	c.t.Helper()
	req := must(http.NewRequest(http.MethodPost, c.node.URL("controller-addr")+path, strings.NewReader(body)))
	req.SetBasicAuth("admin", password)
	req.Header.Set("Content-Type", "application/json")
	res := must(http.DefaultClient.Do(req))
	defer res.Body.Close()
	if res.StatusCode >= http.StatusMultipleChoices {
		c.t.Fatalf("%s: %s: %s", path, res.Status, must(io.ReadAll(res.Body)))
	}
}

// seal waits until all rows of a table are in sealed segments in the deep store. It takes a backup
// to achieve that, because forceCommit could also seal rows that are written after seal returns.
func (c *cluster) seal(table string) {
	c.t.Helper()
	c.post("/v1/tables/"+table+"/backup", `{"name": "`+table+`"}`)
}

func (c *cluster) shutDown() {
	c.conn.Close(c.t.Context())
	c.node.Close()
}

// stop shuts the node down, moves its deep store to another directory, and returns the Options for
// verifying it there.
func (c *cluster) stop() Options {
	c.shutDown()
	dir := filepath.Join(c.t.TempDir(), "copy")
	check(os.Rename(c.deep, dir))
	c.deep = dir
	opt := Options{Store: must(objstore.Open(c.t.Context(), "file://"+dir, objstore.Options{ReadOnly: true})), Keys: attestation.PublicKeys{}}
	c.t.Cleanup(func() { opt.Store.Close() })
	check(opt.Keys.Add(c.publicKey))
	return opt
}
