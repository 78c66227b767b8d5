package certs

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
)

// serveOnce connects a client to a client-facing port that asks for certificates, and calls send with the client's
// side. It returns the plaintext that the server has read, and the server's error.
func serveOnce(t *testing.T, client *tls.Config, send func(raw net.Conn, c *tls.Conn)) ([]byte, error) {
	w := newWorld(t)
	cfg := w.config(w.issue("roles", time.Hour), Require)
	cfg.ClientCAs = x509.NewCertPool
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	raw := must(net.Dial("tcp", l.Addr().String()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		client.InsecureSkipVerify = true
		if c := tls.Client(raw, client); c.Handshake() == nil {
			send(raw, c)
			c.CloseWrite()
		}
	}()
	server := Server(must(l.Accept()), must(Open(cfg)).ForClients(nil))
	defer func() { server.Close(); raw.Close(); <-done }()
	if err := server.Accept(t.Context()); err != nil {
		return nil, err
	}
	return io.ReadAll(server)
}

func selfSigned(template *x509.Certificate) []tls.Certificate {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	return []tls.Certificate{{Certificate: [][]byte{must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))}, PrivateKey: key}}
}

func TestHandshakeLimits(t *testing.T) {
	data := bytes.Repeat([]byte("data"), 1<<18)
	f := func(name string, client *tls.Config, want error) {
		t.Helper()
		for _, client.MaxVersion = range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			got, err := serveOnce(t, client.Clone(), func(_ net.Conn, c *tls.Conn) { c.Write(data) })
			if !errors.Is(err, want) || want == nil && !bytes.Equal(got, data) {
				t.Errorf("%s, %s: %d bytes and error %v, want %v", name, tls.VersionName(client.MaxVersion), len(got), err, want)
			}
		}
	}
	withURIs := func(n int) *tls.Config {
		return &tls.Config{Certificates: selfSigned(&x509.Certificate{URIs: slices.Repeat([]*url.URL{{Path: "a"}}, n)})}
	}
	manyHosts := &tls.Config{Certificates: selfSigned(&x509.Certificate{DNSNames: slices.Repeat([]string{"server-100.alluvium.example.com"}, 300)})}
	f("a certificate of 10 kB", manyHosts, nil)
	f("1,000 short names", withURIs(1000), errLargeChain)
	f("a certificate of 240 kB", withURIs(80_000), errLongMessage)
	f("a hello of 60 kB", &tls.Config{NextProtos: slices.Repeat([]string{"a"}, 30_000)}, errLongMessage)
	if n := clientHandshakes().Len(); n != 0 {
		t.Fatalf("ended handshakes hold %d slots", n)
	}

	for range maxLargeHandshakes {
		stalled, _ := net.Pipe()
		defer clientHandshakes().Acquire(stalled).Release()
	}
	f("a small handshake during a flood", withURIs(1), nil)
	before := clientHandshakes().Len()
	f("a large handshake during a flood", manyHosts, nil)
	if after := clientHandshakes().Len(); before != maxLargeHandshakes || after != before-1 {
		t.Errorf("%d stalled handshakes are left after a small one, and %d after a large one", before, after)
	}
	w := newWorld(t)
	if peers := Server(nil, w.open(w.issue("roles", time.Hour), Require).forRoles()); peers.large.Len() > 0 {
		t.Error("the flood affects the internal ports")
	}
}

// crypto/tls would buffer such a message until it is complete, and return no plaintext that other limits could count.
func TestLongMessageAfterHandshake(t *testing.T) {
	var keyLog bytes.Buffer
	var suite uint16
	_, err := serveOnce(t, &tls.Config{KeyLogWriter: &keyLog}, func(raw net.Conn, c *tls.Conn) {
		if suite = c.ConnectionState().CipherSuite; suite != tls.TLS_AES_128_GCM_SHA256 {
			return
		}
		// The client cannot send such a message, so encrypt it as in RFC 8446, sections 5.2 and 7.3.
		_, line, _ := strings.Cut(keyLog.String(), "CLIENT_TRAFFIC_SECRET_0")
		secret := must(hex.DecodeString(strings.Fields(line)[1]))
		expand := func(label string, n byte) []byte {
			info := append([]byte{0, n, byte(len(label))}, label+"\x00"...)
			return must(hkdf.Expand(sha256.New, secret, string(info), int(n)))
		}
		aead := must(cipher.NewGCM(must(aes.NewCipher(expand("tls13 key", 16)))))
		const typeCertificate = 11
		record := append(make([]byte, 8192), recordHandshake)
		record[0], record[1] = typeCertificate, 3 // starts a message of 192 KiB
		for seq := range byte(20) {
			nonce := expand("tls13 iv", 12)
			nonce[11] ^= seq
			header := binary.BigEndian.AppendUint16([]byte{0x17, 3, 3}, uint16(len(record)+aead.Overhead()))
			raw.Write(append(header, aead.Seal(nil, nonce, record, header)...))
		}
	})
	if suite != tls.TLS_AES_128_GCM_SHA256 {
		t.Skip("this processor prefers " + tls.CipherSuiteName(suite))
	}
	if !errors.Is(err, errLongMessage) {
		t.Errorf("got error %v", err)
	}
}
