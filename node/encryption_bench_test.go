package node

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// timedNode is a standalone node with the measured durations of its seals and scans.
type timedNode struct {
	*Node
	b            *testing.B
	conn         *pgx.Conn
	seals, scans []float64 // duration of each segment seal and table scan, in seconds
}

const timedRows = 1_000_000

func newTimed(b *testing.B, key string) *timedNode {
	cfg := testConfig(b)
	if key != "" {
		cfg.Encryption.ClusterKey, cfg.Encryption.Dir = "file:"+key, b.TempDir()
		if err := os.WriteFile(filepath.Join(cfg.Encryption.Dir, key), bytes.Repeat([]byte("1"), 64), 0o600); err != nil {
			b.Fatal(err)
		}
	}
	n := start(b, cfg)
	t := &timedNode{Node: n, b: b, conn: connect(b, n)}
	t.exec(`SET result_cache = off; CREATE TABLE t (id bigint, city text, url text, amount float8, n int)`)
	return t
}

func (t *timedNode) exec(sql string) {
	if _, err := t.conn.Exec(t.b.Context(), sql); err != nil {
		t.b.Fatal(err)
	}
}

// sealing returns the seconds that the server has spent on building, committing and uploading, and the number of uploads.
func (t *timedNode) sealing() (seconds float64, uploads int) {
	families, err := t.registry.Gather()
	if err != nil {
		t.b.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			if f.GetName() != "alluvium_server_step_seconds" {
				break
			}
			switch h := m.Histogram; m.Label[0].GetValue() {
			case "upload":
				uploads = int(h.GetSampleCount())
				fallthrough
			case "build", "commit":
				seconds += h.GetSampleSum()
			}
		}
	}
	return seconds, uploads
}

func (t *timedNode) seal() {
	t.exec(fmt.Sprintf(`INSERT INTO t SELECT i, 'city ' || i %% 900, 'https://example.com/' || md5((i * 7919 %% 200003)::text), i * 7919 %% 100003 / 7.0, i * 31 %% 5000
		FROM generate_series(1::bigint, %d) i; SELECT count(*) FROM t`, timedRows))
	before, uploads := t.sealing()
	res, err := httpClient.Post("http://"+t.Addr("controller-addr")+"/tables/t/forceCommit", "", nil)
	if err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusOK {
		t.b.Fatal(res, err)
	}
	testutil.Eventually(t.b, func() error {
		if _, now := t.sealing(); now == uploads {
			return fmt.Errorf("the server still reports %d uploads", now)
		}
		return nil
	})
	after, _ := t.sealing()
	t.seals = append(t.seals, after-before)
}

func (t *timedNode) scan() {
	start := time.Now()
	t.exec(`SELECT city, sum(amount), max(id) FROM t WHERE n > 100 GROUP BY city`)
	t.scans = append(t.scans, time.Since(start).Seconds())
}

// BenchmarkEncryption alternates between an encrypted and an unencrypted node, and reports medians.
// Run it with -benchtime 9x.
func BenchmarkEncryption(b *testing.B) {
	both := []*timedNode{newTimed(b, ""), newTimed(b, "k")}
	for b.Loop() {
		for _, t := range both {
			t.seal()
		}
	}
	for range 101 {
		for _, t := range both {
			t.scan()
		}
	}
	median := func(s []float64) float64 { return 1000 * slices.Sorted(slices.Values(s))[len(s)/2] }
	for i, name := range []string{"clear", "encrypted"} {
		b.ReportMetric(median(both[i].seals), "ms/seal-"+name)
		b.ReportMetric(median(both[i].scans), "ms/scan-"+name)
	}
}
