package pgwire

import (
	"bufio"
	"bytes"
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgproto3/v2"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// TestClientThatDoesNotRead checks that the write timeout restarts with each write.
func TestClientThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client := net.Pipe()
		defer client.Close()
		w := &deadlineWriter{conn: server, limit: time.Minute}
		go func() {
			time.Sleep(59 * time.Second)
			client.Read(make([]byte, 1))
			time.Sleep(59 * time.Second)
			client.Read(make([]byte, 1))
		}()
		for range 2 {
			if _, err := w.Write([]byte("x")); err != nil {
				t.Fatalf("a slow client: %v", err)
			}
		}
		start := time.Now()
		if _, err := w.Write([]byte("x")); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != time.Minute {
			t.Errorf("a client that does not read: %v after %v", err, time.Since(start))
		}
		ended := make(chan struct{})
		close(ended)
		w.ended, start = ended, time.Now()
		if _, err := w.Write([]byte("x")); err == nil || time.Since(start) != finalWriteTimeout {
			t.Errorf("a terminated session: %v after %v", err, time.Since(start))
		}
	})
}

func TestErrorCannotInjectFields(t *testing.T) {
	var out bytes.Buffer
	w := &writer{w: bufio.NewWriter(&out)}
	w.errorResponse("ERROR", sqlerr.New("22000", "a\x00C00000\xff"), "")
	var got pgproto3.ErrorResponse
	if err := errors.Join(w.w.Flush(), got.Decode(out.Bytes()[5:])); err != nil || got.Code != "22000" || got.Message != "a\uFFFDC00000\uFFFD" {
		t.Errorf("code %q, message %q, error %v", got.Code, got.Message, err)
	}
}
