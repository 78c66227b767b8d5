package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"
)

// reloadInterval is the minimum interval between checks for changed files.
const reloadInterval = time.Second

// watched is a value parsed from files and reloaded on access. It compares contents, because
// Kubernetes swaps symlinks and copies may preserve mtimes. If parsing fails, such as halfway
// through a rotation, the old value stays.
type watched[T any] struct {
	paths []string
	parse func(files [][]byte) (T, error)
	log   *slog.Logger
	now   func() time.Time

	mu        sync.Mutex // guards the fields below
	value     T
	files     [][]byte // file contents that value was parsed from, for detecting changes
	lastCheck time.Time
	lastErr   string // last logged error
}

func watch[T any](log *slog.Logger, now func() time.Time, parse func([][]byte) (T, error), paths ...string) (*watched[T], error) {
	w := &watched[T]{paths: paths, parse: parse, log: log, now: now, lastCheck: now()}
	_, err := w.load()
	return w, err
}

func (w *watched[T]) get() T {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	if now.Sub(w.lastCheck).Abs() < reloadInterval {
		return w.value
	}
	w.lastCheck = now
	switch changed, err := w.load(); {
	case err != nil && err.Error() != w.lastErr:
		w.lastErr = err.Error()
		w.log.Error("could not load changed certificates; keeping the previous ones", "err", err)
	case changed:
		w.lastErr = ""
		w.log.Info("certificates reloaded", "file", w.paths[0])
	}
	return w.value
}

func (w *watched[T]) load() (changed bool, err error) {
	files := make([][]byte, len(w.paths))
	for i, path := range w.paths {
		if files[i], err = os.ReadFile(path); err != nil {
			return false, err
		}
	}
	if slices.EqualFunc(files, w.files, bytes.Equal) {
		return false, nil
	}
	value, err := w.parse(files)
	if err != nil {
		return false, fmt.Errorf("%s: %w", w.paths[0], err)
	}
	w.value, w.files = value, files
	return true, nil
}

func parsePair(files [][]byte) (*tls.Certificate, error) {
	cert, err := tls.X509KeyPair(files[0], files[1])
	return &cert, err
}

func chainOf(cert *tls.Certificate) ([]*x509.Certificate, error) {
	return x509.ParseCertificates(slices.Concat(cert.Certificate...))
}

// authorities is a parsed CA bundle.
type authorities struct {
	pool  *x509.CertPool
	until time.Time // expiry time of the certificate in pool that expires last
}

func parseAuthorities(files [][]byte) (*authorities, error) {
	list, err := Parse(files[0])
	if err != nil {
		return nil, err
	}
	a := &authorities{pool: x509.NewCertPool()}
	for _, c := range list {
		a.pool.AddCert(c)
		if c.NotAfter.After(a.until) {
			a.until = c.NotAfter
		}
	}
	return a, nil
}

// Parse parses one or more PEM certificates.
func Parse(text []byte) (list []*x509.Certificate, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	if len(list) == 0 {
		return nil, errors.New("no PEM certificate found")
	}
	return list, nil
}

// WatchPool returns a function that yields a file's current CA pool.
func WatchPool(path string, log *slog.Logger) (func() *x509.CertPool, error) {
	w, err := watch(log, time.Now, parseAuthorities, path)
	if err != nil {
		return nil, err
	}
	return func() *x509.CertPool { return w.get().pool }, nil
}

// Client returns a client config that trusts the CA file ("" for system roots). cert and key are
// optional.
func Client(ca, cert, key string) (*tls.Config, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca != "" {
		w, err := watch(nil, time.Now, parseAuthorities, ca)
		if err != nil {
			return nil, err
		}
		conf.RootCAs = w.value.pool
	}
	if cert != "" || key != "" {
		pair, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("client certificate and key: %w", err)
		}
		conf.Certificates = []tls.Certificate{pair}
	}
	return conf, nil
}
