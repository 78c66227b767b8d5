package node

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/broker/pgwire"
	"github.com/alluviumdb/alluvium/security/certs"
)

// pki is a certificate authority with a node certificate.
type pki struct {
	t   *testing.T
	dir string
}

func newPKI(t *testing.T) *pki {
	p := &pki{t, t.TempDir()}
	if _, err := p.at(time.Now()).IssueRole(p.roles(), []string{"127.0.0.1"}, 24*time.Hour); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *pki) at(now time.Time) *certs.Authority {
	a, _, err := certs.CreateAuthority(p.dir, now)
	if err != nil {
		p.t.Fatal(err)
	}
	return a
}

func (p *pki) roles() string { return filepath.Join(p.dir, "roles") }
func (p *pki) ca() string    { return filepath.Join(p.dir, certs.CAFile) }

// user issues a client certificate and returns its directory.
func (p *pki) user(name string, life time.Duration) string {
	dir := p.t.TempDir()
	if _, err := p.at(time.Now()).IssueUser(dir, name, life); err != nil {
		p.t.Fatal(err)
	}
	return dir
}

// client returns a TLS config that trusts the CA and presents the certificate in dir, regardless of
// its issuer. If dir is "", it presents no certificate.
func (p *pki) client(dir string) *tls.Config {
	var cert, key string
	if dir != "" {
		cert, key = filepath.Join(dir, certs.CertFile), filepath.Join(dir, certs.KeyFile)
	}
	conf, err := certs.Client(p.ca(), cert, key)
	if err != nil {
		p.t.Fatal(err)
	}
	if conf.ServerName = "127.0.0.1"; dir != "" {
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &conf.Certificates[0], nil }
	}
	return conf
}

// tlsClient returns an HTTPS client that does not reuse connections.
func tlsClient(conf *tls.Config) *http.Client {
	return &http.Client{Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}}
}

// httpResponse returns the status and body of a response. login is the Authorization header.
func httpResponse(t *testing.T, c *http.Client, method, url, login, body string) string {
	t.Helper()
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if login != "" {
		req.Header.Set("Authorization", login)
	}
	res, err := c.Do(req)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	return fmt.Sprint(res.StatusCode, " ", string(text), " ", err)
}

// startSeparateRoles starts each role as a separate Node, and returns the nodes by role.
func startSeparateRoles(t *testing.T, change func(*Config)) map[string]*Node {
	nodes, deep := map[string]*Node{}, "file://"+t.TempDir()
	for _, role := range []struct {
		name  string
		start func(context.Context, Config) (*Node, error)
	}{{"controller", StartController}, {"server", StartServer}, {"minion", StartMinion}, {"broker", StartBroker}} {
		cfg := ephemeralConfig(t.TempDir())
		cfg.Demo, cfg.AdminPassword, cfg.Secret, cfg.DeepStore = false, testPassword, testSecret, deep
		if c := nodes["controller"]; c != nil {
			cfg.Controllers = []string{c.Addr("controller-grpc-addr")}
		}
		change(&cfg)
		n, err := role.start(context.Background(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Close)
		dumpOnFailure(t, n)
		awaitReady(t, n)
		nodes[role.name] = n
	}
	return nodes
}

// acceptsClient reports whether a port accepts a TLS client. A certificate is rejected only after the
// handshake, so the client half-closes and checks for an alert.
func acceptsClient(t *testing.T, flag, addr string, conf *tls.Config) bool {
	t.Helper()
	raw, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	if flag == "pg-addr" {
		raw.Write(binary.BigEndian.AppendUint32([]byte{0, 0, 0, 8}, 80877103)) // a write error makes the read below fail
		if answer, _ := io.ReadAll(io.LimitReader(raw, 1)); string(answer) != "S" {
			t.Fatalf("the answer to SSLRequest is %q", answer)
		}
	}
	c := tls.Client(raw, conf)
	if c.Handshake() != nil {
		return false
	}
	_, err = io.Copy(io.Discard, closingReader{c})
	return !strings.Contains(fmt.Sprint(err), "remote error")
}

// closingReader half-closes the connection before it reads.
type closingReader struct{ c *tls.Conn }

func (r closingReader) Read(p []byte) (int, error) {
	r.c.CloseWrite() // the other end may be gone
	return r.c.Read(p)
}

func TestTLSOnEveryListener(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	nodes := startSeparateRoles(t, func(c *Config) { c.ClusterCerts = p.roles() })
	listeners := map[string]string{}
	for _, n := range nodes {
		maps.Copy(listeners, n.addrs)
	}
	if len(listeners) < 8 {
		t.Fatalf("only %v", listeners)
	}
	t.Run("settings", func(t *testing.T) { scanTLS(t, p, listeners) })
	t.Run("plain text", func(t *testing.T) { checkNoPlainText(t, listeners) })

	// These statements cross the internal connections: from the controller to a broker, and from
	// there to the Raft log and a server.
	sql := func(text string) string {
		return httpResponse(t, tlsClient(p.client("")), "POST", nodes["controller"].URL("controller-addr")+"/sql", "Bearer "+testSecret, `{"sql":"`+text+`"}`)
	}
	awaitText(t, `"exceptions":[]`, func() string { return sql("CREATE TABLE IF NOT EXISTS t (a int)") })
	conn := dial(t, "postgres://"+url.UserPassword("admin", testPassword).String()+"@"+listeners["pg-addr"]+"/alluvium?sslmode=verify-full&sslrootcert="+p.ca())
	if _, err := conn.Exec(t.Context(), "INSERT INTO t SELECT g FROM generate_series(1, 20000) g"); err != nil {
		t.Fatal(err)
	}
	awaitText(t, `"rows":[[20000]]`, func() string { return sql("SELECT count(DISTINCT a) FROM t") })
	awaitText(t, "admin", func() string {
		return fmt.Sprint(pgwire.Peers{Secret: testSecret, TLS: nodes["server"].tls.PeerDialConfig()}.Activities(t.Context(), listeners["pg-addr"]))
	})
	awaitText(t, `alluvium_certificate_expiry_timestamp_seconds{of="role"}`, func() string {
		return httpResponse(t, tlsClient(p.client("")), "GET", nodes["minion"].URL("minion-addr")+"/metrics", "", "")
	})
}

// scanTLS checks which clients each listener accepts. It tries every TLS version, every TLS 1.2
// cipher suite that Go supports, and certificates that do not belong to a node of the cluster.
func scanTLS(t *testing.T, p *pki, listeners map[string]string) {
	user, stranger := p.user("admin", time.Hour), newPKI(t).roles()
	for flag, addr := range listeners {
		betweenRoles := slices.Contains([]string{"controller-grpc-addr", "raft-addr", "server-addr"}, flag)
		f := func(what, dir string, want bool, change func(*tls.Config)) {
			t.Helper()
			conf := p.client(dir)
			change(conf)
			if got := acceptsClient(t, flag, addr, conf); got != want {
				t.Errorf("%s takes %s: %v", flag, what, got)
			}
		}
		for v := uint16(tls.VersionTLS10); v <= tls.VersionTLS13; v++ {
			f(tls.VersionName(v), p.roles(), v == tls.VersionTLS13 || v == tls.VersionTLS12 && !betweenRoles,
				func(c *tls.Config) { c.MinVersion, c.MaxVersion = v, v })
		}
		for _, s := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
			good := strings.HasPrefix(s.Name, "TLS_ECDHE_ECDSA_") && (strings.Contains(s.Name, "GCM") || strings.Contains(s.Name, "POLY1305"))
			f(s.Name, p.roles(), good && !betweenRoles, func(c *tls.Config) { c.MaxVersion, c.CipherSuites = tls.VersionTLS12, []uint16{s.ID} })
		}
		for what, dir := range map[string]string{"no certificate": "", "a user": user, "a role of another cluster": stranger} {
			f(what, dir, !betweenRoles, func(*tls.Config) {})
			f(what+" as a role", dir, false, func(c *tls.Config) { c.ServerName = certs.RoleName })
		}
	}
}

func checkNoPlainText(t *testing.T, listeners map[string]string) {
	for _, flag := range append([]string{"minion-addr"}, httpFlags...) {
		for path, want := range map[string]string{"/metrics": "requires TLS", "/debug/flags": "requires TLS", "/health/liveness": "200"} {
			if got := httpResponse(t, tlsClient(nil), "GET", "http://"+listeners[flag]+path, "Bearer "+testSecret, ""); !strings.Contains(got, want) {
				t.Errorf("%s of %s: %s", path, flag, got)
			}
		}
	}
	if _, err := pgx.Connect(t.Context(),
		"postgres://"+url.UserPassword("admin", testPassword).String()+"@"+listeners["pg-addr"]+
			"/alluvium?sslmode=disable"); !strings.Contains(fmt.Sprint(err), "requires TLS") {
		t.Errorf("the PostgreSQL wire: %v", err)
	}
	for _, flag := range []string{"controller-grpc-addr", "server-addr", "raft-addr"} {
		// The probe is a valid gRPC preface and as long as Raft's first message, so either port
		// would respond if it accepted plaintext.
		if answer := sendRaw(t, listeners[flag], "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"); answer != "" {
			t.Errorf("%s answers %q", flag, answer)
		}
	}
}
