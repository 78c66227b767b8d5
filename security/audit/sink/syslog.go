package sink

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strconv"
	"time"
)

// networks maps syslog URL schemes to dial networks.
var networks = map[string]string{"syslog+tcp": "tcp", "syslog+tls": "tcp", "syslog+udp": "udp"}

// priority is the facility "log audit" with the severity "informational".
const priority = 13*8 + 6

// maxDatagram is the size in bytes to which UDP messages are truncated. An oversized message would
// fail on every retry and block all later entries.
const maxDatagram = 65_000

// syslog sends RFC 5424 messages, length-prefixed over TCP and TLS (RFC 6587, RFC 5425).
//
// Syslog has no acknowledgments, and writes can succeed after the receiver has died. Each Send
// therefore uses a new connection and waits for the receiver to close it.
type syslog struct {
	u       *url.URL
	cluster string
}

// Send implements Sink.
func (s syslog) Send(ctx context.Context, _ uint64, lines [][]byte) error {
	conn, err := s.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })()
	head := fmt.Sprintf("<%d>1 %s %s alluvium - audit - ", priority, time.Now().UTC().Format("2006-01-02T15:04:05.000000Z"), s.cluster)
	stream, ok := conn.(interface{ CloseWrite() error })
	var buf []byte
	for _, line := range lines {
		if buf = buf[:0]; ok {
			buf = append(strconv.AppendInt(buf, int64(len(head)+len(line)), 10), ' ')
		}
		if buf = append(append(buf, head...), line...); !ok {
			buf = buf[:min(len(buf), maxDatagram)]
		}
		if _, err := conn.Write(buf); err != nil {
			return err
		}
	}
	if !ok { // UDP has no connection to half-close
		return nil
	}
	if err := stream.CloseWrite(); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, conn); err != nil && !errors.Is(err, io.ErrUnexpectedEOF) { // TLS closed without close_notify
		return fmt.Errorf("the syslog server did not read all audit log entries: %w", err)
	}
	return nil
}

func (s syslog) dial(ctx context.Context) (net.Conn, error) {
	if s.u.Scheme == "syslog+tls" {
		return (&tls.Dialer{Config: &tls.Config{MinVersion: tls.VersionTLS12}}).DialContext(ctx, "tcp", s.u.Host)
	}
	return (&net.Dialer{}).DialContext(ctx, networks[s.u.Scheme], s.u.Host)
}

// Close implements Sink.
func (syslog) Close() error { return nil }
