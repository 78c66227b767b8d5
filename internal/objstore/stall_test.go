package objstore

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// A hung store times out; a slow one does not.
func TestStallTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = time.Second
		serve := func(conn net.Conn) {
			defer conn.Close()
			r, err := http.ReadRequest(bufio.NewReader(conn))
			if err != nil {
				t.Error(err)
				return
			}
			if r.URL.Path == "/hangs" {
				io.Copy(io.Discard, conn) // hang until the client gives up
				return
			}
			io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\n")
			for range 8 {
				time.Sleep(limit / 5)
				io.WriteString(conn, "x")
			}
		}
		tr := withStallTimeout(&http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go serve(server)
			return client, nil
		}}, limit)
		defer tr.CloseIdleConnections()
		c := &http.Client{Transport: tr}
		if _, err := c.Get("http://store/hangs"); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a store that hangs: %v", err)
		}
		res, err := c.Get("http://store/slow")
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if b, err := io.ReadAll(res.Body); err != nil || len(b) != 8 {
			t.Errorf("a slow store: %q, %v", b, err)
		}
	})
}
