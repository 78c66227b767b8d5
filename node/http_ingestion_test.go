package node

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// rowsRequest is a request to POST /v1/tables/{table}/rows.
type rowsRequest struct {
	table, query, body, user, mediaType, encoding, key string
	// header, if set, replaces the password of user.
	header http.Header
}

// expect sends the request. Its status and response must contain all strings in want.
func (r rowsRequest) expect(t *testing.T, n *Node, want ...string) {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost,
		"http://"+n.Addr("broker-addr")+"/v1/tables/"+r.table+"/rows?"+r.query, strings.NewReader(r.body))
	req.SetBasicAuth(cmp.Or(r.user, "admin"), testPassword)
	if r.header != nil {
		req.Header = r.header.Clone()
	}
	req.Header.Set("Content-Type", cmp.Or(r.mediaType, "application/x-ndjson"))
	req.Header.Set("Content-Encoding", r.encoding)
	req.Header.Set("Idempotency-Key", r.key)
	res, err := httpClient.Do(req)
	if err != nil {
		t.Error(err)
		return
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	for _, part := range want {
		if got := fmt.Sprintf("%d %s", res.StatusCode, body); !strings.Contains(got, part) {
			t.Errorf("%s: got %s, want %s", r.table, got, part)
		}
	}
}

func TestHTTPIngestion(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	conn := login(t, n, "admin")
	expect := func(sql, want string) {
		t.Helper()
		if err := checkAnswer(conn, sql, want); err != nil {
			t.Error(err)
		}
	}
	script(t, conn, `CREATE TABLE visits (id serial, n int NOT NULL CHECK (n > 0), city varchar(9) DEFAULT 'none',
		at timestamptz NOT NULL DEFAULT now(), twice int GENERATED ALWAYS AS (2 * n) STORED) WITH (time_column = at)`)
	mixed := "{\"n\":1,\"typo\":1}\n\n{\"n\":0}\n{oops\n{}\r\n{\"N\":2,\"city\":\"Oslo\"}"
	rowsRequest{table: "visits", body: mixed, query: "on_error=abort"}.expect(t, n, "422 ", "line 3 is invalid")
	rowsRequest{table: "visits", body: mixed}.expect(t, n, `200 {"accepted":2,"rejected":3,"errors":[{"line":3,`,
		"check constraint", `"line":4`, `"line":5`, `["typo"]`)
	rowsRequest{
		table:     "public.visits",
		mediaType: "text/csv",
		body:      "n,\"city\"\r\n3,\"a\nb\"\r\nx,c\r\n5,\"d\r\n4,\r\n",
	}.expect(t, n, `200 {"accepted":2,"rejected":2`, `"line":4`, `"line":5`)
	rowsRequest{table: "visits", mediaType: "application/json", body: `[{"n":0},{"n":5},{"n":"x"}]`, query: "columns=n"}.
		expect(t, n, `200 {"accepted":1,"rejected":2,"errors":[{"line":1,`, `"line":3`)
	rowsRequest{table: "visits", mediaType: "text/csv", body: "n,city\n" + strings.Repeat(`a","b`+"\n", 5000)}.expect(t, n, "422 ", "unbalanced quotes")
	rowsRequest{table: "visits"}.expect(t, n, `200 {"accepted":0`)
	rowsRequest{table: "visits", mediaType: "text/html"}.expect(t, n, "415 ")
	rowsRequest{table: "visits%22;--"}.expect(t, n, "404 ")
	expect("SELECT twice, coalesce(city, 'NULL') FROM visits ORDER BY id", "2|none\n4|Oslo\n6|a\nb\n8|NULL\n10|none")

	script(t, conn, "CREATE TABLE flags (b bit(3), vf date, vt date, id int DEFAULT 1, KEY (id), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING")
	rowsRequest{
		table:     "flags",
		mediaType: "text/csv",
		body:      "b,vf,vt\n1,2024-01-01,\n101,2024-01-01,2023-01-01\n101,2024-01-01,",
	}.expect(t, n, `200 {"accepted":1,"rejected":2`)

	script(t, conn, "CREATE TABLE docs (doc jsonb)")
	encoder, _ := zstd.NewWriter(nil)
	for encoding, compress := range map[string]func(string) string{
		"gzip": gzipText,
		"zstd": func(s string) string { return string(encoder.EncodeAll([]byte(s), nil)) },
	} {
		body := compress(`{"b":1,"a":2,"b":3}`)
		rowsRequest{table: "docs", encoding: encoding, body: body}.expect(t, n, "200 ")
		rowsRequest{table: "docs", encoding: encoding, body: body[:len(body)-1]}.expect(t, n, "400 ")
		rowsRequest{table: "docs", encoding: encoding, body: strings.Repeat(compress(strings.Repeat(" ", 1<<20)), 65)}.expect(t, n, "413 ")
	}
	rowsRequest{table: "docs", body: strings.Repeat("[", 100_000)}.expect(t, n, "422 ")
	expect("SELECT doc::text, count(*) FROM docs GROUP BY 1", `{"a": 2, "b": 3}|2`)

	script(t, conn, `CREATE TABLE people (name text, zip text, extra jsonb) WITH (unknown_fields = extra, config = '{"ingestionConfig": {
		"transformConfigs": [{"columnName": "name", "transformFunction": "upper(raw)"}], "filterConfig": {"filterFunction": "raw = ''bot''"},
		"privacyConfigs": [{"columnName": "zip", "treatment": "TRUNCATE", "length": 2}]}}')`)
	rowsRequest{table: "people", body: `{"raw":"bot"}{"raw":"a","zip":"12345","ZIP":"12345","x":1}`}.expect(t, n, `200 {"accepted":1,"rejected":0}`)
	expect("SELECT name, zip, extra::text FROM people", `A|12|{"x": 1}`)
	rowsRequest{table: "people", query: "columns=extra", body: `{"raw":"b","zip":"12345","x":2}`}.expect(t, n, "200 ")
	expect("SELECT extra::text FROM people WHERE zip IS NULL", `{"x": 2}`)

	for table, options := range map[string]string{
		"direct":   "",
		"filtered": `, config = '{"ingestionConfig": {"filterConfig": {"filterFunction": "id = 0"}}}'`,
	} {
		script(t, conn, "CREATE TABLE "+table+" (id int, a int DEFAULT 7, b int NOT NULL DEFAULT 8, c int DEFAULT 9) WITH (paths = 'c = x.y'"+options+")")
		rowsRequest{table: table, body: `{"id":1} {"id":2,"A":null,"x":{"y":null}}
			{"id":3,"b":null}
			{"id":4,"a":null,"a":1,"x":{}}`}.expect(t, n, `200 {"accepted":3,"rejected":1,"errors":[{"line":3`)
		expect("SELECT id, coalesce(a, -1), b, coalesce(c, -1) FROM "+table+" ORDER BY id", "1|7|8|9\n2|-1|8|-1\n4|1|8|9")
	}

	script(t, conn, "CREATE TABLE notes (n int, secret text)", "CREATE USER producer PASSWORD '"+testPassword+"'")
	note := rowsRequest{table: "notes", user: "producer", query: "columns=n", body: `{"n":1,"secret":"x"}`}
	note.expect(t, n, "403 ")
	script(t, conn, "GRANT INSERT (n) ON notes TO producer")
	note.expect(t, n, "200 ")
	rowsRequest{table: "notes", user: "producer", body: note.body}.expect(t, n, "403 ")
	script(t, conn, "ALTER TABLE notes ENABLE ROW LEVEL SECURITY", "CREATE POLICY large ON notes USING (n > 5)")
	note.expect(t, n, "403 ")
	expect("SELECT count(*), count(secret) FROM notes", "1|0")

	script(t, conn, "GRANT INSERT ON docs TO producer", "ALTER USER producer SET memory_limit = '1MB'")
	rowsRequest{table: "docs", user: "producer", body: strings.Repeat("0e-999\n", 4000)}.expect(t, n, "429 ", "memory")
}

func TestHTTPIngestionIdempotency(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	script(t, login(t, n, "admin"), "CREATE TABLE plain (id int)", "CREATE TABLE keyed (id int PRIMARY KEY)",
		"CREATE TABLE upserted (id int PRIMARY KEY, vf date) WITH (mode = upsert)", "CREATE TABLE deduped (id int PRIMARY KEY) WITH (mode = dedup)",
		"CREATE TABLE versioned (id int, vf date, vt date, KEY (id), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING")
	tables := []string{"plain", "keyed", "upserted", "deduped", "versioned"}
	var body strings.Builder
	for id := range 5000 {
		fmt.Fprintf(&body, `{"id":%d,"vf":"2024-01-01"}`+"\n", id)
	}
	for _, table := range tables {
		// A failed request does not consume its idempotency key.
		rowsRequest{table: table, key: "k", body: "invalid"}.expect(t, n, "422 ")
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() { rowsRequest{table: table, key: "k", body: body.String()}.expect(t, n, `200 {"accepted":5000,`) })
		}
		wg.Wait()
	}
	n = restart(t, n)
	awaitReady(t, n)
	conn := login(t, n, "admin")
	for _, table := range tables {
		rowsRequest{table: table, key: "k", body: body.String()}.expect(t, n, `200 {"accepted":5000,"rejected":0,"duplicate":true`)
		rowsRequest{table: table, key: "k", body: `{"id":-1,"vf":"2024-01-01"}`}.expect(t, n, "409 ")
		rowsRequest{table: table, key: "other", body: `{"id":-2,"vf":"2024-01-01"}`}.expect(t, n, "200 ")
		awaitAnswer(t, conn, "SELECT count(*) FROM "+table, "5001")
	}
	rowsRequest{table: "keyed", key: "new", body: `{"id":1}`}.expect(t, n, "422 ", "23505")
}

func TestHTTPIngestionFromShippers(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	conn := login(t, n, "admin")
	script(t, conn, "CREATE TABLE logs (doc jsonb)", "CREATE TABLE events (n int)", "CREATE ROLE shipper", "CREATE ROLE other",
		"GRANT INSERT ON logs, events TO shipper, other")

	mintToken := func(request string) string {
		t.Helper()
		var made struct{ Token string }
		if _, got := callAs(t, n, "controller-addr", "admin", "POST /v1/tokens", request); json.Unmarshal([]byte(got), &made) != nil || made.Token == "" {
			t.Fatal(got)
		}
		return made.Token
	}
	deliver := func(id, accessKey, body string, want ...string) {
		t.Helper()
		header := http.Header{"X-Amz-Firehose-Request-Id": {id}, "X-Amz-Firehose-Access-Key": {accessKey}}
		rowsRequest{table: "logs", mediaType: "application/json", encoding: "gzip", body: gzipText(body), header: header}.
			expect(t, n, append(want, `{"requestId":"`+id+`","timestamp":`)...)
	}
	envelope := func(timestamp int) string {
		data := base64.StdEncoding.EncodeToString([]byte(`{"n":1}{"n":2}`))
		return fmt.Sprintf(`{"requestId":"a","timestamp":%d,"records":[{"data":%q},{"data":"!"}]}`, timestamp, data)
	}
	password := "admin:" + testPassword
	deliver("a", "", envelope(1), "401 ", `"errorMessage":`)
	deliver("a", password, envelope(1)[:50], "400 ", `"errorMessage":`)
	deliver("a", password, envelope(1), "200 ")
	deliver("a", password, envelope(2), "200 ")
	deliver("b", mintToken(`{"roles":["shipper"]}`), envelope(3), "200 ")
	awaitAnswer(t, conn, "SELECT doc->>'n', count(*) FROM logs GROUP BY 1 ORDER BY 1", "1|2\n2|2")

	// All of these clients use the same idempotency key, and each renews its token before it retries.
	for _, token := range []string{
		`{}`, `{"roles":["shipper"]}`, `{"roles":["other"]}`,
		`{"roles":["shipper"],"attributes":{"tenant":"a"}}`, `{"roles":["shipper"],"attributes":{"tenant":"b"}}`,
		`{"roles":["shipper"],"subject":"s","attributes":{"tenant":"a"}}`, `{"roles":["shipper"],"subject":"s","attributes":{"tenant":"b"}}`,
	} {
		for _, want := range []string{`"rejected":0}`, `"duplicate":true`} {
			header := http.Header{"Authorization": {"Bearer " + mintToken(token)}}
			rowsRequest{table: "events", key: "k", body: `{"n":1}`, header: header}.expect(t, n, want)
		}
	}
	rowsRequest{table: "events", key: "k", body: `{"n":1}`}.expect(t, n, `"duplicate":true`)
	awaitAnswer(t, conn, "SELECT count(*) FROM events", "7")
}

// The brokers run separately from the controller, so the errors for a duplicate or conflicting
// idempotency key must survive the trip over gRPC.
func TestHTTPIngestionIdempotencyAcrossBrokers(t *testing.T) {
	t.Parallel()
	nodes := startSeparateRoles(t, func(*Config) {})
	cfg := ephemeralConfig(t.TempDir())
	requirePassword(&cfg)
	cfg.Controllers = []string{nodes["controller"].Addr("controller-grpc-addr")}
	second, err := StartBroker(context.Background(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(second.Close)
	awaitReady(t, second)
	brokers := []*Node{nodes["broker"], second}
	conn := login(t, second, "admin")
	for table, columns := range map[string]string{"plain": "(id int)", "keyed": "(id int PRIMARY KEY)"} {
		script(t, login(t, brokers[0], "admin"), "CREATE TABLE "+table+columns)
		awaitAnswer(t, conn, "SELECT count(*) FROM "+table, "0")
		for id := range 10 {
			request := rowsRequest{table: table, key: fmt.Sprint(id), body: fmt.Sprintf(`{"id":%d}`, id)}
			var wg sync.WaitGroup
			for _, b := range brokers {
				wg.Go(func() { request.expect(t, b, `200 {"accepted":1,`) })
			}
			wg.Wait()
			request.expect(t, brokers[id%2], `"duplicate":true`)
			request.body = `{"id":-1}`
			request.expect(t, brokers[id%2], "409 ")
		}
		awaitAnswer(t, conn, "SELECT count(*), sum(id)::int FROM "+table, "10|45")
	}
	rowsRequest{table: "plain", body: `{"id":"x"}`}.expect(t, brokers[0], "422 ")
	awaitAnswer(t, conn, "SELECT encode(record, 'escape') FROM system.ingestion_errors", `{"id":"x"}`)
}

func TestShortResponseHasSnapshotTrailer(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	run(t, connect(t, n), "CREATE TABLE t AS SELECT 1 AS id")
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.Addr("broker-addr")+"/v1/query", strings.NewReader(`{"sql": "TABLE t"}`))
	req.SetBasicAuth("admin", testPassword)
	req.Header.Set("Accept", "text/csv")
	res, err := httpClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if body, err := io.ReadAll(res.Body); err != nil || res.Trailer.Get("Alluvium-Snapshot") == "" {
		t.Errorf("body %q, trailers %v, error %v", body, res.Trailer, err)
	}
}
