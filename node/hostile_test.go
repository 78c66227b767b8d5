package node

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// goInternals matches Go internals that must not appear in error messages.
var goInternals = regexp.MustCompile(`runtime error|goroutine \d|\.go:\d|strconv\.|json: |unmarshal|reflect\.|interface ?\{|nil pointer|panic|%!|` +
	`rpc error|Go (struct|value)|\*?\b(http|url|pb|schema|sqlerr|plan|fmt|errors|controller)\.[A-Z]\w+`)

var bodies = []string{
	``, `{`, `[]`, `"x"`, `5`, `null`, `{"a":}`, `{"sql":5}`, `{"sql":"select 1","trace":"x"}`, `{"sql":"select 1","queryOptions":[1]}`,
	`{"sql":"select 1/0"}`, `{"sql":"select \u0000"}`, `{"sql":"select '` + strings.Repeat("(", 300) + `"}`,
	`{"sql":"select x'zz'::int, 'x'::timestamp, '[' ~ '['"}`,
	`{"tableName":5,"schema":[],"realtime":"x"}`, `{"tableName":"x","schema":{"schemaName":5},"offline":{}}`, `{"key":5,"mode":[],"from":{}}`,
	`{"schemaName":"x","dimensionFieldSpecs":5}`, `{"username":[],"role":5}`, `{"alluvium.reassign.grace":5}`,
}

const oddQuery = "?type=%00&sql=select&queryOptions=x&timeout=x&crc=zz&segments=-1&override=5&verbose=%FF&size=x&jobId=..%2F.."

// TestMalformedRequests sends malformed requests to every route as admin, and expects readable
// errors.
func TestMalformedRequests(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n := startSecuredNode(t, nil)
	admin := func(r *http.Request) { r.SetBasicAuth("admin", testPassword) }
	var doc struct {
		Paths map[string]map[string]any
	}
	askJSON(t, n, "controller-addr", "/openapi.json", &doc, admin)
	f := func(flag, route, body string) {
		t.Helper()
		status, answer := ask(t, n, flag, route, func(r *http.Request) {
			admin(r)
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
		})
		failed := status != 200 || strings.Contains(answer, `"exceptions":[{`)
		if found := goInternals.FindString(answer); status >= 500 && status != 503 || failed && found != "" {
			t.Errorf("%s %.80s: %d shows %q in %.300s", route, body, status, found, answer)
		}
	}
	for _, body := range bodies {
		for path, methods := range doc.Paths {
			for m := range methods {
				if m != "get" && m != "delete" || body == "" {
					f("controller-addr", strings.ToUpper(m)+" "+pathParam.ReplaceAllString(path, "%3Cx%3E")+oddQuery, body)
				}
			}
		}
		f("broker-addr", "POST /query/sql", body)
	}
	f("broker-addr", "GET /query/sql"+oddQuery, "")
	f("broker-addr", "DELETE /query/%00", "")
	f("server-http-addr", "GET /segments/x/%2e%2e%2fx", "")
}

// A redirect repeats the URL twice, and no account covers it while the client does not read. A long path is also slow to route.
func TestLongURLs(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n := startSecuredNode(t, nil)
	client := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	f := func(flag, path string, queryBytes, want int) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Addr(flag)+path+"?"+strings.Repeat("a", queryBytes), nil)
		if err != nil {
			t.Fatal(err)
		}
		res, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if size := len(body) + len(res.Header.Get("Location")); err != nil || res.StatusCode != want || size > 1000 {
			t.Errorf("%s %s: status %d with %d bytes (error %v), want %d", flag, path, res.StatusCode, size, err, want)
		}
	}
	for _, flag := range []string{"broker-addr", "controller-addr", "server-http-addr"} {
		f(flag, "//health", 10, http.StatusTemporaryRedirect)
		f(flag, "//health", 60_000, http.StatusRequestURITooLong)
		f(flag, "/health/liveness", 60_000, http.StatusOK)
	}
	f("controller-addr", "/ui", 60_000, http.StatusRequestURITooLong)
	f("controller-addr", "/"+strings.Repeat("a", 5000), 0, http.StatusRequestURITooLong)
}

// TestGarbageOnEveryPort sends garbage to every port. The process must survive and leak no internals.
func TestGarbageOnEveryPort(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n := startSecuredNode(t, nil)
	rng := rand.New(rand.NewPCG(1, 2))
	startup := func(code uint32, text string) string {
		b := binary.BigEndian.AppendUint32(nil, uint32(len(text)+8))
		return string(binary.BigEndian.AppendUint32(b, code)) + text
	}
	login := startup(3<<16, "user\x00admin\x00database\x00alluvium\x00\x00")
	starts := []string{
		"", "\x00", "GET / HTTP/1.1\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff\x04\x00\x00\x00\x00\x00",
		"\x16\x03\x01\x02\x00\x01\x00", "\xff\xff\xff\xff", startup(3<<16, ""), startup(3<<16, "user"), startup(2<<16, "x"), startup(80877102, "12345678"),
		startup(80877103, ""), startup(80877103, "") + login, login + "p\x00\x00\x00\x04", login + "p\xff\xff\xff\xff", login + "Q\x00\x00\x00\x0dselect 1\x00",
		login + "p\x00\x00\x00\x36SCRAM-SHA-256\x00\x00\x00\x00\x20n,,n=,r=rOprNGfwEbeRWgbNEkqO", login + "B\x00\x00\x00\x08\x00\x00\xff\xff",
	}
	for range 60 {
		junk := make([]byte, rng.IntN(200))
		for i := range junk {
			junk[i] = byte(rng.Uint32())
		}
		starts = append(starts, string(junk), login+string(junk))
	}
	for _, flag := range []string{"pg-addr", "controller-addr", "broker-addr", "server-http-addr", "controller-grpc-addr", "server-addr", "raft-addr"} {
		for _, s := range starts {
			answer := sendRaw(t, n.Addr(flag), s)
			// Skip the Raft port, which responds with random bytes that could match the pattern by
			// chance.
			tells := flag != "raft-addr" && goInternals.MatchString(answer)
			if tells || strings.Contains(answer, testSecret) {
				t.Errorf("%s answers %.80q with %.300q", flag, s, answer)
			}
		}
	}
	if status, _ := ask(t, n, "controller-addr", "GET /health", func(*http.Request) {}); status != 200 {
		t.Errorf("afterwards: %d", status)
	}
}

// sendRaw sends text, half-closes the connection and returns the response.
func sendRaw(t *testing.T, addr, text string) string {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(fmt.Errorf("%s: %w", addr, err))
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(5 * time.Second))
	io.WriteString(c, text)
	c.(*net.TCPConn).CloseWrite()
	var out bytes.Buffer
	io.Copy(&out, c) // an error means that the other side hung up
	return out.String()
}
