package node

import (
	"bytes"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

func TestOwnCertificate(t *testing.T) {
	dir, now := t.TempDir()+"/new", time.Now()
	clock := func() time.Time { return now }
	open := func() *selfSignedCert {
		t.Helper()
		c, err := openCertificate(dir, []string{"db.example.org", "localhost", "127.0.0.1"}, clock)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	bytesOf := func(c *selfSignedCert) []byte {
		t.Helper()
		cert, err := c.get(nil)
		if err != nil {
			t.Fatal(err)
		}
		return cert.Certificate[0]
	}
	first := open()
	was := bytesOf(first)
	for _, host := range []string{"db.example.org", "localhost", "127.0.0.1"} {
		if err := first.cert.Leaf.VerifyHostname(host); err != nil {
			t.Error(err)
		}
	}
	if st, err := os.Stat(filepath.Join(dir, certificateFile)); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v: the key can be read by others", st, err)
	}
	if !bytes.Equal(bytesOf(open()), was) {
		t.Error("a restart changed the certificate")
	}
	now = now.Add(certificateLife - renewBefore + time.Hour)
	if bytes.Equal(bytesOf(first), was) {
		t.Error("the certificate was not renewed in time")
	}
	if !first.cert.Leaf.NotAfter.After(now.Add(renewBefore)) {
		t.Error("the new certificate ends soon")
	}
	if err := os.WriteFile(first.path, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	bytesOf(open())
}

func TestBrokersShareOneCertificate(t *testing.T) {
	dir := t.TempDir()
	var served [8][]byte
	var wg sync.WaitGroup
	for i := range served {
		wg.Go(func() {
			c, err := openCertificate(dir, []string{"localhost"}, time.Now)
			if err != nil {
				t.Error(err)
				return
			}
			served[i] = c.cert.Certificate[0]
		})
	}
	wg.Wait()
	for i := range served {
		if !bytes.Equal(served[i], served[0]) {
			t.Errorf("brokers 0 and %d serve different certificates", i)
		}
	}
}
