package loadgen

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// After login, the load clients write the wire protocols by hand. They share the CPUs with the
// server, and a regular driver would use more CPU time than the server does.

// pgClient sends queries over one PostgreSQL connection.
type pgClient struct {
	conn net.Conn
	in   *bufio.Reader
	job  *Job
	out  []byte
}

func newPGClient(ctx context.Context, j *Job) (*pgClient, error) {
	conn, err := pgconn.Connect(ctx, "postgres://admin:"+Password+"@"+j.Addr+"/alluvium?sslmode=disable")
	if err != nil {
		return nil, err
	}
	for _, kv := range j.Settings {
		if _, err := conn.Exec(ctx, fmt.Sprintf("SET %s = '%s'", kv[0], kv[1])).ReadAll(); err != nil {
			return nil, err
		}
	}
	if j.Protocol == ProtoPrepared {
		if _, err := conn.Prepare(ctx, "q", j.SQL, nil); err != nil {
			return nil, err
		}
	}
	// Stop pgconn's background reads before hijacking the connection.
	if err := conn.SyncConn(ctx); err != nil {
		return nil, err
	}
	raw, err := conn.Hijack()
	if err != nil {
		return nil, err
	}
	return &pgClient{conn: raw.Conn, in: bufio.NewReader(raw.Conn), job: j}, nil
}

func (a *pgClient) query(key string) error {
	a.out = a.out[:0]
	if a.job.Protocol == ProtoPrepared {
		// Bind message: portal, statement, parameter formats, parameters and result formats.
		a.message('B', func(b []byte) []byte {
			b = append(b, 0, 'q', 0, 0, 0)
			if key == "" {
				return append(b, 0, 0, 0, 0)
			}
			b = append(binary.BigEndian.AppendUint32(append(b, 0, 1), uint32(len(key))), key...)
			return append(b, 0, 0)
		})
		a.message('D', func(b []byte) []byte { return append(b, 'P', 0) })
		a.message('E', func(b []byte) []byte { return append(b, 0, 0, 0, 0, 0) })
		a.message('S', func(b []byte) []byte { return b })
	} else {
		a.message('Q', func(b []byte) []byte { return append(append(b, a.job.text(key)...), 0) })
	}
	if _, err := a.conn.Write(a.out); err != nil {
		return err
	}
	return a.readResponse()
}

// message appends a message with the body that fill appends.
func (a *pgClient) message(kind byte, fill func([]byte) []byte) {
	at := len(a.out) + 1
	a.out = fill(append(a.out, kind, 0, 0, 0, 0))
	binary.BigEndian.PutUint32(a.out[at:], uint32(len(a.out)-at))
}

// readResponse reads all messages up to ReadyForQuery.
func (a *pgClient) readResponse() (failed error) {
	for {
		head, err := a.in.Peek(5)
		if err != nil {
			return err
		}
		kind, n := head[0], int(binary.BigEndian.Uint32(head[1:]))-4
		a.in.Discard(5) // cannot fail after Peek
		switch kind {
		case 'Z':
			_, err = a.in.Discard(n)
			if err == nil {
				err = failed
			}
			return err
		case 'E':
			text := make([]byte, n)
			if _, err := io.ReadFull(a.in, text); err != nil {
				return err
			}
			failed = fmt.Errorf("%s", bytes.ReplaceAll(text, []byte{0}, []byte{' '}))
		default:
			if _, err := a.in.Discard(n); err != nil {
				return err
			}
		}
	}
}

func (a *pgClient) close() { a.conn.Close() }

// httpClient sends queries to the Pinot-compatible endpoint over one connection.
type httpClient struct {
	conn net.Conn
	in   *bufio.Reader
	job  *Job
	// head is the request up to the Content-Length value. options holds the queryOptions.
	head, options string
	body          []byte // response body
}

func newHTTPClient(j *Job) (*httpClient, error) {
	conn, err := net.Dial("tcp", j.Addr)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequest("POST", "http://"+j.Addr, nil)
	if err != nil {
		return nil, err
	}
	req.SetBasicAuth("admin", Password)
	head := "POST /query/sql HTTP/1.1\r\nHost: " + j.Addr + "\r\nContent-Type: application/json\r\nAuthorization: " +
		req.Header.Get("Authorization") + "\r\nContent-Length: "
	var options []string
	for _, kv := range j.Settings {
		options = append(options, kv[0]+"="+kv[1])
	}
	return &httpClient{conn: conn, in: bufio.NewReader(conn), job: j, head: head, options: strings.Join(options, ";")}, nil
}

func (a *httpClient) query(key string) error {
	body, err := json.Marshal(map[string]string{"sql": a.job.text(key), "queryOptions": a.options})
	if err != nil {
		return err
	}
	if _, err := a.conn.Write(fmt.Appendf(nil, "%s%d\r\n\r\n%s", a.head, len(body), body)); err != nil {
		return err
	}
	status, err := a.readResponse()
	if err != nil {
		return err
	}
	if !strings.Contains(status, " 200 ") || !bytes.Contains(a.body, []byte(`"exceptions":[]`)) {
		return fmt.Errorf("%s: %.300s", status, a.body)
	}
	return nil
}

// readResponse reads a response into a.body.
func (a *httpClient) readResponse() (status string, err error) {
	if status, err = a.line(); err != nil {
		return status, err
	}
	length, chunked := 0, false
	for {
		l, err := a.line()
		if err != nil {
			return status, err
		}
		if l == "" {
			break
		}
		switch name, value, _ := strings.Cut(l, ": "); name {
		case "Content-Length":
			if length, err = strconv.Atoi(value); err != nil {
				return status, err
			}
		case "Transfer-Encoding":
			chunked = value == "chunked"
		}
	}
	a.body = a.body[:0]
	if !chunked {
		return status, a.read(length)
	}
	for {
		l, err := a.line()
		if err != nil {
			return status, err
		}
		n, err := strconv.ParseInt(l, 16, 32)
		if err != nil {
			return status, err
		}
		if err := a.read(int(n)); err != nil {
			return status, err
		}
		if _, err := a.line(); err != nil || n == 0 {
			return status, err
		}
	}
}

// line reads up to the end of a line.
func (a *httpClient) line() (string, error) {
	l, err := a.in.ReadSlice('\n')
	return strings.TrimSuffix(string(l), "\r\n"), err
}

// read appends n bytes to body.
func (a *httpClient) read(n int) error {
	at := len(a.body)
	a.body = append(a.body, make([]byte, n)...)
	_, err := io.ReadFull(a.in, a.body[at:])
	return err
}

func (a *httpClient) close() { a.conn.Close() }
