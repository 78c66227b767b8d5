package bench

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
)

// postRows measures POST /v1/tables/{table}/rows, and checks that every acknowledged row is stored.
func (s *store) postRows(ctx context.Context, w io.Writer, o InsertOptions) error {
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var before int
	if err := conn.QueryRow(ctx, "SELECT count(*) FROM bench_events").Scan(&before); err != nil {
		return err
	}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: o.Clients}}
	defer client.CloseIdleConnections()
	var sent atomic.Int64
	for _, run := range []struct {
		name          string
		rows, clients int
		withKey       bool
	}{
		{"HTTP POST of one row", 1, o.Clients, false},
		{"HTTP POST of one row with an idempotency key", 1, o.Clients, true},
		{"HTTP POST of 10,000 rows with an idempotency key", 10_000, min(o.Clients, 4), true},
	} {
		body := ndjsonChunk(run.rows)
		err := s.measureWrites(w, run.name, run.rows, InsertOptions{Clients: run.clients, Length: o.Length}, func(int) error {
			sent.Add(int64(run.rows))
			return s.postNDJSON(ctx, client, body, run.withKey)
		})
		if err != nil {
			return err
		}
	}
	return waitCount(ctx, conn, "bench_events", before+int(sent.Load()))
}

func (s *store) postNDJSON(ctx context.Context, client *http.Client, body []byte, withKey bool) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+s.broker+"/v1/tables/bench_events/rows?on_error=abort", bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.SetBasicAuth("admin", loadPassword)
	req.Header.Set("Content-Type", "application/x-ndjson")
	if withKey {
		req.Header.Set("Idempotency-Key", rand.Text())
	}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("POST %s: %s %s", req.URL.Path, res.Status, text)
	}
	return err
}

// ndjsonChunk returns the events of copyChunk as NDJSON.
func ndjsonChunk(rows int) (out []byte) {
	for line := range strings.Lines(string(copyChunk(rows))) {
		f := strings.Split(strings.TrimSpace(line), "\t")
		// Set the hour of creationTimestamp to 10, because the schema's time format has a 12-hour
		// clock.
		f[7] = f[7][:11] + "10" + f[7][13:]
		out = fmt.Appendf(out, `{"userID":%q,"productName":%q,"color":%q,"department":%q,"product":%q,"campaign":%q,"price":%s,"creationTimestamp":%q}`+"\n",
			f[0], f[1], f[2], f[3], f[4], f[5], f[6], f[7])
	}
	return out
}
