package bench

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
	job  *loadJob
	out  []byte
}

func newPGClient(ctx context.Context, j *loadJob) (*pgClient, error) {
	conn, err := pgconn.Connect(ctx, "postgres://admin:"+loadPassword+"@"+j.Addr+"/alluvium?sslmode=disable")
	if err != nil {
		return nil, err
	}
	for _, kv := range j.Settings {
		if _, err := conn.Exec(ctx, fmt.Sprintf("SET %s = '%s'", kv[0], kv[1])).ReadAll(); err != nil {
			return nil, err
		}
	}
	if j.Protocol == protoPrepared {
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

func (c *pgClient) query(key string) error {
	c.out = c.out[:0]
	if c.job.Protocol == protoPrepared {
		// Bind message: portal, statement, parameter formats, parameters and result formats.
		c.message('B', func(b []byte) []byte {
			b = append(b, 0, 'q', 0, 0, 0)
			if key == "" {
				return append(b, 0, 0, 0, 0)
			}
			b = append(binary.BigEndian.AppendUint32(append(b, 0, 1), uint32(len(key))), key...)
			return append(b, 0, 0)
		})
		c.message('D', func(b []byte) []byte { return append(b, 'P', 0) })
		c.message('E', func(b []byte) []byte { return append(b, 0, 0, 0, 0, 0) })
		c.message('S', func(b []byte) []byte { return b })
	} else {
		c.message('Q', func(b []byte) []byte { return append(append(b, c.job.text(key)...), 0) })
	}
	if _, err := c.conn.Write(c.out); err != nil {
		return err
	}
	return c.readResponse()
}

// message appends a message with the body that fill appends.
func (c *pgClient) message(kind byte, fill func([]byte) []byte) {
	at := len(c.out) + 1
	c.out = fill(append(c.out, kind, 0, 0, 0, 0))
	binary.BigEndian.PutUint32(c.out[at:], uint32(len(c.out)-at))
}

// readResponse reads all messages up to ReadyForQuery.
func (c *pgClient) readResponse() (failed error) {
	for {
		head, err := c.in.Peek(5)
		if err != nil {
			return err
		}
		kind, n := head[0], int(binary.BigEndian.Uint32(head[1:]))-4
		c.in.Discard(5) // cannot fail after Peek
		switch kind {
		case 'Z':
			_, err = c.in.Discard(n)
			if err == nil {
				err = failed
			}
			return err
		case 'E':
			text := make([]byte, n)
			if _, err := io.ReadFull(c.in, text); err != nil {
				return err
			}
			failed = fmt.Errorf("%s", bytes.ReplaceAll(text, []byte{0}, []byte{' '}))
		default:
			if _, err := c.in.Discard(n); err != nil {
				return err
			}
		}
	}
}

func (c *pgClient) close() { c.conn.Close() }

// httpClient sends queries to the Pinot-compatible endpoint over one connection.
type httpClient struct {
	conn net.Conn
	in   *bufio.Reader
	job  *loadJob
	// head is the request up to the Content-Length value. options holds the queryOptions.
	head, options string
	body          []byte // response body
	// closed is set if the server has ended the connection with its last response, as Pinot does after 256 requests.
	closed bool
}

func newHTTPClient(j *loadJob) (*httpClient, error) {
	conn, err := net.Dial("tcp", j.Addr)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequest("POST", "http://"+j.Addr, nil)
	if err != nil {
		return nil, err
	}
	req.SetBasicAuth("admin", loadPassword)
	head := "POST /query/sql HTTP/1.1\r\nHost: " + j.Addr + "\r\nContent-Type: application/json\r\nAuthorization: " +
		req.Header.Get("Authorization") + "\r\nContent-Length: "
	var options []string
	for _, kv := range j.Settings {
		options = append(options, kv[0]+"="+kv[1])
	}
	return &httpClient{conn: conn, in: bufio.NewReader(conn), job: j, head: head, options: strings.Join(options, ";")}, nil
}

func (c *httpClient) query(key string) error {
	if c.closed {
		c.close()
		next, err := newHTTPClient(c.job)
		if err != nil {
			return err
		}
		*c = *next
	}
	body, err := json.Marshal(map[string]string{"sql": c.job.text(key), "queryOptions": c.options})
	if err != nil {
		return err
	}
	if _, err := c.conn.Write(fmt.Appendf(nil, "%s%d\r\n\r\n%s", c.head, len(body), body)); err != nil {
		return err
	}
	status, err := c.readResponse()
	if err != nil {
		return err
	}
	if !strings.Contains(status, " 200 ") || !bytes.Contains(c.body, []byte(`"exceptions":[]`)) {
		return fmt.Errorf("%s: %.300s", status, c.body)
	}
	return nil
}

// readResponse reads a response into c.body.
func (c *httpClient) readResponse() (status string, err error) {
	if status, err = c.line(); err != nil {
		return status, err
	}
	length, chunked := 0, false
	for {
		l, err := c.line()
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
		case "Connection":
			c.closed = value == "close"
		}
	}
	c.body = c.body[:0]
	if !chunked {
		return status, c.read(length)
	}
	for {
		l, err := c.line()
		if err != nil {
			return status, err
		}
		n, err := strconv.ParseInt(l, 16, 32)
		if err != nil {
			return status, err
		}
		if err := c.read(int(n)); err != nil {
			return status, err
		}
		if _, err := c.line(); err != nil || n == 0 {
			return status, err
		}
	}
}

// line reads up to the end of a line.
func (c *httpClient) line() (string, error) {
	l, err := c.in.ReadSlice('\n')
	return strings.TrimSuffix(string(l), "\r\n"), err
}

// read appends n bytes to body.
func (c *httpClient) read(n int) error {
	at := len(c.body)
	c.body = append(c.body, make([]byte, n)...)
	_, err := io.ReadFull(c.in, c.body[at:])
	return err
}

func (c *httpClient) close() { c.conn.Close() }

// endpointClient calls a published endpoint with bearer tokens.
type endpointClient struct{ *httpClient }

func (c endpointClient) query(key string) error {
	token, err := strconv.Atoi(key)
	if err != nil {
		return err
	}
	const request = "GET /v1/endpoints/%s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n\r\n"
	if _, err := fmt.Fprintf(c.conn, request, c.job.Endpoint, c.job.Addr, c.job.Tokens[token-1]); err != nil {
		return err
	}
	status, err := c.readResponse()
	// A policy that hid all rows would make the endpoint look fast.
	if err == nil && (!strings.Contains(status, " 200 ") || !bytes.Contains(c.body, []byte(`"rows":[{`))) {
		err = fmt.Errorf("%s: %.300s", status, c.body)
	}
	return err
}
