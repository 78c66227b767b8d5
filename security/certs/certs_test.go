package certs

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// world is a test CA with a fake clock.
type world struct {
	t     *testing.T
	dir   string
	ahead atomic.Int64
}

func newWorld(t *testing.T) *world { return &world{t: t, dir: t.TempDir()} }

func (w *world) now() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) }

func (w *world) authority() *Authority {
	a, _, err := CreateAuthority(w.dir, w.now())
	return must(a, err)
}

func (w *world) issue(name string, life time.Duration) string {
	dir := filepath.Join(w.dir, name)
	must(w.authority().IssueRole(dir, []string{"localhost"}, life))
	return dir
}

func (w *world) config(dir string, m Mode) Config {
	return Config{Dir: dir, Mode: m, Now: w.now, Logger: slog.New(slog.DiscardHandler)}
}

func (w *world) open(dir string, m Mode) *TLS { return must(Open(w.config(dir, m))) }

// call echoes text through an internal port and returns "plain", "tls" or the error.
func call(t *testing.T, from Dialer, to *TLS, text string) string {
	l := to.Roles(must(net.Listen("tcp", "127.0.0.1:0")))
	done := make(chan struct{})
	defer func() { l.Close(); <-done }()
	go func() {
		defer close(done)
		if c, err := l.Accept(); err == nil {
			io.Copy(c, c)
			c.Close()
		}
	}()
	if from == nil {
		from = func(_ context.Context, addr string) (net.Conn, error) { return net.Dial("tcp", addr) }
	}
	c, err := from(t.Context(), l.Addr().String())
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	io.WriteString(c, text) // a write error makes the read below fail
	back := make([]byte, len(text))
	if _, err := io.ReadFull(c, back); err != nil || string(back) != text {
		return fmt.Sprint("failed: ", err)
	}
	if _, plain := c.(*net.TCPConn); plain {
		return "plain"
	}
	return "tls"
}

func expect(t *testing.T, from, to *TLS, want string) {
	t.Helper()
	if got := call(t, from.Dialer(), to, "are you there?"); !strings.Contains(got, want) {
		t.Errorf("%q to %q: got %q, want %q", from.cfg.Mode, to.cfg.Mode, got, want)
	}
}

func TestAdjacentModesInteroperate(t *testing.T) {
	w := newWorld(t)
	dir := w.issue("roles", time.Hour)
	off, allow, prefer, require := w.open("", ""), w.open(dir, Allow), w.open(dir, Prefer), w.open(dir, "")
	expect(t, off, allow, "plain")
	expect(t, allow, off, "plain")
	expect(t, allow, prefer, "plain")
	expect(t, prefer, allow, "tls")
	expect(t, prefer, require, "tls")
	expect(t, require, prefer, "tls")
	expect(t, require, require, "tls")
	expect(t, allow, require, "failed")
	expect(t, off, require, "failed")
	expect(t, prefer, off, "TLS: ")
	if got := call(t, nil, allow, "\x16\x03\x01 random bytes of Raft"); got != "plain" {
		t.Error(got)
	}
}

func TestOnlyClusterPeersAreAccepted(t *testing.T) {
	w, other := newWorld(t), newWorld(t)
	ours, theirs := w.open(w.issue("roles", time.Hour), ""), other.open(other.issue("roles", time.Hour), "")
	expect(t, ours, theirs, "against the CAs in ca.crt")

	// Two certificates must be rejected: one from another cluster's CA, and a user certificate
	// whose user name is RoleName.
	user := filepath.Join(w.dir, "user")
	must(w.authority().IssueUser(user, RoleName, time.Hour))
	for _, dir := range []string{theirs.cfg.Dir, user} {
		intruder := w.open(ours.cfg.Dir, "")
		intruder.role = must(watch(nil, time.Now, parsePair, filepath.Join(dir, CertFile), filepath.Join(dir, KeyFile)))
		expect(t, intruder, ours, "failed")
		expect(t, ours, intruder, "the certificate of")
	}
	if _, err := Open(w.config(user, "")); !strings.Contains(fmt.Sprint(err), "lacks the DNS name") {
		t.Errorf("a user's folder: %v", err)
	}
}

func TestExpiryAndRenewal(t *testing.T) {
	w := newWorld(t)
	short, long := w.open(w.issue("short", time.Hour), ""), w.open(w.issue("long", 100*time.Hour), "")
	expect(t, short, long, "tls")
	w.ahead.Add(int64(2 * time.Hour))
	expect(t, long, short, `"role: short" expired on`)
	expect(t, short, long, "alluvium certs create")
	if _, err := Open(short.cfg); !strings.Contains(fmt.Sprint(err), "alluvium certs create") {
		t.Errorf("a start: %v", err)
	}

	w.issue("short", time.Hour)
	w.ahead.Add(int64(reloadInterval))
	expect(t, long, short, "tls")
	expect(t, short, long, "tls")
	if e := short.Expiries()[0]; !e.At.After(w.now()) {
		t.Errorf("%v after the renewal", e)
	}

	// The loaded certificate must stay in use if the files are replaced with unusable ones: first a
	// certificate without its key, then a complete pair from another CA.
	foreign := newWorld(t).issue("roles", 100*time.Hour)
	for _, name := range []string{CertFile, KeyFile} {
		if err := os.Rename(filepath.Join(foreign, name), filepath.Join(short.cfg.Dir, name)); err != nil {
			t.Fatal(err)
		}
		w.ahead.Add(int64(reloadInterval))
		expect(t, long, short, "tls")
	}
}

func TestCARotationWithoutRestart(t *testing.T) {
	w, next := newWorld(t), newWorld(t)
	a, b := w.open(w.issue("a", time.Hour), ""), w.open(w.issue("b", time.Hour), "")
	fresh := next.issue("roles", time.Hour)
	put := func(to *TLS, name string, from ...string) {
		var text []byte
		for _, dir := range from {
			text = append(text, must(os.ReadFile(filepath.Join(dir, name)))...)
		}
		if err := os.WriteFile(filepath.Join(to.cfg.Dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
		w.ahead.Add(int64(reloadInterval))
		expect(t, a, b, "tls")
		expect(t, b, a, "tls")
	}
	for _, step := range []func(*TLS){
		func(x *TLS) { put(x, CAFile, w.dir, fresh) },
		func(x *TLS) { put(x, CertFile, fresh); put(x, KeyFile, fresh) },
		func(x *TLS) { put(x, CAFile, fresh) },
	} {
		step(a)
		step(b)
	}
	expect(t, a, w.open(w.issue("old", time.Hour), ""), "against the CAs")
}

func TestClientsAreShownTheirOwnCertificate(t *testing.T) {
	w, public := newWorld(t), newWorld(t).issue("public", time.Hour)
	cfg := w.config(w.issue("roles", time.Hour), "")
	cfg.Cert, cfg.Key = filepath.Join(public, CertFile), filepath.Join(public, KeyFile)
	conf := must(Open(cfg)).ForClients(nil)
	for name, want := range map[string]string{"localhost": "role: public", "": "role: public", RoleName: "role: roles"} {
		hello := &tls.ClientHelloInfo{ServerName: name}
		c := must(conf.GetConfigForClient(hello))
		if got := must(c.GetCertificate(hello)).Leaf.Subject.CommonName; got != want || (c.VerifyConnection != nil) != (name == RoleName) {
			t.Errorf("%q is shown %q", name, got)
		}
	}
}

func TestAuthorityIsKept(t *testing.T) {
	w := newWorld(t)
	dir := w.issue("roles", 100*365*24*time.Hour)
	if e := w.open(dir, "").Expiries(); !e[0].At.Equal(e[1].At) {
		t.Errorf("a certificate outlives its authority: %v", e)
	}
	for _, path := range []string{filepath.Join(w.dir, CAKeyFile), filepath.Join(dir, KeyFile)} {
		if mode := must(os.Stat(path)).Mode().Perm(); mode != 0o600 {
			t.Errorf("%s: %v", path, mode)
		}
	}
	if err := os.Remove(filepath.Join(w.dir, CAKeyFile)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := CreateAuthority(w.dir, w.now()); err == nil {
		t.Error("a CA without its key file was replaced")
	}
}
